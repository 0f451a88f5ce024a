//! The undisturbed reference run of the determinism check, and the comparison of the other runs with it.

use super::{
    CHECK_FUEL_MAX, Conditions, DeterminismFailure, Difference, Subject,
    checked_replica::{CheckedReplica, Record},
    difference::between_calls,
    log::{self, Entry, OtherPositions, Packing},
};
use crate::{
    CheckpointResult, EntryBody, ReplicaFault,
    in_memory::{MemoryLog, MemorySnapshots},
    interception::InterceptedPlugin,
    ports::{Call, LifecycleEvent, LogLine},
};
use bytes::Bytes;
use quorate_types::{PluginDigest, ReplicaId};
use std::sync::Arc;

/// The undisturbed reference run, which all other runs must match.
pub(super) struct FirstRun<'a> {
    subject: &'a Subject,
    commands: &'a [Bytes],
    log: Vec<Entry>,
    records: Vec<Record>,
    end: CheckedReplica,
    /// The snapshots at the midpoint of the log.
    half_way: MemorySnapshots,
}

/// Returns the lifecycle events to send before the entry at `entry_offset`. Successive calls cycle through
/// all kinds.
fn events(place: usize) -> Vec<LifecycleEvent> {
    let (term, leader) = (1, ReplicaId(2));
    let index = u64::try_from(place).unwrap_or(u64::MAX);
    match place / 4 % 3 {
        0 => vec![LifecycleEvent::LeaderStart { term }, LifecycleEvent::LeaderStop { term }],
        1 => vec![
            LifecycleEvent::StartFollowing { leader, term },
            LifecycleEvent::StopFollowing { leader, term },
        ],
        _ => vec![
            LifecycleEvent::ConfigurationCommitted { index, members: Vec::new() },
            LifecycleEvent::Error { message: "a trial".to_owned() },
            LifecycleEvent::Shutdown,
        ],
    }
}

/// Disturbs a replica in ways that must not affect its results: queries, callbacks, snapshots, restarts and
/// dropped instances.
fn disturb(replica: &mut CheckedReplica, place: usize, command: &Bytes) -> Result<(), ReplicaFault> {
    replica.shift(place % 4)?;
    let memory = &mut replica.memory;
    if place.is_multiple_of(3) {
        memory.query(command)?;
    }
    if place % 4 == 1 {
        for event in events(place) {
            memory.tell(&event)?;
        }
    }
    if place % 6 == 4 {
        memory.write_snapshot()?;
    }
    match place % 5 {
        0 => memory.rest(),
        2 => replica.restart(place.is_multiple_of(2))?,
        3 => drop(memory.query(command)?),
        4 => memory.observer = memory.replica.observer(),
        _ => {}
    }
    Ok(())
}

impl<'a> FirstRun<'a> {
    /// Applies the commands until they or the check's fuel run out. `next` is a plugin to upgrade to halfway
    /// through.
    ///
    /// `on_logs` receives the plugin's log lines. With a `next` plugin, it receives only those of the
    /// upgrade, because another run has already reported the lines of the same commands.
    pub(super) fn new(
        subject: &'a Subject,
        commands: &'a [Bytes],
        next: Option<PluginDigest>,
        tell: &mut dyn FnMut(&[LogLine]),
    ) -> Result<Self, DeterminismFailure> {
        let mut log = log::log(commands, Packing::Mixed, next);
        let middle = log.len() / 2;
        let (mut records, mut fuel) = (Vec::new(), 0_u64);
        let half_way = MemorySnapshots::default();
        let of_state = MemoryLog::default();
        let mut replica = CheckedReplica::open_logging(subject, Arc::new(of_state.clone()))?;
        for (place, entry) in log.iter().enumerate() {
            let record = replica.apply(entry).map_err(DeterminismFailure::Host)?;
            let saved_and_loaded = of_state.take();
            match &entry.body {
                EntryBody::Order { .. } => tell(&saved_and_loaded),
                _ if next.is_some() => {}
                EntryBody::Checkpoint { .. } => tell(&saved_and_loaded),
                // An instance that is rebuilt after a trap only repeats the lines that it logged while
                // loading, so those are dropped.
                _ => record.result.commands.iter().for_each(|call| tell(&call.logs)),
            }
            fuel = record.result.commands.iter().fold(fuel, |fuel, call| fuel.saturating_add(call.fuel));
            records.push(record);
            if place == middle {
                replica.memory.write_snapshot().map_err(DeterminismFailure::Host)?;
                half_way.receive_newest(&replica.memory.disk.snapshots);
            }
            if fuel >= CHECK_FUEL_MAX {
                break;
            }
        }
        log.truncate(records.len());
        let count = log.iter().map(log::count).sum();
        Ok(Self { subject, commands: &commands[..count], log, records, end: replica, half_way })
    }

