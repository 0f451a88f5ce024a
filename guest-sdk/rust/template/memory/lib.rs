//! A starter memory machine that keeps a running sum.

use quorate_guest::{Context, Host, MemoryMachine, Rejection, Reply, SnapshotReader, SnapshotWriter};
use std::io::{self, Read as _, Write as _};

/// The state machine. A memory machine keeps its state in its fields.
struct Machine {
    sum: u64,
}

impl MemoryMachine for Machine {
    fn new() -> Self {
        Self { sum: 0 }
    }

    /// Adds a number and replies with the new sum. Every replica applies every command, in the same order.
    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection> {
        let number = parse_number(command)?;
        // Validate first, because a rejection must leave the state unchanged.
        self.sum = self.sum.checked_add(number).ok_or("the sum would be too large")?;
        let sum = self.sum.to_string();
        context.emit("added", &sum);
        Ok(sum.into())
    }

    /// Replies to any query with the sum. Queries are read-only.
    fn query(&self, _host: &Host, _request: &[u8]) -> Result<Reply, Rejection> {
        Ok(self.sum.to_string().into())
    }

    /// Saves the whole state. Anything omitted is lost at the next checkpoint.
    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        snapshot.write_all(&self.sum.to_le_bytes())
    }

    /// Restores the state that `save` wrote.
    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        let mut bytes = [0; 8];
        snapshot.read_exact(&mut bytes)?;
        Ok(Self { sum: u64::from_le_bytes(bytes) })
    }
}

fn parse_number(bytes: &[u8]) -> Result<u64, Rejection> {
    let text = str::from_utf8(bytes).map_err(|_| "expected UTF-8 text")?;
    text.trim().parse().map_err(|_| "expected a number of at most 20 digits".into())
}

quorate_guest::export_memory_machine!(Machine);

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_guest::testing::MemoryHarness;

    #[test]
    fn commands_add_to_the_sum() {
        let mut machine = MemoryHarness::<Machine>::new();
        assert_eq!(machine.apply("5").reply_text(), "5");
        assert_eq!(machine.apply("7").reply_text(), "12");
        assert_eq!(machine.query("").reply_text(), "12");
    }

    #[test]
    fn a_rejected_command_changes_nothing() {
        let mut machine = MemoryHarness::<Machine>::new();
        let _ = machine.apply("5");
        assert!(machine.apply("five").rejection_text().starts_with("expected a number"));
        assert_eq!(machine.apply(u64::MAX.to_string()).rejection_text(), "the sum would be too large");
        assert_eq!(machine.query("").reply_text(), "5");
    }

    #[test]
    fn sum_survives_a_snapshot() {
        let mut machine = MemoryHarness::<Machine>::new();
        let _ = machine.apply("5");
        machine.save_and_load();
        assert_eq!(machine.query("").reply_text(), "5");
    }
}
