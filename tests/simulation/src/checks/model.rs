//! A reference model of a group's counters. It applies the commands independently of the code under test.

use super::{is_host_key, session_model::SessionModel, version_model::VersionModel};
use crate::{random::mix, trace::fingerprint};
use bytes::Bytes;
use quorate_consensus::{Activation, EntryBody, Order};
use quorate_replica::ports::{AppliedPoint, Call, Outcome};
use std::collections::BTreeMap;

/// The state of the simulated state machine: counters by name.
pub(crate) type Counters = BTreeMap<String, i64>;

/// The expected state of one group.
#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    counters: Counters,
    fingerprint: u64,
    time_ms: u64,
    sessions: SessionModel,
    version: VersionModel,
}

fn pair_fingerprint(name: &str, value: i64) -> u64 {
    mix(&[fingerprint(name.as_bytes()), value.cast_unsigned()])
}

/// Returns a fingerprint of the counters that does not depend on their order.
pub(super) fn counters_fingerprint<'a>(counters: impl IntoIterator<Item = (&'a str, i64)>) -> u64 {
    counters.into_iter().fold(0, |sum, (name, value)| sum.wrapping_add(pair_fingerprint(name, value)))
}

/// Returns the fingerprint of the counters in a store machine's key-value pairs.
pub(crate) fn pairs_fingerprint(pairs: &BTreeMap<Bytes, Bytes>) -> Option<u64> {
    let pairs = pairs.iter().filter(|(name, _)| !is_host_key(name)).map(|(name, value)| {
        let value = std::str::from_utf8(value).ok()?.parse().ok()?;
        Some((std::str::from_utf8(name).ok()?, value))
    });
    Some(counters_fingerprint(pairs.collect::<Option<Vec<_>>>()?))
}

/// Returns the fingerprint of the counters in a memory machine's saved state.
pub(super) fn text_fingerprint(content: &Bytes) -> Option<u64> {
    let lines = std::str::from_utf8(content).ok()?.lines().map(|line| {
        let (name, value) = line.split_once(' ')?;
        Some((name, value.parse().ok()?))
    });
    Some(counters_fingerprint(lines.collect::<Option<Vec<_>>>()?))
}

impl Model {
    /// Creates the model of an imported group, which starts without sessions.
    pub(super) fn imported(counters: &Counters, version: u32, time_ms: u64) -> Self {
        let mut model = Self { time_ms, ..Self::default() };
        model.version.running = version;
        counters.iter().for_each(|(name, value)| model.set(name, Some(*value)));
        model
    }

    pub(super) fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    fn set(&mut self, name: &str, value: Option<i64>) {
        let before = match value {
            Some(value) => {
                self.fingerprint = self.fingerprint.wrapping_add(pair_fingerprint(name, value));
                self.counters.insert(name.to_owned(), value)
            }
            None => self.counters.remove(name),
        };
        if let Some(before) = before {
            self.fingerprint = self.fingerprint.wrapping_sub(pair_fingerprint(name, before));
        }
    }

