//! Implements `StoreView`, which reads and scans one group's keys in the state database.

use super::{
    database::OpenDatabase, handle::Handle, keys::DataKeys, tombstones::skipped_by_thread,
    value_cache::Version,
};
use crate::StorageError;
use bytes::Bytes;
use quorate_replica::ports::{HostFault, ScanRange, StoreView};
use quorate_types::GroupId;
use rocksdb::{DEFAULT_COLUMN_FAMILY_NAME, ReadOptions, Snapshot};
use self_cell::self_cell;
use std::sync::{Arc, OnceLock};

/// The size of RocksDB's own batches. It also bounds the values that one lookup holds in memory.
const KEYS_PER_LOOKUP: usize = 32;

self_cell!(
    /// A RocksDB snapshot that keeps its database alive.
    struct OwnedSnapshot {
        owner: Arc<OpenDatabase>,

        #[covariant]
        dependent: Snapshot,
    }
);

/// A read-only view of one group's keys and values in the database.
pub(crate) struct View {
    database: Arc<OpenDatabase>,
    /// The read options that all gets share. They point to the snapshot, so this field must be dropped first.
    get_options: OnceLock<ReadOptions>,
    /// If `None`, each read sees the latest writes.
    snapshot: Option<OwnedSnapshot>,
    group: GroupId,
    data: DataKeys,
    /// `None` if gets bypass the value cache.
    version: Option<Version>,
}

impl View {
    /// Creates a point-in-time view of the current state.
    pub(crate) fn with_snapshot(database: Arc<OpenDatabase>, group: GroupId, data: DataKeys) -> Self {
        let snapshot = OwnedSnapshot::new(database.clone(), |database| database.db.snapshot());
        Self { database, get_options: OnceLock::new(), snapshot: Some(snapshot), group, data, version: None }
    }

    /// Creates a view without a snapshot, in which each read sees the latest writes.
    pub(super) fn latest(database: Arc<OpenDatabase>, group: GroupId, data: DataKeys) -> Self {
        Self { database, get_options: OnceLock::new(), snapshot: None, group, data, version: None }
    }

    /// Makes gets use the value cache.
    pub(super) fn with_cache(self, version: Option<Version>) -> Self {
        Self { version, ..self }
    }

    fn read(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let options = self.get_options.get_or_init(|| self.options());
        let value = self.database.db.get_opt(self.data.key(key), options);
        Ok(value.map_err(|error| self.convert_error(error))?.map(Bytes::from))
    }

    fn options(&self) -> ReadOptions {
        let mut options = ReadOptions::default();
        if let Some(snapshot) = &self.snapshot {
            options.set_snapshot(snapshot.borrow_dependent());
        }
        options
    }

    fn convert_error(&self, error: rocksdb::Error) -> StorageError {
        self.database.convert_read_error(self.group, error)
    }

    fn visit(
        &self,
        range: &ScanRange,
        is_one_time: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), StorageError> {
        if range.limit == 0 || range.keys.is_empty() {
            return Ok(());
        }
        let mut options = self.options();
        options.fill_cache(!is_one_time);
        options.set_iterate_lower_bound(self.data.key(&range.keys.start));
        options.set_iterate_upper_bound(self.data.end(range.keys.end.as_deref()));
        let skipped_before = skipped_by_thread();
        let mut cursor = self.database.db.raw_iterator_opt(options);
        if range.reverse {
            cursor.seek_to_last();
        } else {
            cursor.seek_to_first();
        }
        let (mut pairs, mut bytes) = (0, 0_u64);
        while let Some((key, value)) = cursor.item() {
            let Some(key) = self.data.strip(key) else {
                return Err(crate::damage::corruption(self.group, None, "a key of its state is damaged"));
            };
            let size = u64::try_from(key.len() + value.len()).unwrap_or(u64::MAX);
            bytes = bytes.saturating_add(size);
            if pairs > 0 && bytes > range.bytes_max {
                break;
            }
            visit(key, value);
            pairs += 1;
            if pairs >= range.limit {
                break;
            }
            if range.reverse {
                cursor.prev();
            } else {
                cursor.next();
            }
        }
        if self.database.tombstones.record_scan(skipped_by_thread().saturating_sub(skipped_before)) {
            self.compact_scanned(range, cursor.key());
        }
        cursor.status().map_err(|error| self.convert_error(error))
    }

    /// Compacts the part of `range` that a scan has read. `reached` is `None` if the scan read all of it.
    fn compact_scanned(&self, range: &ScanRange, reached: Option<&[u8]>) {
        let (start, end) = (self.data.key(&range.keys.start), self.data.end(range.keys.end.as_deref()));
        let (first, last) = if range.reverse {
            (reached.unwrap_or(&start), &end[..])
        } else {
            (&start[..], reached.unwrap_or(&end))
        };
        if let Err(error) = self.database.tombstones.compact(&self.database.db, first, last) {
            tracing::warn!(group = %self.group, %error, "failed to start a compaction of deleted keys");
        }
    }
}

impl StoreView for View {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        Ok(match &self.version {
            Some(version) => self.database.values.get(version, key, || self.read(key))?,
            None => self.read(key)?,
        })
    }

    fn absent_keys(&self, keys: Vec<Bytes>) -> Result<Vec<Bytes>, HostFault> {
        let (db, options) = (&self.database.db, self.get_options.get_or_init(|| self.options()));
        let family = db.cf_handle(DEFAULT_COLUMN_FAMILY_NAME).expect("the database has this column family");
        let mut exists = Vec::with_capacity(keys.len());
        let mut buffers: [Vec<u8>; KEYS_PER_LOOKUP] = Default::default();
        for batch in keys.chunks(KEYS_PER_LOOKUP) {
            let batch = buffers.iter_mut().zip(batch).map(|(buffer, key)| self.data.key_into(buffer, key));
            for value in db.batched_multi_get_cf_opt(&family, batch, true, options) {
                exists.push(value.map_err(|error| self.convert_error(error))?.is_some());
            }
        }
        Ok(keys.into_iter().zip(exists).filter_map(|(key, exists)| (!exists).then_some(key)).collect())
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let mut pairs = Vec::new();
        self.visit(range, false, &mut |key, value| {
            pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        })?;
        Ok(pairs)
    }

    fn visit_uncached(
        &self,
        range: &ScanRange,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), HostFault> {
        Ok(self.visit(range, true, visit)?)
    }
}

/// The writer's view of all commits, both buffered and written to the database.
pub(super) struct WriterView {
    pub(super) handle: Arc<Handle>,
    pub(super) written: View,
}

impl StoreView for WriterView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        let buffered = self.handle.buffered().keys().get(key).map(|value| value.map(Bytes::copy_from_slice));
        buffered.map_or_else(|| self.written.get(key), Ok)
    }

    fn absent_keys(&self, mut keys: Vec<Bytes>) -> Result<Vec<Bytes>, HostFault> {
        let buffered = self.handle.buffered();
        keys.retain(|key| buffered.keys().get(key).is_none());
        drop(buffered);
        self.written.absent_keys(keys)
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        // The buffer is unordered, so write it to the database before scanning.
        self.handle.write_buffered()?;
        self.written.scan(range)
    }

    fn visit_uncached(
        &self,
        range: &ScanRange,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), HostFault> {
        self.handle.write_buffered()?;
        self.written.visit_uncached(range, visit)
    }
}
