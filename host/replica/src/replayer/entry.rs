//! The result of a replayed entry, with each outcome next to the input that caused it.

use crate::{
    CheckpointResult, Command, CommittedEntry, EntryBody, EntryResult, MessageAction, Order, RangeOrder,
    ports::{ActivationRecord, Call, LogLine, Outcome, PendingTimers, Trap},
};
use quorate_types::{RangeState, Verdict};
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
    /// The state of the range after a step of a resharding.
    pub range: Option<Arc<RangeState>>,
    /// The lines that the plugin logged while it saved, loaded, migrated or moved its state.
    pub logs: Vec<LogLine>,
    /// The trap of such a call, with its whole message. The text of a failure is shortened.
    pub trap: Option<Trap>,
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

    /// Returns the reason why this entry did not move its slice, if it failed.
    #[must_use]
    pub fn slice_failure(&self) -> Option<String> {
        let EntryBody::Order { order: Order::Range(order), .. } = &self.entry.body else { return None };
        let range = self.range.as_ref()?;
        let slice = match &**order {
            RangeOrder::Release(release) => release.slice,
            RangeOrder::Settle { slice, verdict: Verdict::Refused(_) } => *slice,
            RangeOrder::Adopt(part) => {
                let Verdict::Refused(reason) = range.verdict_on(&part.slice)? else { return None };
                return Some(reason);
            }
            _ => return None,
        };
        let failure =
            range.progress.failure.as_ref().filter(|_| range.progress.resharding == slice.resharding);
        failure.map(ToString::to_string)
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
        let EntryResult { checkpoint, activation, range, .. } = result;
        Self { entry, time_ms, calls, checkpoint, activation, range, logs, trap: None }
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
