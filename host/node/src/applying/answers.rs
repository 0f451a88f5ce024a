//! What came of an entry, for those who wait for it and those who watch the plugin.

use crate::planted::planted;
use bytes::Bytes;
use quorate_consensus::{EntryBody, RequestId};
use quorate_replica::{
    CommittedEntry, Configuration, EntryResult,
    ports::{
        Call, Event, LogLine, Outcome, RetentionAnswer, RetentionRefusal, SessionAnswer, SessionRefusal,
    },
};
use quorate_types::{Position, RangeRefusal};

/// A command that was applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submitted {
    /// The command's place in the log; of a repeat the place where it was applied.
    pub position: Position,
    /// What the command came to.
    pub outcome: Outcome,
    /// The fuel that the command cost; a trap is charged the whole budget.
    pub fuel: u64,
    /// Whether the command was applied before, by another request with the same ticket or idempotency key.
    pub repeated: bool,
}

/// What came of a request that was committed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The command was applied.
    Submitted(Submitted),
    /// The command was not applied: the group is frozen.
    Frozen,
    /// The command has changed nothing: the group is full.
    Full,
    /// The command was not applied: its session does not allow it.
    SessionRefused(SessionRefusal),
    /// The command had no effect, because of retained events, a consumer or its idempotency key.
    RetentionRefused(RetentionRefusal),
    /// The command was not applied: the range does not serve its routing key.
    RangeRefused(RangeRefusal),
    /// The order was carried out.
    Ordered,
    /// These are the members now.
    Configured(Configuration),
    /// It was committed, and this replica will never say what came of it.
    Lost,
}

/// What a plugin said while it was asked something.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginOutput {
    /// The place of the command.
    pub position: Position,
    /// The routing key that the events carry.
    pub key: Option<Bytes>,
    /// Events for those who watch the group.
    pub events: Vec<Event>,
    /// Lines for the log.
    pub logs: Vec<LogLine>,
}

/// An entry that was applied, with what came of it.
#[derive(Clone, Debug)]
pub struct AppliedEntry {
    /// The entry.
    pub entry: CommittedEntry,
    /// The requests of this node that it answers.
    pub requests: Vec<RequestId>,
    /// What came of it.
    pub result: EntryResult,
}

impl AppliedEntry {
    /// What each request is answered, after the plugin's output was handed over, command by command.
    pub fn into_answers(self, mut output: impl FnMut(PluginOutput)) -> Vec<(RequestId, Answer)> {
        let Self { entry, requests, result } = self;
        let EntryResult { index, commands, configuration, checkpoint: _, activation: _, range: _ } = result;
        if let Some(configuration) = configuration {
            return all(requests, &Answer::Configured(configuration));
        }
        if commands.is_empty() {
            return all(requests, &Answer::Ordered);
        }
        let time_ms = entry.body.time_ms().unwrap_or_default();
        let submitted =
            if let EntryBody::Commands { commands, .. } = &entry.body { &commands[..] } else { &[] };
        let mut requests = requests.into_iter();
        let mut answers = Vec::with_capacity(requests.len());
        for (ordinal, call) in (0_u32..).zip(commands) {
            let position = Position { index, ordinal, time_ms };
            let Call { outcome, fuel, events, event_key, logs, repeats, timers: _ } = call;
            let repeats = repeats.filter(|_| !planted!(RepeatIsNew));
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
                outcome => Answer::Submitted(Submitted {
                    position: repeats.unwrap_or(position),
                    outcome,
                    fuel,
                    repeated: repeats.is_some(),
                }),
            };
            answers.push((request, answer));
        }
        answers
    }
}

fn all(requests: impl IntoIterator<Item = RequestId>, answer: &Answer) -> Vec<(RequestId, Answer)> {
    requests.into_iter().map(|request| (request, answer.clone())).collect()
}

/// These requests are committed, and the replica will never say what came of them.
pub(super) fn lost(requests: impl IntoIterator<Item = RequestId>) -> Vec<(RequestId, Answer)> {
    all(requests, &Answer::Lost)
}
