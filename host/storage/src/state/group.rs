//! Implements `StateStore` for one replica on top of the node's shared state database.

use super::{
    database::OpenDatabase,
    handle::{Handle, Prepared},
    incarnation::Incarnation,
    keys::{self, DataKeys},
    loader::Loader,
    size,
    tables::StagedTables,
    view::{View, WriterView},
};
use crate::{StorageError, damage::corruption, record::unseal};
use bytes::Bytes;
use quorate_replica::ports::{
    AppliedPoint, HostFault, StateLoader, StateSize, StateStore, StoreChanges, StoreView,
};
use quorate_types::{GroupId, ReplicaId};
use rocksdb::{ReadOptions, WriteBatch};
use std::{fmt, path::PathBuf, sync::Arc};

/// The spacing between the incarnation (generation) numbers of snapshots received at consecutive log indexes.
/// The numbers in between stay free for other loads that replace the state.
const INCARNATIONS_PER_INDEX: u64 = 1 << 16;

/// The key-value store of one replica of a store machine.
pub struct GroupState {
    handle: Arc<Handle>,
}

impl GroupState {
    pub(super) fn new(handle: Arc<Handle>) -> Self {
        Self { handle }
    }

    #[cfg(test)]
    pub(super) fn handle(&self) -> &Handle {
        &self.handle
    }

    #[must_use]
    pub fn group(&self) -> GroupId {
        self.handle.group
    }

    #[must_use]
    pub fn replica(&self) -> ReplicaId {
        self.handle.replica
    }

    /// Starts buffering commits in memory, up to 1 MiB, so that many become one write. Views include buffered
    /// commits. A process crash loses them, just as a power failure loses commits that were not
    /// [flushed](Self::flush).
    pub fn start_buffering(&self) {
        self.handle.buffered().is_enabled = true;
    }

    /// Writes the buffered commits, and makes later commits write through.
    ///
    /// # Errors
    /// Fails if the database fails. The commits stay buffered: the next commit writes them, or fails as well.
    pub fn stop_buffering(&self) -> Result<(), StorageError> {
        self.handle.buffered().is_enabled = false;
        self.handle.write_buffered()
    }

    /// Syncs to disk all commits that have left the memory buffer, which includes every commit visible to a
    /// `view`. Returns the last applied log position that is durable, up to which the log may be compacted.
    ///
    /// # Errors
    /// Fails if the database fails.
    pub fn flush(&self) -> Result<Option<AppliedPoint>, StorageError> {
        // Read the applied log position before syncing, so that the sync covers it even if more commits
        // arrive.
        let point = self.applied_point()?;
        self.database().sync_commits(self.group())?;
        Ok(point)
    }

    /// Returns the applied point (the last applied log position and its metadata), including the client
    /// session rows that are written atomically with it.
    fn applied_with_sessions(&self) -> Result<Option<AppliedPoint>, StorageError> {
        self.handle.write_buffered()?;
        let Some(mut point) = self.applied_point()? else { return Ok(None) };
        let Handle { database, group, .. } = &*self.handle;
        let group = *group;
        let incarnation = *self.handle.lock();
        let (prefix, end) = keys::sessions(group, self.handle.require_alive(incarnation)?.number);
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(prefix.clone());
        options.set_iterate_upper_bound(end);
        let mut cursor = database.db.raw_iterator_opt(options);
        cursor.seek_to_first();
        let mut rows = Vec::new();
        while let Some((key, record)) = cursor.item() {
            let value = unseal(key, record).map_err(|detail| corruption(group, None, detail))?;
            let key = key.strip_prefix(prefix.as_slice()).unwrap_or_default();
            rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            cursor.next();
        }
        cursor.status().map_err(|error| database.convert_read_error(group, error))?;
        point.tables.load(rows).map_err(|fault| corruption(group, None, fault.to_string()))?;
        Ok(Some(point))
    }

    fn applied_point(&self) -> Result<Option<AppliedPoint>, StorageError> {
        let Handle { database, group, .. } = &*self.handle;
        let group = *group;
        let incarnation = *self.handle.lock();
        let key = keys::point(group, self.handle.require_alive(incarnation)?.number);
        let record = database.db.get(&key).map_err(|error| database.convert_read_error(group, error))?;
        let Some(record) = record else { return Ok(None) };
        let payload = unseal(&key, &record).map_err(|detail| corruption(group, None, detail))?;
        AppliedPoint::decode(payload).map(Some).map_err(|fault| corruption(group, None, fault.to_string()))
    }

    fn start_load(&self) -> Result<Loader, StorageError> {
        let Handle { database, group, replica, .. } = &*self.handle;
        let mut incarnation = self.handle.lock();
        let next = self.handle.require_alive(*incarnation)?.begin(database, *group, *replica, true)?;
        *incarnation = Some(next);
        self.handle.buffered().clear();
        Ok(Loader::new(self.handle.clone(), next))
    }

    /// Returns the shared database, for writing table files that it will ingest.
    pub(crate) fn database(&self) -> &Arc<OpenDatabase> {
        &self.handle.database
    }

