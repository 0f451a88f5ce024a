//! The RocksDB database of Raft logs, and the in-memory overlay of newer changes in segments.

use super::{KeyAndRecord, keys, overlay::Overlay};
use crate::{
    StorageError,
    database::{self, DatabaseBudget, FamilyKind, WalRecovery},
};
use rocksdb::{ColumnFamily, DB, IteratorMode, ReadOptions, WriteBatch, WriteOptions};
use std::{
    path::{Path, PathBuf},
    sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard},
};

/// The RocksDB database of Raft logs. Readers must first check the [overlay](Self::overlay), the in-memory
/// index of newer changes in segment files. Data is dropped from the overlay only after the database has
/// stored it.
pub(super) struct RaftDatabase {
    pub(super) db: DB,
    pub(super) path: PathBuf,
    overlay: RwLock<Overlay>,
}

impl RaftDatabase {
    pub(super) fn open(path: &Path, may_create: bool, budget: &DatabaseBudget) -> Result<Self, StorageError> {
        let families = [
            (keys::RECORDS_FAMILY, FamilyKind::Records),
            (keys::LOG_FAMILY, FamilyKind::Log),
            (keys::PLUGINS_FAMILY, FamilyKind::Blobs),
        ];
        let db = database::open(path, may_create, WalRecovery::Strict, &families, budget)?;
        Ok(Self { db, path: path.to_owned(), overlay: RwLock::default() })
    }

    pub(super) fn overlay(&self) -> RwLockReadGuard<'_, Overlay> {
        self.overlay.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn overlay_mut(&self) -> RwLockWriteGuard<'_, Overlay> {
        self.overlay.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn family(&self, name: &str) -> &ColumnFamily {
        self.db.cf_handle(name).expect("the database was opened with this family")
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.db.get(key).map_err(StorageError::database("be read", &self.path))
    }

    pub(super) fn write_synced(&self, writes: WriteBatch) -> Result<(), StorageError> {
        let mut options = WriteOptions::default();
        options.set_sync(true);
        self.db.write_opt(writes, &options).map_err(StorageError::database("be written", &self.path))
    }

    /// Iterates over the records whose keys start with `tag`.
    pub(super) fn records(&self, tag: u8) -> impl Iterator<Item = Result<KeyAndRecord, StorageError>> + '_ {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound([tag]);
        options.set_iterate_upper_bound([tag + 1]);
        let records = self.db.iterator_opt(IteratorMode::Start, options);
        records.map(|record| record.map_err(StorageError::database("be read", &self.path)))
    }

    pub(super) fn damaged_record(&self, detail: impl Into<String>) -> StorageError {
        StorageError::DamagedRecord { path: self.path.clone(), detail: detail.into() }
    }
}
