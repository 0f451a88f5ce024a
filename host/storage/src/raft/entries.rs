use super::{
    RaftStore,
    database::RaftDatabase,
    keys,
    recent::RecentGroup,
    records::unseal_entry,
    segments::{Place, RecordReader},
};
use crate::{
    StorageError,
    damage::{corruption, read_failed},
};
use bytes::Bytes;
use quorate_consensus::LogEntry;
use quorate_types::GroupId;
use rocksdb::{DBRawIterator, ReadOptions};
use std::{ops::Range, vec};

impl RaftStore {
    /// The entries from `first` to `last`, both included, without gaps: as many as fit into `bytes_max` bytes
    /// of data, but at least one.
    ///
    /// # Errors
    /// When they are not in the log, or damaged.
    pub fn entries(
        &self,
        group: GroupId,
        first: u64,
        last: u64,
        bytes_max: usize,
    ) -> Result<Vec<LogEntry>, StorageError> {
        let held = self.held(group)?;
        if first <= held.facts.truncated.index {
            let truncated = held.facts.truncated.index;
            return Err(StorageError::Compacted { group, index: first, truncated });
        }
        if last < first || last > held.last.index {
            return Err(StorageError::LogOrder {
                group,
                what: format!(
                    "entries {first} to {last} were requested, but the log ends at index {}",
                    held.last.index
                ),
            });
        }
        let mut entries = Vec::new();
        let mut bytes = 0_usize;
        for entry in self.scan(group, first, last) {
            let entry = entry.map_err(|error| self.unless_cut(group, first, error))?;
            bytes = bytes.saturating_add(entry.data.len());
            if !entries.is_empty() && bytes > bytes_max {
                break;
            }
            entries.push(entry);
        }
        if entries.is_empty() {
            return Err(self.unless_cut(group, first, missing(group, first)));
        }
        Ok(entries)
    }

    /// Why the entries from `first` on could not be read: they may have been cut since they were asked for.
    fn unless_cut(&self, group: GroupId, first: u64, error: StorageError) -> StorageError {
        match self.held(group).map(|held| held.facts.truncated.index) {
            Ok(truncated) if first <= truncated => StorageError::Compacted { group, index: first, truncated },
            Ok(_) => error,
            Err(gone) => gone,
        }
    }

    /// How many bytes of data the log of a group holds. Reads all of it: for whoever asks once, not for a
    /// loop.
    ///
    /// # Errors
    /// When this node does not hold the group, or the log is damaged.
    pub fn log_bytes(&self, group: GroupId) -> Result<u64, StorageError> {
        let held = self.held(group)?;
        let mut bytes = 0_u64;
        for entry in self.scan(group, held.facts.truncated.index.saturating_add(1), held.last.index) {
            bytes = bytes.saturating_add(u64::try_from(entry?.data.len()).unwrap_or(u64::MAX));
        }
        Ok(bytes)
    }

    /// The entries from `first` on. A gap, or one that is damaged, is an error, and the last that is given;
    /// the end of the log is none.
    pub(super) fn scan(&self, group: GroupId, first: u64, last: u64) -> Scan<'_> {
        let (database, end) = (&*self.database, last.saturating_add(1));
        // Until the database's iterator is made, so that both are of one moment.
        let recent = database.recent();
        let of_group = recent.group(group);
        let places = of_group.map(|recent| recent.places(first, end)).unwrap_or_default();
        let stored_end =
            of_group.and_then(RecentGroup::stored_end).map_or(end, |stored_end| stored_end.min(end));
        let stored = (first < stored_end).then(|| {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(keys::entry(group, stored_end));
            // Old entries are read once, for somebody far behind.
            options.fill_cache(false);
            database.db.raw_iterator_cf_opt(database.family(keys::LOG), options)
        });
        drop(recent);
        let stored = stored.map(|mut stored| {
            stored.seek(keys::entry(group, first));
            stored
        });
        let (places, reader) = (places.into_iter(), RecordReader::default());
        Scan { database, group, indexes: first..end, stored, stored_end, places, reader }
    }
}

/// Entries of one log in their order: first those in the database, then those in segments.
pub(super) struct Scan<'a> {
    database: &'a RaftDatabase,
    group: GroupId,
    /// Those that are still to be given.
    indexes: Range<u64>,
    stored: Option<DBRawIterator<'a>>,
    /// The index from which on entries are in segments.
    stored_end: u64,
    places: vec::IntoIter<Place>,
    reader: RecordReader,
}

impl Scan<'_> {
    fn read(&mut self, index: u64) -> Result<Option<LogEntry>, StorageError> {
        let group = self.group;
        if let Some(stored) = self.stored.as_mut().filter(|_| index < self.stored_end) {
            let entry = read_entry(self.database, stored, group, Some(index))?;
            if entry.is_some() {
                stored.next();
            } else if self.places.len() > 0 {
                return Err(missing(group, index));
            }
            return Ok(entry);
        }
        let Some(place) = self.places.next() else { return Ok(None) };
        // Where it was cut since it was asked for, this is the place of a later one.
        let entry = unseal_entry(&keys::entry(group, index), index, &self.reader.read(&place)?);
        entry.map(Some).map_err(|what| corruption(group, Some(index), what))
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

fn missing(group: GroupId, index: u64) -> StorageError {
    corruption(group, Some(index), "the entry is missing")
}

/// The entry at which an iterator of the database stands, if it stands at one.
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
            .map_err(|error| read_failed(group, expected, &database.path, error));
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
    entry.map(Some).map_err(|what| corruption(group, Some(index), what))
}
