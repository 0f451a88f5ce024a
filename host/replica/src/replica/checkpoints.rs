//! Decides when a replica's next checkpoint is due, and dispatches the work of background checkpoints.

use super::{
    BackgroundCheckpoint, Machine, PreparedCheckpoint, Replica, background::PendingCheckpoint,
    memory::MemoryMachine,
};
use crate::{CheckpointPolicy, ReplicaFault, checkpoint_policy::LogGrowth};

impl Replica {
    /// Returns the work of the background checkpoint in progress, at most once per checkpoint. The caller
    /// runs it on any thread, and passes the result to [`Replica::checkpoint_prepared`]. If the result has
    /// not arrived by the entry that completes the checkpoint (`TakeOver`), the replica does the work itself.
    pub fn background_checkpoint(&mut self) -> Option<BackgroundCheckpoint> {
        let start = self.start.clone();
        self.pending_checkpoint()?.dispatch(&start)
    }

    /// Accepts the result of a `BackgroundCheckpoint`. The result is dropped if that checkpoint is no longer
    /// in progress.
    pub fn checkpoint_prepared(&mut self, prepared: PreparedCheckpoint) -> Result<(), ReplicaFault> {
        self.check_running()?;
        let start = self.start.clone();
        let result = match self.pending_checkpoint().filter(|pending| pending.index() == prepared.index()) {
            Some(pending) => pending.prepared(&start, prepared),
            None => Ok(Ok(())),
        };
        if let (Ok(Err(fault)), Machine::Memory(machine)) = (&result, &mut self.machine) {
            tracing::info!(group = %self.start.group.name, %fault, "dropping a checkpoint that is superseded by \
                a snapshot");
            machine.pending_checkpoint = None;
        }
        let result = result.map(|_| ());
        self.stop_on_fault(result)
    }

    /// Returns the index of the background checkpoint in progress, and whether the instance that loads it is
    /// ready. Once it is, the leader proposes the `TakeOver` entry, at which that instance replaces the apply
    /// instance.
    #[must_use]
    pub fn checkpoint_in_progress(&self) -> Option<(u64, bool)> {
        let Machine::Memory(MemoryMachine { pending_checkpoint: Some(pending), .. }) = &self.machine else {
            return None;
        };
        Some((pending.index(), pending.is_prepared()))
    }

    fn pending_checkpoint(&mut self) -> Option<&mut PendingCheckpoint> {
        match &mut self.machine {
            Machine::Memory(machine) => machine.pending_checkpoint.as_deref_mut(),
            Machine::Store(_) => None,
        }
    }

    /// Changes when checkpoints are due. The policy is local to this node, and does not affect any command's
    /// outcome.
    pub fn set_checkpoint_policy(&mut self, policy: CheckpointPolicy) {
        self.checkpoint_policy = policy;
    }

    /// Whether the log has grown enough since the last checkpoint or snapshot to warrant another. For a
    /// memory machine, the leader then proposes a checkpoint, and checks again after it is applied. For a
    /// store machine, the node calls [`Replica::snapshot`].
    #[must_use]
    pub fn checkpoint_due(&self) -> bool {
        // Treat a state of unknown size as small, so that the thresholds are not scaled up.
        let recorded_bytes = self.recorded_size.map_or(0, |size| size.bytes);
        let state_bytes = || match self.machine {
            // During a split or merge, a snapshot would compete with the transfer of data and be outdated
            // immediately, so raise the thresholds to their maximum.
            Machine::Store(_) if self.growth.is_resharding(self.applied.time_ms) => u64::MAX,
            _ => self.start.snapshots.newest_bytes().ok().flatten().unwrap_or(recorded_bytes),
        };
        // A store machine does not replay the commands that it has on disk, so only entries and bytes bound
        // its log.
        let commands = if matches!(self.machine, Machine::Store(_)) { 0 } else { self.growth.commands };
        let growth = LogGrowth { commands, ..self.growth };
        let policy = self.checkpoint_policy.for_rows_on_disk(self.applied.tables.stored_bytes());
        self.checkpoint_in_progress().is_none()
            && policy.is_due(&growth, self.applied.tables.retained_bytes(), state_bytes)
    }

    /// Whether enough entries were applied since the last checkpoint or snapshot to justify a periodic one.
    /// The caller has the clock, and decides when the interval has elapsed. It then proceeds as for
    /// [`Replica::checkpoint_due`].
    #[must_use]
    pub fn checkpoint_due_by_time(&self) -> bool {
        self.checkpoint_in_progress().is_none() && self.checkpoint_policy.is_due_by_time(&self.growth)
    }
}
