//! Runs a memory machine. Its apply instance lives from one checkpoint to the next, and is rebuilt after a
//! trap.

mod checkpoints;
mod migration;
mod quota;
mod wake;

use super::{ReplicaStart, background::PendingCheckpoint};
use crate::{
    CommittedEntry, Overlay, ReplicaFault,
    checkpoint_policy::LogGrowth,
    digest::ReplayDigest,
    execution::{
        self, ApplyInstance, EntryExecutor, EntryMachine, EntryTables, EntryTasks, LogCalls, Replay,
        ReplayBase, SkippedCalls, Task,
    },
    ports::{AppliedPoint, Call, CallFailure, Outcome, PendingTimers, QuotaFull},
    range::RangeChange,
};
use quorate_types::Position;
use std::sync::Arc;

/// A memory machine's apply instance, and the information that is needed to rebuild it.
///
/// The instance's state is a function of the log: the checkpoint that it was loaded from, and every later
/// command that did not trap.
pub(super) struct MemoryMachine {
    /// The apply instance. `None` after a trap and while the group hibernates, until the next command needs
    /// it.
    instance: Option<ApplyInstance>,
    base: ReplayBase,
    skipped: Arc<SkippedCalls>,
    /// The digest of the instance's calls since `base`, which a rebuild must reproduce.
    replay_digest: ReplayDigest,
    /// The background checkpoint in progress, if any.
    pub(super) pending_checkpoint: Option<Box<PendingCheckpoint>>,
}

/// The fields that an entry's calls change, saved so that the entry can be undone.
pub(super) struct UndoState {
    skipped: Arc<SkippedCalls>,
    replay_digest: ReplayDigest,
}

/// The information that is needed to reproduce the apply instance's state on the separate instance that runs
/// queries.
#[derive(Clone)]
pub(crate) struct MemoryPoint {
    pub(crate) base: ReplayBase,
    pub(crate) skipped: Arc<SkippedCalls>,
}

type LoadedMachine = Result<(AppliedPoint, MemoryMachine), CallFailure>;

/// An opened machine, with its applied point and the plugin that its state belongs to.
type OpenedMachine = (ReplicaStart, AppliedPoint, MemoryMachine);

impl MemoryMachine {
    /// Opens the newest snapshot that the plugin can load, or starts empty if there is none.
    ///
    /// A snapshot that fails to load is discarded: it is left from a failed checkpoint, after which the node
    /// crashed. However, if the log has been compacted up to that snapshot or starts with it, the failure is
    /// a fault.
    pub(super) fn open(start: &ReplicaStart) -> Result<OpenedMachine, ReplicaFault> {
        loop {
            let newest = start.snapshots.newest();
            let newest = newest.map_err(ReplicaFault::context("listing the snapshots"))?;
            let Some(newest) = newest else { break };
            let index = newest.header.point.index;
            let Some(running) = start.for_complete_snapshot(&newest.header)? else {
                discard(start, index)?;
                continue;
            };
            match Self::load(&running, index)? {
                Ok((point, machine)) => return Ok((running, point, machine)),
                Err(failure) if index <= start.compacted_index()? => {
                    return Err(ReplicaFault::Snapshot { index, failure });
                }
                Err(failure) => {
                    tracing::warn!(group = %start.group.name, index, %failure, "discarding a snapshot that \
                        failed to load");
                    discard(start, index)?;
                }
            }
        }
        let start = start.for_point(&start.initial)?;
        let base = ReplayBase { has_snapshot: false, ..ReplayBase::from_snapshot(&start.initial) };
        let instance = execution::load_base(&start, &base)?
            .map_err(|failure| ReplicaFault::Snapshot { index: base.index, failure })?;
        let point = start.initial.clone();
        Ok((start, point, Self::new(base, instance)))
    }

    /// Loads the snapshot at `index`.
    pub(super) fn load(start: &ReplicaStart, index: u64) -> Result<LoadedMachine, ReplicaFault> {
        let (header, _) = crate::snapshot_source::open_snapshot(start, index)?;
        let base = ReplayBase::from_snapshot(&header.point);
        Ok(execution::load_base(start, &base)?.map(|instance| (header.point, Self::new(base, instance))))
    }

    fn new(base: ReplayBase, instance: ApplyInstance) -> Self {
        let (skipped, replay_digest) = (Arc::default(), ReplayDigest::default());
        Self { instance: Some(instance), base, skipped, replay_digest, pending_checkpoint: None }
    }

    /// Drops the instance. Nothing is lost, because it can be rebuilt from the last checkpoint and the log.
    pub(super) fn release_instance(&mut self) {
        self.instance = None;
    }

    pub(super) fn is_instance_released(&self) -> bool {
        self.instance.is_none()
    }

    pub(super) fn memory_bytes(&self) -> Option<u64> {
        self.instance.as_ref().map(ApplyInstance::memory_bytes)
    }

    pub(super) fn undo_state(&self) -> UndoState {
        UndoState { skipped: self.skipped.clone(), replay_digest: self.replay_digest.clone() }
    }

    /// Restores the machine to its state before the entry at `index`. The instance is dropped, because it may
    /// have executed part of that entry.
    pub(super) fn undo(
        &mut self,
        start: &ReplicaStart,
        undo_state: UndoState,
        index: u64,
    ) -> Result<(), ReplicaFault> {
        let UndoState { skipped, replay_digest } = undo_state;
        *self = Self {
            instance: None,
            skipped,
            replay_digest,
            base: self.base.clone(),
            pending_checkpoint: self.pending_checkpoint.take(),
        };
        // Discard the entry's snapshot, in case the entry was a checkpoint.
        discard(start, index)
    }

