//! Buffers the store changes of one entry's commands until the entry is written.

mod empty_ranges;
mod growth;
mod ranges;
mod scan;
#[cfg(test)]
mod tests;

use crate::{
    host_keys::{around_host_keys, is_host_key},
    ports::{
        EmptyView, GroupLimits, HostFault, KeyRange, SCAN_BYTES_MAX, ScanRange, StoreChanges, StoreView,
    },
};
use bytes::{BufMut, Bytes, BytesMut};
pub(crate) use empty_ranges::{EmptyRangeCache, after};
use ranges::RangeSet;
use std::{cell::RefCell, collections::BTreeMap, fmt, iter, mem, ops::Bound, sync::Arc};

/// The number of reads in one entry whose sizes are kept. That covers a single command, and costs a large batch little.
const KNOWN_SIZES_MAX: usize = 16;

/// Why a plugin's store call failed.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The plugin exceeded a limit of its group, and traps with `LimitExceeded` and this message.
    #[error("{item} is {bytes} bytes, but the group's limit is {max}")]
    Limit {
        /// The item that is too large, such as "a key".
        item: &'static str,
        /// The item's size in bytes.
        bytes: u64,
        /// The limit's name.
        limit: &'static str,
        /// The limit in bytes.
        max: u64,
    },
    /// The plugin wrote a key that belongs to the host, and traps with `LimitExceeded` and this message.
    #[error("a key must not start with the 12 bytes that the host reserves for events and idempotency keys")]
    ReservedKey,
    #[error(transparent)]
    Host(#[from] HostFault),
}

/// For the host's own use of an overlay, to which no limit applies.
impl From<StoreError> for HostFault {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Host(fault) => fault,
            other => Self::new("accessing the store", other),
        }
    }
}

/// The changes of one entry, layered over a view of the store: those of earlier commands, which are final,
/// and those of the current command, which are committed or rolled back when it ends.
///
/// An overlay is an owned value, so that an instance can hold it during a command and return it. That moves
/// it about a dozen times per command, hence the box.
pub struct Overlay(Box<Layers>);

/// The store view, and the two layers of changes on top of it.
struct Layers {
    view: Arc<dyn StoreView>,
    limits: StoreLimits,
    entry: Layer,
    command: Layer,
    command_bytes: u64,
    empty_ranges: RefCell<EmptyRangeCache>,
    /// See [`StoreChanges::known_sizes`].
    known_sizes: RefCell<Vec<(Bytes, Option<usize>)>>,
}

#[derive(Clone, Copy)]
struct StoreLimits {
    key_bytes_max: u64,
    value_bytes_max: u64,
    changed_bytes_max: u64,
    /// The group's limit that `changed_bytes_max` comes from.
    changed_bytes_name: &'static str,
}

/// One layer of changes: keys that are set or deleted, and ranges in which all other keys are deleted.
#[derive(Default)]
struct Layer {
    keys: BTreeMap<Bytes, Option<Bytes>>,
    removed: RangeSet,
}

impl Layer {
    fn is_empty(&self) -> bool {
        self.keys.is_empty() && self.removed.is_empty()
    }

    /// Returns `None` if this layer does not affect the key, `Some(None)` if it deletes the key, and
    /// otherwise the key's value.
    fn get(&self, key: &[u8]) -> Option<Option<&Bytes>> {
        match self.keys.get(key) {
            Some(value) => Some(value.as_ref()),
            None => self.removed.find(key).map(|_| None),
        }
    }

    fn remove_range(&mut self, range: KeyRange) {
        let end = range.end.as_ref().map_or(Bound::Unbounded, |end| Bound::Excluded(end.clone()));
        self.keys.extract_if((Bound::Included(range.start.clone()), end), |_, _| true).for_each(drop);
        self.removed.insert(range);
    }

    /// Moves the changes of `top`, the layer above, into this layer.
    fn merge_from(&mut self, top: &mut Self) {
        for range in mem::take(&mut top.removed).into_ranges() {
            self.remove_range(range);
        }
        // Move the keys one by one, so that the map keeps its allocation for the next command.
        self.keys.extend(iter::from_fn(|| top.keys.pop_first()));
    }
}

