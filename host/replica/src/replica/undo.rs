//! Undoes a partly applied entry when the node has no capacity for another instance. Nothing is committed at
//! that point, so the whole entry can be retried later.

use super::{Machine, Replica, memory};
use crate::{CommittedEntry, ReplicaFault, checkpoint_policy::LogGrowth};

/// The fields that applying an entry changes before the entry is committed.
pub(super) struct UndoState {
    growth: LogGrowth,
    unattested_entries: u64,
    /// The undo state of a memory machine. A store machine changes nothing before it commits.
    memory: Option<memory::UndoState>,
}

impl Replica {
    pub(super) fn undo_state(&self) -> UndoState {
        let memory = match &self.machine {
            Machine::Memory(machine) => Some(machine.undo_state()),
            Machine::Store(_) => None,
        };
        UndoState { growth: self.growth, unattested_entries: self.unattested_entries, memory }
    }

    /// Restores the replica to its state before `entry`.
    pub(super) fn undo(&mut self, saved: UndoState, entry: &CommittedEntry) -> Result<(), ReplicaFault> {
        let UndoState { growth, unattested_entries, memory } = saved;
        (self.growth, self.unattested_entries) = (growth, unattested_entries);
        match (&mut self.machine, memory) {
            (Machine::Memory(machine), Some(saved)) => machine.undo(&self.start, saved, entry.index),
            _ => Ok(()),
        }
    }
}
