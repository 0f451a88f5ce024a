//! What another plugin would have answered: two copies of a group go through the same entries of its log, one
//! with the plugin that it runs and one with another, and their outcomes are compared. Nothing of the group
//! itself is touched.

mod snapshots;
#[cfg(test)]
mod tests;

use crate::{
    CommittedEntry, ReplicaFault, ReplicaStart,
    execution::PAGE_BYTES_MAX,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{HostFault, Outcome, Plugin, SnapshotInfo},
    replayer::{CallInput, Difference, ReplayedEntry, is_same_outcome},
};
use bytes::Bytes;
use quorate_proto::entry::{EntryBody, Order};
use quorate_types::PluginDigest;
use snapshots::ShadowSnapshots;
use std::sync::Arc;

/// How far a shadow run goes.
#[derive(Clone, Copy, Debug)]
pub struct ShadowLimits {
    /// The most entries that are replayed.
    pub entries_max: u64,
    /// The most bytes of entries that are replayed, which the copies hold in memory.
    pub bytes_max: u64,
    /// The most fuel that both copies may burn together.
    pub fuel_max: u64,
    /// The most differences that are told of one by one; further ones are counted.
    pub differences_max: usize,
}

/// What a shadow run came to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShadowReport {
    /// The copies began with the state as of this entry.
    pub from: u64,
    /// The last entry that was replayed.
    pub through: u64,
    /// How many entries were replayed.
    pub entries: u64,
    /// How many commands and timers were compared.
    pub commands: u64,
    /// How many of them ended otherwise.
    pub differing: u64,
    /// The first of those.
    pub differences: Vec<ShadowDifference>,
    /// Why the other plugin could not take the state over; then nothing was replayed.
    pub activation_failure: Option<String>,
    /// Why not all entries were replayed.
    pub stopped: Option<&'static str>,
}

/// A command or timer that ended otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShadowDifference {
    /// The entry in the group's log.
    pub index: u64,
    /// Place of the command in that entry, from 0.
    pub ordinal: u32,
    /// The command; none of a timer.
    pub command: Option<Bytes>,
    /// How it ended with the plugin that the group runs; none when it was not called.
    pub before: Option<Outcome>,
    /// How it ended with the other one.
    pub after: Option<Outcome>,
}

/// What is run in the shadow.
pub struct ShadowRun {
    /// The group as its replica has it: its log and snapshots are read, its state is not touched.
    pub start: ReplicaStart,
    /// The snapshot that the copies begin with; none: with what the group began with.
    pub base: Option<SnapshotInfo>,
    pub next: Arc<dyn Plugin>,
    pub next_digest: PluginDigest,
    /// The last entry to be replayed, which the group has applied.
    pub last: u64,
    /// Entries that changed the group's plugin without effect: they are left out.
    pub idle_activations: Vec<u64>,
}

