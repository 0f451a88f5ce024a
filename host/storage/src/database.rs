//! How the two RocksDBs are set up: few files, bounded memory, bounded logs, however many groups there are.

use crate::{StorageError, torn_write};
use rocksdb::{
    BlockBasedOptions, Cache, ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode, ErrorKind,
    LogLevel, Options, properties,
};
use std::{
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
};

/// Memory for writes that are not in a table file yet: one buffer of the states, and one of anything else. Each is
/// full before it is written out, so a node that works at all holds that much.
pub(crate) const STATE_BUFFER_BYTES: usize = 8 << 20;
const OTHER_BUFFER_BYTES: usize = 4 << 20;
/// The state's memtable grows with its table files, to about this fraction of them and at most this size. Larger
/// memtables make compactions rarer, so that the same data is rewritten less often.
const STATE_BUFFER_DIVISOR: usize = 4;
const STATE_BUFFER_BYTES_MAX: usize = 32 << 20;
/// The full buffers of a column family have so much before writes wait for the disk.
const BUFFERS_BYTES_MAX: usize = 96 << 20;
/// The files made of buffers are merged with older ones when they were so much: the less, the more often the same is
/// written again. Writes are slowed down, and stopped, at so many times that.
pub(crate) const UNMERGED_BYTES: usize = 64 << 20;
const UNMERGED_TIMES_SLOW: i32 = 8;
const UNMERGED_TIMES_MAX: i32 = 12;
/// When the write-ahead files of one database reach this, the oldest buffers are written out so that they can
/// go. As much as one buffer takes: a family that is seldom written would keep them for long. With eight
/// times as much, no fewer bytes are written, as the full buffers decide by themselves.
const WAL_BYTES_MAX: u64 = STATE_BUFFER_BYTES as u64;
/// RocksDB's own log of what it does: so many files of so many bytes.
const INFO_LOG_FILES_MAX: usize = 3;
const INFO_LOG_FILE_BYTES_MAX: usize = 2 << 20;
const DATABASE_MANIFEST_BYTES_MAX: usize = 16 << 20;
/// A scan that passes over so many removed keys has the writes in memory written out: only a compaction
/// clears away what was removed, and it sees only what is in table files.
const SCANNED_REMOVALS_MAX: &str = "10000";
/// A memtable is flushed when it has this many range tombstones. After each new one, the next read of any group sorts
/// all of them again.
pub(crate) const MEMTABLE_RANGE_TOMBSTONES_MAX: u64 = 500;
const BACKGROUND_JOBS_MAX: i32 = 2;
/// Written bytes are handed to the disk in pieces of this size rather than all at the end of a file.
const BYTES_PER_SYNC: u64 = 1 << 20;
const BLOCK_BYTES: usize = 16 << 10;
/// A filter of 10 bits a key lets about one in a hundred absent keys through.
const FILTER_BITS_PER_KEY: f64 = 10.0;
/// The share of a memtable's size for its Bloom filter, with which most lookups skip the memtable.
const MEMTABLE_FILTER_RATIO: f64 = 0.02;
/// A lookup decodes up to this many keys of a block one by one, each with a CPU cache miss.
const KEYS_PER_RESTART: i32 = 4;
/// Values from this size on live in files of their own, so that compactions do not copy them.
const BLOB_BYTES_MIN: u64 = 64 << 10;

/// What a database may take of the machine.
pub(crate) struct DatabaseBudget {
    /// The memory for what was read, which databases may share.
    pub(crate) cache: Cache,
    /// Table files that are held open.
    pub(crate) table_files_max: i32,
}

/// The content of a column family, which decides how it is set up.
#[derive(Clone, Copy)]
pub(crate) enum Content {
    /// Written once in order, read in order, removed in order.
    Log,
    /// Small records that are overwritten.
    Records,
    /// Large values that never change.
    Blobs,
    /// Keys and values read at random.
    Store,
}

/// The treatment of a write-ahead file that ends badly.
#[derive(Clone, Copy)]
pub(crate) enum Recovery {
    /// Only an unfinished last write may be missing: all before it was promised to somebody.
    Strict,
    /// Everything from the damage on is dropped: it can be had again.
    Prefix,
}

/// Opens a database; creates it only if it may be new.
pub(crate) fn open(
    path: &Path,
    may_create: bool,
    recovery: Recovery,
    families: &[(&str, Content)],
    budget: &DatabaseBudget,
) -> Result<DB, StorageError> {
    if path.join("CURRENT").exists() {
        torn_write::cut_from_manifest(path)?;
        match recovery {
            Recovery::Strict => torn_write::cut_from_log(path)?,
            Recovery::Prefix => {
                torn_write::mark_missing(path)?;
                torn_write::ensure_log_file(path)?;
            }
        }
    } else if !may_create {
        return Err(StorageError::Missing { path: path.to_owned() });
    }
    let families = families
        .iter()
        .map(|(name, content)| ColumnFamilyDescriptor::new(*name, family_options(*content, &budget.cache)));
    let options = database_options(may_create, recovery, budget.table_files_max)
        .map_err(StorageError::database("be set up", path))?;
    DB::open_cf_descriptors(&options, path, families).map_err(|error| match error.kind() {
        ErrorKind::Corruption => {
            StorageError::DamagedDatabase { path: path.to_owned(), message: error.into_string() }
        }
        _ => StorageError::database("be opened", path)(error),
    })
}

