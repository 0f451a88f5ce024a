//! Takes, exports and installs a replica's snapshots.

use super::{Machine, Replica, memory::MemoryMachine, store};
use crate::{
    ReplicaFault, StoreSnapshot,
    checkpoint_policy::LogGrowth,
    overlay::EmptyRangeCache,
    ports::{AppliedPoint, SnapshotInfo},
};
use quorate_types::MachineKind;
use std::sync::Arc;

impl Replica {
    /// Returns the newest snapshot that this replica has on disk.
    pub fn newest_snapshot(&self) -> Result<Option<SnapshotInfo>, ReplicaFault> {
        self.start.snapshots.newest().map_err(ReplicaFault::context("listing the snapshots"))
    }

    /// Captures a store machine's current state as a snapshot, which the caller can write on any thread.
    /// Returns `None` if nothing was applied since the newest snapshot, or for a memory machine, which needs
    /// a checkpoint entry instead.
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
        let snapshot = self.begin_recount()?;
        self.growth = LogGrowth::default();
        Ok(snapshot)
    }

    /// Captures a store machine's current state, for example to send it to a peer, even if a snapshot of it
    /// exists. Returns `None` for a memory machine.
    pub fn current_state(&self) -> Result<Option<StoreSnapshot>, ReplicaFault> {
        self.check_running()?;
        if self.kind() == MachineKind::Memory {
            return Ok(None);
        }
        let view = self.start.state.view().map_err(ReplicaFault::context("taking a view of the state"))?;
        let header = self.start.header(AppliedPoint::clone(&self.applied));
        Ok(Some(StoreSnapshot { header, view, snapshots: self.start.snapshots.clone() }))
    }

    /// Replaces the state with the snapshot at `index`, which was received from a peer and is already stored
    /// in [`Snapshots`](crate::ports::Snapshots). A snapshot that is not newer than the state is ignored.
    ///
    /// A fault stops the replica, unless the node has [no capacity for another
    /// instance](ReplicaFault::is_out_of_capacity). In that case, the caller must retry later.
    pub fn install_snapshot(&mut self, index: u64) -> Result<(), ReplicaFault> {
        self.check_running()?;
        if index <= self.applied.index {
            return Ok(());
        }
        self.track_all_changed();
        match self.replace_state(index) {
            Err(fault) if fault.is_out_of_capacity() => {
                // The current instance is obsolete, and releasing it frees capacity for the new one.
                self.release_instance();
                Err(fault)
            }
            result => self.stop_on_fault(result),
        }
    }

    fn replace_state(&mut self, index: u64) -> Result<(), ReplicaFault> {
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
        self.growth = LogGrowth::default();
        self.restart_count()
    }

    /// Writes the state of a replica that has stopped on a fault as a snapshot, so that the fault can be
    /// investigated. Returns `None` if a memory machine has no instance or fails to save.
    pub fn write_diagnostic_snapshot(self) -> Result<Option<SnapshotInfo>, ReplicaFault> {
        let header = self.start.header(AppliedPoint::clone(&self.applied));
        match self.machine {
            Machine::Store(_) => {
                let view = self.start.state.view();
                let view = view.map_err(ReplicaFault::context("taking a view of the state"))?;
                StoreSnapshot { header, view, snapshots: self.start.snapshots.clone() }.write().map(Some)
            }
            Machine::Memory(machine) => machine.write_diagnostic_snapshot(&self.start, &header),
        }
    }
}
