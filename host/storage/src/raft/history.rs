//! Implements the `History` port, through which a replica reads its committed log entries.

use super::RaftStore;
use crate::StorageError;
use quorate_replica::{
    CommittedEntry,
    ports::{History, HostFault},
};
use quorate_types::GroupId;
use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

/// Reads the committed entries of one group's log.
pub struct GroupHistory {
    store: Arc<RaftStore>,
    group: GroupId,
    committed_through: AtomicU64,
}

impl GroupHistory {
    /// Opens a group's log, with the commit index of its stored hard state.
    ///
    /// # Errors
    /// If this node does not hold the group, or its hard state is damaged.
    pub fn open(store: Arc<RaftStore>, group: GroupId) -> Result<Self, StorageError> {
        let committed_through = AtomicU64::new(store.hard_state(group)?.commit);
        Ok(Self { store, group, committed_through })
    }

    /// Advances the commit index. Call this before applying entries, because the stored hard state may lag
    /// behind.
    pub fn committed_through(&self, index: u64) {
        self.committed_through.fetch_max(index, Ordering::AcqRel);
    }
}

impl History for GroupHistory {
    fn entries(&self, first: u64, last: u64, bytes_max: u64) -> Result<Vec<CommittedEntry>, HostFault> {
        let group = self.group;
        let committed = self.committed_through.load(Ordering::Acquire);
        if last > committed {
            return Err(HostFault::from_message(format!(
                "entry {last} of group {group} was requested, but the known commit index is {committed}"
            )));
        }
        let bytes_max = usize::try_from(bytes_max).unwrap_or(usize::MAX);
        let entries = self.store.entries(group, first, last, bytes_max)?;
        let decoded = entries.into_iter().map(|entry| {
            CommittedEntry::try_from(&entry).map_err(|error| {
                HostFault::corruption(format!("reading entry {} of group {group}", entry.index), error)
            })
        });
        decoded.collect()
    }

    fn compacted_index(&self) -> Result<u64, HostFault> {
        Ok(self.store.log_bounds(self.group)?.0.index)
    }
}

impl fmt::Debug for GroupHistory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("GroupHistory").field("group", &self.group).finish_non_exhaustive()
    }
}