fn database_options(
    may_create: bool,
    recovery: Recovery,
    table_files_max: i32,
) -> Result<Options, rocksdb::Error> {
    let mut options = Options::default();
    if matches!(recovery, Recovery::Prefix) {
        // A power failure can keep a newer write-ahead file, and drop whole records from the end of the unsynced older
        // one. With this option, each file records the length of its predecessor, so recovery stops at such a hole.
        options = options.get_options_from_string("track_and_verify_wals=true")?;
    }
    options.create_if_missing(may_create);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    options.set_wal_recovery_mode(match recovery {
        Recovery::Strict => DBRecoveryMode::TolerateCorruptedTailRecords,
        Recovery::Prefix => DBRecoveryMode::PointInTime,
    });
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_keep_log_file_num(INFO_LOG_FILES_MAX);
    options.set_max_log_file_size(INFO_LOG_FILE_BYTES_MAX);
    options.set_log_level(LogLevel::Warn);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_max_manifest_file_size(DATABASE_MANIFEST_BYTES_MAX);
    options.set_max_open_files(table_files_max);
    options.set_max_background_jobs(BACKGROUND_JOBS_MAX);
    options.set_bytes_per_sync(BYTES_PER_SYNC);
    Ok(options)
}

/// Has what was removed from a database cleared away soon where scans meet it.
pub(crate) fn clear_scanned_removals(db: &DB, path: &Path) -> Result<(), StorageError> {
    // Only a database that is open can be told of this option.
    db.set_options(&[("memtable_op_scan_flush_trigger", SCANNED_REMOVALS_MAX)])
        .map_err(StorageError::database("be set up", path))
}

/// Sizes the memtables of a state database for the data that it holds. `current` tracks their size in bytes.
pub(crate) fn fit_memtables(db: &DB, current: &AtomicUsize) -> Result<(), rocksdb::Error> {
    let bytes = memtable_bytes(db.property_int_value(properties::LIVE_SST_FILES_SIZE)?.unwrap_or_default());
    // Each change writes an options file.
    if current.swap(bytes, Ordering::Relaxed) == bytes {
        return Ok(());
    }
    let (size, count) = (bytes.to_string(), (BUFFERS_BYTES_MAX / bytes).to_string());
    db.set_options(&[("write_buffer_size", &size), ("max_write_buffer_number", &count)])
}

fn memtable_bytes(table_bytes: u64) -> usize {
    let share = usize::try_from(table_bytes).unwrap_or(usize::MAX) / STATE_BUFFER_DIVISOR;
    share.clamp(STATE_BUFFER_BYTES, STATE_BUFFER_BYTES_MAX).next_power_of_two()
}

/// The options of a column family with this content.
pub(crate) fn family_options(content: Content, cache: &Cache) -> Options {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    blocks.set_block_size(BLOCK_BYTES);
    // Indexes and filters count as cache, so that memory does not grow with what is stored.
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);

    // The crate has no setter for this option.
    let mut options = Options::default()
        .get_options_from_string(format!("memtable_max_range_deletions={MEMTABLE_RANGE_TOMBSTONES_MAX}"))
        .expect("RocksDB has this option");
    let buffer_bytes =
        if matches!(content, Content::Store) { STATE_BUFFER_BYTES } else { OTHER_BUFFER_BYTES };
    let buffers = |bytes: usize| i32::try_from(bytes / buffer_bytes).expect("a few dozen");
    options.set_write_buffer_size(buffer_bytes);
    options.set_max_write_buffer_number(buffers(BUFFERS_BYTES_MAX));
    options.set_level_zero_file_num_compaction_trigger(buffers(UNMERGED_BYTES));
    options.set_level_zero_slowdown_writes_trigger(buffers(UNMERGED_BYTES) * UNMERGED_TIMES_SLOW);
    options.set_level_zero_stop_writes_trigger(buffers(UNMERGED_BYTES) * UNMERGED_TIMES_MAX);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_level_compaction_dynamic_level_bytes(true);
    match content {
        Content::Log => {}
        Content::Records => blocks.set_bloom_filter(FILTER_BITS_PER_KEY, false),
        Content::Store => {
            blocks.set_bloom_filter(FILTER_BITS_PER_KEY, false);
            blocks.set_block_restart_interval(KEYS_PER_RESTART);
            options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_RATIO);
            options.set_memtable_whole_key_filtering(true);
        }
        Content::Blobs => {
            options.set_enable_blob_files(true);
            options.set_min_blob_size(BLOB_BYTES_MIN);
            options.set_enable_blob_gc(true);
            options.set_blob_compression_type(DBCompressionType::Lz4);
        }
    }
    options.set_block_based_table_factory(&blocks);
    options
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memtables_grow_with_the_table_files() {
        assert_eq!([0, 32, 33, 65, 1 << 20].map(|mib| memtable_bytes(mib << 20) >> 20), [8, 8, 16, 32, 32]);
        let folder = tempfile::tempdir().unwrap();
        let budget = DatabaseBudget { cache: Cache::new_lru_cache(1 << 20), table_files_max: 64 };
        let db =
            open(folder.path(), true, Recovery::Prefix, &[("default", Content::Store)], &budget).unwrap();
        db.set_options(&[("compression", "kNoCompression")]).unwrap();
        db.put(b"key", vec![7; 33 << 20]).unwrap();
        db.flush().unwrap();
        fit_memtables(&db, &AtomicUsize::new(STATE_BUFFER_BYTES)).unwrap();
        // The new size applies from the next memtable on.
        db.put(b"key", b"").unwrap();
        db.flush().unwrap();
        (0..12).for_each(|key| db.put([key], vec![7; 1 << 20]).unwrap());
        assert_eq!(db.property_int_value(properties::NUM_ENTRIES_ACTIVE_MEM_TABLE).unwrap(), Some(12));
    }
}
