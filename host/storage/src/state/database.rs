//! Opens and writes the RocksDB database that holds the states of all groups on a node, and quarantines it if
//! damaged.

use super::{
    group::GroupState,
    handle::Handle,
    incarnation::Incarnation,
    keys,
    sync::{SharedSync, SyncMethod},
    tombstones::Tombstones,
    value_cache::ValueCache,
};
use crate::{
    StorageError,
    damage::read_error,
    database::{self, DatabaseBudget, FamilyKind, WalRecovery},
    directory::DirectoryLock,
    disk::{remove_directory, sync_directory, write_file_atomically},
};
use quorate_types::{GroupId, ReplicaId};
use rocksdb::{
    Cache, DB, ErrorKind, IngestExternalFileOptions, IteratorMode, Options, ReadOptions, WriteBatch,
    WriteOptions,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

/// The marker file that is created in the database's directory when corruption is detected while it is open.
const DAMAGE_MARKER: &str = "DAMAGED";
/// The capacity of a node's value cache, in addition to the block cache.
const VALUE_CACHE_BYTES_MAX: usize = 16 << 20;
/// The maximum number of open table files in a scratch database.
const SCRATCH_OPEN_FILES_MAX: i32 = 64;
/// The maximum number of keys that are deleted one by one. A range with more keys, or more tombstones, is
/// removed with a range tombstone.
const SINGLE_DELETES_MAX: u64 = 64;
/// The path extension of a quarantined database.
const QUARANTINE_EXTENSION: &str = "damaged";
/// The path extension of the directory in which table files are staged for ingestion.
const LOADING_EXTENSION: &str = "loading";

/// Renames a damaged database, replacing any database that was quarantined earlier. Returns the new path.
///
/// A replica with local snapshots rebuilds its state from them and its log. Any other fails to open, and is
/// replaced.
fn quarantine(path: &Path) -> Result<PathBuf, StorageError> {
    let quarantined = path.with_extension(QUARANTINE_EXTENSION);
    if path.exists() {
        if quarantined.exists() {
            remove_directory(&quarantined)?;
        }
        fs::rename(path, &quarantined).map_err(StorageError::io("set aside", path))?;
    }
    if let Some(parent) = path.parent() {
        sync_directory(parent)?;
    }
    Ok(quarantined)
}

/// The open RocksDB instance, with the caches and sync state that all groups share.
pub(crate) struct OpenDatabase {
    pub(super) db: DB,
    pub(super) path: PathBuf,
    /// The options for writing table files that this database will ingest.
    pub(super) table_options: Options,
    pub(super) values: ValueCache,
    pub(super) tombstones: Tombstones,
    memtable_bytes: AtomicUsize,
    syncs: SharedSync,
    flushes: SharedSync,
    /// The groups whose commits bypass the WAL. A group stays here even if its replica is reopened: after a crash, a
    /// logged commit would be recovered without the unlogged ones before it.
    unlogged: Mutex<BTreeSet<GroupId>>,
    is_damaged: AtomicBool,
    _lock: Arc<DirectoryLock>,
}

impl OpenDatabase {
    fn new(db: DB, path: &Path, cache: &Cache, lock: Arc<DirectoryLock>) -> Self {
        let table_options = database::family_options(FamilyKind::Store, cache);
        Self {
            db,
            path: path.to_owned(),
            table_options,
            values: ValueCache::new(VALUE_CACHE_BYTES_MAX),
            memtable_bytes: AtomicUsize::new(database::STATE_MEMTABLE_BYTES),
            tombstones: Tombstones::default(),
            syncs: SharedSync::default(),
            flushes: SharedSync::default(),
            unlogged: Mutex::default(),
            is_damaged: AtomicBool::new(false),
            _lock: lock,
        }
    }

    /// Creates a private scratch database, used only to ingest table files and read them back.
    pub(crate) fn open_scratch(
        path: &Path,
        cache: &Cache,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StorageError> {
        let families = [("default", FamilyKind::Store)];
        let budget = DatabaseBudget { cache: cache.clone(), table_files_max: SCRATCH_OPEN_FILES_MAX };
        let db = database::open(path, true, WalRecovery::Prefix, &families, &budget)?;
        Ok(Self::new(db, path, cache, lock))
    }

    /// Returns the staging directory for table files. It is next to the database, so it is on the same disk.
    pub(super) fn loading_directory(&self) -> PathBuf {
        self.path.with_extension(LOADING_EXTENSION)
    }

    pub(super) fn write(&self, writes: WriteBatch) -> Result<(), StorageError> {
        self.db.write(writes).map_err(|error| self.convert_error("be written", error))
    }

    /// Writes a batch together with the deletion of a range of a group's keys, which must have no concurrent
    /// writer.
    ///
    /// If the range has only a few keys, they are deleted one by one to avoid a range tombstone: after every
    /// new one, the next read of any group sorts all range tombstones in the memtable again.
    pub(super) fn write_and_delete(
        &self,
        mut writes: WriteBatch,
        group: GroupId,
        (first, end): &(Vec<u8>, Vec<u8>),
    ) -> Result<(), StorageError> {
        // A group that bypasses the WAL always needs a range tombstone: a crash can bring back a key that an
        // unlogged commit has deleted, and the scan would miss that key.
        let is_logged = !self.unlogged().contains(&group);
        match is_logged.then(|| self.keys_if_few(first, end)).flatten() {
            Some(keys) => keys.iter().for_each(|key| writes.delete(key)),
            None => writes.delete_range(first, end),
        }
        self.write(writes)
    }

    /// Starts to free the disk space of a deleted range. May block during a memtable flush. A failure affects
    /// only disk usage.
    pub(super) fn reclaim(&self, (first, end): &(Vec<u8>, Vec<u8>)) {
        if let Err(error) = self.tombstones.reclaim(&self.db, first, end) {
            tracing::warn!(path = %self.path.display(), %error, "failed to free the disk space of a deleted state");
        }
    }

    /// Returns all keys in a range, or `None` if there are too many or the read fails.
    fn keys_if_few(&self, first: &[u8], end: &[u8]) -> Option<Vec<Vec<u8>>> {
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(end);
        options.set_max_skippable_internal_keys(SINGLE_DELETES_MAX);
        let mut cursor = self.db.raw_iterator_opt(options);
        cursor.seek(first);
        let mut keys = Vec::new();
        for _ in 0..=SINGLE_DELETES_MAX {
            let Some(key) = cursor.key() else { return cursor.status().is_ok().then_some(keys) };
            keys.push(key.to_vec());
            cursor.next();
        }
        None
    }

    fn unlogged(&self) -> MutexGuard<'_, BTreeSet<GroupId>> {
        self.unlogged.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets the group's later commits bypass the WAL. After a crash, they are applied again from the Raft log.
    pub(super) fn bypass_wal(&self, group: GroupId) {
        self.unlogged().insert(group);
    }

    /// Writes a group's commit, through the WAL unless the group bypasses it.
    pub(super) fn commit(&self, group: GroupId, writes: WriteBatch) -> Result<(), StorageError> {
        let mut options = WriteOptions::default();
        options.disable_wal(self.unlogged().contains(&group));
        self.db.write_opt(writes, &options).map_err(|error| self.convert_error("be written", error))
    }

    /// Makes the group's commits so far survive a power failure.
    pub(super) fn sync_commits(&self, group: GroupId) -> Result<(), StorageError> {
        if self.unlogged().contains(&group) {
            let flushed = self.flushes.run(|| self.db.latest_sequence_number(), |_| self.db.flush());
            flushed.map_err(|error| self.convert_error("be synced", error))?;
        } else {
            self.sync()?;
        }
        // Tune the database here, because this function is called regularly while the database grows, and on
        // threads that are allowed to block.
        self.tune();
        Ok(())
    }

    /// Adapts the memtable size and the compaction settings to the current table files. A failure affects
    /// only performance and disk usage.
    fn tune(&self) {
        let resized = database::resize_memtables(&self.db, &self.memtable_bytes);
        if let Err(error) = resized.and_then(|()| self.tombstones.maintain(&self.db)) {
            tracing::warn!(path = %self.path.display(), %error, "failed to adapt the database options to its size");
        }
    }

    /// Makes all writes so far survive a power failure, except commits that [bypass the WAL](Self::bypass_wal).
    pub(super) fn sync(&self) -> Result<(), StorageError> {
        let sync = |method| match method {
            SyncMethod::Wal => self.db.flush_wal(true),
            SyncMethod::Rewrite => self.db.flush(),
        };
        self.syncs
            .run(|| self.db.latest_sequence_number(), sync)
            .map_err(|error| self.convert_error("be synced", error))
    }

    /// Converts a RocksDB error. Corruption also marks the database as damaged, so that it is recreated at
    /// the next open.
    pub(super) fn convert_error(&self, action: &'static str, error: rocksdb::Error) -> StorageError {
        if error.kind() != ErrorKind::Corruption {
            return StorageError::database(action, &self.path)(error);
        }
        self.mark_damaged();
        StorageError::DamagedStateDatabase { path: self.path.clone(), message: error.into_string() }
    }

    /// Converts the error of a failed read of `group`'s state.
    pub(super) fn convert_read_error(&self, group: GroupId, error: rocksdb::Error) -> StorageError {
        if error.kind() != ErrorKind::Corruption {
            return read_error(group, None, &self.path, error);
        }
        self.convert_error("be read", error)
    }

    fn mark_damaged(&self) {
        self.is_damaged.store(true, Ordering::Relaxed);
        if let Err(error) = write_file_atomically(&self.path.join(DAMAGE_MARKER), &[]) {
            tracing::error!(path = %self.path.display(), %error, "failed to mark the database as damaged");
        }
    }
}

/// Durably ingests table files without rewriting them. The files are moved, so their old paths disappear.
pub(crate) fn ingest(database: &OpenDatabase, paths: Vec<PathBuf>) -> Result<(), StorageError> {
    if paths.is_empty() {
        return Ok(());
    }
    let mut options = IngestExternalFileOptions::default();
    options.set_move_files(true);
    let result = database.db.ingest_external_file_opts(&options, paths);
    result.map_err(|error| database.convert_error("be written", error))
}

/// The database that holds the key-value stores of all groups on a node.
pub(crate) struct StateDatabase {
    database: Arc<OpenDatabase>,
    /// The handles of the states that have been opened and not yet destroyed.
    handles: Mutex<BTreeMap<GroupId, Weak<Handle>>>,
}

impl StateDatabase {
    pub(crate) fn open(
        path: &Path,
        may_create: bool,
        budget: &DatabaseBudget,
        lock: Arc<DirectoryLock>,
    ) -> Result<Self, StorageError> {
        let families = [("default", FamilyKind::Store)];
        let open = |may_create| database::open(path, may_create, WalRecovery::Prefix, &families, budget);
        let is_marked_damaged = path.join(DAMAGE_MARKER).exists();
        let opened = if is_marked_damaged { None } else { Some(open(may_create)) };
        let db = match opened {
            None | Some(Err(StorageError::DamagedDatabase { .. } | StorageError::Missing { .. })) => {
                let quarantined = quarantine(path)?;
                tracing::error!(
                    path = %path.display(),
                    aside = %quarantined.display(),
                    "state database is damaged; rebuilding it from snapshots and logs, or from other replicas; \
                    the old files were moved aside, and can be deleted once all groups are healthy"
                );
                open(true)?
            }
            Some(opened) => opened?,
        };
        database::flush_on_tombstone_scans(&db, path)?;
        let database = OpenDatabase::new(db, path, &budget.cache, lock);
        database.tune();
        // Discard the files of snapshot loads that a crash interrupted. Those loads start over.
        remove_directory(&database.loading_directory())?;
        let database = Arc::new(database);
        Ok(Self { database, handles: Mutex::default() })
    }

    pub(crate) fn group(&self, group: GroupId, replica: ReplicaId) -> Result<Arc<GroupState>, StorageError> {
        let mut handles = self.handles.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(handle) = handles.get(&group).and_then(Weak::upgrade) {
            if handle.replica == replica && handle.is_alive() {
                return Ok(Arc::new(GroupState::new(handle)));
            }
            handle.invalidate();
        }
        let incarnation = match Incarnation::read(&self.database, group)? {
            Some((owner, incarnation)) if owner == replica => incarnation,
            // A replica never inherits the state of an earlier replica of the group.
            Some((_, incarnation)) => incarnation.begin(&self.database, group, replica, false)?,
            None => Incarnation::NONE.begin(&self.database, group, replica, false)?,
        };
        let handle = Arc::new(Handle::new(self.database.clone(), group, replica, incarnation));
        handles.insert(group, Arc::downgrade(&handle));
        Ok(Arc::new(GroupState::new(handle)))
    }

    pub(crate) fn is_damaged(&self) -> bool {
        self.database.is_damaged.load(Ordering::Relaxed)
    }

    /// Returns the groups that have a state.
    pub(crate) fn groups(&self) -> Result<BTreeSet<GroupId>, StorageError> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound([keys::GROUP]);
        options.set_iterate_upper_bound([keys::GROUP + 1]);
        let path = &self.database.path;
        let records = self.database.db.iterator_opt(IteratorMode::Start, options);
        let groups = records.map(|record| {
            let (key, _) = record.map_err(|error| self.database.convert_error("be read", error))?;
            keys::parse_group(&key).ok_or_else(|| StorageError::DamagedRecord {
                path: path.clone(),
                detail: "the key of a group's state".into(),
            })
        });
        groups.collect()
    }

    pub(crate) fn destroy(&self, group: GroupId) -> Result<(), StorageError> {
        let mut handles = self.handles.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(handle) = handles.remove(&group).and_then(|handle| handle.upgrade()) {
            handle.invalidate();
        }
        let mut writes = WriteBatch::default();
        writes.delete(keys::group(group));
        let all = keys::incarnations(group);
        self.database.write_and_delete(writes, group, &all)?;
        self.database.unlogged().remove(&group);
        // Other groups must be able to open their states meanwhile.
        drop(handles);
        self.database.reclaim(&all);
        Ok(())
    }
}
