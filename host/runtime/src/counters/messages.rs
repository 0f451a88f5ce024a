//! Counts the outcomes of messages, including those that no plugin is told about.

use super::{Counter, Family, label};
use quorate_node::monitoring::logged_answers;
use quorate_replica::{Command, OutcomeKind, ports::Call};

const KINDS: [OutcomeKind; 6] = [
    OutcomeKind::Reply,
    OutcomeKind::LongReply,
    OutcomeKind::Rejection,
    OutcomeKind::Trapped,
    OutcomeKind::Refused,
    OutcomeKind::Unknown,
];

/// The number of logged outcomes, in the order of [`KINDS`].
#[derive(Debug, Default)]
pub(crate) struct MessageCounters([Counter; KINDS.len()]);

impl MessageCounters {
    /// Counts the answers among an entry's commands, given their results.
    pub(crate) fn record(&self, commands: &[Command], calls: &[Call]) {
        for answer in logged_answers(commands, calls) {
            if let Some(index) = KINDS.iter().position(|kind| *kind == answer.kind()) {
                self.0[index].add(1);
            }
        }
    }

    pub(crate) fn family(&self) -> Family {
        Family::counters(
            "quorate_message_outcomes_total",
            "Outcomes of the messages sent by groups that this node leads.",
            KINDS.iter().zip(&self.0).map(|(kind, count)| (label("outcome", kind.name()), count.get())),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use quorate_replica::{MessageAction, MessageAnswer, Receipt, ports::Outcome};

    #[test]
    fn untagged_failures_count_but_failed_and_repeated_callbacks_do_not() {
        for (tag, outcome, expected) in [
            ("", Outcome::Message(Receipt::Done), 1),
            ("tag", Outcome::Reply(Bytes::new()), 1),
            ("tag", Outcome::Rejection(Bytes::new()), 0),
            ("tag", Outcome::Message(Receipt::Done), 0),
        ] {
            let answer =
                MessageAnswer { tag: tag.into(), kind: OutcomeKind::Trapped.into(), ..Default::default() };
            let counters = MessageCounters::default();
            counters.record(
                &[Command::message(MessageAction::Answer(answer), None)],
                &[Call::from_outcome(outcome)],
            );
            assert_eq!(counters.0.each_ref().map(Counter::get), [0, 0, 0, expected, 0, 0]);
        }
    }
}
