//! Keeps a replica's [count of stored bytes](crate::stored_size) in step with its entries and measurements.

use super::{CheckpointResult, EntryResult, Machine, Replica};
use crate::{
    Command, CommittedEntry, EntryBody, Lookups, ReplicaFault, StoreSnapshot, StoredSize, ports::StateSize,
    stored_size::SizeCounter,
};

impl Replica {
    /// Returns the size of the state after the last applied entry.
    #[must_use]
    pub fn stored_size(&self) -> StoredSize {
        self.size.size(&self.applied.tables)
    }

    /// Sets how much work a store machine spends on counting its stored bytes.
    pub fn set_lookups(&mut self, lookups: Lookups) {
        self.size.lookups = lookups;
    }

    /// Captures a store machine's state, whose size the caller passes to [`correct_size`](Self::correct_size).
    pub fn begin_recount(&mut self) -> Result<Option<StoreSnapshot>, ReplicaFault> {
        self.size.begin_measurement(self.applied.index);
        self.current_state()
    }

    /// Corrects the count with the result of a snapshot, a measurement or a recount.
    pub fn correct_size(&mut self, size: StateSize) {
        self.size.finish_measurement(size);
    }

    /// Starts the count of a state that was just opened or replaced.
    pub(super) fn restart_count(&mut self) -> Result<(), ReplicaFault> {
        let empty = StateSize { index: self.start.initial.index, bytes: 0, table_bytes: Some(0) };
        self.size = SizeCounter::new(self.kind(), &self.applied, self.state_size()?.unwrap_or(empty));
        Ok(())
    }

    /// Counts an applied entry of a memory machine. A store machine counts when it commits.
    pub(super) fn count_memory_entry(&mut self, entry: &CommittedEntry, result: &EntryResult) {
        let Machine::Memory(machine) = &self.machine else { return };
        let input_bytes = match &entry.body {
            EntryBody::Commands { commands, .. } => commands.iter().map(Command::size).sum(),
            _ => 0,
        };
        // A timer or an empty command changes the state too.
        let input_bytes = result.commands.len().max(input_bytes);
        self.size.count_calls(input_bytes as u64, machine.memory_bytes());
        let Some(checkpoint) = &result.checkpoint else { return };
        let index = match entry.body {
            EntryBody::TakeOver { checkpoint, .. } => checkpoint,
            _ => {
                self.size.begin_measurement(entry.index);
                entry.index
            }
        };
        match checkpoint {
            CheckpointResult::InProgress { .. } => {}
            CheckpointResult::Taken(info) => self.correct_size(StateSize { index, ..info.into() }),
            // The log keeps the changes instead, so a plugin cannot avoid its quota by failing to save.
            CheckpointResult::Failed(_) => {
                let bytes = self.stored_size().projected_bytes();
                self.correct_size(StateSize { index, bytes, table_bytes: None });
            }
        }
    }
}
