//! Runs a candidate plugin on a group's recorded log, and compares its results with those of the original
//! plugin.

use super::{CallInput, ReplayFault, ReplayedCall, ReplayedEntry, Replayer, is_same_outcome};
use crate::{
    Command, CommittedEntry, ConsumerChange, ConsumerCommand, EntryBody, Order, Replica,
    ports::{Call, Outcome},
    tables::RetentionAnswer,
};
use quorate_types::PluginDigest;
use std::collections::BTreeMap;

/// A command or timer whose outcome, events, messages or timer changes differ between the recorded plugin and
/// the candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Difference {
    /// The position within the entry, from 0.
    pub ordinal: u32,
    /// The command or timer.
    pub input: CallInput,
    /// The result with the recorded plugin, or `None` for a timer that did not fire.
    pub recorded: Option<Call>,
    /// The result with the candidate, or `None` for a timer that did not fire.
    pub candidate: Option<Call>,
}

impl Replayer {
    /// Migrates the state to a candidate plugin without consuming an index, so that later entries keep their random
    /// numbers. From now on, apply only [`ReplayedEntry::for_candidate`], and check no digests.
    ///
    /// # Errors
    /// Returns [`ReplayFault::Migration`] if an upgrade to this plugin would fail.
    pub fn switch_plugin(&mut self, plugin: PluginDigest) -> Result<(), ReplayFault> {
        self.observer.drop_instances();
        self.replica.wake()?;
        match self.replica.activate_in_place(plugin)? {
            None => Ok(()),
            Some(cause) => Err(ReplayFault::Migration {
                index: self.applied().index,
                cause: self.logs.last_trap.explain(cause),
            }),
        }
    }
}

impl ReplayedEntry {
    /// Returns the entry as the candidate must apply it. Recorded upgrades are dropped so that the candidate
    /// plugin stays active, but reconfigurations and checkpoints are kept.
    #[must_use]
    pub fn for_candidate(&self, candidate: &Replayer) -> CommittedEntry {
        let time_ms = self.time_ms;
        let no_op = EntryBody::Commands { time_ms, commands: Vec::new() };
        let mut body = match &self.entry.body {
            EntryBody::VerifyDigest { .. } => no_op,
            EntryBody::Order { .. } if self.failure().is_some() => no_op,
            // An upgrade also unfreezes the group.
            EntryBody::Order { order, .. } if order.activation().is_some() => {
                EntryBody::Order { time_ms, order: Order::Unfreeze }
            }
            body => body.clone(),
        };
        self.adapt_acknowledgements(&mut body, &candidate.replica);
        CommittedEntry { body, ..self.entry }
    }

    /// Rewrites acknowledgements whose cursor is invalid for the candidate. A candidate that emits different
    /// events has different cursors. Its consumers must still advance, or its stream would fill up and every
    /// later command would differ.
    pub(crate) fn adapt_acknowledgements(&self, body: &mut EntryBody, candidate: &Replica) {
        let (EntryBody::Commands { commands, .. }, Some(events)) = (body, &candidate.applied().tables.events)
        else {
            return;
        };
        for (command, recorded) in commands.iter_mut().zip(&self.calls) {
            if let Command::Consumer(ConsumerCommand { change: ConsumerChange::Acknowledge(cursor), .. }) =
                command
                && recorded.call.outcome == Outcome::Retention(RetentionAnswer::Changed)
                && events.check(*cursor, candidate.state()).is_err()
            {
                *cursor = events.newest();
            }
        }
    }

    /// Returns the calls of this entry whose results differ for the candidate. Fuel and log lines are not
    /// compared.
    #[must_use]
    pub fn differences(&self, candidate: &Self) -> Vec<Difference> {
        // The plugins can have different timers pending, so timers are matched by ID.
        let key = |call: &ReplayedCall| match call.input {
            CallInput::Command(_) => u64::from(call.ordinal),
            CallInput::Timer(id) => id,
        };
        let difference =
            |replayed: &ReplayedCall, recorded: Option<&Call>, candidate: Option<&Call>| Difference {
                ordinal: replayed.ordinal,
                input: replayed.input.clone(),
                recorded: recorded.cloned(),
                candidate: candidate.cloned(),
            };
        let mut unmatched: BTreeMap<_, _> = candidate.plugin_calls().map(|call| (key(call), call)).collect();
        let mut differences = Vec::new();
        for recorded in self.plugin_calls() {
            let other = unmatched.remove(&key(recorded)).map(|other| &other.call);
            if !other.is_some_and(|other| has_same_effects(&recorded.call, other)) {
                differences.push(difference(recorded, Some(&recorded.call), other));
            }
        }
        differences.extend(unmatched.into_values().map(|extra| difference(extra, None, Some(&extra.call))));
        differences
    }
}

fn has_same_effects(left: &Call, right: &Call) -> bool {
    is_same_outcome(&left.outcome, &right.outcome)
        && left.events == right.events
        && left.timers == right.timers
        && left.messages == right.messages
}
