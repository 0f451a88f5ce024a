//! Defines `RaftStore`, which writes batches of Raft changes and reads replica metadata.

use super::{
    batch::{Change, RaftBatch},
    database::RaftDatabase,
    keys,
    overlay::ReplicaOverlay,
    plugins::read_plugins,
    reclaim::reclaim_space,
    records::{hard_state_from_record, unseal_message},
    segmented_log::SegmentedLog,
    slots::{IntactReplica, ReplicaSlot, read_slots},
    staging::Staging,
};
use crate::{
    StorageError,
    damage::{corruption, read_error},
    database::DatabaseBudget,
    directory::DirectoryLock,
};
use quorate_consensus::{HardState, LogPoint};
use quorate_types::{GroupId, PluginDigest, ReplicaId};
use std::{
    collections::BTreeMap,
    fmt,
    path::Path,
    sync::{Arc, Mutex, PoisonError, RwLock},
};

/// Stores the Raft logs, hard states and plugins of a node.
///
/// Designed for a single thread that writes batches. Any thread may read.
pub struct RaftStore {
    pub(super) database: Arc<RaftDatabase>,
    /// The cached metadata of this node's replicas, so that a write needs no disk read.
    pub(super) replicas: RwLock<BTreeMap<GroupId, ReplicaSlot>>,
    pub(super) plugins: RwLock<BTreeMap<PluginDigest, u64>>,
    pub(super) load_entries_bytes_max: usize,
    /// `None` in a data directory of format 1. This lock also serializes writers, because each batch is
    /// validated against the current state.
    pub(super) segments: Mutex<Option<SegmentedLog>>,
    _lock: Arc<DirectoryLock>,
}

/// Options for opening a `RaftStore`.
#[derive(Clone, Copy)]
pub(crate) struct RaftOpenOptions {
    /// Whether to create the database if it is missing.
    pub(crate) may_create: bool,
    /// Whether the data directory's format uses log segments.
    pub(crate) has_segments: bool,
    pub(crate) load_entries_bytes_max: usize,
}

