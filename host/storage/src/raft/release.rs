//! Frees at once what the database has of a large log that is cut or removed.
//!
//! A purge would do the same, but on a quiet node none comes, and whoever removes such a log wants its room.

use super::{
    database::RaftDatabase,
    keys,
    segments::SEGMENT_BYTES,
    updates::{Updates, each_update, removed_before},
};
use crate::StorageError;
use rocksdb::{FlushOptions, Range, WriteBatch};

/// Less waits for the next purge: each release costs a flush.
const RELEASED_BYTES_MIN: u64 = SEGMENT_BYTES;

/// Removes the entries that these updates leave without use. A segment must have the updates, and readers see them.
pub(super) fn release(database: &RaftDatabase, updates: &Updates<'_>) -> Result<(), StorageError> {
    let (RaftDatabase { db, path, .. }, log) = (database, database.family(keys::LOG));
    for (group, update) in each_update(&updates.write) {
        let Some(end) = removed_before(update) else { continue };
        let (from, to) = (keys::entry(group, 0), keys::entry(group, end));
        let bytes: u64 = db.get_approximate_sizes_cf(log, &[Range::new(&from, &to)]).into_iter().sum();
        if bytes >= RELEASED_BYTES_MIN {
            let mut batch = WriteBatch::default();
            batch.delete_range_cf(log, from, to);
            // Compactions know only of what is flushed.
            let mut flush = FlushOptions::default();
            flush.set_wait(false);
            let released = db.write(batch).and_then(|()| db.flush_cf_opt(log, &flush));
            released.map_err(StorageError::database("be written", path))?;
        }
    }
    Ok(())
}
