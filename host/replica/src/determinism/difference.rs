use crate::ports::{Call, Outcome};
use bytes::Bytes;
use std::fmt;

/// The most bytes of a command or an answer that a message repeats.
const SHOWN_BYTES_MAX: usize = 60;

/// Under which conditions a plugin did something else than on a replica that nothing disturbs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conditions {
    /// The replica was restarted, asked, told of its life and moved in memory in between.
    Disturbed,
    /// The replica began from a snapshot of another.
    FromSnapshot,
    /// Entries of the log held the same commands packed in another way.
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

/// The first thing that was not the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// Number of the command, from 1: the one that showed the difference, or the last one before it showed.
    pub number: usize,
    /// Bytes of that command.
    pub command: Bytes,
    /// What was different: the outcome, the fuel, the events, the state, the snapshot.
    pub what: &'static str,
    /// What that was on the undisturbed replica.
    pub first: String,
    /// What it was under these conditions.
    pub second: String,
    pub conditions: Conditions,
}

impl fmt::Display for Difference {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, command, what, first, second, conditions } = self;
        let command = shown(command);
        write!(
            formatter,
            "at command {number} ({command}) {what} {first} in the first run, but {second} {conditions}"
        )
    }
}

/// What differs between two calls of one command, if anything does, and both sides of it.
pub(super) fn between_calls(
    first: &Call,
    second: &Call,
    with_fuel: bool,
) -> Option<(&'static str, String, String)> {
    let same_outcome = match (&first.outcome, &second.outcome) {
        // What an engine says about a trap is not replicated.
        (Outcome::Trapped(first), Outcome::Trapped(second)) => first.kind == second.kind,
        (first, second) => first == second,
    };
    let counted = |count: usize, call: &Call, what: &str| {
        if count == 0 { format!("no {what}") } else { format!("{count} {what} with {}", outcome(call)) }
    };
    if !same_outcome {
        Some(("the outcome was", outcome(first), outcome(second)))
    } else if first.events != second.events {
        let events = |call: &Call| counted(call.events.len(), call, "events");
        Some(("the plugin emitted", events(first), events(second)))
    } else if first.timers != second.timers {
        let timers = |call: &Call| counted(call.timers.len(), call, "timer changes");
        Some(("the plugin made", timers(first), timers(second)))
    } else if with_fuel && first.fuel != second.fuel {
        Some(("the fuel used was", first.fuel.to_string(), second.fuel.to_string()))
    } else {
        None
    }
}

fn outcome(call: &Call) -> String {
    match &call.outcome {
        Outcome::Reply(reply) => format!("the reply {}", shown(reply)),
        Outcome::Rejection(rejection) => format!("the rejection {}", shown(rejection)),
        Outcome::Trapped(trap) => format!("a trap ({})", trap.kind),
        Outcome::Frozen => "none (the group is frozen)".to_owned(),
        Outcome::Retention(answer) => format!("none ({answer:?})"),
        Outcome::Full => "none (the group is full)".to_owned(),
        Outcome::Range(refusal) => format!("none ({refusal})"),
        Outcome::Session(_) => "none (a session operation)".to_owned(),
    }
}

/// Bytes as they may stand in a message.
pub(super) fn shown(bytes: &[u8]) -> String {
    let cut = &bytes[..bytes.len().min(SHOWN_BYTES_MAX)];
    let more = if cut.len() < bytes.len() { "…" } else { "" };
    format!("\"{}{more}\"", cut.escape_ascii())
}
