//! Defines the interface to the ordered key-value store that holds a store machine's state.

use super::{AppliedPoint, HostFault, SnapshotInfo};
use crate::tables::TableRows;
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};

/// The maximum total size of the keys and values that one scan returns, as specified by the plugin contract.
/// The first pair is returned even if it is larger.
pub const SCAN_BYTES_MAX: u64 = 1 << 20;

/// The keys from `start` (inclusive) to `end` (exclusive). The range is empty if `end <= start`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRange {
    pub start: Bytes,
    /// The exclusive upper bound, or `None` if the range is unbounded.
    pub end: Option<Bytes>,
}

impl KeyRange {
    /// Returns the range that contains all keys.
    #[must_use]
    pub fn all() -> Self {
        Self { start: Bytes::new(), end: None }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.end.as_ref().is_some_and(|end| *end <= self.start)
    }

    #[must_use]
    pub fn contains(&self, key: &[u8]) -> bool {
        self.start.as_ref() <= key && self.end.as_ref().is_none_or(|end| key < end.as_ref())
    }
}

/// The key range, limits and direction of a scan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScanRange {
    pub keys: KeyRange,
    /// The maximum number of pairs to return.
    pub limit: usize,
    /// The maximum total size of the returned keys and values. The first pair is returned even if it is
    /// larger.
    pub bytes_max: u64,
    /// Whether to scan in descending key order.
    pub reverse: bool,
}

impl ScanRange {
    /// Returns a scan of the whole store without limits, for small stores and tests.
    #[must_use]
    pub fn everything() -> Self {
        Self { keys: KeyRange::all(), limit: usize::MAX, bytes_max: u64::MAX, reverse: false }
    }
}

/// A point-in-time view of one group's keys and values. Later commits are not visible.
pub trait StoreView: Send + Sync {
    /// Returns the value of `key`, or `None` if the key does not exist.
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault>;

    /// Returns those of the sorted `keys` that do not exist, in order. It serves only to save calls of `get`, so an
    /// implementation may omit some.
    fn absent_keys(&self, keys: Vec<Bytes>) -> Result<Vec<Bytes>, HostFault> {
        let absent = |key: Bytes| self.get(&key).map(|value| value.is_none().then_some(key)).transpose();
        keys.into_iter().filter_map(absent).collect()
    }

    /// Returns the pairs in a range in bytewise key order, descending if `range.reverse` is set.
    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault>;

    /// Like `scan`, for data that is read only once, as when writing a snapshot. Implementations need not
    /// cache the pairs, and can pass them to `visit` without copying.
    fn visit_uncached(
        &self,
        range: &ScanRange,
        visit: &mut dyn FnMut(&[u8], &[u8]),
    ) -> Result<(), HostFault> {
        self.scan(range)?.iter().for_each(|(key, value)| visit(key, value));
        Ok(())
    }

    /// Collects the pairs of [`visit_uncached`](Self::visit_uncached).
    fn scan_uncached(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let mut pairs = Vec::new();
        self.visit_uncached(range, &mut |key, value| {
            pairs.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
        })?;
        Ok(pairs)
    }

    /// Whether the keys with [`HOST_KEY_PREFIX`](crate::HOST_KEY_PREFIX) belong to the host, so that the view
    /// omits them and the plugin must not change them.
    fn hides_host_keys(&self) -> bool {
        false
    }
}

/// An empty store view, used for memory machines, which have no store.
#[derive(Clone, Copy, Debug, Default)]
pub struct EmptyView;

impl StoreView for EmptyView {
    fn get(&self, _key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        Ok(None)
    }

    fn scan(&self, _range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        Ok(Vec::new())
    }
}