/// Why nothing is known of the other plugin.
#[derive(Debug, thiserror::Error)]
pub enum ShadowFailure {
    /// The log to be replayed changes the plugin itself.
    #[error("log entry {index}, after the newest snapshot, changed the group's plugin version or settings")]
    Activated { index: u64 },
    /// A copy met a failure of the host.
    #[error("{0}")]
    Fault(#[from] ReplicaFault),
}

impl ShadowRun {
    /// Replays, for as long as `goes_on` says so.
    ///
    /// # Errors
    /// When the comparison would say nothing, or the host failed.
    pub fn run(
        self,
        limits: ShadowLimits,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Result<ShadowReport, ShadowFailure> {
        let mut before = self.copy()?;
        let mut after = self.copy()?;
        let from = before.index();
        let mut report = ShadowReport { from, through: from, ..ShadowReport::default() };
        report.activation_failure = after.replica.activate_in_place(self.next_digest)?;
        if report.activation_failure.is_some() {
            return Ok(report);
        }
        let (mut bytes, mut fuel) = (0_u64, 0_u64);
        while report.through < self.last {
            let page = self.start.history.entries(report.through + 1, self.last, PAGE_BYTES_MAX);
            for entry in page.map_err(ReplicaFault::while_doing("reading the log"))? {
                bytes = bytes.saturating_add(u64::try_from(entry.body.encode().len()).unwrap_or(u64::MAX));
                report.stopped = match () {
                    () if report.entries >= limits.entries_max => Some("the entry limit was reached"),
                    () if bytes > limits.bytes_max => Some("the byte limit was reached"),
                    () if fuel >= limits.fuel_max => Some("the fuel limit was reached"),
                    () if !goes_on() => Some("the time limit was reached"),
                    () => None,
                };
                if report.stopped.is_some() {
                    return Ok(report);
                }
                let recorded = apply(&mut before, self.shadow_of(entry)?)?;
                let mut entry = recorded.entry.clone();
                recorded.adapt_acknowledgements(&mut entry.body, after.replica.applied());
                let candidate = apply(&mut after, entry)?;
                let burnt = recorded.calls.iter().chain(&candidate.calls).map(|replayed| replayed.call.fuel);
                fuel = burnt.fold(fuel, u64::saturating_add);
                report.compare(&recorded, &candidate, limits.differences_max);
            }
        }
        Ok(report)
    }

    /// Copies the group into memory, as of where its base is.
    fn copy(&self) -> Result<InMemoryReplica, ReplicaFault> {
        let disk = MemoryDisk::default();
        disk.plugins.add(self.start.plugin_digest, self.start.plugin.clone());
        disk.plugins.add(self.next_digest, self.next.clone());
        if let Some(base) = &self.base {
            disk.history.cut_through(base.header.point.index);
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
            let fault = HostFault::because("the newest snapshot failed to load");
            return Err(ReplicaFault::Host { doing: "copying a group", fault });
        }
        Ok(copy)
    }

    /// The entry as the copies apply it: without checkpoints, digest checks and failed upgrades.
    fn shadow_of(&self, entry: CommittedEntry) -> Result<CommittedEntry, ShadowFailure> {
        let CommittedEntry { index, term, body } = entry;
        let nothing = |time_ms| EntryBody::Commands { time_ms, commands: Vec::new() };
        let body = match body {
            EntryBody::Order { time_ms, order }
                if order.activation().is_some() || matches!(order, Order::Reconfigure { .. }) =>
            {
                if !self.idle_activations.contains(&index) {
                    return Err(ShadowFailure::Activated { index });
                }
                nothing(time_ms)
            }
            EntryBody::Checkpoint { .. }
            | EntryBody::BackgroundCheckpoint { .. }
            | EntryBody::TakeOver { .. }
            | EntryBody::ComputeDigest { .. }
            | EntryBody::VerifyDigest { .. } => nothing(body.time_ms().unwrap_or(0)),
            body => body,
        };
        Ok(CommittedEntry { index, term, body })
    }
}

fn apply(copy: &mut InMemoryReplica, entry: CommittedEntry) -> Result<ReplayedEntry, ReplicaFault> {
    let before = copy.replica.applied_point();
    let result = copy.apply(&entry)?;
    Ok(ReplayedEntry::new(entry, copy.replica.applied().time_ms, &before.timers, result, Vec::new()))
}

impl ShadowReport {
    /// Adds an entry. Only outcomes count: a new version may emit other events and set other timers.
    fn compare(&mut self, recorded: &ReplayedEntry, candidate: &ReplayedEntry, listed_max: usize) {
        self.through = recorded.entry.index;
        self.entries += 1;
        self.commands += recorded.plugin_calls().count() as u64;
        for Difference { ordinal, input, recorded, candidate } in recorded.differences(candidate) {
            let [before, after] = [recorded, candidate].map(|call| call.map(|call| call.outcome));
            if before
                .as_ref()
                .zip(after.as_ref())
                .is_some_and(|(before, after)| is_same_outcome(before, after))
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
                });
            }
        }
    }
}