impl Overlay {
    /// Creates an overlay without changes on top of `view`.
    #[must_use]
    pub fn new(view: Arc<dyn StoreView>, limits: &GroupLimits) -> Self {
        Self::with_change_limit(view, limits, limits.changed_bytes_per_command_max)
    }

    /// Creates an overlay for a migration of the whole state, which may change more bytes than a command.
    #[must_use]
    pub fn for_migration(view: Arc<dyn StoreView>, limits: &GroupLimits) -> Self {
        let mut overlay = Self::new(view, limits);
        overlay.use_migration_limit(limits);
        overlay
    }

    /// Creates an overlay without limits, for the host's own rows.
    pub(crate) fn for_host(view: Arc<dyn StoreView>) -> Self {
        let limits = GroupLimits { key_bytes_max: u64::MAX, ..GroupLimits::default() };
        Self::with_change_limit(view, &limits, u64::MAX)
    }

    /// Sets or deletes one of the host's keys, which is never rolled back.
    pub(crate) fn write_for_host(&mut self, key: Bytes, value: Option<Bytes>) {
        self.0.empty_ranges.get_mut().mark_written(&key);
        self.0.entry.keys.insert(key, value);
    }

    /// Returns the value of one of the host's keys that does not exist in the view.
    pub(crate) fn written_for_host(&self, key: &[u8]) -> Option<Bytes> {
        self.0.entry.get(key).flatten().cloned()
    }

    fn with_change_limit(view: Arc<dyn StoreView>, limits: &GroupLimits, changed_bytes_max: u64) -> Self {
        let limits = StoreLimits {
            key_bytes_max: limits.key_bytes_max,
            value_bytes_max: limits.value_bytes_max,
            changed_bytes_max,
            changed_bytes_name: "changed_bytes_per_command_max",
        };
        Self(Box::new(Layers {
            view,
            limits,
            entry: Layer::default(),
            command: Layer::default(),
            command_bytes: 0,
            empty_ranges: RefCell::default(),
            known_sizes: RefCell::default(),
        }))
    }

    /// Replaces the limit on the bytes that one call may change with that of a migration.
    pub(crate) fn use_migration_limit(&mut self, limits: &GroupLimits) {
        self.0.limits.changed_bytes_max = limits.changed_bytes_per_migration_max;
        self.0.limits.changed_bytes_name = "changed_bytes_per_migration_max";
    }

    /// Adds a cache of the ranges that are known to be empty in the view.
    pub(crate) fn with_empty_ranges(mut self, empty_ranges: EmptyRangeCache) -> Self {
        self.0.empty_ranges = RefCell::new(empty_ranges);
        self
    }

    /// Creates an overlay on an empty store, for memory machines.
    #[must_use]
    pub fn empty() -> Self {
        Self::new(Arc::new(EmptyView), &GroupLimits::default())
    }

