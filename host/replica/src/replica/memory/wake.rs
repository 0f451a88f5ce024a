//! Rebuilds a memory machine's instance between two entries.

use crate::{Replica, ReplicaFault, replica::Machine};
use quorate_types::Position;

impl Replica {
    /// Ensures that a memory machine has an instance which includes the last applied entry.
    pub(crate) fn wake(&mut self) -> Result<(), ReplicaFault> {
        if let Machine::Memory(machine) = &mut self.machine {
            let next = Position { index: self.applied.index + 1, ..Position::default() };
            machine.instance_before(&self.start, next, None, &mut self.growth)?;
        }
        Ok(())
    }
}
