//! Limits the total output of one entry's calls, which a replica holds in memory until the last call has
//! finished.

use crate::ports::{Call, GroupLimits, Outcome, Trap, TrapKind};

/// Counts an entry's output so far against the group's limit.
///
/// The limit is checked between calls, never during one. A command that is alone in its entry is therefore
/// never refused, and an entry exceeds the limit by at most one call's output. Only bytes that are the same
/// on every replica are counted.
pub(crate) struct EntryOutput {
    bytes: u64,
    max: u64,
}

impl EntryOutput {
    pub(crate) fn new(limits: &GroupLimits) -> Self {
        Self { bytes: 0, max: limits.entry_output_bytes_max }
    }

    /// Returns whether the limit is reached, so that the entry's remaining calls must not run.
    pub(crate) fn is_full(&self) -> bool {
        self.bytes >= self.max
    }

    /// Adds a call's output, and the `changed_bytes` that it wrote to the store.
    pub(crate) fn add(&mut self, call: &Call, changed_bytes: u64) {
        let answer = match &call.outcome {
            Outcome::Reply(answer) | Outcome::Rejection(answer) => length(answer.len()),
            Outcome::Trapped(_)
            | Outcome::Frozen
            | Outcome::Full
            | Outcome::Session(_)
            | Outcome::Retention(_)
            | Outcome::Message(_)
            | Outcome::Range(_) => 0,
        };
        let key_bytes = call.event_key.as_ref().map_or(0, bytes::Bytes::len);
        let events =
            call.events.iter().map(|event| length(key_bytes + event.topic.len() + event.payload.len()));
        let logs = call.logs.iter().map(|line| length(line.message.len()));
        let messages = call.messages.iter().map(|message| length(message.size()));
        let total = events
            .chain(logs)
            .chain(messages)
            .fold(answer.saturating_add(changed_bytes), u64::saturating_add);
        self.bytes = self.bytes.saturating_add(total);
    }

    /// Returns the result for a command that is not run because the limit is reached. It consumes no fuel.
    pub(crate) fn refusal(&self) -> Call {
        let message = format!(
            "earlier commands in the same log entry returned {} bytes, and the group's limit is {}: this \
             command was not run, and can be retried",
            self.bytes, self.max
        );
        Call::from_outcome(Outcome::Trapped(Trap { kind: TrapKind::EntryFull, message }))
    }
}

fn length(length: usize) -> u64 {
    u64::try_from(length).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ports::{Event, LogLevel, LogLine};
    use bytes::Bytes;

    #[test]
    fn responses_events_logs_and_writes_count_toward_limit() {
        let limits = GroupLimits { entry_output_bytes_max: 20, ..GroupLimits::default() };
        let mut output = EntryOutput::new(&limits);
        let call = Call {
            events: vec![Event { topic: "ab".into(), payload: Bytes::from_static(b"cde") }],
            logs: vec![LogLine { level: LogLevel::Info, message: "fghi".into() }],
            ..Call::from_outcome(Outcome::Rejection(Bytes::from_static(b"jkl")))
        };
        output.add(&call, 7);
        assert!(!output.is_full(), "5 and 4 and 3 and 7");
        output.add(&Call::from_outcome(Outcome::Reply(Bytes::from_static(b"m"))), 0);
        assert!(output.is_full());
        let Outcome::Trapped(trap) = output.refusal().outcome else { panic!("not a trap") };
        assert!(trap.message.contains("returned 20 bytes"), "{trap}");
    }
}
