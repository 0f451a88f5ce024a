use super::{
    batch::{Change, RaftBatch},
    database::RaftDatabase,
    keys,
    plugins::read_plugins,
    recent::RecentReplica,
    records::{hard_state_of, unseal_message},
    release::release,
    segmented_log::SegmentedLog,
    slots::{Held, Slot, read_slots},
    staging::Staging,
};
use crate::{
    StorageError,
    damage::{corruption, read_failed},
    database::DatabaseBudget,
    folder::FolderLock,
};
use quorate_consensus::{HardState, LogPoint};
use quorate_types::{GroupId, PluginDigest, ReplicaId};
use std::{
    collections::BTreeMap,
    fmt,
    path::Path,
    sync::{Arc, Mutex, PoisonError, RwLock},
};

/// The logs, hard states and plugins of a node.
///
/// Meant for one thread that writes in batches; reads may come from any thread.
pub struct RaftStore {
    pub(super) database: Arc<RaftDatabase>,
    /// The replicas of this node, so that a write needs no read.
    pub(super) replicas: RwLock<BTreeMap<GroupId, Slot>>,
    pub(super) plugins: RwLock<BTreeMap<PluginDigest, u64>>,
    pub(super) load_entries_bytes_max: usize,
    /// None in a folder of format 1. Locked by whoever writes: batches are checked against what is held.
    pub(super) segments: Mutex<Option<SegmentedLog>>,
    _lock: Arc<FolderLock>,
}

/// How a store is opened.
#[derive(Clone, Copy)]
pub(crate) struct RaftOpening {
    /// Whether it may be new.
    pub(crate) may_create: bool,
    /// Whether the format of the folder has segments.
    pub(crate) has_segments: bool,
    pub(crate) load_entries_bytes_max: usize,
}

impl RaftStore {
    pub(crate) fn open(
        path: &Path,
        RaftOpening { may_create, has_segments, load_entries_bytes_max }: RaftOpening,
        budget: &DatabaseBudget,
        lock: Arc<FolderLock>,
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

    /// Has all further batches written to segments, which the format of the folder has by now.
    pub(crate) fn begin_segments(&self) -> Result<(), StorageError> {
        let mut segments = self.segments.lock().unwrap_or_else(PoisonError::into_inner);
        if segments.is_none() {
            *segments = Some(SegmentedLog::open(&self.database)?);
        }
        Ok(())
    }

    /// Writes all the changes, or none. When this returns they survive a power failure.
    ///
    /// # Errors
    /// When a change does not fit what is there (nothing is written then), or the database fails (the node
    /// should stop then: it is not known what is on disk).
    pub fn write(&self, batch: RaftBatch) -> Result<(), StorageError> {
        let refused = self.write_but_refused(batch, |_| false)?;
        debug_assert!(refused.is_empty(), "none may be refused");
        Ok(())
    }

    /// As [`write`](Self::write), but a change that does not fit harms no other group: of its group nothing
    /// is written but removals, and the group is told of with the reason.
    ///
    /// # Errors
    /// When the database fails (the node should stop then: it is not known what is on disk).
    pub fn write_by_group(&self, batch: RaftBatch) -> Result<BTreeMap<GroupId, StorageError>, StorageError> {
        self.write_but_refused(batch, StorageError::is_of_one_group)
    }

    fn write_but_refused(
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
            let mut wanted = changes.iter().filter(|change| {
                matches!(change, Change::Remove { .. }) || !refused.contains_key(&change.group())
            });
            let failed = wanted.find_map(|change| Some((change.group(), staging.add(change).err()?)));
            match failed {
                None => break staging.finish(),
                // From the beginning, because what is staged cannot be taken back. It hardly ever happens.
                Some((group, error)) if may_refuse(&error) => refused.insert(group, error),
                Some((_, error)) => return Err(error),
            };
        };
        let written = match &mut *segments {
            Some(segments) => Some(segments.write(&updates)?),
            None => self.database.write_synced(updates.for_database(&self.database)).map(|()| None)?,
        };
        // Under this lock, so that whoever misses an entry that was cut sees the cut.
        let mut replicas = self.replicas.write().unwrap_or_else(PoisonError::into_inner);
        if let Some((segment, entries)) = written {
            self.database.recent_mut().add(segment, &updates.write, entries);
        }
        for (group, slot) in slots {
            match slot {
                Some(slot) => replicas.insert(group, slot),
                None => replicas.remove(&group),
            };
        }
        drop(replicas);
        if let Some(segments) = &*segments {
            segments.purge_after(&updates);
            if let Err(error) = release(&self.database, &updates) {
                // The batch is written all the same.
                tracing::warn!(%error, "failed to free log space; it will be freed by the next purge");
            }
        }
        Ok(refused)
    }

    /// Whether this replica was removed from this node.
    ///
    /// # Errors
    /// When the database fails.
    pub fn is_removed(&self, group: GroupId, replica: ReplicaId) -> Result<bool, StorageError> {
        if self.database.recent().group(group).is_some_and(|recent| recent.tombstones.contains(&replica)) {
            return Ok(true);
        }
        // A damaged tombstone is one all the same: to bring a replica back that voted is worse than to refuse
        // it.
        self.database.get(&keys::tombstone(group, replica)).map(|record| record.is_some())
    }

    /// The replica of a group that this node holds, if it holds one.
    ///
    /// # Errors
    /// When the group's records are damaged.
    pub fn replica(&self, group: GroupId) -> Result<Option<ReplicaId>, StorageError> {
        let replicas = self.replicas.read().unwrap_or_else(PoisonError::into_inner);
        replicas.get(&group).map(|slot| Ok(slot.held(group)?.facts.replica)).transpose()
    }

    /// The points behind which the log of a group begins, and with which it ends.
    ///
    /// # Errors
    /// When this node does not hold the group, or its records are damaged.
    pub fn extent(&self, group: GroupId) -> Result<(LogPoint, LogPoint), StorageError> {
        self.held(group).map(|held| (held.facts.truncated, held.last))
    }

    /// The hard state of a group.
    ///
    /// # Errors
    /// When this node does not hold the group, or its records are damaged.
    pub fn hard_state(&self, group: GroupId) -> Result<HardState, StorageError> {
        if let Some(recent) = self.database.recent().group(group) {
            match (recent.hard_state, &recent.replica) {
                (Some(hard_state), _) => return Ok(hard_state_of(hard_state)),
                (None, Some(RecentReplica::Removed)) => return Err(StorageError::NoReplica { group }),
                (None, _) => {}
            }
        }
        let (key, RaftDatabase { db, path, .. }) = (keys::hard_state(group), &*self.database);
        match db.get(&key).map_err(|error| read_failed(group, None, path, error))? {
            Some(record) => {
                unseal_message(&key, &record).map(hard_state_of).map_err(|what| corruption(group, None, what))
            }
            None if self.replica(group)?.is_some() => {
                Err(corruption(group, None, "its hard state is missing"))
            }
            None => Err(StorageError::NoReplica { group }),
        }
    }

    pub(super) fn held(&self, group: GroupId) -> Result<Held, StorageError> {
        let replicas = self.replicas.read().unwrap_or_else(PoisonError::into_inner);
        replicas.get(&group).ok_or(StorageError::NoReplica { group })?.held(group).cloned()
    }
}

impl fmt::Debug for RaftStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RaftStore").field("path", &self.database.path).finish_non_exhaustive()
    }
}