    /// Applies an entry to the model. Returns an error if a replica's `calls` or `point` contradict the
    /// model.
    pub(super) fn apply(
        &mut self,
        body: &EntryBody,
        calls: &[Call],
        point: &AppliedPoint,
    ) -> Result<(), String> {
        self.time_ms = body.time_ms().unwrap_or(0).max(self.time_ms);
        let (time_ms, commands) = match body {
            EntryBody::Commands { commands, time_ms } => (*time_ms, commands),
            EntryBody::Timers { .. } => {
                self.apply_timers(calls);
                return Ok(());
            }
            EntryBody::Order { order: Order::Reconfigure { number, edit }, .. } => {
                let counters = &self.counters;
                return self.version.reconfigure(*number, edit, point, |name| counters.contains_key(name));
            }
            EntryBody::Order { order, .. } => {
                return order.activation().map_or(Ok(()), |activation| self.activate(activation, point));
            }
            _ => return Ok(()),
        };
        if commands.len() != calls.len() {
            return Err(format!("{} commands gave {} outcomes", commands.len(), calls.len()));
        }
        for (command, call) in commands.iter().zip(calls) {
            let skips_plugin = self.sessions.apply(command, self.time_ms, call)?;
            if call.outcome == Outcome::Frozen {
                // Unfreezing takes a separate control entry, so the group must still be frozen after this
                // entry.
                if !point.poison.is_frozen() {
                    return Err(format!("{command:?} was refused, but the group is not frozen"));
                }
                continue;
            }
            if call.outcome == Outcome::Full {
                if point.full.is_none() {
                    return Err(format!("{command:?} was refused, but the group is not full"));
                }
                continue;
            }
            if let Some(command) = command.bytes().filter(|_| !skips_plugin) {
                let count_before = self.counters.len();
                self.apply_command(command, time_ms, call)?;
                // After its tenant reaches a quota, a memory machine may still add counters that fit in the
                // memory that it had at that moment.
                let memory_bytes = quorate_replica_testing::NativePlugin::memory_bytes(self.counters.len());
                if point.full.is_some_and(|full| memory_bytes > full.bytes)
                    && self.counters.len() > count_before
                {
                    return Err(format!("{command:?} added a counter, although the group is full"));
                }
            }
        }
        Ok(())
    }

    /// Increments the `fired-*` counter of each timer whose call succeeded.
    fn apply_timers(&mut self, calls: &[Call]) {
        let replied = calls.iter().filter(|call| matches!(call.outcome, Outcome::Reply(_)));
        for event in replied.flat_map(|call| &call.events) {
            let name = format!("fired-{}", String::from_utf8_lossy(&event.payload));
            let times = self.counters.get(&name).copied().unwrap_or(0) + 1;
            self.set(&name, Some(times));
        }
    }

    fn activate(&mut self, activation: Activation, point: &AppliedPoint) -> Result<(), String> {
        let counters = &self.counters;
        let migrated = self.version.activate(activation, point, |name| counters.contains_key(name))?;
        if let Some(from) = migrated {
            let sum = self.counters.get("migrated").copied().unwrap_or(0) + i64::from(from);
            self.set("migrated", Some(sum));
        }
        Ok(())
    }

    /// Applies a command that reached the plugin, and checks its reply.
    fn apply_command(&mut self, command: &Bytes, time_ms: u64, call: &Call) -> Result<(), String> {
        let text = String::from_utf8_lossy(command);
        let words: Vec<&str> = text.split(' ').collect();
        let Outcome::Reply(reply) = &call.outcome else {
            if words[0] == "add" {
                return Err(format!("{text:?} ended as {:?}", call.outcome));
            }
            return Ok(());
        };
        let expected = match words[..] {
            ["add", name, amount] => {
                let amount: i64 = amount.parse().map_err(|_| format!("{text:?} has no amount"))?;
                let sum = self.counters.get(name).copied().unwrap_or(0) + amount;
                self.set(name, Some(sum));
                Some(sum.to_string())
            }
            ["draw"] => {
                let drawn = super::parse_number(reply).ok_or("the drawn number is malformed")?;
                self.set("drawn", Some(self.counters.get("drawn").unwrap_or(&0) + drawn));
                None
            }
            ["time"] => Some(time_ms.to_string()),
            ["reply", ..] => {
                self.set("replied", Some(1));
                None
            }
            ["emit", ..] => {
                self.set("emitted", Some(1));
                None
            }
            ["version"] => Some(self.version.running.to_string()),
            ["remove", name] => {
                self.set(name, None);
                None
            }
            ["break-save" | "break-load" | "break-migrate" | "refuse-migrate"] => {
                self.set(words[0], Some(1));
                None
            }
            ["mend"] => {
                self.set("break-save", None);
                self.set("break-load", None);
                None
            }
            _ => None,
        };
        if expected.as_ref().is_some_and(|expected| expected.as_bytes() != reply.as_ref()) {
            return Err(format!("{text:?} replied {reply:?}, but {expected:?} was expected"));
        }
        Ok(())
    }
}
