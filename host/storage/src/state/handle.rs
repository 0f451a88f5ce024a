//! Holds the data that all users of a group's state share, and writes the group's commits to the database.

use super::{
    commit_buffer::{self, CommitBuffer},
    database::OpenDatabase,
    incarnation::Incarnation,
    keys::{self, DataKeys},
    pair_buffer::Pair,
    value_cache::{Deletions, Namespace, Version},
};
use crate::{StorageError, record::seal};
use quorate_replica::ports::{AppliedPoint, StoreChanges};
use quorate_types::{GroupId, ReplicaId};
use rocksdb::WriteBatch;
use std::{
    path::PathBuf,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The space reserved in a write batch for the applied point (the last applied log position and its
/// metadata). It suffices unless the group has many timers.
const POINT_BYTES: usize = 1 << 10;

/// The data shared by a group's `GroupState` values, loaders and writer views.
pub(super) struct Handle {
    pub(super) database: Arc<OpenDatabase>,
    pub(super) group: GroupId,
    pub(super) replica: ReplicaId,
    /// The current generation of the state, or `None` once the state is destroyed. Locked during every write.
    incarnation: Mutex<Option<Incarnation>>,
    /// The commits that are buffered in memory for the current generation of the state. Lock order: after
    /// `incarnation`.
    buffered: Mutex<CommitBuffer>,
    /// The value cache namespace of one generation of the state, with its range deletions. Used only while
    /// `incarnation` is locked.
    cached: Mutex<Option<(Incarnation, Namespace, Deletions)>>,
    prepared: Mutex<Option<Prepared>>,
}

/// A received snapshot that is completely written to table files, which the database can ingest.
pub(super) struct Prepared {
    pub(super) point: AppliedPoint,
    pub(super) incarnation: u64,
    pub(super) tables: Vec<PathBuf>,
}

impl Handle {
    pub(super) fn new(
        database: Arc<OpenDatabase>,
        group: GroupId,
        replica: ReplicaId,
        incarnation: Incarnation,
    ) -> Self {
        Self {
            database,
            group,
            replica,
            incarnation: Mutex::new(Some(incarnation)),
            buffered: Mutex::default(),
            cached: Mutex::default(),
            prepared: Mutex::default(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Option<Incarnation>> {
        self.incarnation.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn buffered(&self) -> MutexGuard<'_, CommitBuffer> {
        self.buffered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn prepared(&self) -> MutexGuard<'_, Option<Prepared>> {
        self.prepared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn require_alive(
        &self,
        incarnation: Option<Incarnation>,
    ) -> Result<Incarnation, StorageError> {
        incarnation.ok_or(StorageError::StaleHandle { group: self.group, subject: "keys" })
    }

    pub(super) fn is_alive(&self) -> bool {
        self.lock().is_some()
    }

    pub(super) fn invalidate(&self) {
        *self.lock() = None;
    }

    /// Buffers the commit if possible. Otherwise, writes the buffered commits followed by `changes` and
    /// `point`.
    pub(super) fn commit(&self, changes: &StoreChanges, point: &AppliedPoint) -> Result<(), StorageError> {
        let incarnation = self.lock();
        let current = self.require_alive(*incarnation)?;
        if current.loading {
            return Err(StorageError::IncompleteLoad { group: self.group });
        }
        let mut buffered = self.buffered();
        if buffered.accepts(changes) {
            buffered.add(changes, point.encode());
            return Ok(());
        }
        let mut writes = self.build_batch(&buffered, current, commit_buffer::estimated_bytes(changes));
        let data = DataKeys::new(self.group, current.number);
        for range in changes.removed_ranges.iter().filter(|range| !range.is_empty()) {
            writes.delete_range(data.key(&range.start), data.end(range.end.as_deref()));
        }
        self.put_keys(&mut writes, current, commit_buffer::changed_keys(changes));
        self.put_sessions(&mut writes, current, changes.rows.iter().map(commit_buffer::pair));
        self.put_point(&mut writes, current, &point.encode());
        self.write(writes, &mut buffered, changes)
    }

    /// Writes all buffered commits to the database. If the write fails, they stay buffered.
    pub(super) fn write_buffered(&self) -> Result<(), StorageError> {
        let incarnation = self.lock();
        let current = self.require_alive(*incarnation)?;
        let mut buffered = self.buffered();
        let Some(point) = buffered.point() else { return Ok(()) };
        let mut writes = self.build_batch(&buffered, current, 0);
        self.put_point(&mut writes, current, point);
        self.write(writes, &mut buffered, &StoreChanges::default())
    }

    /// Writes a batch that consists of the buffered commits followed by `changes`.
    fn write(
        &self,
        writes: WriteBatch,
        buffered: &mut CommitBuffer,
        changes: &StoreChanges,
    ) -> Result<(), StorageError> {
        let mut cached = self.cached();
        // After a failed write, any cached value may be wrong.
        let cache_entry = cached.take();
        self.database.commit(self.group, writes).inspect_err(|_| buffered.forget_new_marks())?;
        if let Some((incarnation, namespace, mut deletions)) = cache_entry {
            // Update the cache in the order of the batch, because a range deletion also covers the buffered
            // keys.
            let values = &self.database.values;
            values.update(namespace, buffered.keys().iter());
            if values.delete(&mut deletions, &changes.removed_ranges) {
                values.update(namespace, commit_buffer::changed_keys(changes));
                *cached = Some((incarnation, namespace, deletions));
            }
        }
        buffered.clear();
        Ok(())
    }

    fn cached(&self) -> MutexGuard<'_, Option<(Incarnation, Namespace, Deletions)>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the value cache version for a view of `incarnation`, whose lock the caller holds, or `None` if
    /// the view must not use the cache.
    pub(super) fn cache_version(&self, incarnation: Incarnation) -> Option<Version> {
        // The writes that load a snapshot bypass the cache.
        if incarnation.loading {
            return None;
        }
        let (values, mut cached) = (&self.database.values, self.cached());
        cached.take_if(|(owner, ..)| *owner != incarnation);
        let (_, namespace, deletions) =
            cached.get_or_insert_with(|| (incarnation, values.new_namespace(), Deletions::default()));
        Some(values.version(*namespace).with_deletions(deletions))
    }

    /// Builds a batch of the buffered commits, without their applied log position. Reserves `more_bytes` of
    /// extra capacity, because a growing batch is copied each time it doubles.
    fn build_batch(
        &self,
        buffered: &CommitBuffer,
        incarnation: Incarnation,
        more_bytes: usize,
    ) -> WriteBatch {
        let mut writes = WriteBatch::with_capacity_bytes(buffered.bytes() + more_bytes + POINT_BYTES);
        if buffered.point().is_some() {
            self.put_keys(&mut writes, incarnation, buffered.keys().sorted().into_iter());
            self.put_sessions(&mut writes, incarnation, buffered.sessions());
        }
        writes
    }

    /// Adds puts and deletes of state machine keys to the batch.
    fn put_keys<'a>(
        &self,
        writes: &mut WriteBatch,
        incarnation: Incarnation,
        pairs: impl Iterator<Item = Pair<'a>>,
    ) {
        let (data, mut buffer) = (DataKeys::new(self.group, incarnation.number), Vec::new());
        for (key, value) in pairs {
            let key = data.key_into(&mut buffer, key);
            match value {
                Some(value) => writes.put(key, value),
                None => writes.delete(key),
            }
        }
    }

    /// Adds the encoded applied point (the last applied log position and its metadata) to the batch.
    pub(super) fn put_point(&self, writes: &mut WriteBatch, incarnation: Incarnation, point: &[u8]) {
        let key = keys::point(self.group, incarnation.number);
        let record = seal(&key, &[point]);
        writes.put(key, record);
    }

    /// Adds puts and deletes of session rows to the batch.
    pub(super) fn put_sessions<'a>(
        &self,
        writes: &mut WriteBatch,
        incarnation: Incarnation,
        rows: impl Iterator<Item = Pair<'a>>,
    ) {
        let (mut key, _) = keys::sessions(self.group, incarnation.number);
        let prefix_bytes = key.len();
        for (row, value) in rows {
            key.truncate(prefix_bytes);
            key.extend_from_slice(row);
            match value {
                Some(value) => writes.put(&key, seal(&key, &[value])),
                None => writes.delete(&key),
            }
        }
    }
}
