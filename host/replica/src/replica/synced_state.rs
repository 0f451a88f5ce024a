//! Supports store machines without local snapshots. Syncing the state to disk allows log compaction, and a
//! scan of the state measures its size.

use super::Replica;
use crate::{
    ReplicaFault, StoreSnapshot,
    checkpoint_policy::LogGrowth,
    ports::{Snapshots, StateSize, StateStore},
};
use std::sync::Arc;

/// A pending sync of a store machine's state. It can run on another thread while the replica applies entries.
pub struct StateSync {
    index: u64,
    state: Arc<dyn StateStore>,
    snapshots: Arc<dyn Snapshots>,
    /// The index of the newest snapshot that the sync makes redundant, or 0 if there is none.
    redundant_index: u64,
}

impl StateSync {
    /// Returns the index up to which the log can be compacted once [`run`](Self::run) has succeeded.
    #[must_use]
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Makes the state durable, and then deletes the snapshots that existed when the sync began. Blocks.
    pub fn run(self) -> Result<(), ReplicaFault> {
        self.state.sync().map_err(ReplicaFault::context("syncing the state"))?;
        let deleted = self.snapshots.discard_through(self.redundant_index);
        deleted.map_err(ReplicaFault::context("deleting redundant snapshots"))
    }
}

impl Replica {
    /// Whether the log has grown enough for another [sync](Self::begin_sync).
    #[must_use]
    pub fn sync_due(&self) -> bool {
        self.checkpoint_policy.is_sync_due(&self.growth)
    }

    /// Prepares a sync of all applied entries. Returns `None` while a received snapshot is about to replace
    /// the state.
    pub fn begin_sync(&mut self) -> Result<Option<StateSync>, ReplicaFault> {
        self.check_running()?;
        let index = self.applied.index;
        let newest = self.newest_snapshot()?.as_ref().map(StateSize::from);
        if let Some(newest) = newest {
            if newest.index > index {
                return Ok(None);
            }
            self.record_size(newest)?;
        }
        self.synced_index = index;
        (self.growth.synced_entries, self.growth.synced_bytes) = (self.growth.entries, self.growth.bytes);
        let (state, snapshots) = (self.start.state.clone(), self.start.snapshots.clone());
        Ok(Some(StateSync {
            index,
            state,
            snapshots,
            redundant_index: newest.map_or(0, |newest| newest.index),
        }))
    }

    /// Returns the index of the last sync that was started, or else the start of the log when the replica was
    /// opened.
    #[must_use]
    pub fn synced_index(&self) -> u64 {
        self.synced_index
    }

    /// Whether the local snapshots and the log may be insufficient to rebuild the state.
    pub fn lacks_local_snapshot(&self) -> Result<bool, ReplicaFault> {
        let newest = self.newest_snapshot()?.map(|newest| newest.header.point.index);
        Ok(newest.unwrap_or(self.start.initial.index) < self.synced_index)
    }

    /// Captures the state, so that the caller can [measure](StoreSnapshot::measure) its size instead of
    /// writing a snapshot that is due.
    pub fn begin_measurement(&mut self) -> Result<Option<StoreSnapshot>, ReplicaFault> {
        self.growth = LogGrowth::default();
        self.begin_recount()
    }

    /// Returns the state's size at its newest snapshot or measurement.
    pub fn state_size(&self) -> Result<Option<StateSize>, ReplicaFault> {
        let newest = self.newest_snapshot()?.as_ref().map(StateSize::from);
        Ok(self.recorded_size.into_iter().chain(newest).max_by_key(|size| size.index))
    }

    /// Records the state's size in the state store. Returns `false`, and records nothing, if a newer size is
    /// known.
    pub fn record_size(&mut self, size: StateSize) -> Result<bool, ReplicaFault> {
        if self.state_size()?.is_some_and(|known| known.index > size.index) {
            return Ok(false);
        }
        self.start.state.record_size(size).map_err(ReplicaFault::context("recording the state's size"))?;
        self.recorded_size = Some(size);
        Ok(true)
    }
}
