//! Gives a shadow copy (an in-memory copy of a group, for testing a plugin) read-only access to one of the
//! real group's snapshots.

use crate::{
    in_memory::MemorySnapshots,
    ports::{HostFault, SnapshotHeader, SnapshotInfo, SnapshotWriter, Snapshots},
};
use std::{io::Read, sync::Arc};

/// The snapshots of a shadow copy: the copy's own in-memory snapshots, layered over one read-only snapshot of
/// the real group.
pub(super) struct ShadowSnapshots {
    pub(super) group: Arc<dyn Snapshots>,
    pub(super) base: Option<SnapshotInfo>,
    pub(super) own: MemorySnapshots,
}

impl ShadowSnapshots {
    fn storage_for(&self, index: u64) -> &dyn Snapshots {
        // The copy's own snapshot takes precedence, because a migration saves the state again at the same
        // index as the real group's snapshot.
        let is_own = self.own.content(index).is_some();
        match &self.base {
            Some(base) if base.header.point.index == index && !is_own => self.group.as_ref(),
            _ => &self.own,
        }
    }
}

impl Snapshots for ShadowSnapshots {
    fn begin(&self, header: &SnapshotHeader) -> Result<Box<dyn SnapshotWriter>, HostFault> {
        self.own.begin(header)
    }

    fn newest(&self) -> Result<Option<SnapshotInfo>, HostFault> {
        Ok(self.own.newest()?.or_else(|| self.base.clone()))
    }

    fn open(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        self.storage_for(index).open(index)
    }

    fn open_state(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        self.storage_for(index).open_state(index)
    }

    fn discard_through(&self, index: u64) -> Result<(), HostFault> {
        self.own.discard_through(index)
    }

    fn discard(&self, index: u64) -> Result<(), HostFault> {
        self.own.discard(index)
    }
}
