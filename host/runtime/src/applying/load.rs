//! What committed entries say of the load of their tenant.

use quorate_consensus::{Command, EntryBody};
use quorate_node::quotas::Load;
use std::time::Duration;

/// About the processor time in which a byte of a command is sent, logged, flushed and compacted, by threads that work
/// for all tenants.
const NANOSECONDS_PER_BYTE: u64 = 20;

/// Notes whether a client waits for one of these entries, and what their bytes have cost.
pub(super) fn note_load<'a>(load: &Load, entries: impl Iterator<Item = &'a EntryBody>) {
    let commands = entries.filter_map(|body| match body {
        EntryBody::Commands { commands, .. } => Some(commands),
        _ => None,
    });
    let asked = commands.flatten().filter(|command| !command.is_sign_of_life());
    if let Some(bytes) = asked.map(Command::size).reduce(usize::saturating_add) {
        load.note_request();
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        load.note_work(Duration::from_nanos(bytes.saturating_mul(NANOSECONDS_PER_BYTE)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_node::quotas::decide_who_gives_way;

    #[test]
    fn a_tenant_that_writes_much_gives_way_however_little_its_plugins_compute() {
        let gives_way = |bytes: usize, other: EntryBody| {
            let (writer, modest) = (Load::default(), Load::default());
            note_load(&writer, [EntryBody::Empty, commands(bytes)].iter());
            note_load(&modest, [other].iter());
            decide_who_gives_way(&[(&writer, 1), (&modest, 1)], Duration::ZERO);
            writer.gives_way()
        };
        assert!(gives_way(10 << 20, commands(10)));
        assert!(!gives_way(10 << 10, commands(10)), "that is not much");
        assert!(!gives_way(10 << 20, EntryBody::Empty), "nobody waits for the other");
    }

    fn commands(bytes: usize) -> EntryBody {
        EntryBody::Commands { time_ms: 0, commands: vec![Command::new(vec![0; bytes])] }
    }
}
