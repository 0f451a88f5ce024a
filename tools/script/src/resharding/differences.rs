//! Compares the results of the same calls without resharding (`expected`) and with it (`actual`).

use crate::checks::{describe_outcome, format_logs, list};
use crate::{MessagePattern, ReshardingError, data::DisplayBytes};
use quorate_replica::ports::{Call, Outcome};

/// Compares outcomes, events and messages. `source` names the call in the error.
pub(super) fn compare_calls(source: &str, expected: &[Call], actual: &[Call]) -> Result<(), ReshardingError> {
    for (expected, actual) in expected.iter().zip(actual) {
        if expected.outcome != actual.outcome && !(has_trapped(expected) && has_trapped(actual)) {
            return Err(ReshardingError::Plugin(format!(
                "{source} gave {} without resharding, but {} with it{}",
                describe_outcome(&expected.outcome),
                describe_outcome(&actual.outcome),
                format_logs(&actual.logs)
            )));
        }
    }
    compare_events(source, expected, actual)?;
    compare_sends(source, expected, actual)
}

/// Compares only traps, events and messages, because each range fires its own timers.
pub(super) fn compare_timers(expected: &[Call], actual: &[Call]) -> Result<(), ReshardingError> {
    if let Some(trap) = actual.iter().find(|call| has_trapped(call))
        && !expected.iter().any(has_trapped)
    {
        return Err(ReshardingError::Plugin(format!(
            "a timer gave {} only with resharding",
            describe_outcome(&trap.outcome)
        )));
    }
    compare_events("timers", expected, actual)?;
    compare_sends("timers", expected, actual)
}

fn has_trapped(call: &Call) -> bool {
    matches!(call.outcome, Outcome::Trapped(_))
}

/// Compares the emitted events, ignoring their order, because events of different ranges are unordered.
fn compare_events(source: &str, expected: &[Call], actual: &[Call]) -> Result<(), ReshardingError> {
    let sorted = [expected, actual].map(|calls| {
        let events = calls.iter().flat_map(|call| &call.events);
        let mut events: Vec<_> =
            events.map(|event| [event.topic.as_bytes(), b" ", &event.payload].concat()).collect();
        events.sort_unstable();
        events
    });
    if sorted[0] == sorted[1] {
        return Ok(());
    }
    let [expected, actual] = sorted.map(|events| {
        events.iter().map(|event| DisplayBytes(event).to_string()).collect::<Vec<_>>().join(", ")
    });
    Err(ReshardingError::Plugin(format!(
        "{source} emitted [{expected}] without resharding, but [{actual}] with it"
    )))
}

/// Compares the sent messages, whose order matters only between the same keys. Tags are ignored, because they may
/// be IDs that each range assigns.
fn compare_sends(source: &str, expected: &[Call], actual: &[Call]) -> Result<(), ReshardingError> {
    let [expected, actual] = [expected, actual].map(|calls| {
        let mut sent: Vec<_> = calls.iter().flat_map(|call| &call.messages).collect();
        sent.sort_by_key(|&sent| (&sent.origin, &sent.destination, &sent.key));
        sent.into_iter().map(|sent| MessagePattern { tag: None, ..sent.into() }).collect::<Vec<_>>()
    });
    if expected == actual {
        return Ok(());
    }
    let (expected, actual) = (list(expected), list(actual));
    Err(ReshardingError::Plugin(format!("{source} sent {expected} without resharding, but {actual} with it")))
}
