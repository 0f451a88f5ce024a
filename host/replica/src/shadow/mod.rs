//! Tests a candidate plugin against a group's recent log. Two in-memory copies of the group apply the same
//! entries, one with the running plugin and one with the candidate, and their outcomes are compared. The
//! group itself is not affected.

mod snapshots;
#[cfg(test)]
mod tests;

use crate::{
    CommittedEntry, ReplicaFault, ReplicaStart,
    execution::PAGE_BYTES_MAX,
    in_memory::{InMemoryReplica, LastTrap, MemoryDisk},
    ports::{HostFault, Outcome, Plugin, SnapshotInfo},
    replayer::{CallInput, Difference, ReplayedEntry, is_same_outcome},
};
use bytes::Bytes;
use quorate_proto::entry::{EntryBody, Order};
use quorate_types::PluginDigest;
use snapshots::ShadowSnapshots;
use std::{collections::BTreeSet, sync::Arc};

/// The limits of a shadow run, which replays a group's log on two copies to compare a candidate plugin with
/// the running one.
#[derive(Clone, Copy, Debug)]
pub struct ShadowLimits {
    /// The maximum number of entries to replay.
    pub entries_max: u64,
    /// The maximum total size of the replayed entries, which the copies hold in memory.
    pub bytes_max: u64,
    /// The maximum fuel that both copies may consume together.
    pub fuel_max: u64,
    /// The maximum number of differences to list in the report. Further differences are only counted.
    pub differences_max: usize,
}

/// The result of a shadow run: how a candidate plugin's outcomes differ from the running plugin's on the same
/// log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShadowReport {
    /// The index of the state that the copies started from.
    pub from: u64,
    /// The index of the last replayed entry.
    pub through: u64,
    /// The number of replayed entries.
    pub entries: u64,
    /// The number of commands and timers that were compared.
    pub commands: u64,
    /// The number of commands and timers whose outcomes or messages differed.
    pub differing: u64,
    /// The first differences, up to `differences_max`.
    pub differences: Vec<ShadowDifference>,
    /// The reason why the candidate plugin could not load or migrate the state. If set, nothing was replayed.
    pub activation_failure: Option<String>,
    /// The reason why the replay stopped before the last entry, if it did.
    pub stop_reason: Option<&'static str>,
}

/// A command or timer whose outcome or messages differ between the running plugin and the candidate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShadowDifference {
    /// The index of the entry in the group's log.
    pub index: u64,
    /// The position of the command within the entry, from 0.
    pub ordinal: u32,
    /// The command, or `None` for a timer.
    pub command: Option<Bytes>,
    /// The outcome with the running plugin, or `None` if that plugin was not called.
    pub before: Option<Outcome>,
    /// The outcome with the candidate plugin, or `None` if that plugin was not called.
    pub after: Option<Outcome>,
    /// Whether the two plugins sent different messages.
    pub messages_differ: bool,
}

/// The inputs of a shadow run, which replays a group's log on two copies to compare a candidate plugin with
/// the running one.
pub struct ShadowRun {
    /// The real replica's plugin and storage interfaces. The run reads its log and snapshots, but does not
    /// access its state.
    pub start: ReplicaStart,
    /// The snapshot that the copies start from, or `None` to start from the group's initial state.
    pub base: Option<SnapshotInfo>,
    pub candidate: Arc<dyn Plugin>,
    pub candidate_digest: PluginDigest,
    /// The index of the last entry to replay. The group must have applied it.
    pub last_index: u64,
    /// The index from which upgrades and reconfigurations have failed or were duplicates. They had no effect, so the replay
    /// skips them.
    pub ineffective_from: Option<u64>,
}

/// Why the comparison of a candidate plugin with the running one produced no report.
#[derive(Debug, thiserror::Error)]
pub enum ShadowFailure {
    /// An entry to be replayed changed the group's plugin or settings.
    #[error("log entry {index}, after the newest snapshot, changed the group's plugin version or settings")]
    Activated { index: u64 },
    /// A host fault stopped one of the copies.
    #[error("{0}")]
    Fault(#[from] ReplicaFault),
}

impl ShadowRun {
    /// Replays the entries on both copies, until a limit is reached or `should_continue` returns `false`.
    ///
    /// # Errors
    /// Fails if an upgrade or reconfiguration in the log would make the comparison meaningless, or if the
    /// host fails.
    pub fn run(
        mut self,
        limits: ShadowLimits,
        should_continue: &mut dyn FnMut() -> bool,
    ) -> Result<ShadowReport, ShadowFailure> {
        let trap = Arc::new(LastTrap::default());
        self.start.log_sink = trap.clone();
        let mut current_copy = self.copy_group()?;
        let mut candidate_copy = self.copy_group()?;
        let from = current_copy.index();
        let mut report = ShadowReport { from, through: from, ..ShadowReport::default() };
        let failure = candidate_copy.replica.activate_in_place(self.candidate_digest)?;
        report.activation_failure = failure.map(|failure| trap.explain(failure));
        if report.activation_failure.is_some() {
            return Ok(report);
        }
        let added_timers = &timer_ids(&candidate_copy) - &timer_ids(&current_copy);
        let (mut bytes, mut fuel) = (0_u64, 0_u64);
        while report.through < self.last_index {
            let page = self.start.history.entries(report.through + 1, self.last_index, PAGE_BYTES_MAX);
            for entry in page.map_err(ReplicaFault::context("reading the log"))? {
                bytes = bytes.saturating_add(u64::try_from(entry.body.encode().len()).unwrap_or(u64::MAX));
                report.stop_reason = match () {
                    () if report.entries >= limits.entries_max => Some("the entry limit was reached"),
                    () if bytes > limits.bytes_max => Some("the byte limit was reached"),
                    () if fuel >= limits.fuel_max => Some("the fuel limit was reached"),
                    () if !should_continue() => Some("the time limit was reached"),
                    () => None,
                };
                if report.stop_reason.is_some() {
                    return Ok(report);
                }
                let recorded = apply(&mut current_copy, self.shadow_entry(entry)?)?;
                let mut entry = recorded.entry.clone();
                recorded.adapt_acknowledgements(&mut entry.body, &candidate_copy.replica);
                let candidate = apply(&mut candidate_copy, entry)?;
                let fuel_used =
                    recorded.calls.iter().chain(&candidate.calls).map(|replayed| replayed.call.fuel);
                fuel = fuel_used.fold(fuel, u64::saturating_add);
                report.compare(&recorded, &candidate, &added_timers, limits.differences_max);
            }
        }
        Ok(report)
    }

