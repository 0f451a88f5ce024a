//! The result of a replayed entry, with each outcome next to the input that caused it.

use crate::{
    CheckpointResult, Command, CommittedEntry, EntryBody, EntryResult, MessageAction,
    ports::{ActivationRecord, Call, LogLine, Outcome, PendingTimers},
};
use std::{collections::BTreeSet, sync::Arc};

/// An entry and its effects.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayedEntry {
    /// The entry as it was recorded.
    pub entry: CommittedEntry,
    /// The group's time after the entry, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The commands, or the timers that fired, in execution order.
    pub calls: Vec<ReplayedCall>,
    /// The result of a memory machine's checkpoint.
    pub checkpoint: Option<CheckpointResult>,
    /// The result of an upgrade or a reconfiguration.
    pub activation: Option<Arc<ActivationRecord>>,
    /// The lines that the plugin logged while it saved, loaded or migrated its state.
    pub logs: Vec<LogLine>,
}

/// One command or timer of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplayedCall {
    /// The position within the entry, from 0.
    pub ordinal: u32,
    /// The command or timer.
    pub input: CallInput,
    /// The call's outcome, events and log lines.
    pub call: Call,
}

/// The cause of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallInput {
    /// A client's command, which either goes to the plugin or manages a session or a consumer.
    Command(Command),
    /// The timer with this ID fired.
    Timer(u64),
}

impl CallInput {
    fn is_for_plugin(&self) -> bool {
        match self {
            Self::Command(command) => command.bytes().is_some(),
            Self::Timer(_) => true,
        }
    }
}

impl ReplayedEntry {
    /// Iterates over the commands and timers, except for commands that only manage sessions or consumers.
    pub fn plugin_calls(&self) -> impl Iterator<Item = &ReplayedCall> {
        self.calls.iter().filter(|call| call.input.is_for_plugin())
    }

    /// Like [`Self::plugin_calls`], but includes the commands that manage consumers and messages. Floors are
    /// left out, because one accompanies almost every delivery.
    pub fn listed_calls(&self) -> impl Iterator<Item = &ReplayedCall> {
        self.calls.iter().filter(|call| match &call.input {
            CallInput::Command(Command::Consumer(_)) => true,
            CallInput::Command(Command::Message(command)) => {
                !matches!(command.action, MessageAction::Floor(_))
            }
            input => input.is_for_plugin(),
        })
    }

    /// Returns the reason why this entry's checkpoint, upgrade or reconfiguration failed, if it did.
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        match &self.checkpoint {
            Some(CheckpointResult::Failed(failure)) => Some(failure.to_string()),
            _ => self.activation.as_ref()?.failure.clone(),
        }
    }

    /// Pairs each call in `result` with its input. `timers` must be the timers that were pending before the
    /// entry.
    pub(crate) fn new(
        entry: CommittedEntry,
        time_ms: u64,
        timers: &PendingTimers,
        result: EntryResult,
        logs: Vec<LogLine>,
    ) -> Self {
        let inputs = match &entry.body {
            EntryBody::Commands { commands, .. } => {
                commands.iter().cloned().map(CallInput::Command).collect()
            }
            EntryBody::Timers { time_ms } => fired_timers(timers.due(*time_ms), &result.commands),
            _ => Vec::new(),
        };
        let calls = (0..).zip(inputs).zip(result.commands);
        let calls = calls.map(|((ordinal, input), call)| ReplayedCall { ordinal, input, call }).collect();
        Self { entry, time_ms, calls, checkpoint: result.checkpoint, activation: result.activation, logs }
    }
}

/// Returns the timer that caused each call. A due timer does not fire if an earlier call of the same entry
/// set or canceled it.
fn fired_timers(due: Vec<u64>, calls: &[Call]) -> Vec<CallInput> {
    let (mut due, mut changed) = (due.into_iter(), BTreeSet::new());
    let next = |call: &Call| {
        let id = due.find(|id| !changed.contains(id))?;
        changed.extend(call.timers.keys().copied());
        Some(CallInput::Timer(id))
    };
    calls.iter().map_while(next).collect()
}

/// Whether two outcomes are equal, ignoring trap messages, which depend on the engine and the build.
#[must_use]
pub fn is_same_outcome(left: &Outcome, right: &Outcome) -> bool {
    match (left, right) {
        (Outcome::Trapped(left), Outcome::Trapped(right)) => left.kind == right.kind,
        _ => left == right,
    }
}
