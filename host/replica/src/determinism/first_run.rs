//! The undisturbed reference run of the determinism check, and the comparison of the other runs with it.

use super::{
    CHECK_FUEL_MAX, CheckSubject, Conditions, DeterminismFailure, Difference,
    checked_replica::{CheckedReplica, EntryRecord},
    difference::compare_calls,
    log::{self, Entry, Packing, PositionMapper},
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
    subject: &'a CheckSubject,
    commands: &'a [Bytes],
    log: Vec<Entry>,
    records: Vec<EntryRecord>,
    final_replica: CheckedReplica,
    /// The snapshots at the midpoint of the log.
    midpoint_snapshots: MemorySnapshots,
}

/// Returns the lifecycle events to send before the entry at `entry_offset`. Successive calls cycle through
/// all kinds.
fn lifecycle_events(entry_offset: usize) -> Vec<LifecycleEvent> {
    let (term, leader) = (1, ReplicaId(2));
    let index = u64::try_from(entry_offset).unwrap_or(u64::MAX);
    match entry_offset / 4 % 3 {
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
fn disturb(replica: &mut CheckedReplica, entry_offset: usize, command: &Bytes) -> Result<(), ReplicaFault> {
    replica.set_padding(entry_offset % 4)?;
    let memory = &mut replica.memory;
    if entry_offset.is_multiple_of(3) {
        memory.query(command)?;
    }
    if entry_offset % 4 == 1 {
        for event in lifecycle_events(entry_offset) {
            memory.run_callback(&event)?;
        }
    }
    if entry_offset % 6 == 4 {
        memory.write_snapshot()?;
    }
    match entry_offset % 5 {
        0 => memory.drop_instances(),
        2 => replica.restart(entry_offset.is_multiple_of(2))?,
        3 => drop(memory.query(command)?),
        4 => memory.observer = memory.replica.observer(),
        _ => {}
    }
    Ok(())
}

impl<'a> FirstRun<'a> {
    /// Applies the commands, until all have run or the check's fuel is exhausted. `next` is a plugin to
    /// upgrade to halfway through.
    ///
    /// `on_logs` receives the plugin's log lines. With a `next` plugin, it receives only those of the
    /// upgrade, because another run has already reported the lines of the same commands.
    pub(super) fn new(
        subject: &'a CheckSubject,
        commands: &'a [Bytes],
        next: Option<PluginDigest>,
        on_logs: &mut dyn FnMut(&[LogLine]),
    ) -> Result<Self, DeterminismFailure> {
        let mut log = log::log(commands, Packing::Mixed, next);
        let middle = log.len() / 2;
        let (mut records, mut fuel) = (Vec::new(), 0_u64);
        let midpoint_snapshots = MemorySnapshots::default();
        let state_log = MemoryLog::default();
        let mut replica = CheckedReplica::open_with_log_sink(subject, Arc::new(state_log.clone()))?;
        for (entry_offset, entry) in log.iter().enumerate() {
            let record = replica.apply(entry).map_err(DeterminismFailure::Host)?;
            let state_lines = state_log.take();
            match &entry.body {
                EntryBody::Order { .. } => on_logs(&state_lines),
                _ if next.is_some() => {}
                EntryBody::Checkpoint { .. } => on_logs(&state_lines),
                // An instance that is rebuilt after a trap only repeats the lines that it logged while
                // loading, so those are dropped.
                _ => record.result.commands.iter().for_each(|call| on_logs(&call.logs)),
            }
            fuel = record.result.commands.iter().fold(fuel, |fuel, call| fuel.saturating_add(call.fuel));
            records.push(record);
            if entry_offset == middle {
                replica.memory.write_snapshot().map_err(DeterminismFailure::Host)?;
                midpoint_snapshots.receive_newest(&replica.memory.disk.snapshots);
            }
            if fuel >= CHECK_FUEL_MAX {
                break;
            }
        }
        log.truncate(records.len());
        let count = log.iter().map(log::command_count).sum();
        Ok(Self {
            subject,
            commands: &commands[..count],
            log,
            records,
            final_replica: replica,
            midpoint_snapshots,
        })
    }

    /// Returns the number of commands that were run.
    pub(super) fn commands(&self) -> usize {
        self.commands.len()
    }

    /// Returns the result of the upgrade to the next plugin, or `None` if the run ended before the upgrade.
    pub(super) fn migration(&self) -> Option<Result<(), String>> {
        let record = self.records.iter().find_map(|record| record.result.activation.as_ref())?;
        Some(record.failure.clone().map_or(Ok(()), Err))
    }

    /// Returns `Ok` if any checkpoint was taken, or else why the last one failed. Returns `None` if none was
    /// attempted, as for a store machine.
    pub(super) fn snapshot(&self) -> Option<Result<(), String>> {
        let checkpoints = self.records.iter().filter_map(|record| record.result.checkpoint.as_ref());
        let results = checkpoints.filter_map(|checkpoint| match checkpoint {
            CheckpointResult::Taken(_) => Some(Ok(())),
            CheckpointResult::Failed(failure) => Some(Err(failure.to_string())),
            CheckpointResult::InProgress { .. } => None,
        });
        results.reduce(Result::or)
    }

    /// Returns the result of each command.
    pub(super) fn calls(&self) -> impl Iterator<Item = &Call> {
        let entries = self.log.iter().zip(&self.records);
        entries
            .filter(|(entry, _)| log::command_count(entry) > 0)
            .flat_map(|(_, record)| &record.result.commands)
    }

    /// Runs the same log on a replica that is disturbed (queried or restarted, for example) before every
    /// entry, and compares the results.
    pub(super) fn compare_with_disturbed(&self) -> Result<(), DeterminismFailure> {
        let conditions = Conditions::Disturbed;
        let mut replica = CheckedReplica::open(self.subject)?;
        for entry_offset in 0..self.log.len() {
            let command =
                self.commands.get(self.log[entry_offset].command_offset).cloned().unwrap_or_default();
            let disturbed = disturb(&mut replica, entry_offset, &command);
            disturbed.map_err(|fault| self.classify_fault(fault, entry_offset, conditions))?;
            // After a restart, first reapply the entries that were lost.
            while replica.memory.index() + 1 < self.log[entry_offset].index {
                self.compare_next(&mut replica, conditions)?;
            }
            self.compare_next(&mut replica, conditions)?;
        }
        self.compare_final_stores(&replica, conditions)
    }

    /// Runs the second half of the log on a replica that starts from the midpoint snapshot, and compares the
    /// results.
    pub(super) fn compare_with_snapshot_start(&self) -> Result<(), DeterminismFailure> {
        let conditions = Conditions::FromSnapshot;
        let mut replica = CheckedReplica::open(self.subject)?;
        if replica
            .memory
            .install_newest(&self.midpoint_snapshots)
            .map_err(DeterminismFailure::Host)?
            .is_none()
        {
            return Ok(());
        }
        while self.log.last().is_some_and(|last| replica.memory.index() < last.index) {
            self.compare_next(&mut replica, conditions)?;
        }
        self.compare_final_stores(&replica, conditions)
    }

    /// Applies the next entry, and compares its result with that of the first run.
    fn compare_next(
        &self,
        replica: &mut CheckedReplica,
        conditions: Conditions,
    ) -> Result<(), DeterminismFailure> {
        let next = replica.memory.index() + 1;
        let Some(entry_offset) = self.log.iter().position(|entry| entry.index == next) else { return Ok(()) };
        let (entry, first) = (&self.log[entry_offset], &self.records[entry_offset]);
        let second =
            replica.apply(entry).map_err(|fault| self.classify_fault(fault, entry_offset, conditions))?;
        let calls = first.result.commands.iter().zip(&second.result.commands);
        for (ordinal, (first, second)) in calls.enumerate() {
            if let Some(difference) = compare_calls(first, second, true) {
                let ordinal = if log::command_count(entry) == 0 { 0 } else { ordinal };
                return Err(self.difference_at(entry.command_offset + ordinal, difference, conditions));
            }
        }
        let last = entry.command_offset + log::command_count(entry).saturating_sub(1);
        let migrations = [&first.result, &second.result].map(|result| {
            result.activation.as_ref().map(|record| match &record.failure {
                None => "succeeded".to_owned(),
                Some(reason) => format!("failed ({reason})"),
            })
        });
        if let [Some(first), Some(second)] = migrations
            && first != second
        {
            return Err(self.difference_at(last, ("the subsequent migration", first, second), conditions));
        }
        if first.snapshot != second.snapshot {
            return Err(self.difference_at(last, snapshot_difference(first, &second), conditions));
        }
        if first.applied != second.applied {
            let digests = [&first.applied, &second.applied].map(|point| point.digest.to_string());
            let [first, second] = digests;
            return Err(self.difference_at(last, ("the state digest was", first, second), conditions));
        }
        Ok(())
    }

    /// Runs the same commands in entries of `size` commands each, and compares the results. The plugin is
    /// shown the log positions that the commands had in the first run.
    pub(super) fn compare_with_repacked(&self, size: usize) -> Result<(), DeterminismFailure> {
        let conditions = Conditions::Repacked;
        let log = log::log(self.commands, Packing::Equal(size), None);
        let interceptor = PositionMapper::new(&log, &self.log);
        let plugin = InterceptedPlugin { plugin: self.subject.plugin.clone(), interceptor };
        let subject = CheckSubject { plugin: Arc::new(plugin), ..self.subject.clone() };
        let mut replica = CheckedReplica::open(&subject)?;
        let mut calls = self.calls();
        let non_command_records =
            self.log.iter().zip(&self.records).filter(|(entry, _)| log::command_count(entry) == 0);
        let mut non_command_records = non_command_records.map(|(_, record)| record);
        for entry in &log {
            let second = match replica.apply(entry) {
                Ok(second) => second,
                Err(fault) => return Err(self.classify_fault(fault, 0, conditions)),
            };
            if log::command_count(entry) > 0 {
                for (ordinal, (second, first)) in second.result.commands.iter().zip(&mut calls).enumerate() {
                    if let Some(difference) = compare_calls(first, second, false) {
                        return Err(self.difference_at(
                            entry.command_offset + ordinal,
                            difference,
                            conditions,
                        ));
                    }
                }
            } else if let Some(first) = non_command_records.next() {
                for (first, second) in first.result.commands.iter().zip(&second.result.commands) {
                    if let Some(difference) = compare_calls(first, second, false) {
                        return Err(self.difference_at(entry.command_offset, difference, conditions));
                    }
                }
                if first.snapshot != second.snapshot {
                    return Err(self.difference_at(
                        entry.command_offset,
                        snapshot_difference(first, &second),
                        conditions,
                    ));
                }
            } else {
                break;
            }
        }
        self.compare_final_stores(&replica, conditions)
    }

    fn compare_final_stores(
        &self,
        replica: &CheckedReplica,
        conditions: Conditions,
    ) -> Result<(), DeterminismFailure> {
        let (first, second) =
            (self.final_replica.memory.disk.state.pairs(), replica.memory.disk.state.pairs());
        if first == second {
            return Ok(());
        }
        let pairs = |pairs: usize| format!("{pairs} pairs");
        let last = self.commands.len().saturating_sub(1);
        Err(self.difference_at(last, ("the store held", pairs(first.len()), pairs(second.len())), conditions))
    }

    fn difference_at(
        &self,
        command: usize,
        (aspect, first, second): (&'static str, String, String),
        conditions: Conditions,
    ) -> DeterminismFailure {
        let number = command + 1;
        let command = self.commands.get(command).cloned().unwrap_or_default();
        let difference = Difference { number, command, aspect, first, second, conditions };
        DeterminismFailure::NotDeterministic(Box::new(difference))
    }

    /// Converts a fault into a failure of the check. A divergence that the replica detected itself counts as
    /// a difference.
    fn classify_fault(
        &self,
        fault: ReplicaFault,
        entry_offset: usize,
        conditions: Conditions,
    ) -> DeterminismFailure {
        match fault {
            ReplicaFault::Diverged { index, .. } => {
                let entry =
                    self.log.iter().find(|entry| entry.index == index).unwrap_or(&self.log[entry_offset]);
                let difference = ("replaying the log gave", "one result".into(), "another".into());
                self.difference_at(entry.command_offset, difference, conditions)
            }
            other => DeterminismFailure::Host(other),
        }
    }
}

fn snapshot_difference(first: &EntryRecord, second: &EntryRecord) -> (&'static str, String, String) {
    let text = |record: &EntryRecord| match &record.snapshot {
        Some(bytes) => format!("{} bytes {}", bytes.len(), super::difference::quote_bytes(bytes)),
        None => "nothing".to_owned(),
    };
    ("the snapshot after it was", text(first), text(second))
}
