use super::{
    database::OpenDatabase,
    handle::{Handle, Prepared},
    incarnation::Incarnation,
    keys::{self, DataKeys},
    loader::Loader,
    size,
    tables::Tables,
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

/// So many incarnations are between those of states that come in at two indexes: what is loaded between them
/// has room there.
const INCARNATIONS_PER_INDEX: u64 = 1 << 16;

/// The store of one replica of a store machine.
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

    /// Has commits wait in memory from now on, up to a mebibyte, so that many of them are one write. A process that is
    /// killed loses them, as a power failure does any that were not [flushed](Self::flush). Views show them.
    pub fn gather(&self) {
        self.handle.gathered().is_open = true;
    }

    /// Writes what was gathered, and each commit from now on.
    ///
    /// # Errors
    /// When the database fails. Nothing is lost: the next commit writes it, or fails as well.
    pub fn end_gathering(&self) -> Result<(), StorageError> {
        self.handle.gathered().is_open = false;
        self.handle.write_gathered()
    }

    /// Makes everything survive a power failure that a view has shown or that is not gathered, and says how far that
    /// is: the log may be cut up to there.
    ///
    /// # Errors
    /// When the database fails.
    pub fn flush(&self) -> Result<Option<AppliedPoint>, StorageError> {
        // First the point: what is committed meanwhile is synced too, but need not be.
        let point = self.applied_point()?;
        self.database().sync_commits(self.group())?;
        Ok(point)
    }

    /// The applied point with its sessions, whose rows are written together with it.
    fn applied_with_sessions(&self) -> Result<Option<AppliedPoint>, StorageError> {
        self.handle.write_gathered()?;
        let Some(mut point) = self.applied_point()? else { return Ok(None) };
        let Handle { database, group, .. } = &*self.handle;
        let group = *group;
        let incarnation = *self.handle.lock();
        let (prefix, end) = keys::sessions(group, self.handle.alive(incarnation)?.number);
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(prefix.clone());
        options.set_iterate_upper_bound(end);
        let mut cursor = database.db.raw_iterator_opt(options);
        cursor.seek_to_first();
        let mut rows = Vec::new();
        while let Some((key, record)) = cursor.item() {
            let value = unseal(key, record).map_err(|what| corruption(group, None, what))?;
            let key = key.strip_prefix(prefix.as_slice()).unwrap_or_default();
            rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
            cursor.next();
        }
        cursor.status().map_err(|error| database.read_failed(group, error))?;
        point.tables.load(rows).map_err(|fault| corruption(group, None, fault.to_string()))?;
        Ok(Some(point))
    }

    fn applied_point(&self) -> Result<Option<AppliedPoint>, StorageError> {
        let Handle { database, group, .. } = &*self.handle;
        let group = *group;
        let incarnation = *self.handle.lock();
        let key = keys::point(group, self.handle.alive(incarnation)?.number);
        let record = database.db.get(&key).map_err(|error| database.read_failed(group, error))?;
        let Some(record) = record else { return Ok(None) };
        let payload = unseal(&key, &record).map_err(|what| corruption(group, None, what))?;
        AppliedPoint::decode(payload).map(Some).map_err(|fault| corruption(group, None, fault.to_string()))
    }

    fn load(&self) -> Result<Loader, StorageError> {
        let Handle { database, group, replica, .. } = &*self.handle;
        let mut incarnation = self.handle.lock();
        let next = self.handle.alive(*incarnation)?.begin(database, *group, *replica, true)?;
        *incarnation = Some(next);
        self.handle.gathered().clear();
        Ok(Loader::new(self.handle.clone(), next))
    }

    /// The database, to write tables for it.
    pub(crate) fn database(&self) -> &Arc<OpenDatabase> {
        &self.handle.database
    }

    /// The incarnation that a state at this index is to become. Until it does, the current one stays what it
    /// is.
    pub(crate) fn incarnation_for(&self, index: u64) -> Result<u64, StorageError> {
        let current = self.handle.alive(*self.handle.lock())?;
        let spaced = index.saturating_mul(INCARNATIONS_PER_INDEX);
        Ok(current.next(self.handle.group)?.max(spaced).min(u64::MAX - 1))
    }

    /// All of a state is in these tables, with the keys of this incarnation.
    pub(crate) fn prepared(&self, point: AppliedPoint, incarnation: u64, tables: Vec<PathBuf>) {
        *self.handle.prepared() = Some(Prepared { point, incarnation, tables });
    }

    /// Takes in what was prepared for this point. False when nothing was, or it is not to be had any more.
    fn take_prepared(&self, point: &AppliedPoint) -> Result<bool, StorageError> {
        let Handle { database, group, replica, .. } = &*self.handle;
        let prepared = self.handle.prepared().take();
        let Some(prepared) = prepared.filter(|prepared| prepared.point == *point) else { return Ok(false) };
        let mut incarnation = self.handle.lock();
        let current = self.handle.alive(*incarnation)?;
        if prepared.incarnation <= current.number {
            return Ok(false);
        }
        let folder = database.loading_folder().join(format!("{group}-{}", prepared.incarnation));
        let tables = match Tables::linked(folder, prepared.tables.iter().map(PathBuf::as_path)) {
            Ok(tables) => tables,
            Err(error) => {
                tracing::warn!(%group, %error, "failed to ingest the snapshot's tables directly; reading them \
                    instead");
                return Ok(false);
            }
        };
        let next = current.begin_as(prepared.incarnation, database, *group, *replica, true)?;
        *incarnation = Some(next);
        self.handle.gathered().clear();
        // Were the record lost and the tables not, the next load would find their keys among its own.
        database.sync()?;
        tables.take_in(database)?;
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

    fn view_by(&self, make: impl FnOnce(Incarnation, DataKeys) -> View) -> Result<View, StorageError> {
        // Under the lock, so that the keys of this incarnation are there.
        let incarnation = self.handle.lock();
        let current = self.handle.alive(*incarnation)?;
        Ok(make(current, DataKeys::new(self.handle.group, current.number)))
    }
}

impl StateStore for GroupState {
    fn view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        self.handle.write_gathered()?;
        let view = self.view_by(|incarnation, data| {
            let view = View::of_now(self.database().clone(), self.group(), data);
            view.with_cache(self.handle.cache_version(incarnation))
        });
        Ok(Arc::new(view?))
    }

    fn view_of_writer(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        let written = self.view_by(|_, data| View::of_latest(self.database().clone(), self.group(), data))?;
        Ok(Arc::new(WriterView { handle: self.handle.clone(), written }))
    }

    fn applied(&self) -> Result<Option<AppliedPoint>, HostFault> {
        Ok(self.applied_with_sessions()?)
    }

    fn commit(&self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), HostFault> {
        Ok(self.handle.commit(&changes, point)?)
    }

    fn sync(&self) -> Result<(), HostFault> {
        self.handle.write_gathered()?;
        // Only large states are synced this way, and rarely enough that each sync can afford a memtable flush.
        self.database().bypass_wal(self.group());
        Ok(self.database().sync_commits(self.group())?)
    }

    fn recorded_size(&self) -> Result<Option<StateSize>, HostFault> {
        Ok(size::read(&self.handle)?)
    }

    fn record_size(&self, size: StateSize) -> Result<(), HostFault> {
        Ok(size::write(&self.handle, size)?)
    }

    fn take_in(&self, point: &AppliedPoint) -> Result<bool, HostFault> {
        Ok(self.take_prepared(point)?)
    }

    fn begin_load(&self) -> Result<Box<dyn StateLoader>, HostFault> {
        Ok(Box::new(self.load()?))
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