impl RaftStore {
    pub(crate) fn open(
        path: &Path,
        RaftOpenOptions { may_create, has_segments, load_entries_bytes_max }: RaftOpenOptions,
        budget: &DatabaseBudget,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StorageError> {
        let database = Arc::new(RaftDatabase::open(path, may_create, budget)?);
        let segments = has_segments.then(|| SegmentedLog::open(&database)).transpose()?;
        Ok(Self {
            replicas: RwLock::new(read_slots(&database)?),
            plugins: RwLock::new(read_plugins(&database)?),
            segments: Mutex::new(segments),
            database,
            load_entries_bytes_max,
            _lock: lock,
        })
    }

    /// Writes all further batches to segments. The data directory's format must already allow them.
    pub(crate) fn enable_segments(&self) -> Result<(), StorageError> {
        let mut segments = self.segments.lock().unwrap_or_else(PoisonError::into_inner);
        if segments.is_none() {
            *segments = Some(SegmentedLog::open(&self.database)?);
        }
        Ok(())
    }

    /// Writes all changes atomically and durably.
    ///
    /// # Errors
    /// If a change is invalid for the stored state, in which case nothing is written. Also if the database
    /// fails, in which case the node should stop, because the contents on disk are unknown.
    pub fn write(&self, batch: RaftBatch) -> Result<(), StorageError> {
        let refused = self.write_except_refused(batch, |_| false)?;
        debug_assert!(refused.is_empty(), "no group is skipped in an atomic write");
        Ok(())
    }

    /// Like [`write`](Self::write), but an invalid change fails only its own group. A failed group's changes
    /// are skipped, except for replica removals. Returns the error of each failed group.
    ///
    /// # Errors
    /// If the database fails. The node should then stop, because the contents on disk are unknown.
    pub fn write_by_group(&self, batch: RaftBatch) -> Result<BTreeMap<GroupId, StorageError>, StorageError> {
        self.write_except_refused(batch, StorageError::is_group_specific)
    }

    fn write_except_refused(
        &self,
        batch: RaftBatch,
        may_refuse: impl Fn(&StorageError) -> bool,
    ) -> Result<BTreeMap<GroupId, StorageError>, StorageError> {
        let RaftBatch { changes } = batch;
        let mut refused = BTreeMap::new();
        if changes.is_empty() {
            return Ok(refused);
        }
        let mut segments = self.segments.lock().unwrap_or_else(PoisonError::into_inner);
        let (updates, slots) = loop {
            let mut staging = Staging::new(self);
            let mut remaining = changes.iter().filter(|change| {
                matches!(change, Change::Remove { .. }) || !refused.contains_key(&change.group())
            });
            let failed = remaining.find_map(|change| Some((change.group(), staging.add(change).err()?)));
            match failed {
                None => break staging.finish(),
                // Start over, because staged changes cannot be undone. This is rare.
                Some((group, error)) if may_refuse(&error) => refused.insert(group, error),
                Some((_, error)) => return Err(error),
            };
        };
        let written = match &mut *segments {
            Some(segments) => Some(segments.write(&updates)?),
            None => self.database.write_synced(updates.to_write_batch(&self.database)).map(|()| None)?,
        };
        // Update the overlay under the `replicas` lock, so that a reader that fails to find a compacted entry
        // also sees the new compaction point in `replicas`.
        let mut replicas = self.replicas.write().unwrap_or_else(PoisonError::into_inner);
        if let Some((segment, entries_offset)) = written {
            self.database.overlay_mut().add_write(segment, &updates.write, entries_offset);
        }
        for (group, slot) in slots {
            match slot {
                Some(slot) => replicas.insert(group, slot),
                None => replicas.remove(&group),
            };
        }
        drop(replicas);
        if let Some(segments) = &*segments {
            segments.trigger_purge(&updates);
            if let Err(error) = reclaim_space(&self.database, &updates) {
                // Only log this error, because the batch itself was written successfully.
                tracing::warn!(%error, "failed to free log space; it will be freed by the next purge");
            }
        }
        Ok(refused)
    }

    /// Whether this replica was removed from this node.
    ///
    /// # Errors
    /// If the database fails.
    pub fn is_removed(&self, group: GroupId, replica: ReplicaId) -> Result<bool, StorageError> {
        if self.database.overlay().group(group).is_some_and(|overlay| overlay.tombstones.contains(&replica)) {
            return Ok(true);
        }
        // A damaged tombstone still counts: recreating a replica that has voted is worse than refusing it.
        self.database.get(&keys::tombstone(group, replica)).map(|record| record.is_some())
    }

    /// Returns the ID of the group's replica on this node, if any.
    ///
    /// # Errors
    /// If the group's records are damaged.
    pub fn replica(&self, group: GroupId) -> Result<Option<ReplicaId>, StorageError> {
        let replicas = self.replicas.read().unwrap_or_else(PoisonError::into_inner);
        replicas.get(&group).map(|slot| Ok(slot.intact(group)?.metadata.replica)).transpose()
    }

    /// Returns the bounds of a group's log: the point after which it starts, and its last point.
    ///
    /// # Errors
    /// If this node does not hold the group, or its records are damaged.
    pub fn log_bounds(&self, group: GroupId) -> Result<(LogPoint, LogPoint), StorageError> {
        self.intact_replica(group).map(|replica| (replica.metadata.truncated, replica.last))
    }

    /// Reads the hard state of a group.
    ///
    /// # Errors
    /// If this node does not hold the group, or its records are damaged.
    pub fn hard_state(&self, group: GroupId) -> Result<HardState, StorageError> {
        if let Some(overlay) = self.database.overlay().group(group) {
            match (overlay.hard_state, &overlay.replica) {
                (Some(hard_state), _) => return Ok(hard_state_from_record(hard_state)),
                (None, Some(ReplicaOverlay::Removed)) => return Err(StorageError::NoReplica { group }),
                (None, _) => {}
            }
        }
        let (key, RaftDatabase { db, path, .. }) = (keys::hard_state(group), &*self.database);
        match db.get(&key).map_err(|error| read_error(group, None, path, error))? {
            Some(record) => unseal_message(&key, &record)
                .map(hard_state_from_record)
                .map_err(|detail| corruption(group, None, detail)),
            None if self.replica(group)?.is_some() => {
                Err(corruption(group, None, "its hard state is missing"))
            }
            None => Err(StorageError::NoReplica { group }),
        }
    }

    pub(super) fn intact_replica(&self, group: GroupId) -> Result<IntactReplica, StorageError> {
        let replicas = self.replicas.read().unwrap_or_else(PoisonError::into_inner);
        replicas.get(&group).ok_or(StorageError::NoReplica { group })?.intact(group).cloned()
    }
}

impl fmt::Debug for RaftStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RaftStore").field("path", &self.database.path).finish_non_exhaustive()
    }
}
