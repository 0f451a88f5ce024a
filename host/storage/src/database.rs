//! Configures the two RocksDB databases, so that open files, memory and logs stay bounded for any number of
//! groups.

use crate::{StorageError, torn_write};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DB, DBCompressionType,
    DBRecoveryMode, ErrorKind, LogLevel, Options, properties,
};
use std::{
    path::Path,
    sync::atomic::{AtomicUsize, Ordering},
};

/// The memtable size of the column family for state machine data and, in the next constant, of all other
/// column families. A memtable fills up before it is flushed, so every active node uses this much memory.
pub(crate) const STATE_MEMTABLE_BYTES: usize = 8 << 20;
const OTHER_MEMTABLE_BYTES: usize = 4 << 20;
/// The state database's memtable grows to about the total size of its table files divided by this number, up
/// to `STATE_MEMTABLE_BYTES_MAX`. Larger memtables make compactions rarer, so that the same data is rewritten
/// less often.
const STATE_MEMTABLE_DIVISOR: usize = 4;
const STATE_MEMTABLE_BYTES_MAX: usize = 32 << 20;
/// The total size of a column family's memtables at which writes stall until a flush finishes.
const MEMTABLES_TOTAL_BYTES_MAX: usize = 96 << 20;
/// The amount of flushed data in level 0 that triggers a compaction. Smaller values increase write
/// amplification. Writes slow down, and then stop, at the multiples below.
pub(crate) const L0_COMPACTION_BYTES: usize = 64 << 20;
const L0_SLOWDOWN_FACTOR: i32 = 8;
const L0_STOP_FACTOR: i32 = 12;
/// The total WAL size of one database at which the oldest memtables are flushed, so that WAL files can be
/// deleted. A rarely written column family would otherwise pin them for a long time. One memtable's size is
/// enough: a limit eight times as large saves no writes, because full memtables trigger the flushes anyway.
const WAL_BYTES_MAX: u64 = STATE_MEMTABLE_BYTES as u64;
/// The number and size of RocksDB's info log files.
const INFO_LOG_FILES_MAX: usize = 3;
const INFO_LOG_FILE_BYTES_MAX: usize = 2 << 20;
const DATABASE_MANIFEST_BYTES_MAX: usize = 16 << 20;
/// A scan that skips this many deleted keys triggers a memtable flush. The flush is needed because only
/// compaction drops tombstones, and compaction does not process memtables.
const SCANNED_TOMBSTONES_MAX: &str = "10000";
/// A memtable is flushed when it has this many range tombstones. After each new one, the next read of any group sorts
/// all of them again.
pub(crate) const MEMTABLE_RANGE_TOMBSTONES_MAX: u64 = 500;
const BACKGROUND_JOBS_MAX: i32 = 2;
/// Files are written back to disk in increments of this size, rather than all at once when they are complete.
const BYTES_PER_SYNC: u64 = 1 << 20;
const BLOCK_BYTES: usize = 16 << 10;
/// A Bloom filter with 10 bits per key has a false positive rate of about 1%.
const FILTER_BITS_PER_KEY: f64 = 10.0;
/// The size of one partition of a table file's filter or index.
const PARTITION_BYTES: usize = 32 << 10;
/// The size of a memtable's Bloom filter, as a fraction of the memtable's size. The filter lets most lookups
/// skip the memtable.
const MEMTABLE_FILTER_RATIO: f64 = 0.02;
/// RocksDB's block restart interval. A lookup decodes up to this many keys of a block one by one, each with a
/// CPU cache miss.
const KEYS_PER_RESTART: i32 = 4;
/// Values of at least this size are stored in blob files, so that compactions do not copy them.
const BLOB_BYTES_MIN: u64 = 64 << 10;

/// The resource limits of a database.
pub(crate) struct DatabaseBudget {
    /// The block cache, which databases may share.
    pub(crate) cache: Cache,
    /// The maximum number of open table files.
    pub(crate) table_files_max: i32,
}

/// The access pattern of a column family, which determines its options.
#[derive(Clone, Copy)]
pub(crate) enum FamilyKind {
    /// Written once, read and deleted sequentially.
    Log,
    /// Small records that are overwritten.
    Records,
    /// Large values that never change.
    Blobs,
    /// Keys and values with random reads.
    Store,
}