/// The store changes of one log entry. The range deletions are applied first, and then the key writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreChanges {
    /// The key ranges to delete. They are sorted and non-empty, and do not overlap.
    pub removed_ranges: Vec<KeyRange>,
    /// The keys to set, or to delete (`None`), even if they are within a deleted range. Keys and values may
    /// share a large buffer with the rest of their entry, so copy them before retaining them.
    pub keys: BTreeMap<Bytes, Option<Bytes>>,
    /// The changed rows of the host's tables that are in memory, which the plugin cannot see.
    pub rows: TableRows,
    /// Some keys that the entry has read, each with the size of its value before the entry, or `None` if it had none.
    /// They save lookups when the stored bytes are counted.
    pub known_sizes: Vec<(Bytes, Option<usize>)>,
}

impl StoreChanges {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.removed_ranges.is_empty() && self.keys.is_empty() && self.rows.is_empty()
    }
}

/// The size of a state, measured as the size of its snapshot, whether or not one was written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StateSize {
    /// The applied index at which the state was measured.
    pub index: u64,
    pub bytes: u64,
    /// The part of `bytes` that holds the host's tables. It is not stored, so it is unknown after a restart.
    pub table_bytes: Option<u64>,
}

impl From<&SnapshotInfo> for StateSize {
    fn from(info: &SnapshotInfo) -> Self {
        let table_bytes = info.table_bytes + info.header.point.tables.stored_bytes();
        Self { index: info.header.point.index, bytes: info.bytes, table_bytes: Some(table_bytes) }
    }
}

/// The ordered store that holds the state of one replica of a store machine. It has a single writer.
pub trait StateStore: Send + Sync {
    /// Returns a point-in-time view that includes all commits so far.
    fn view(&self) -> Result<Arc<dyn StoreView>, HostFault>;

    /// Returns a view for the store's single writer, which must not commit while it uses the view. Such a
    /// view need not pin a point in time, and so costs almost nothing.
    fn writer_view(&self) -> Result<Arc<dyn StoreView>, HostFault> {
        self.view()
    }

    /// Returns the applied point of the last surviving commit, including the host's tables. Returns `None` if
    /// there has been no commit, or if a load was started but not finished.
    ///
    /// After a crash, the point may be older than the last commit, but is never newer than the stored keys
    /// and values.
    fn applied(&self) -> Result<Option<AppliedPoint>, HostFault>;

    /// Atomically writes the changes and the applied point. Of the host's tables, only the rows listed in
    /// `changes` are written.
    ///
    /// The commit need not be durable immediately. Lost commits are reapplied from the log, which therefore
    /// must not be compacted beyond the durable state.
    fn commit(&self, changes: StoreChanges, point: &AppliedPoint) -> Result<(), HostFault>;

    /// Makes all earlier commits and the recorded size durable. Blocks, and may be called from any thread.
    fn sync(&self) -> Result<(), HostFault>;

    /// Returns the last size that was recorded since the state was loaded.
    fn recorded_size(&self) -> Result<Option<StateSize>, HostFault>;

    /// Stores the state's size, so that a restart need not measure it again. Durable after the next sync.
    fn record_size(&self, size: StateSize) -> Result<(), HostFault>;

    /// Durably replaces the state with a copy that was already built while the snapshot at `point` was being
    /// received from a peer. This is equivalent to loading that snapshot, but avoids reading it. Returns
    /// `false`, and changes nothing, if no such copy was built.
    fn ingest_prepared(&self, _point: &AppliedPoint) -> Result<bool, HostFault> {
        Ok(false)
    }

    /// Deletes the whole state, starting with the applied point, and returns a loader for the new state. Also
    /// used to initialize an empty state.
    fn begin_load(&self) -> Result<Box<dyn StateLoader>, HostFault>;
}

/// Bulk-loads a new state into a [`StateStore`]. Dropping an unfinished loader leaves the store without an
/// applied point.
pub trait StateLoader: Send {
    /// Adds pairs. Keys must ascend across all calls.
    fn put(&mut self, pairs: Vec<(Bytes, Bytes)>) -> Result<(), HostFault>;

    /// Makes the new state durable, together with its applied point and all rows of the host's tables.
    fn finish(self: Box<Self>, point: &AppliedPoint) -> Result<(), HostFault>;
}
