//! Describes the first difference that the determinism check found between two runs.

use crate::ports::{Call, Outcome};
use bytes::Bytes;
use std::fmt;

/// The maximum number of bytes of a command or a response that a message quotes.
const QUOTED_BYTES_MAX: usize = 60;

/// The conditions under which a plugin behaved differently than in the undisturbed reference run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conditions {
    /// Between entries, the replica was restarted, queried and sent lifecycle events, and its instances were
    /// placed at different memory addresses.
    Disturbed,
    /// The replica started from another replica's snapshot.
    FromSnapshot,
    /// The same commands were batched into log entries differently.
    Repacked,
}

impl fmt::Display for Conditions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Disturbed => {
                "on a replica that was restarted and answered queries and callbacks in between"
            }
            Self::FromSnapshot => "on a replica that started from a snapshot",
            Self::Repacked => "when the same commands were batched into log entries differently",
        })
    }
}

/// The first difference between two runs of the same commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The 1-based number of the command that showed the difference, or of the last command before the
    /// difference appeared.
    pub number: usize,
    /// The bytes of that command.
    pub command: Bytes,
    /// A phrase that names what differed, such as "the outcome was" or "the fuel used was".
    pub aspect: &'static str,
    /// The value on the undisturbed replica.
    pub first: String,
    /// The value under `conditions`.
    pub second: String,
    pub conditions: Conditions,
}

impl fmt::Display for Difference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, command, aspect, first, second, conditions } = self;
        let command = quote_bytes(command);
        write!(
            formatter,
            "at command {number} ({command}) {aspect} {first} in the first run, but {second} {conditions}"
        )
    }
}

/// Compares two calls of the same command. Returns the aspect that differs and both values, or `None` if the
/// calls match.
pub(super) fn compare_calls(
    first: &Call,
    second: &Call,
    with_fuel: bool,
) -> Option<(&'static str, String, String)> {
    let same_outcome = match (&first.outcome, &second.outcome) {
        // The engine's trap message is not replicated, so only the kind is compared.
        (Outcome::Trapped(first), Outcome::Trapped(second)) => first.kind == second.kind,
        (first, second) => first == second,
    };
    let describe_count = |count: usize, call: &Call, noun: &str| {
        if count == 0 {
            format!("no {noun}")
        } else {
            format!("{count} {noun} with {}", describe_outcome(call))
        }
    };
    if !same_outcome {
        Some(("the outcome was", describe_outcome(first), describe_outcome(second)))
    } else if first.events != second.events {
        let events = |call: &Call| describe_count(call.events.len(), call, "events");
        Some(("the plugin emitted", events(first), events(second)))
    } else if first.timers != second.timers {
        let timers = |call: &Call| describe_count(call.timers.len(), call, "timer changes");
        Some(("the plugin made", timers(first), timers(second)))
    } else if first.messages != second.messages {
        let messages = |call: &Call| describe_count(call.messages.len(), call, "messages");
        Some(("the plugin sent", messages(first), messages(second)))
    } else if with_fuel && first.fuel != second.fuel {
        Some(("the fuel used was", first.fuel.to_string(), second.fuel.to_string()))
    } else {
        None
    }
}

fn describe_outcome(call: &Call) -> String {
    match &call.outcome {
        Outcome::Reply(reply) => format!("the reply {}", quote_bytes(reply)),
        Outcome::Rejection(rejection) => format!("the rejection {}", quote_bytes(rejection)),
        Outcome::Trapped(trap) => format!("a trap ({})", trap.kind),
        Outcome::Frozen => "none (the group is frozen)".to_owned(),
        Outcome::Message(receipt) => format!("none ({receipt:?})"),
        Outcome::Retention(answer) => format!("none ({answer:?})"),
        Outcome::Full => "none (the group is full)".to_owned(),
        Outcome::Range(refusal) => format!("none ({refusal})"),
        Outcome::Session(_) => "none (a session operation)".to_owned(),
    }
}

/// Returns the bytes quoted, escaped and truncated for a message.
pub(super) fn quote_bytes(bytes: &[u8]) -> String {
    let prefix = &bytes[..bytes.len().min(QUOTED_BYTES_MAX)];
    let ellipsis = if prefix.len() < bytes.len() { "…" } else { "" };
    format!("\"{}{ellipsis}\"", prefix.escape_ascii())
}