    /// Returns the number of commands that were run.
    pub(super) fn commands(&self) -> usize {
        self.commands.len()
    }

    /// Returns the result of the upgrade to the next plugin, or `None` if the run did not reach it.
    pub(super) fn migration(&self) -> Option<Result<(), String>> {
        let record = self.records.iter().find_map(|record| record.result.activation.as_ref())?;
        Some(record.failure.clone().map_or(Ok(()), Err))
    }

    /// Returns `Ok` if any checkpoint was taken, or else why the last one failed. Returns `None` if none was
    /// attempted, as for a store machine.
    pub(super) fn snapshot(&self) -> Option<Result<(), String>> {
        let checkpoints = self.records.iter().filter_map(|record| record.result.checkpoint.as_ref());
        let ended = checkpoints.filter_map(|checkpoint| match checkpoint {
            CheckpointResult::Taken(_) => Some(Ok(())),
            CheckpointResult::Failed(failure) => Some(Err(failure.to_string())),
            CheckpointResult::UnderWay { .. } => None,
        });
        ended.reduce(Result::or)
    }

    /// Returns the result of each command.
    pub(super) fn calls(&self) -> impl Iterator<Item = &Call> {
        let entries = self.log.iter().zip(&self.records);
        entries.filter(|(entry, _)| log::count(entry) > 0).flat_map(|(_, record)| &record.result.commands)
    }

    /// Runs the same log on a replica that is disturbed before every entry, and compares the results.
    pub(super) fn compare_with_disturbed(&self) -> Result<(), DeterminismFailure> {
        let conditions = Conditions::Disturbed;
        let mut replica = CheckedReplica::open(self.subject)?;
        for place in 0..self.log.len() {
            let command = self.commands.get(self.log[place].command).cloned().unwrap_or_default();
            let disturbed = disturb(&mut replica, place, &command);
            disturbed.map_err(|fault| self.explain(fault, place, conditions))?;
            // After a restart, first reapply the entries that were lost.
            while replica.memory.index() + 1 < self.log[place].index {
                self.compare_next(&mut replica, conditions)?;
            }
            self.compare_next(&mut replica, conditions)?;
        }
        self.compare_ends(&replica, conditions)
    }

    /// Runs the second half of the log on a replica that starts from the midpoint snapshot, and compares the
    /// results.
    pub(super) fn compare_with_newcomer(&self) -> Result<(), DeterminismFailure> {
        let conditions = Conditions::FromSnapshot;
        let mut replica = CheckedReplica::open(self.subject)?;
        if replica.memory.install_newest(&self.half_way).map_err(DeterminismFailure::Host)?.is_none() {
            return Ok(());
        }
        while self.log.last().is_some_and(|last| replica.memory.index() < last.index) {
            self.compare_next(&mut replica, conditions)?;
        }
        self.compare_ends(&replica, conditions)
    }

    /// Applies the next entry, and compares its result with that of the first run.
    fn compare_next(
        &self,
        replica: &mut CheckedReplica,
        conditions: Conditions,
    ) -> Result<(), DeterminismFailure> {
        let next = replica.memory.index() + 1;
        let Some(place) = self.log.iter().position(|entry| entry.index == next) else { return Ok(()) };
        let (entry, first) = (&self.log[place], &self.records[place]);
        let second = replica.apply(entry).map_err(|fault| self.explain(fault, place, conditions))?;
        let calls = first.result.commands.iter().zip(&second.result.commands);
        for (ordinal, (first, second)) in calls.enumerate() {
            if let Some(difference) = between_calls(first, second, true) {
                let ordinal = if log::count(entry) == 0 { 0 } else { ordinal };
                return Err(self.differ(entry.command + ordinal, difference, conditions));
            }
        }
        let last = entry.command + log::count(entry).saturating_sub(1);
        let migrations = [&first.result, &second.result].map(|result| {
            result.activation.as_ref().map(|record| match &record.failure {
                None => "succeeded".to_owned(),
                Some(why) => format!("failed ({why})"),
            })
        });
        if let [Some(first), Some(second)] = migrations
            && first != second
        {
            return Err(self.differ(last, ("the subsequent migration", first, second), conditions));
        }
        if first.saved != second.saved {
            return Err(self.differ(last, saved(first, &second), conditions));
        }
        if first.applied != second.applied {
            let digests = [&first.applied, &second.applied].map(|point| point.digest.to_string());
            let [first, second] = digests;
            return Err(self.differ(last, ("the state digest was", first, second), conditions));
        }
        Ok(())
    }