    /// Returns a key's value as the current command sees it.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StoreError> {
        self.check_key(key)?;
        if let Some(value) = self.0.command.get(key).or_else(|| self.0.entry.get(key)) {
            return Ok(value.cloned());
        }
        let value = self.0.view.get(key)?;
        let mut known_sizes = self.0.known_sizes.borrow_mut();
        if known_sizes.len() < KNOWN_SIZES_MAX {
            known_sizes.push((Bytes::copy_from_slice(key), value.as_ref().map(Bytes::len)));
        }
        Ok(value)
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: Bytes, value: Bytes) -> Result<(), StoreError> {
        self.check_key(&key)?;
        if self.is_reserved(&key) {
            return Err(StoreError::ReservedKey);
        }
        let bytes = length(&value);
        let max = self.0.limits.value_bytes_max;
        if bytes > max {
            return Err(StoreError::Limit { item: "a value", bytes, limit: "value_bytes_max", max });
        }
        self.charge(length(&key) + bytes)?;
        self.0.empty_ranges.get_mut().mark_written(&key);
        self.0.command.keys.insert(key, Some(value));
        Ok(())
    }

    /// Deletes a key. The key need not exist.
    pub fn delete(&mut self, key: Bytes) -> Result<(), StoreError> {
        self.check_key(&key)?;
        self.charge(length(&key))?;
        if !self.is_reserved(&key) {
            self.0.command.keys.insert(key, None);
        }
        Ok(())
    }

    /// Deletes every key in a range.
    pub fn delete_range(&mut self, range: KeyRange) -> Result<(), StoreError> {
        self.check_range(&range)?;
        if range.is_empty() {
            return Ok(());
        }
        self.charge(length(&range.start) + range.end.as_deref().map_or(0, length))?;
        if self.0.view.hides_host_keys() {
            let parts = around_host_keys(&range).into_iter().filter(|part| !part.is_empty());
            parts.for_each(|part| self.0.command.remove_range(part));
        } else {
            self.0.command.remove_range(range);
        }
        Ok(())
    }

    /// Returns the pairs in a range as the current command sees them, up to [`SCAN_BYTES_MAX`].
    pub fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        self.check_range(&range.keys)?;
        self.continue_scan(range)
    }

    /// Like [`scan`](Self::scan), for bounds that follow a stored key, and so may be longer than a key.
    pub fn continue_scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, StoreError> {
        let bytes_max = range.bytes_max.min(SCAN_BYTES_MAX);
        let range = ScanRange { bytes_max, ..range.clone() };
        Ok(scan::scan(
            self.0.view.as_ref(),
            &self.0.entry,
            &self.0.command,
            &mut self.0.empty_ranges.borrow_mut(),
            &range,
        )?)
    }

    /// Commits the current command's changes to the entry, after a reply. Returns their size in bytes.
    pub fn commit_command(&mut self) -> u64 {
        let bytes = mem::take(&mut self.0.command_bytes);
        self.0.entry.merge_from(&mut self.0.command);
        self.0.empty_ranges.get_mut().commit_command();
        bytes
    }

    /// Discards the current command's changes, after a rejection or a trap.
    pub fn roll_back_command(&mut self) {
        self.0.command_bytes = 0;
        self.0.command = Layer::default();
        self.0.empty_ranges.get_mut().roll_back_command();
    }

    /// Returns the changes of the committed commands.
    #[must_use]
    pub fn into_changes(self) -> StoreChanges {
        let Layer { keys, removed } = self.0.entry;
        StoreChanges { removed_ranges: removed.into_ranges().collect(), keys, ..StoreChanges::default() }
    }

    /// Returns the changes of the committed commands, and the ranges that are known to be empty once those
    /// are written.
    pub(crate) fn into_changes_and_empty_ranges(mut self) -> (StoreChanges, EmptyRangeCache) {
        let mut empty_ranges = mem::take(self.0.empty_ranges.get_mut());
        empty_ranges.roll_back_command();
        let known_sizes = self.0.known_sizes.take();
        (StoreChanges { known_sizes, ..self.into_changes() }, empty_ranges)
    }

    /// Charges `bytes` against the limit on one command's changes.
    fn charge(&mut self, bytes: u64) -> Result<(), StoreError> {
        let bytes = self.0.command_bytes.saturating_add(bytes);
        let max = self.0.limits.changed_bytes_max;
        if bytes > max {
            let limit = self.0.limits.changed_bytes_name;
            return Err(StoreError::Limit { item: "the command's write set", bytes, limit, max });
        }
        self.0.command_bytes = bytes;
        Ok(())
    }

    fn is_reserved(&self, key: &[u8]) -> bool {
        is_host_key(key) && self.0.view.hides_host_keys()
    }

    fn check_key(&self, key: &[u8]) -> Result<(), StoreError> {
        let bytes = length(key);
        let max = self.0.limits.key_bytes_max;
        if bytes > max {
            Err(StoreError::Limit { item: "a key", bytes, limit: "key_bytes_max", max })
        } else {
            Ok(())
        }
    }

    fn check_range(&self, range: &KeyRange) -> Result<(), StoreError> {
        self.check_key(&range.start)?;
        range.end.as_ref().map_or(Ok(()), |end| self.check_key(end))
    }
}

impl fmt::Debug for Overlay {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Overlay")
            .field("keys_of_entry", &self.0.entry.keys.len())
            .field("keys_of_command", &self.0.command.keys.len())
            .finish_non_exhaustive()
    }
}

fn length(bytes: &[u8]) -> u64 {
    u64::try_from(bytes.len()).expect("a length fits in 64 bits")
}

/// Returns the smallest key that is greater than `key`.
pub(crate) fn successor(key: &Bytes) -> Bytes {
    let mut next = BytesMut::with_capacity(key.len() + 1);
    next.put_slice(key);
    next.put_u8(0);
    next.freeze()
}
