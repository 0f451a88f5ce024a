//! What all share who hold the state of a group, and how commits get from there into the database.

use super::{
    database::OpenDatabase,
    gathered::{self, Gathered},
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

/// What a batch holds of a point, unless the group has many timers.
const POINT_BYTES: usize = 1 << 10;

/// The state of a group, shared by all who hold it.
pub(super) struct Handle {
    pub(super) database: Arc<OpenDatabase>,
    pub(super) group: GroupId,
    pub(super) replica: ReplicaId,
    /// The record; none once the state was destroyed. Locked while something is written.
    incarnation: Mutex<Option<Incarnation>>,
    /// Of that incarnation. Whoever locks both locks this one last.
    gathered: Mutex<Gathered>,
    /// Where the value cache has the keys of an incarnation. Used only while the incarnation is locked.
    cached: Mutex<Option<(Incarnation, Namespace, Deletions)>>,
    prepared: Mutex<Option<Prepared>>,
}

/// A state that came as a stream and is in table files, which the database can take in.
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
            gathered: Mutex::default(),
            cached: Mutex::default(),
            prepared: Mutex::default(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Option<Incarnation>> {
        self.incarnation.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn gathered(&self) -> MutexGuard<'_, Gathered> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn prepared(&self) -> MutexGuard<'_, Option<Prepared>> {
        self.prepared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn alive(&self, incarnation: Option<Incarnation>) -> Result<Incarnation, StorageError> {
        incarnation.ok_or(StorageError::Gone { group: self.group, what: "keys" })
    }

    pub(super) fn is_alive(&self) -> bool {
        self.lock().is_some()
    }

    pub(super) fn kill(&self) {
        *self.lock() = None;
    }

    /// Writes the changes and the point behind what is gathered, or gathers them as well.
    pub(super) fn commit(&self, changes: &StoreChanges, point: &AppliedPoint) -> Result<(), StorageError> {
        let incarnation = self.lock();
        let current = self.alive(*incarnation)?;
        if current.loading {
            return Err(StorageError::Loading { group: self.group });
        }
        let mut gathered = self.gathered();
        if gathered.takes(changes) {
            gathered.add(changes, point.encode());
            return Ok(());
        }
        let mut writes = self.batch_of(&gathered, current, gathered::bytes_of(changes));
        let data = DataKeys::new(self.group, current.number);
        for range in changes.removed.iter().filter(|range| !range.is_empty()) {
            writes.delete_range(data.key(&range.start), data.end(range.end.as_deref()));
        }
        self.put_keys(&mut writes, current, gathered::keys_of(changes));
        self.put_sessions(&mut writes, current, changes.rows.iter().map(gathered::pair));
        self.put_point(&mut writes, current, &point.encode());
        self.write(writes, &mut gathered, changes)
    }

    /// Has the database hold all that was committed. What it does not take stays gathered.
    pub(super) fn write_gathered(&self) -> Result<(), StorageError> {
        let incarnation = self.lock();
        let current = self.alive(*incarnation)?;
        let mut gathered = self.gathered();
        let Some(point) = gathered.point() else { return Ok(()) };
        let mut writes = self.batch_of(&gathered, current, 0);
        self.put_point(&mut writes, current, point);
        self.write(writes, &mut gathered, &StoreChanges::default())
    }

    /// Writes a batch that consists of the buffered commits followed by `changes`.
    fn write(
        &self,
        writes: WriteBatch,
        gathered: &mut Gathered,
        changes: &StoreChanges,
    ) -> Result<(), StorageError> {
        let mut cached = self.cached();
        // After a failed write, any cached value may be wrong.
        let known = cached.take();
        self.database.commit(self.group, writes)?;
        if let Some((incarnation, namespace, mut deletions)) = known {
            // In the order of the batch: a range deletion also covers the buffered keys.
            let values = &self.database.values;
            values.update(namespace, gathered.keys().iter());
            if values.delete(&mut deletions, &changes.removed) {
                values.update(namespace, gathered::keys_of(changes));
                *cached = Some((incarnation, namespace, deletions));
            }
        }
        gathered.clear();
        Ok(())
    }

    fn cached(&self) -> MutexGuard<'_, Option<(Incarnation, Namespace, Deletions)>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The version with which a view of the locked incarnation uses the value cache, if it may.
    pub(super) fn cache_version(&self, incarnation: Incarnation) -> Option<Version> {
        // A loader's writes bypass the cache.
        if incarnation.loading {
            return None;
        }
        let (values, mut cached) = (&self.database.values, self.cached());
        cached.take_if(|(owner, ..)| *owner != incarnation);
        let (_, namespace, deletions) =
            cached.get_or_insert_with(|| (incarnation, values.namespace(), Deletions::default()));
        Some(values.version(*namespace).after(deletions))
    }

    /// A batch with what is gathered but its point, and room for so many bytes more: one that begins empty is copied
    /// each time that it has doubled.
    fn batch_of(&self, gathered: &Gathered, incarnation: Incarnation, more_bytes: usize) -> WriteBatch {
        let mut writes = WriteBatch::with_capacity_bytes(gathered.bytes() + more_bytes + POINT_BYTES);
        if gathered.point().is_some() {
            self.put_keys(&mut writes, incarnation, gathered.keys().sorted().into_iter());
            self.put_sessions(&mut writes, incarnation, gathered.sessions());
        }
        writes
    }

    /// Sets keys of the machine, or removes them.
    fn put_keys<'a>(
        &self,
        writes: &mut WriteBatch,
        incarnation: Incarnation,
        pairs: impl Iterator<Item = Pair<'a>>,
    ) {
        let (data, mut buffer) = (DataKeys::new(self.group, incarnation.number), Vec::new());
        for (key, value) in pairs {
            let key = data.key_in(&mut buffer, key);
            match value {
                Some(value) => writes.put(key, value),
                None => writes.delete(key),
            }
        }
    }

    /// Sets the applied point to an encoded one.
    pub(super) fn put_point(&self, writes: &mut WriteBatch, incarnation: Incarnation, point: &[u8]) {
        let key = keys::point(self.group, incarnation.number);
        let record = seal(&key, &[point]);
        writes.put(key, record);
    }

    /// Sets rows of sessions, or removes them.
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
