//! Compacts tombstones once they slow down scans, or make up much of the database.
//!
//! RocksDB can instead compact every file that has many tombstones. But sessions delete a row for each command, so each
//! memtable flush would then rewrite the whole database.

use crate::database::{L0_COMPACTION_BYTES, STATE_MEMTABLE_BYTES};
use rocksdb::{
    AsRawPtr, DB, Range,
    perf::{PerfContext, PerfMetric},
    properties,
};
use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicU64, Ordering},
};

/// A scan counts as slow if it skips at least this many tombstones.
const SKIPPED_PER_SCAN_MIN: u64 = 2_048;
/// Slow scans must skip this many tombstones in total to cause a compaction, which can be far more expensive.
const SKIPPED_PER_COMPACTION: u64 = 1_000_000;
/// The minimum number of stored tombstones that is worth compacting to free disk space.
const STORED_MIN: u64 = 2_048;
/// A compaction that only frees disk space may rewrite this many bytes for each tombstone.
const REWRITTEN_BYTES_PER_TOMBSTONE_MAX: u64 = 256;
/// The minimum disk size of a deleted state that is reclaimed eagerly. Smaller ones wait for regular flushes
/// and compactions.
const RECLAIMED_BYTES_MIN: u64 = 16 << 20;
/// The level that RocksDB fills first.
const LAST_LEVEL: usize = 6;

/// Returns the number of tombstones that this thread's iterators have skipped so far.
pub(super) fn skipped_by_thread() -> u64 {
    PerfContext::default().metric(PerfMetric::InternalDeleteSkippedCount)
}

/// Tracks the cost of a database's tombstones, to decide when to compact them.
#[derive(Default)]
pub(super) struct Tombstones {
    /// The number of tombstones that slow scans have skipped since the last compaction.
    skipped: AtomicU64,
    /// The size of the table files at the last call of [`maintain`](Self::maintain).
    last_checked_bytes: AtomicU64,
    /// Whether a single file in level 0 starts a compaction.
    is_eager: Mutex<bool>,
}

impl Tombstones {
    /// Counts the tombstones that a scan skipped. Returns whether its keys should be [compacted](Self::compact).
    pub(super) fn record_scan(&self, skipped: u64) -> bool {
        skipped >= SKIPPED_PER_SCAN_MIN
            && self.skipped.fetch_add(skipped, Ordering::Relaxed) + skipped >= SKIPPED_PER_COMPACTION
    }

    /// Suggests to RocksDB that it compact the files with keys from `first` to `last` one level down, in the
    /// background.
    pub(super) fn compact(&self, db: &DB, first: &[u8], last: &[u8]) -> Result<(), rocksdb::Error> {
        self.skipped.store(0, Ordering::Relaxed);
        let mut error = std::ptr::null_mut();
        // SAFETY: the database and both keys outlive the call, which is thread-safe and keeps no pointer. `error` stays
        // null or receives a string that the caller must free.
        #[allow(unsafe_code)]
        unsafe {
            let (start, end) = (first.as_ptr().cast(), last.as_ptr().cast());
            librocksdb_sys::rocksdb_suggest_compact_range(
                db.as_raw_ptr(),
                start,
                first.len(),
                end,
                last.len(),
                &raw mut error,
            );
            // The error is ignored: a failed compaction suggestion is repeated later.
            librocksdb_sys::rocksdb_free(error.cast());
        }
        // RocksDB ignores a suggestion for the lowest level that has files, which in a new database is level
        // 0.
        self.set_eager(db, !has_last_level(db)?)
    }

    /// Starts to free the disk space of a large range that was just deleted. Blocks during a memtable flush.
    ///
    /// Compactions see only the tombstones in table files, and a quiet node may not flush for days.
    pub(super) fn reclaim(&self, db: &DB, first: &[u8], end: &[u8]) -> Result<(), rocksdb::Error> {
        if db.get_approximate_sizes(&[Range::new(first, end)]).iter().sum::<u64>() < RECLAIMED_BYTES_MIN {
            return Ok(());
        }
        db.flush()?;
        self.compact(db, first, end)
    }

    /// Compacts all files if that is cheap for their number of tombstones. Also restores the usual compaction
    /// trigger of level 0 once the last level has files, because suggestions then cover level 0. Call it
    /// regularly while the database is written to.
    pub(super) fn maintain(&self, db: &DB) -> Result<(), rocksdb::Error> {
        let bytes = db.property_int_value(properties::LIVE_SST_FILES_SIZE)?.unwrap_or_default();
        // Listing the files is too slow for every sync.
        if self.last_checked_bytes.swap(bytes, Ordering::Relaxed) != bytes {
            let stored: u64 = db.live_files()?.iter().map(|file| file.num_deletions).sum();
            if stored >= STORED_MIN.max(bytes / REWRITTEN_BYTES_PER_TOMBSTONE_MAX) {
                return self.compact(db, &[0], &[u8::MAX]);
            }
        }
        if has_last_level(db)? { self.set_eager(db, false) } else { Ok(()) }
    }

    fn set_eager(&self, db: &DB, wanted: bool) -> Result<(), rocksdb::Error> {
        let mut is_eager = self.is_eager.lock().unwrap_or_else(PoisonError::into_inner);
        if *is_eager != wanted {
            let files = if wanted { 1 } else { L0_COMPACTION_BYTES / STATE_MEMTABLE_BYTES };
            db.set_options(&[("level0_file_num_compaction_trigger", &files.to_string())])?;
            *is_eager = wanted;
        }
        Ok(())
    }
}

fn has_last_level(db: &DB) -> Result<bool, rocksdb::Error> {
    Ok(db.property_int_value(properties::num_files_at_level(LAST_LEVEL))? > Some(0))
}
