//! Converts the result of an applied entry into answers for pending requests, and plugin output for watchers.

use crate::planted::planted;
use bytes::Bytes;
use quorate_consensus::{EntryBody, RequestId};
use quorate_replica::{
    CommittedEntry, Configuration, EntryResult,
    ports::{Call, Event, LogLine, Outcome},
    tables::{RetentionAnswer, RetentionRefusal, SessionAnswer, SessionRefusal},
};
use quorate_types::{Position, RangeRefusal};

/// The result of an applied command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedCommand {
    /// The command's position in the log. For a duplicate, the position at which it was first applied.
    pub position: Position,
    /// The reply, rejection or trap.
    pub outcome: Outcome,
    /// The fuel that the command consumed.
    pub fuel: u64,
    /// Whether an earlier request with the same session ID and sequence number, or the same idempotency key,
    /// already applied the command.
    pub is_duplicate: bool,
}

/// The answer to a committed request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The command was applied.
    Applied(AppliedCommand),
    /// The command was not applied, because the group is frozen after too many consecutive traps.
    Frozen,
    /// The command had no effect, because the group's storage quota is exhausted.
    Full,
    /// The command was not applied, because its session refused it.
    SessionRefused(SessionRefusal),
    /// The command had no effect, because of an error about the group's stored events, an event consumer or
    /// the command's idempotency key.
    RetentionRefused(RetentionRefusal),
    /// The command was not applied, because this range does not serve the command's routing key.
    RangeRefused(RangeRefusal),
    /// The control entry (`Order`) was applied.
    OrderApplied,
    /// The membership change was applied, with this result.
    MembersChanged(Configuration),
    /// The request was committed, but this replica will never report its outcome.
    OutcomeUnknown,
}

/// The events and log lines that a plugin emitted during one call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginOutput {
    /// The command's position in the log.
    pub position: Position,
    /// The routing key that the events carry.
    pub key: Option<Bytes>,
    /// The events for the group's watchers.
    pub events: Vec<Event>,
    /// The lines for the plugin's log.
    pub logs: Vec<LogLine>,
}

/// An applied entry, with its result and the requests that wait for it.
#[derive(Clone, Debug)]
pub struct AppliedEntry {
    pub entry: CommittedEntry,
    /// The local requests that this entry answers.
    pub requests: Vec<RequestId>,
    pub result: EntryResult,
}

impl AppliedEntry {
    /// Passes each command's plugin output to `output`, in order, and then returns the answer to each
    /// request.
    pub fn into_answers(self, mut output: impl FnMut(PluginOutput)) -> Vec<(RequestId, Answer)> {
        let Self { entry, requests, result } = self;
        let EntryResult { index, commands, configuration, checkpoint: _, activation: _, range: _ } = result;
        if let Some(configuration) = configuration {
            return answer_all(requests, &Answer::MembersChanged(configuration));
        }
        if commands.is_empty() {
            return answer_all(requests, &Answer::OrderApplied);
        }
        let time_ms = entry.body.time_ms().unwrap_or_default();
        let submitted =
            if let EntryBody::Commands { commands, .. } = &entry.body { &commands[..] } else { &[] };
        let mut requests = requests.into_iter();
        let mut answers = Vec::with_capacity(requests.len());
        for (ordinal, call) in (0_u32..).zip(commands) {
            let position = Position { index, ordinal, time_ms };
            let fuel = call.fuel_used();
            let Call { outcome, events, event_key, logs, duplicate_of, .. } = call;
            let original_position = duplicate_of.filter(|_| !planted!(DuplicateReportedAsNew));
            if !events.is_empty() || !logs.is_empty() {
                let key = submitted.get(ordinal as usize).and_then(|command| command.routing().event_key());
                output(PluginOutput { position, key: key.cloned().or(event_key), events, logs });
            }
            let Some(request) = requests.next() else { continue };
            let answer = match outcome {
                Outcome::Frozen => Answer::Frozen,
                Outcome::Full => Answer::Full,
                Outcome::Session(SessionAnswer::Refused(refusal)) => Answer::SessionRefused(refusal),
                Outcome::Retention(RetentionAnswer::Refused(refusal)) => Answer::RetentionRefused(refusal),
                Outcome::Range(refusal) => Answer::RangeRefused(refusal),
                outcome => Answer::Applied(AppliedCommand {
                    position: original_position.unwrap_or(position),
                    outcome,
                    fuel,
                    is_duplicate: original_position.is_some(),
                }),
            };
            answers.push((request, answer));
        }
        answers
    }
}

fn answer_all(requests: impl IntoIterator<Item = RequestId>, answer: &Answer) -> Vec<(RequestId, Answer)> {
    requests.into_iter().map(|request| (request, answer.clone())).collect()
}

/// Answers committed requests whose outcome this replica will never report.
pub(super) fn unknown_outcomes(requests: impl IntoIterator<Item = RequestId>) -> Vec<(RequestId, Answer)> {
    answer_all(requests, &Answer::OutcomeUnknown)
}
