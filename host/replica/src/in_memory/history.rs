//! An in-memory log of committed entries.

use crate::{
    CommittedEntry,
    ports::{AppliedPoint, History, HostFault},
};
use quorate_proto::entry::EntryBody;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A log of committed entries. May be shared by the replicas of a group, as if each had a copy.
#[derive(Debug, Default)]
pub struct MemoryHistory {
    log: Mutex<Log>,
}

#[derive(Debug, Default)]
struct Log {
    /// The entries, sorted by index.
    entries: Vec<CommittedEntry>,
    /// The index of the last compacted entry.
    compacted_index: u64,
}

impl MemoryHistory {
    fn log(&self) -> MutexGuard<'_, Log> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Appends an entry with the next index, and returns it. As in every group, the first entry has index 2.
    pub fn push(&self, term: u64, body: EntryBody) -> CommittedEntry {
        let mut log = self.log();
        let last = log.entries.last().map_or(log.compacted_index, |last| last.index);
        let entry = CommittedEntry { index: last.max(AppliedPoint::FIRST) + 1, term, body };
        log.entries.push(entry.clone());
        entry
    }

    /// Inserts an entry that already has an index.
    pub fn insert(&self, entry: CommittedEntry) {
        let mut log = self.log();
        let offset = log.entries.partition_point(|known| known.index < entry.index);
        log.entries.insert(offset, entry);
    }

    /// Returns the entry at `index`, if the log has it.
    #[must_use]
    pub fn entry(&self, index: u64) -> Option<CommittedEntry> {
        let log = self.log();
        let offset = log.entries.binary_search_by_key(&index, |entry| entry.index).ok()?;
        log.entries.get(offset).cloned()
    }

    /// Removes one entry, to simulate a damaged disk.
    pub fn lose_entry(&self, index: u64) {
        self.log().entries.retain(|entry| entry.index != index);
    }

    /// Compacts the log by removing all entries up to and including `index`.
    pub fn compact_through(&self, index: u64) {
        let mut log = self.log();
        log.entries.retain(|entry| entry.index > index);
        log.compacted_index = log.compacted_index.max(index);
    }
}

impl History for MemoryHistory {
    fn entries(&self, first: u64, last: u64, bytes_max: u64) -> Result<Vec<CommittedEntry>, HostFault> {
        let log = self.log();
        let mut found: Vec<CommittedEntry> = Vec::new();
        let mut bytes = 0_u64;
        let begin = log.entries.partition_point(|entry| entry.index < first);
        for entry in log.entries.iter().skip(begin).take_while(|entry| entry.index <= last) {
            bytes += u64::try_from(entry.body.encode().len()).unwrap_or(u64::MAX);
            if bytes > bytes_max && !found.is_empty() {
                break;
            }
            found.push(entry.clone());
        }
        if found.first().is_none_or(|entry| entry.index != first) {
            return Err(HostFault::from_message(format!("entry {first} is missing from the log")));
        }
        Ok(found)
    }

    fn compacted_index(&self) -> Result<u64, HostFault> {
        Ok(self.log().compacted_index)
    }
}