    pub(super) fn read_point(&self) -> MemoryPoint {
        MemoryPoint { base: self.base.clone(), skipped: self.skipped.clone() }
    }

    pub(super) fn execute(
        &mut self,
        start: &ReplicaStart,
        entry: &CommittedEntry,
        point: &mut AppliedPoint,
        tables: &mut EntryTables,
        growth: &mut LogGrowth,
    ) -> Result<Vec<Call>, ReplicaFault> {
        let tasks = EntryTasks::new(entry, &point.timers);
        let mut machine = MemoryEntry { machine: self, start, entry, growth, store: None, full: point.full };
        let calls = EntryExecutor::run(start, &tasks, point, tables, &mut machine)?;
        point.full = machine.full;
        Ok(calls)
    }

    /// Records the plugin call that a resharding entry (`RangeOrder`) made, which a rebuild of the instance
    /// must reproduce.
    pub(super) fn record_call(&mut self, position: Position, call: &Call) {
        self.replay_digest.add(position, call);
    }

    /// Passes the new bounds of the group's key range to the instance, and records the change so that a
    /// rebuild can repeat it.
    pub(super) fn on_range_changed(&mut self, index: u64, change: RangeChange) {
        if let Some(instance) = &mut self.instance {
            instance.set_range(&change.range);
        }
        Arc::make_mut(&mut self.skipped).add_range_change(index, change);
    }

    /// Passes a fully applied entry to the background checkpoint in progress, if any.
    pub(super) fn on_entry_applied(
        &mut self,
        start: &ReplicaStart,
        entry: &CommittedEntry,
    ) -> Result<(), ReplicaFault> {
        match &mut self.pending_checkpoint {
            Some(pending) => pending.on_entry_applied(start, entry, &self.skipped),
            None => Ok(()),
        }
    }

    /// Returns the instance as it is just before `position`. If the instance was dropped after a trap or for
    /// hibernation, rebuilds it from the last checkpoint and the later entries. `entry` is the entry being
    /// applied, which may not be readable from the log yet.
    pub(super) fn instance_before(
        &mut self,
        start: &ReplicaStart,
        position: Position,
        entry: Option<&CommittedEntry>,
        growth: &mut LogGrowth,
    ) -> Result<&mut ApplyInstance, ReplicaFault> {
        if self.instance.is_none() {
            let base = self.base.clone();
            let diverged = || ReplicaFault::Diverged { base: base.index, index: position.index };
            // This base state has been loaded successfully before, so a failure now means that the replica
            // has diverged.
            let mut instance = execution::load_base(start, &base)?.map_err(|_| diverged())?;
            let mut replay_digest = ReplayDigest::default();
            let mut replay = Replay {
                start,
                instance: &mut instance,
                timers: &mut base.timers.clone(),
                skipped: &self.skipped,
                on_call: &mut |position, call| {
                    growth.repeated_commands += 1;
                    replay_digest.add(position, call);
                },
            };
            let replayed = replay.replay_entries(base.index + 1, position.index - 1)?;
            let replayed = match entry {
                Some(entry) if replayed.is_ok() => replay.replay_entry(entry, Some(position.ordinal))?,
                _ => replayed,
            };
            if replayed.is_err() || replay_digest != self.replay_digest {
                return Err(diverged());
            }
            self.instance = Some(instance);
        }
        // The instance was just rebuilt if it was missing.
        self.instance.as_mut().ok_or(ReplicaFault::Stopped { cause: "no instance".into() })
    }
}

/// A memory machine while it executes one entry.
struct MemoryEntry<'a> {
    machine: &'a mut MemoryMachine,
    start: &'a ReplicaStart,
    entry: &'a CommittedEntry,
    growth: &'a mut LogGrowth,
    /// An empty overlay that is reused across calls. A memory machine never accesses it.
    store: Option<Overlay>,
    full: Option<QuotaFull>,
}

impl EntryMachine for MemoryEntry<'_> {
    fn call(
        &mut self,
        task: &Task,
        position: Position,
        timers: &PendingTimers,
        check_output: impl Fn(Call) -> Call,
    ) -> Result<(Call, u64), ReplicaFault> {
        self.measure_if_outgrown(position)?;
        let instance = self.machine.instance_before(self.start, position, Some(self.entry), self.growth)?;
        let store = self.store.take().unwrap_or_else(Overlay::empty);
        let bytes_before = instance.memory_bytes();
        let performed = task.perform(self.start, instance, position, store, timers);
        let (call, store) = performed.map_err(ReplicaFault::context("applying a command"))?;
        self.store = Some(store);
        let is_kept = |call: &Call| matches!(call.outcome, Outcome::Reply(_) | Outcome::Rejection(_));
        let mut call = check_output(call);
        if is_kept(&call) && !self.is_within_quota(task, position, bytes_before)? {
            call = Call { fuel: call.fuel, logs: call.logs, ..Call::from_outcome(Outcome::Full) };
        }
        if is_kept(&call) {
            self.machine.replay_digest.add(position, &call);
        } else {
            self.machine.instance = None;
            self.skip(position);
        }
        Ok((call, 0))
    }

    fn skip(&mut self, position: Position) {
        Arc::make_mut(&mut self.machine.skipped).add(position);
    }

    fn skip_from(&mut self, position: Position) {
        Arc::make_mut(&mut self.machine.skipped).add_from(position);
    }

    fn holds_timers(&mut self, position: Position) -> Result<bool, ReplicaFault> {
        self.measure_if_outgrown(position)?;
        Ok(self.full.is_some_and(|full| full.is_exhausted()))
    }
}

fn discard(start: &ReplicaStart, index: u64) -> Result<(), ReplicaFault> {
    start.snapshots.discard(index).map_err(ReplicaFault::context("discarding a snapshot"))
}