    /// Runs the same commands in entries of `size` commands each, and compares the results. The plugin sees
    /// the positions of the first run.
    pub(super) fn compare_with_repacked(&self, size: usize) -> Result<(), DeterminismFailure> {
        let conditions = Conditions::Repacked;
        let log = log::log(self.commands, Packing::Equal(size), None);
        let interceptor = OtherPositions::new(&log, &self.log);
        let plugin = InterceptedPlugin { plugin: self.subject.plugin.clone(), interceptor };
        let subject = Subject { plugin: Arc::new(plugin), ..self.subject.clone() };
        let mut replica = CheckedReplica::open(&subject)?;
        let mut calls = self.calls();
        let others = self.log.iter().zip(&self.records).filter(|(entry, _)| log::count(entry) == 0);
        let mut others = others.map(|(_, record)| record);
        for entry in &log {
            let second = match replica.apply(entry) {
                Ok(second) => second,
                Err(fault) => return Err(self.explain(fault, 0, conditions)),
            };
            if log::count(entry) > 0 {
                for (ordinal, (second, first)) in second.result.commands.iter().zip(&mut calls).enumerate() {
                    if let Some(difference) = between_calls(first, second, false) {
                        return Err(self.differ(entry.command + ordinal, difference, conditions));
                    }
                }
            } else if let Some(first) = others.next() {
                for (first, second) in first.result.commands.iter().zip(&second.result.commands) {
                    if let Some(difference) = between_calls(first, second, false) {
                        return Err(self.differ(entry.command, difference, conditions));
                    }
                }
                if first.saved != second.saved {
                    return Err(self.differ(entry.command, saved(first, &second), conditions));
                }
            } else {
                break;
            }
        }
        self.compare_ends(&replica, conditions)
    }

    fn compare_ends(
        &self,
        replica: &CheckedReplica,
        conditions: Conditions,
    ) -> Result<(), DeterminismFailure> {
        let (first, second) = (self.end.memory.disk.state.pairs(), replica.memory.disk.state.pairs());
        if first == second {
            return Ok(());
        }
        let pairs = |pairs: usize| format!("{pairs} pairs");
        let last = self.commands.len().saturating_sub(1);
        Err(self.differ(last, ("the store held", pairs(first.len()), pairs(second.len())), conditions))
    }

    fn differ(
        &self,
        command: usize,
        (what, first, second): (&'static str, String, String),
        conditions: Conditions,
    ) -> DeterminismFailure {
        let number = command + 1;
        let command = self.commands.get(command).cloned().unwrap_or_default();
        let difference = Difference { number, command, what, first, second, conditions };
        DeterminismFailure::NotDeterministic(Box::new(difference))
    }

    /// Converts a fault into a failure of the check. A divergence that the replica detected itself counts as
    /// a difference.
    fn explain(&self, fault: ReplicaFault, place: usize, conditions: Conditions) -> DeterminismFailure {
        match fault {
            ReplicaFault::Diverged { index, .. } => {
                let entry = self.log.iter().find(|entry| entry.index == index).unwrap_or(&self.log[place]);
                let said = ("replaying the log gave", "one result".into(), "another".into());
                self.differ(entry.command, said, conditions)
            }
            other => DeterminismFailure::Host(other),
        }
    }
}

fn saved(first: &Record, second: &Record) -> (&'static str, String, String) {
    let text = |record: &Record| match &record.saved {
        Some(bytes) => format!("{} bytes {}", bytes.len(), super::difference::shown(bytes)),
        None => "nothing".to_owned(),
    };
    ("the snapshot after it was", text(first), text(second))
}
