//! Applies the rules of a [full group](crate::ports::QuotaFull) to the calls of a memory machine.

use super::MemoryEntry;
use crate::{ReplicaFault, execution::Task};
use quorate_types::Position;

impl MemoryEntry<'_> {
    /// Notes whether the last checkpoint has outgrown the reserve. If so, the state's size before the call at `position` is
    /// measured, unless it is known.
    pub(super) fn measure_if_outgrown(&mut self, position: Position) -> Result<(), ReplicaFault> {
        let Some(mut full) = self.full else { return Ok(()) };
        let instance = self.machine.instance_before(self.start, position, Some(self.entry), self.growth)?;
        if let Some(checkpoint) = instance.loaded() {
            full.outgrown = full.is_outgrown_by(checkpoint.total).then(|| full.outgrown.unwrap_or_default());
        }
        if let Some(outgrown) = full.outgrown.as_mut().filter(|outgrown| !outgrown.is_current) {
            // The checkpoint's size will not do, because the state may have grown while it was taken in the background.
            outgrown.record(self.measure(position)?);
        }
        self.full = Some(full);
        Ok(())
    }

    /// Returns whether the group may keep the call that has just run. `bytes_before` is the size of the linear memory
    /// before that call.
    pub(super) fn is_within_quota(
        &mut self,
        task: &Task,
        position: Position,
        bytes_before: u64,
    ) -> Result<bool, ReplicaFault> {
        let (Some(mut full), Some(bytes_after)) = (self.full, self.machine.memory_bytes()) else {
            return Ok(true);
        };
        // The freed message does not make up for any linear memory.
        let uses_reserve =
            matches!(task, Task::Timer(_)) || (task.is_answer() && full.admits_outcome(i64::MAX));
        let mut is_admitted = full.admit_memory(bytes_before, bytes_after, uses_reserve);
        if let Some(outgrown) = full.outgrown.as_mut().filter(|_| is_admitted) {
            is_admitted = outgrown.admit(self.measure(position)?, uses_reserve);
        }
        self.full = Some(full);
        Ok(is_admitted)
    }

    /// Returns the size of the saved state, or `None` if the plugin fails to save it. Saving changes the instance, so the
    /// next call rebuilds it, as it does after a refusal.
    fn measure(&mut self, position: Position) -> Result<Option<u64>, ReplicaFault> {
        let Some(instance) = self.machine.instance.take() else { return Ok(None) };
        instance.into_saved_bytes(position).map_err(ReplicaFault::context("measuring the state"))
    }
}