/// How to recover from a damaged write-ahead log.
#[derive(Clone, Copy)]
pub(crate) enum WalRecovery {
    /// Only a torn final write may be dropped, because all earlier writes were acknowledged.
    Strict,
    /// Everything from the damage onward is dropped, because it can be rebuilt.
    Prefix,
}

/// Opens a database. A missing one is created only if `may_create` is set.
pub(crate) fn open(
    path: &Path,
    may_create: bool,
    recovery: WalRecovery,
    families: &[(&str, FamilyKind)],
    budget: &DatabaseBudget,
) -> Result<DB, StorageError> {
    if path.join("CURRENT").exists() {
        torn_write::truncate_torn_manifest(path)?;
        match recovery {
            WalRecovery::Strict => torn_write::truncate_torn_wal(path)?,
            WalRecovery::Prefix => {
                torn_write::mark_wal_holes(path)?;
                torn_write::ensure_log_file(path)?;
            }
        }
    } else if !may_create {
        return Err(StorageError::Missing { path: path.to_owned() });
    }
    let families = families
        .iter()
        .map(|(name, kind)| ColumnFamilyDescriptor::new(*name, family_options(*kind, &budget.cache)));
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
    recovery: WalRecovery,
    table_files_max: i32,
) -> Result<Options, rocksdb::Error> {
    let mut options = Options::default();
    if matches!(recovery, WalRecovery::Prefix) {
        // A power failure can keep a newer write-ahead file, and drop whole records from the end of the unsynced older
        // one. With this option, each file records the length of its predecessor, so recovery stops at such a hole.
        options = options.get_options_from_string("track_and_verify_wals=true")?;
    }
    options.create_if_missing(may_create);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    options.set_wal_recovery_mode(match recovery {
        WalRecovery::Strict => DBRecoveryMode::TolerateCorruptedTailRecords,
        WalRecovery::Prefix => DBRecoveryMode::PointInTime,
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

/// Makes scans that skip many tombstones trigger a flush, so that compaction can soon drop them.
pub(crate) fn flush_on_tombstone_scans(db: &DB, path: &Path) -> Result<(), StorageError> {
    // This option can only be set on an open database.
    db.set_options(&[("memtable_op_scan_flush_trigger", SCANNED_TOMBSTONES_MAX)])
        .map_err(StorageError::database("be set up", path))
}

/// Sizes the memtables of a state database for the data that it holds. `current` tracks their size in bytes.
pub(crate) fn resize_memtables(db: &DB, current: &AtomicUsize) -> Result<(), rocksdb::Error> {
    let bytes = memtable_bytes(db.property_int_value(properties::LIVE_SST_FILES_SIZE)?.unwrap_or_default());
    // Skip an unchanged size, because RocksDB writes an options file each time that options are set.
    if current.swap(bytes, Ordering::Relaxed) == bytes {
        return Ok(());
    }
    let (size, count) = (bytes.to_string(), (MEMTABLES_TOTAL_BYTES_MAX / bytes).to_string());
    db.set_options(&[("write_buffer_size", &size), ("max_write_buffer_number", &count)])
}

fn memtable_bytes(table_bytes: u64) -> usize {
    let share = usize::try_from(table_bytes).unwrap_or(usize::MAX) / STATE_MEMTABLE_DIVISOR;
    share.clamp(STATE_MEMTABLE_BYTES, STATE_MEMTABLE_BYTES_MAX).next_power_of_two()
}

/// Returns the options for a column family of this kind.
pub(crate) fn family_options(kind: FamilyKind, cache: &Cache) -> Options {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(cache);
    blocks.set_block_size(BLOCK_BYTES);
    // Indexes and filters are charged to the block cache, so that memory does not grow with the stored data.
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);

    // The crate has no setter for this option.
    let mut options = Options::default()
        .get_options_from_string(format!("memtable_max_range_deletions={MEMTABLE_RANGE_TOMBSTONES_MAX}"))
        .expect("RocksDB has this option");
    let buffer_bytes =
        if matches!(kind, FamilyKind::Store) { STATE_MEMTABLE_BYTES } else { OTHER_MEMTABLE_BYTES };
    let memtable_count =
        |bytes: usize| i32::try_from(bytes / buffer_bytes).expect("the memtable count is small");
    options.set_write_buffer_size(buffer_bytes);
    options.set_max_write_buffer_number(memtable_count(MEMTABLES_TOTAL_BYTES_MAX));
    options.set_level_zero_file_num_compaction_trigger(memtable_count(L0_COMPACTION_BYTES));
    options.set_level_zero_slowdown_writes_trigger(memtable_count(L0_COMPACTION_BYTES) * L0_SLOWDOWN_FACTOR);
    options.set_level_zero_stop_writes_trigger(memtable_count(L0_COMPACTION_BYTES) * L0_STOP_FACTOR);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_level_compaction_dynamic_level_bytes(true);
    match kind {
        FamilyKind::Log => {}
        FamilyKind::Records => blocks.set_bloom_filter(FILTER_BITS_PER_KEY, false),
        FamilyKind::Store => {
            blocks.set_bloom_filter(FILTER_BITS_PER_KEY, false);
            // A file with millions of small keys has a filter that is larger than a shard of the block cache.
            // Unless it is partitioned, every lookup reads all of it again.
            blocks.set_partition_filters(true);
            blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
            blocks.set_metadata_block_size(PARTITION_BYTES);
            blocks.set_block_restart_interval(KEYS_PER_RESTART);
            options.set_memtable_prefix_bloom_ratio(MEMTABLE_FILTER_RATIO);
            options.set_memtable_whole_key_filtering(true);
        }
        FamilyKind::Blobs => {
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
    use rocksdb::{PerfContext, PerfMetric, PerfStatsLevel, SstFileWriter, perf::set_perf_stats};

    #[test]
    fn lookup_reads_little_even_if_the_filter_of_a_file_exceeds_the_cache() {
        const KEYS: u32 = 300_000;
        const LOOKUPS: u32 = 100;
        let directory = tempfile::tempdir().unwrap();
        let budget = DatabaseBudget { cache: Cache::new_lru_cache(256 << 10), table_files_max: 64 };
        let families = [("default", FamilyKind::Store)];
        let db = open(directory.path(), true, WalRecovery::Prefix, &families, &budget).unwrap();
        // An ingested file is in the last level, whose filters are not pinned.
        let (options, path) =
            (family_options(FamilyKind::Store, &budget.cache), directory.path().join("table"));
        let mut writer = SstFileWriter::create(&options);
        writer.open(&path).unwrap();
        (0..KEYS).for_each(|key| writer.put((2 * key).to_be_bytes(), b"").unwrap());
        writer.finish().unwrap();
        db.ingest_external_file(vec![path]).unwrap();

        set_perf_stats(PerfStatsLevel::EnableCount);
        let mut context = PerfContext::default();
        context.reset();
        (0..LOOKUPS).for_each(|key| assert_eq!(db.get((2 * key + 1).to_be_bytes()).unwrap(), None));
        let bytes = context.metric(PerfMetric::BlockReadByte);
        assert!((1..1 << 20).contains(&bytes), "{LOOKUPS} lookups read {bytes} bytes");
    }

    #[test]
    fn memtable_size_grows_with_total_size_of_sst_files() {
        assert_eq!([0, 32, 33, 65, 1 << 20].map(|mib| memtable_bytes(mib << 20) >> 20), [8, 8, 16, 32, 32]);
        let directory = tempfile::tempdir().unwrap();
        let budget = DatabaseBudget { cache: Cache::new_lru_cache(1 << 20), table_files_max: 64 };
        let db =
            open(directory.path(), true, WalRecovery::Prefix, &[("default", FamilyKind::Store)], &budget)
                .unwrap();
        db.set_options(&[("compression", "kNoCompression")]).unwrap();
        db.put(b"key", vec![7; 33 << 20]).unwrap();
        db.flush().unwrap();
        resize_memtables(&db, &AtomicUsize::new(STATE_MEMTABLE_BYTES)).unwrap();
        // The new size applies from the next memtable on.
        db.put(b"key", b"").unwrap();
        db.flush().unwrap();
        (0..12).for_each(|key| db.put([key], vec![7; 1 << 20]).unwrap());
        assert_eq!(db.property_int_value(properties::NUM_ENTRIES_ACTIVE_MEM_TABLE).unwrap(), Some(12));
    }
}
