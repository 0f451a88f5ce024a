//! Checkpoints of a replica: when they are due, and what is prepared in the background.

use super::{
    BackgroundCheckpoint, Machine, PreparedCheckpoint, Replica, background::Pending, memory::MemoryMachine,
};
use crate::{CheckpointPolicy, ReplicaFault, checkpoint_policy::Growth};

impl Replica {
    /// The work of a checkpoint in the background that has begun, to be done by whoever has the time, and
    /// handed back by [`Replica::checkpoint_prepared`]. Given out once. What is not handed back in time is
    /// done where it is needed.
    pub fn background_checkpoint(&mut self) -> Option<BackgroundCheckpoint> {
        let start = self.start.clone();
        self.pending()?.hand_out(&start)
    }

    /// Takes back what came of that work; of a checkpoint that is not under way any more it is dropped.
    pub fn checkpoint_prepared(&mut self, prepared: PreparedCheckpoint) -> Result<(), ReplicaFault> {
        self.check_running()?;
        let start = self.start.clone();
        let result = match self.pending().filter(|pending| pending.index() == prepared.index()) {
            Some(pending) => pending.prepared(&start, prepared),
            None => Ok(Ok(())),
        };
        if let (Ok(Err(fault)), Machine::Memory(machine)) = (&result, &mut self.machine) {
            tracing::info!(group = %self.start.group.name, %fault, "dropping a checkpoint that is superseded by \
                a snapshot");
            machine.pending = None;
        }
        let result = result.map(|_| ());
        self.stop_on_fault(result)
    }

    /// The index of the checkpoint that is under way in the background, and whether its successor can take
    /// over: the leader then proposes that.
    #[must_use]
    pub fn checkpoint_under_way(&self) -> Option<(u64, bool)> {
        let Machine::Memory(MemoryMachine { pending: Some(pending), .. }) = &self.machine else {
            return None;
        };
        Some((pending.index(), pending.is_prepared()))
    }

    fn pending(&mut self) -> Option<&mut Pending> {
        match &mut self.machine {
            Machine::Memory(machine) => machine.pending.as_deref_mut(),
            Machine::Store(_) => None,
        }
    }

    /// Changes when checkpoints are due. The policy is local to this node and decides no outcome.
    pub fn set_checkpoint_policy(&mut self, policy: CheckpointPolicy) {
        self.checkpoint_policy = policy;
    }

    /// Whether so much was applied since the last checkpoint or snapshot that another one is due. For a
    /// memory machine the leader then proposes a checkpoint, and asks again when that is applied; for a store
    /// machine the node calls [`Replica::snapshot`].
    #[must_use]
    pub fn checkpoint_due(&self) -> bool {
        // A state of unknown size counts as a small one.
        let recorded_bytes = self.recorded_size.map_or(0, |size| size.bytes);
        let state_bytes = || match self.machine {
            // A snapshot would compete with the slices and be outdated at once, so the bounds stretch to their limit.
            Machine::Store(_) if self.growth.is_resharding(self.applied.time_ms) => u64::MAX,
            _ => self.start.snapshots.newest_bytes().ok().flatten().unwrap_or(recorded_bytes),
        };
        // What a store machine has on disk it does not apply again: its log is bounded by entries and bytes.
        let commands = if matches!(self.machine, Machine::Store(_)) { 0 } else { self.growth.commands };
        let growth = Growth { commands, ..self.growth };
        self.checkpoint_under_way().is_none()
            && self.checkpoint_policy.is_due(&growth, self.applied.tables.retained_bytes(), state_bytes)
    }

    /// Whether enough was applied since the last checkpoint or snapshot for another one when its time has
    /// come, which whoever has a clock says. The next steps are those of [`Replica::checkpoint_due`].
    #[must_use]
    pub fn checkpoint_due_by_time(&self) -> bool {
        self.checkpoint_under_way().is_none() && self.checkpoint_policy.is_due_by_time(&self.growth)
    }
}
