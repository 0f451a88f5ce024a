//! Snapshots of a replica: taken, sent and installed.

use super::{Machine, Replica, memory::MemoryMachine, store};
use crate::{
    ReplicaFault, StoreSnapshot,
    checkpoint_policy::Growth,
    overlay::EmptyRangeCache,
    ports::{AppliedPoint, SnapshotInfo},
};
use quorate_types::MachineKind;
use std::sync::Arc;

impl Replica {
    /// The newest snapshot that this replica has on disk.
    pub fn newest_snapshot(&self) -> Result<Option<SnapshotInfo>, ReplicaFault> {
        self.start.snapshots.newest().map_err(ReplicaFault::while_doing("listing the snapshots"))
    }

    /// A snapshot of a store machine as of now, to be written by whoever has the time; none for a memory
    /// machine (propose a checkpoint) and none when nothing was applied since the newest one.
    pub fn snapshot(&mut self) -> Result<Option<StoreSnapshot>, ReplicaFault> {
        self.check_running()?;
        if self.kind() == MachineKind::Memory {
            return Ok(None);
        }
        let newest =
            self.newest_snapshot()?.map_or(self.start.initial.index, |newest| newest.header.point.index);
        if newest >= self.applied.index {
            return Ok(None);
        }
        let snapshot = self.state_now()?;
        self.growth = Growth::default();
        Ok(snapshot)
    }

    /// The state of a store machine as of now, whether there is a snapshot of it or not: to be sent. None for
    /// a memory machine.
    pub fn state_now(&self) -> Result<Option<StoreSnapshot>, ReplicaFault> {
        self.check_running()?;
        if self.kind() == MachineKind::Memory {
            return Ok(None);
        }
        let view =
            self.start.state.view().map_err(ReplicaFault::while_doing("taking a view of the state"))?;
        let header = self.start.header(AppliedPoint::clone(&self.applied));
        Ok(Some(StoreSnapshot { header, view, snapshots: self.start.snapshots.clone() }))
    }

    /// Replaces the state by the snapshot at `index`, which a peer sent and
    /// [`Snapshots`](crate::ports::Snapshots) holds by now. A snapshot that is not ahead of the state changes
    /// nothing.
    ///
    /// A fault stops the replica, except for [no room](ReplicaFault::is_no_room): then the same is to be
    /// tried again.
    pub fn install_snapshot(&mut self, index: u64) -> Result<(), ReplicaFault> {
        self.check_running()?;
        if index <= self.applied.index {
            return Ok(());
        }
        match self.install_next(index) {
            Err(fault) if fault.is_no_room() => {
                // What it has is of no use any more, and takes the room of one.
                self.rest();
                Err(fault)
            }
            result => self.stop_on_fault(result),
        }
    }

    fn install_next(&mut self, index: u64) -> Result<(), ReplicaFault> {
        let (start, point) = match &mut self.machine {
            Machine::Store(empty_ranges) => {
                *empty_ranges = EmptyRangeCache::default();
                store::load(&self.start, index)?
            }
            Machine::Memory(machine) => {
                let start = self.start.for_snapshot(index)?;
                let (point, loaded) = MemoryMachine::load(&start, index)?
                    .map_err(|failure| ReplicaFault::Snapshot { index, failure })?;
                *machine = loaded;
                (start, point)
            }
        };
        self.start = Arc::new(start);
        self.applied = Arc::new(point);
        self.timer_traps = crate::TimerTraps::default();
        self.recorded_size = None;
        self.growth = Growth::default();
        Ok(())
    }

    /// Writes the state it has as a snapshot, for whoever looks into what went wrong: of a replica that has
    /// met a fault, and is of no other use. None when a machine has nothing to write it with.
    pub fn write_evidence(self) -> Result<Option<SnapshotInfo>, ReplicaFault> {
        let header = self.start.header(AppliedPoint::clone(&self.applied));
        match self.machine {
            Machine::Store(_) => {
                let view = self.start.state.view();
                let view = view.map_err(ReplicaFault::while_doing("taking a view of the state"))?;
                StoreSnapshot { header, view, snapshots: self.start.snapshots.clone() }.write().map(Some)
            }
            Machine::Memory(machine) => machine.write_evidence(&self.start, &header),
        }
    }
}
