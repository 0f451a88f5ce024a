//! Collects the changes that one entry makes to the host's tables, and reads the rows that are on disk.

use super::{PREFIX, RowKind, TableRows};
use crate::{
    Overlay,
    host_keys::HOST_KEY_PREFIX,
    ports::{HostFault, KeyRange, ScanRange, StateStore, StoreChanges},
    stored_size::PAIR_FRAME_BYTES,
};
use bytes::Bytes;
use std::sync::Arc;

/// Fewer keys are cheaper to look up one by one.
const PREFETCHED_KEYS_MIN: usize = 2;

/// Returns the store key of a row that is on disk.
pub(super) fn store_key(row_key: &[u8]) -> Bytes {
    [HOST_KEY_PREFIX, &row_key[PREFIX.len()..]].concat().into()
}

/// Reverses [`store_key`].
pub(super) fn row_key(store_key: &[u8]) -> Bytes {
    [&PREFIX, &store_key[HOST_KEY_PREFIX.len()..]].concat().into()
}

/// Returns the size that a row on disk adds to a snapshot.
pub(super) fn stored_bytes(row_key: &[u8], value_bytes: usize) -> u64 {
    (PAIR_FRAME_BYTES + HOST_KEY_PREFIX.len() + row_key.len() - PREFIX.len() + value_bytes) as u64
}

/// The changes of one entry to the host's tables. All keys in its interface are row keys.
pub(crate) struct TableWriter {
    /// The changed rows of the tables that are in memory.
    pub(crate) rows: TableRows,
    pub(super) state: Arc<dyn StateStore>,
    /// The changes to the rows on disk. `None` until the entry needs them.
    disk: Option<Overlay>,
    /// The sorted store keys of some rows that did not exist before this entry.
    absent: Vec<Bytes>,
}

impl TableWriter {
    pub(crate) fn new(state: Arc<dyn StateStore>) -> Self {
        Self { rows: TableRows::default(), state, disk: None, absent: Vec::new() }
    }

    fn disk(&mut self) -> Result<&mut Overlay, HostFault> {
        let disk = match self.disk.take() {
            Some(disk) => disk,
            None => Overlay::for_host(self.state.writer_view()?),
        };
        Ok(self.disk.insert(disk))
    }

    /// Looks up rows on disk in one batch, so that [`get`](Self::get) need not search for those that do not exist.
    pub(super) fn prefetch(&mut self, keys: impl Iterator<Item = Bytes>) -> Result<(), HostFault> {
        let mut keys: Vec<Bytes> = keys.map(|key| store_key(&key)).collect();
        if keys.len() >= PREFETCHED_KEYS_MIN {
            keys.sort_unstable();
            self.absent = self.state.writer_view()?.absent_keys(keys)?;
        }
        Ok(())
    }

    /// Reads a row on disk, including this entry's changes.
    pub(super) fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        let key = store_key(key);
        if self.absent.binary_search(&key).is_ok() {
            return Ok(self.disk()?.written_for_host(&key));
        }
        Ok(self.disk()?.get(&key)?)
    }

    /// Reads up to `limit` rows on disk from `start` to `end`, including this entry's changes. Only an empty
    /// result marks the end.
    pub(super) fn scan(
        &mut self,
        (start, end): (&[u8], &[u8]),
        limit: usize,
        reverse: bool,
    ) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let keys = KeyRange { start: store_key(start), end: Some(store_key(end)) };
        let pairs = self.disk()?.scan(&ScanRange { keys, limit, reverse, ..ScanRange::everything() })?;
        Ok(pairs.into_iter().map(|(key, value)| (row_key(&key), value)).collect())
    }

    /// Sets a row on disk, or removes it if `value` is `None`.
    pub(super) fn write(&mut self, key: &[u8], value: Option<Bytes>) -> Result<(), HostFault> {
        self.disk()?.write_for_host(store_key(key), value);
        Ok(())
    }

    /// Removes all rows of one kind from the disk.
    pub(super) fn clear(&mut self, kind: RowKind) -> Result<(), HostFault> {
        let keys = KeyRange { start: store_key(&kind.key(&[])), end: Some(store_key(&kind.end())) };
        let disk = self.disk()?;
        disk.delete_range(keys)?;
        disk.commit_command();
        Ok(())
    }

    /// Adds the changes to those of the plugin, which has no key in common with them.
    pub(crate) fn add_to(self, changes: &mut StoreChanges) {
        changes.rows = self.rows;
        let Some(mut disk) = self.disk.map(Overlay::into_changes) else { return };
        changes.keys.append(&mut disk.keys);
        changes.removed_ranges.append(&mut disk.removed_ranges);
        changes.removed_ranges.sort_unstable();
    }
}