    /// Creates an in-memory copy of the group as of `base`.
    fn copy_group(&self) -> Result<InMemoryReplica, ReplicaFault> {
        let disk = MemoryDisk::default();
        disk.plugins.add(self.start.plugin_digest, self.start.plugin.clone());
        disk.plugins.add(self.candidate_digest, self.candidate.clone());
        if let Some(base) = &self.base {
            disk.history.compact_through(base.header.point.index);
        }
        let snapshots = ShadowSnapshots {
            group: self.start.snapshots.clone(),
            base: self.base.clone(),
            own: disk.snapshots.clone(),
        };
        let start = ReplicaStart {
            plugins: Arc::new(disk.plugins.clone()),
            state: Arc::new(disk.state.clone()),
            snapshots: Arc::new(snapshots),
            history: disk.history.clone(),
            ..self.start.clone()
        };
        let copy = InMemoryReplica::open_on(start, disk)?;
        if self.base.as_ref().is_some_and(|base| copy.index() != base.header.point.index) {
            let fault = HostFault::from_message("the newest snapshot failed to load");
            return Err(ReplicaFault::Host { operation: "copying a group", fault });
        }
        Ok(copy)
    }

    /// Returns the entry as the copies apply it. Checkpoints, digest checks and failed upgrades become
    /// no-ops.
    fn shadow_entry(&self, entry: CommittedEntry) -> Result<CommittedEntry, ShadowFailure> {
        let CommittedEntry { index, term, body } = entry;
        let no_op = |time_ms| EntryBody::Commands { time_ms, commands: Vec::new() };
        let body = match body {
            EntryBody::Order { time_ms, order }
                if order.activation().is_some() || matches!(order, Order::Reconfigure { .. }) =>
            {
                if self.ineffective_from.is_none_or(|first| index < first) {
                    return Err(ShadowFailure::Activated { index });
                }
                no_op(time_ms)
            }
            EntryBody::Checkpoint { .. }
            | EntryBody::BackgroundCheckpoint { .. }
            | EntryBody::TakeOver { .. }
            | EntryBody::ComputeDigest { .. }
            | EntryBody::VerifyDigest { .. } => no_op(body.time_ms().unwrap_or(0)),
            body => body,
        };
        Ok(CommittedEntry { index, term, body })
    }
}

fn timer_ids(copy: &InMemoryReplica) -> BTreeSet<u64> {
    copy.replica.applied().timers.iter().map(|(id, _)| id).collect()
}

fn apply(copy: &mut InMemoryReplica, entry: CommittedEntry) -> Result<ReplayedEntry, ReplicaFault> {
    let before = copy.replica.applied_point();
    let result = copy.apply(&entry)?;
    Ok(ReplayedEntry::new(entry, copy.replica.applied().time_ms, &before.timers, result, Vec::new()))
}

impl ShadowReport {
    /// Adds one entry's differences to the report. Only outcomes and messages are compared, because a new
    /// version may emit different events and set different timers. `added_timers` were set by the candidate's
    /// upgrade timer, so they have no counterpart, and differ only if they fail.
    fn compare(
        &mut self,
        recorded: &ReplayedEntry,
        candidate: &ReplayedEntry,
        added_timers: &BTreeSet<u64>,
        listed_max: usize,
    ) {
        self.through = recorded.entry.index;
        self.entries += 1;
        self.commands += recorded.plugin_calls().count() as u64;
        for Difference { ordinal, input, recorded, candidate } in recorded.differences(candidate) {
            let sent =
                [&recorded, &candidate].map(|call| call.as_ref().map_or(&[][..], |call| &call.messages));
            let messages_differ = sent[0] != sent[1];
            let [before, after] = [recorded, candidate].map(|call| call.map(|call| call.outcome));
            if !messages_differ
                && before
                    .as_ref()
                    .zip(after.as_ref())
                    .is_some_and(|(before, after)| is_same_outcome(before, after))
            {
                continue;
            }
            if matches!((&input, &before, &after), (CallInput::Timer(id), None, Some(Outcome::Reply(_))) if added_timers.contains(id))
            {
                continue;
            }
            self.commands += u64::from(before.is_none());
            self.differing += 1;
            if self.differences.len() < listed_max {
                let command = match input {
                    CallInput::Command(command) => command.bytes().cloned(),
                    CallInput::Timer(_) => None,
                };
                self.differences.push(ShadowDifference {
                    index: self.through,
                    ordinal,
                    command,
                    before,
                    after,
                    messages_differ,
                });
            }
        }
    }
}
