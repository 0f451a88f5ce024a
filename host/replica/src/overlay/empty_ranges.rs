//! Caches key ranges that are known to be empty, so that scans skip over deleted keys.

use super::{length, ranges::RangeSet, successor};
use crate::ports::KeyRange;
use bytes::Bytes;
use std::mem;

/// The size at which the recently added ranges become the cache's old generation. The previous old generation
/// is then evicted, except for ranges that a scan has used.
const RECENT_BYTES_MAX: u64 = if cfg!(test) { 100 } else { 128 << 10 };

/// Key ranges that scans found empty, which later scans skip.
///
/// Without this cache, a command could delete many keys and then scan them repeatedly: each scan would walk
/// over all deleted keys, but be charged like an empty scan. The cache never affects a scan's result. It
/// outlives the entry, because the store removes tombstones only gradually: otherwise a queue would get
/// slower with every message that it ever held.
#[derive(Default)]
pub(crate) struct EmptyRangeCache {
    /// Recently added ranges that are empty, counting the changes of committed commands only.
    entry: RangeSet,
    /// The total size of the keys added to `entry` since its contents were last moved to `old`.
    entry_bytes: u64,
    /// The previous generation of `entry`. A range that a scan uses is promoted back to `entry`.
    old: RangeSet,
    /// Ranges that are empty given the current command's uncommitted changes.
    command: RangeSet,
}

impl EmptyRangeCache {
    /// Records that a range is empty. If `has_command_changes` is set, the current command has uncommitted
    /// changes, so the range may be empty only because of those.
    pub(super) fn add(&mut self, range: KeyRange, has_command_changes: bool) {
        if has_command_changes {
            self.command.insert(range);
        } else {
            self.add_to_entry(&range);
        }
    }

    fn add_to_entry(&mut self, range: &KeyRange) {
        if range.is_empty() {
            return;
        }
        self.entry_bytes += length(&range.start) + range.end.as_deref().map_or(0, length);
        // Copy the bounds, because they may share a buffer with the rest of the log entry.
        let copy = |key: &Bytes| Bytes::copy_from_slice(key);
        self.entry.insert(KeyRange { start: copy(&range.start), end: range.end.as_ref().map(copy) });
        if self.entry_bytes > RECENT_BYTES_MAX {
            self.entry_bytes = 0;
            self.old = mem::take(&mut self.entry);
        }
    }

    /// Records that a key was written, which removes it from the empty ranges.
    pub(super) fn mark_written(&mut self, key: &Bytes) {
        for ranges in [&mut self.entry, &mut self.old, &mut self.command] {
            ranges.remove_key(key);
        }
    }

    pub(super) fn commit_command(&mut self) {
        for range in mem::take(&mut self.command).into_ranges() {
            self.add_to_entry(&range);
        }
    }

    pub(super) fn roll_back_command(&mut self) {
        self.command = RangeSet::default();
    }

    /// Trims known empty ranges off `rest`, on the side from which the scan starts. Returns whether any were
    /// trimmed.
    pub(super) fn skip_empty(&mut self, rest: &mut KeyRange, reverse: bool) -> bool {
        let mut has_skipped = false;
        while !rest.is_empty() {
            let recent = self
                .entry
                .find_at_scan_start(rest, reverse)
                .or_else(|| self.command.find_at_scan_start(rest, reverse));
            let Some(empty) = recent.or_else(|| {
                let old = self.old.find_at_scan_start(rest, reverse)?;
                self.add_to_entry(&old);
                Some(old)
            }) else {
                break;
            };
            if reverse {
                rest.end = Some(empty.start);
            } else {
                match empty.end {
                    Some(end) => rest.start = end,
                    None => rest.end = Some(rest.start.clone()),
                }
            }
            has_skipped = true;
        }
        has_skipped
    }
}

/// Returns the part of `range` that comes after `key` in scan order.
pub(crate) fn after(key: &Bytes, range: &KeyRange, reverse: bool) -> KeyRange {
    if reverse {
        KeyRange { start: range.start.clone(), end: Some(key.clone()) }
    } else {
        KeyRange { start: successor(key), end: range.end.clone() }
    }
}

/// Returns the part of `range` that comes before `key` in scan order.
pub(super) fn before(key: &Bytes, range: &KeyRange, reverse: bool) -> KeyRange {
    if reverse {
        KeyRange { start: successor(key), end: range.end.clone() }
    } else {
        KeyRange { start: range.start.clone(), end: Some(key.clone()) }
    }
}
