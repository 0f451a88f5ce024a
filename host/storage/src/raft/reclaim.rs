//! Immediately reclaims the database space of a large log that is compacted or removed.
//!
//! Purging the oldest log segment would also reclaim it, but an idle node may never purge a segment, and an
//! operator who removes a large log expects the space back.

use super::{
    database::RaftDatabase,
    keys,
    segments::SEGMENT_BYTES,
    updates::{Updates, each_update, removed_prefix_end},
};
use crate::StorageError;
use rocksdb::{FlushOptions, Range, WriteBatch};

/// The minimum size of obsolete entries that are reclaimed immediately, because each reclamation costs a
/// flush. Smaller ranges wait until the next log segment is purged.
const RECLAIM_BYTES_MIN: u64 = SEGMENT_BYTES;

/// Deletes large ranges of entries that `updates` made obsolete. The updates must already be in a segment,
/// and visible to readers.
pub(super) fn reclaim_space(database: &RaftDatabase, updates: &Updates<'_>) -> Result<(), StorageError> {
    let (RaftDatabase { db, path, .. }, log) = (database, database.family(keys::LOG_FAMILY));
    for (group, update) in each_update(&updates.write) {
        let Some(end) = removed_prefix_end(update) else { continue };
        let (from, to) = (keys::entry(group, 0), keys::entry(group, end));
        let bytes: u64 = db.get_approximate_sizes_cf(log, &[Range::new(&from, &to)]).into_iter().sum();
        if bytes >= RECLAIM_BYTES_MIN {
            let mut batch = WriteBatch::default();
            batch.delete_range_cf(log, from, to);
            // Compactions see only flushed data.
            let mut flush = FlushOptions::default();
            flush.set_wait(false);
            let result = db.write(batch).and_then(|()| db.flush_cf_opt(log, &flush));
            result.map_err(StorageError::database("be written", path))?;
        }
    }
    Ok(())
}