    /// Chooses the incarnation (generation) number for a snapshot that is being received at log index
    /// `index`. The current state is unaffected.
    pub(crate) fn incarnation_for(&self, index: u64) -> Result<u64, StorageError> {
        let current = self.handle.require_alive(*self.handle.lock())?;
        let spaced = index.saturating_mul(INCARNATIONS_PER_INDEX);
        Ok(current.next_number(self.handle.group)?.max(spaced).min(u64::MAX - 1))
    }

    /// Registers table files that hold the complete state at `point`, for later ingestion. Their keys are
    /// prefixed with the generation number `incarnation`.
    pub(crate) fn set_prepared(&self, point: AppliedPoint, incarnation: u64, tables: Vec<PathBuf>) {
        *self.handle.prepared() = Some(Prepared { point, incarnation, tables });
    }

    /// Ingests the table files prepared for `point`. Returns `false` if there are none, or they can no longer
    /// be used.
    fn ingest_prepared(&self, point: &AppliedPoint) -> Result<bool, StorageError> {
        let Handle { database, group, replica, .. } = &*self.handle;
        let prepared = self.handle.prepared().take();
        let Some(prepared) = prepared.filter(|prepared| prepared.point == *point) else { return Ok(false) };
        let mut incarnation = self.handle.lock();
        let current = self.handle.require_alive(*incarnation)?;
        if prepared.incarnation <= current.number {
            return Ok(false);
        }
        let directory = database.loading_directory().join(format!("{group}-{}", prepared.incarnation));
        let tables = match StagedTables::linked(directory, prepared.tables.iter().map(PathBuf::as_path)) {
            Ok(tables) => tables,
            Err(error) => {
                tracing::warn!(%group, %error, "failed to ingest the snapshot's tables directly; reading them \
                    instead");
                return Ok(false);
            }
        };
        let next = current.begin_with_number(prepared.incarnation, database, *group, *replica, true)?;
        *incarnation = Some(next);
        self.handle.buffered().clear();
        // Sync the record of the new incarnation (generation) number first. If a crash lost it but kept the
        // tables, the next state to be loaded would reuse the number and inherit their keys.
        database.sync()?;
        tables.ingest_into(database)?;
        let complete = Incarnation { loading: false, ..next };
        let mut writes = WriteBatch::default();
        complete.put(&mut writes, *group, *replica);
        let sessions = point.tables.rows();
        let sessions = sessions.iter().map(|(key, value)| (&key[..], Some(&value[..])));
        self.handle.put_sessions(&mut writes, complete, sessions);
        self.handle.put_point(&mut writes, complete, &point.encode());
        database.write(writes)?;
        database.sync()?;
        *incarnation = Some(complete);
        Ok(true)
    }

    fn view_with(
        &self,
        create_view: impl FnOnce(Incarnation, DataKeys) -> View,
    ) -> Result<View, StorageError> {
        // Hold the lock, so that the keys of the current generation of the state are not deleted before the
        // view exists.
        let incarnation = self.handle.lock();
        let current = self.handle.require_alive(*incarnation)?;
        Ok(create_view(current, DataKeys::new(self.handle.group, current.number)))
    }
}

impl StateStore for GroupState {
    fn view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        self.handle.write_buffered()?;
        let view = self.view_with(|incarnation, data| {
            let view = View::with_snapshot(self.database().clone(), self.group(), data);
            view.with_cache(self.handle.cache_version(incarnation))
        });
        Ok(Arc::new(view?))
    }

    fn writer_view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        let written = self.view_with(|_, data| View::latest(self.database().clone(), self.group(), data))?;
        Ok(Arc::new(WriterView { handle: self.handle.clone(), written }))
    }

    fn applied(&self) -> Result<Option<AppliedPoint>, HostFault> {
        Ok(self.applied_with_sessions()?)
    }

    fn commit(&self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), HostFault> {
        Ok(self.handle.commit(&changes, point)?)
    }

    fn sync(&self) -> Result<(), HostFault> {
        self.handle.write_buffered()?;
        // Bypass the WAL from now on. Only large states are synced this way, and rarely enough that each sync
        // can afford a memtable flush.
        self.database().bypass_wal(self.group());
        Ok(self.database().sync_commits(self.group())?)
    }

    fn recorded_size(&self) -> Result<Option<StateSize>, HostFault> {
        Ok(size::read(&self.handle)?)
    }

    fn record_size(&self, size: StateSize) -> Result<(), HostFault> {
        Ok(size::write(&self.handle, size)?)
    }

    fn ingest_prepared(&self, point: &AppliedPoint) -> Result<bool, HostFault> {
        Ok(self.ingest_prepared(point)?)
    }

    fn begin_load(&self) -> Result<Box<dyn StateLoader>, HostFault> {
        Ok(Box::new(self.start_load()?))
    }
}

impl fmt::Debug for GroupState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("GroupState")
            .field("group", &self.handle.group)
            .field("replica", &self.handle.replica)
            .finish_non_exhaustive()
    }
}
