//! Reads Raft log entries from the database and from segments.

use super::{
    RaftStore,
    database::RaftDatabase,
    keys,
    overlay::GroupOverlay,
    records::unseal_entry,
    segments::{EntryLocation, RecordReader},
};
use crate::{
    StorageError,
    damage::{corruption, read_error},
};
use bytes::Bytes;
use quorate_consensus::LogEntry;
use quorate_types::GroupId;
use rocksdb::{DBRawIterator, ReadOptions};
use std::{ops::Range, vec};

impl RaftStore {
    /// Returns contiguous entries from `first` to `last` inclusive: as many as fit into `bytes_max` bytes of
    /// data, but at least one.
    ///
    /// # Errors
    /// If the entries are not in the log, or are damaged.
    pub fn entries(
        &self,
        group: GroupId,
        first: u64,
        last: u64,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, StorageError> {
        let replica = self.intact_replica(group)?;
        if first <= replica.metadata.truncated.index {
            let truncated = replica.metadata.truncated.index;
            return Err(StorageError::Compacted { group, index: first, truncated });
        }
        if last < first || last > replica.last.index {
            return Err(StorageError::InvalidLogOperation {
                group,
                detail: format!(
                    "entries {first} to {last} were requested, but the log ends at index {}",
                    replica.last.index
                ),
            });
        }
        let mut entries = Vec::new();
        let mut bytes = 0_usize;
        for entry in self.scan(group, first, last) {
            let entry = entry.map_err(|error| self.refine_read_error(group, first, error))?;
            bytes = bytes.saturating_add(entry.data.len());
            if !entries.is_empty() && bytes > bytes_max {
                break;
            }
            entries.push(entry);
        }
        if entries.is_empty() {
            return Err(self.refine_read_error(group, first, missing_entry(group, first)));
        }
        Ok(entries)
    }

    /// Returns a more specific error for a failed read from index `first`, if the log was compacted or
    /// removed during the read.
    fn refine_read_error(&self, group: GroupId, first: u64, error: StorageError) -> StorageError {
        match self.intact_replica(group).map(|replica| replica.metadata.truncated.index) {
            Ok(truncated) if first <= truncated => StorageError::Compacted { group, index: first, truncated },
            Ok(_) => error,
            Err(lookup_error) => lookup_error,
        }
    }

    /// Returns the total data size of a group's log entries. This reads the whole log, so do not call it
    /// frequently.
    ///
    /// # Errors
    /// If this node does not hold the group, or the log is damaged.
    pub fn log_bytes(&self, group: GroupId) -> Result<u64, StorageError> {
        let replica = self.intact_replica(group)?;
        let mut bytes = 0_u64;
        for entry in self.scan(group, replica.metadata.truncated.index.saturating_add(1), replica.last.index)
        {
            bytes = bytes.saturating_add(u64::try_from(entry?.data.len()).unwrap_or(u64::MAX));
        }
        Ok(bytes)
    }

    /// Iterates over the entries from `first` to `last` inclusive. A gap or a damaged entry yields an error
    /// and ends the iteration. Reaching the end of the log early is not an error.
    pub(super) fn scan(&self, group: GroupId, first: u64, last: u64) -> Scan<'_> {
        let (database, end) = (&*self.database, last.saturating_add(1));
        // Hold the lock until the database iterator exists, so that both show the same moment.
        let overlay = database.overlay();
        let group_overlay = overlay.group(group);
        let locations = group_overlay.map_or_default(|overlay| overlay.locations(first, end));
        let stored_end =
            group_overlay.and_then(GroupOverlay::stored_end).map_or(end, |stored_end| stored_end.min(end));
        let stored = (first < stored_end).then(|| {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(keys::entry(group, stored_end));
            // Old entries are read only once, for a lagging follower.
            options.fill_cache(false);
            database.db.raw_iterator_cf_opt(database.family(keys::LOG_FAMILY), options)
        });
        drop(overlay);
        let stored = stored.map(|mut stored| {
            stored.seek(keys::entry(group, first));
            stored
        });
        let (locations, reader) = (locations.into_iter(), RecordReader::default());
        Scan { database, group, indexes: first..end, stored, stored_end, locations, reader }
    }
}

/// An iterator over one log's entries, in order: first those in the database, then those in segments.
pub(super) struct Scan<'a> {
    database: &'a RaftDatabase,
    group: GroupId,
    /// The indexes that remain to be returned.
    indexes: Range<u64>,
    stored: Option<DBRawIterator<'a>>,
    /// Entries from this index onward are in segments.
    stored_end: u64,
    locations: vec::IntoIter<EntryLocation>,
    reader: RecordReader,
}

impl Scan<'_> {
    fn read(&mut self, index: u64) -> Result<Option<LogEntry>, StorageError> {
        let group = self.group;
        if let Some(stored) = self.stored.as_mut().filter(|_| index < self.stored_end) {
            let entry = read_entry(self.database, stored, group, Some(index))?;
            if entry.is_some() {
                stored.next();
            } else if self.locations.len() > 0 {
                return Err(missing_entry(group, index));
            }
            return Ok(entry);
        }
        let Some(location) = self.locations.next() else { return Ok(None) };
        // After a concurrent compaction, this is the location of a later entry, and the checksum fails.
        let entry = unseal_entry(&keys::entry(group, index), index, &self.reader.read(&location)?);
        entry.map(Some).map_err(|detail| corruption(group, Some(index), detail))
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<LogEntry, StorageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let index = self.indexes.next()?;
        let entry = self.read(index).transpose();
        if !matches!(entry, Some(Ok(_))) {
            self.indexes.start = self.indexes.end;
        }
        entry
    }
}

fn missing_entry(group: GroupId, index: u64) -> StorageError {
    corruption(group, Some(index), "the entry is missing")
}

/// Decodes the entry at the iterator's current position. Returns `None` if the iterator is exhausted.
pub(super) fn read_entry(
    database: &RaftDatabase,
    stored: &DBRawIterator<'_>,
    group: GroupId,
    expected: Option<u64>,
) -> Result<Option<LogEntry>, StorageError> {
    let Some((key, record)) = stored.item() else {
        return stored
            .status()
            .map(|()| None)
            .map_err(|error| read_error(group, expected, &database.path, error));
    };
    let index = keys::entry_index(group, key)
        .ok_or_else(|| corruption(group, expected, "the key of an entry is damaged"))?;
    if let Some(expected) = expected
        && index != expected
    {
        return Err(corruption(
            group,
            Some(expected),
            format!("the entry is missing; the next one is {index}"),
        ));
    }
    let entry = unseal_entry(key, index, &Bytes::copy_from_slice(record));
    entry.map(Some).map_err(|detail| corruption(group, Some(index), detail))
}
