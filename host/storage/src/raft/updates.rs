//! The updates that result from a validated batch, and their conversion to database writes.

use super::{
    database::RaftDatabase,
    keys,
    records::{entry_record_bytes, seal_entry, seal_message},
};
use crate::record::seal;
use quorate_consensus::LogEntry;
use quorate_proto::storage::v1::{AppendedEntries, ReplicaUpdate, SegmentWrite, replica_update::Update};
use quorate_types::{GroupId, ReplicaId};
use rocksdb::{ReadOptions, WriteBatch};
use std::collections::BTreeMap;

/// An ordered list of updates. Each sets a value regardless of the previous one, so they can be replayed over
/// a database that already has later updates.
#[derive(Default)]
pub(super) struct Updates<'a> {
    pub(super) write: SegmentWrite,
    /// The entries of each append update.
    pub(super) appended: Vec<(GroupId, &'a [LogEntry])>,
}

impl<'a> Updates<'a> {
    pub(super) fn push(&mut self, group: GroupId, update: Update) {
        self.write.updates.push(ReplicaUpdate { group: group.0, update: Some(update) });
    }

    /// Adds an append of contiguous entries. Does nothing if `entries` is empty.
    pub(super) fn append(&mut self, group: GroupId, entries: &'a [LogEntry]) {
        let (Some(first), Some(last)) = (entries.first(), entries.last()) else { return };
        // If an entry's size overflows, the segment writer refuses the whole write.
        let bytes = |entry| u32::try_from(entry_record_bytes(entry)).unwrap_or(u32::MAX);
        let record_bytes = entries.iter().map(bytes).collect();
        self.push(
            group,
            Update::Appended(AppendedEntries { first: first.index, last_term: last.term, record_bytes }),
        );
        self.appended.push((group, entries));
    }

    pub(super) fn entries(&self) -> impl Iterator<Item = (GroupId, &'a LogEntry)> {
        self.appended.iter().flat_map(|(group, entries)| entries.iter().map(|entry| (*group, entry)))
    }

    /// Converts the updates to a write batch for this database.
    pub(super) fn to_write_batch(&self, database: &RaftDatabase) -> WriteBatch {
        let mut writes =
            DatabaseWrites { database, batch: WriteBatch::default(), last_written: BTreeMap::new() };
        let mut appended = self.appended.iter();
        for (group, update) in each_update(&self.write) {
            let entries = match update {
                Update::Appended(entries) if !entries.record_bytes.is_empty() => appended.next(),
                _ => None,
            };
            writes.add(group, update, entries.map_or(&[], |(_, entries)| entries));
        }
        writes.batch
    }
}

pub(super) fn each_update(write: &SegmentWrite) -> impl Iterator<Item = (GroupId, &Update)> {
    write.updates.iter().filter_map(|update| Some((GroupId(update.group), update.update.as_ref()?)))
}

/// If the update removes a prefix of its group's log, returns the exclusive end of that prefix.
pub(super) fn removed_prefix_end(update: &Update) -> Option<u64> {
    match update {
        Update::Cut(replica) => Some(replica.truncated_index.saturating_add(1)),
        Update::Begun(_) | Update::Removed(_) => Some(u64::MAX),
        Update::HardState(_) | Update::Appended(_) | Update::Tombstone(_) => None,
    }
}

struct DatabaseWrites<'a> {
    database: &'a RaftDatabase,
    batch: WriteBatch,
    /// The last index that this batch has written for each group.
    last_written: BTreeMap<GroupId, u64>,
}

impl DatabaseWrites<'_> {
    fn add(&mut self, group: GroupId, update: &Update, entries: &[LogEntry]) {
        if let Some(end) = removed_prefix_end(update) {
            self.remove_entries(group, 0, end);
        }
        match update {
            Update::Begun(replica) | Update::Cut(replica) => self.put(&keys::replica(group), replica),
            Update::HardState(hard_state) => self.put(&keys::hard_state(group), hard_state),
            Update::Appended(appended) => {
                self.remove_entries(group, appended.first, u64::MAX);
                for entry in entries {
                    self.batch.put_cf(
                        self.database.family(keys::LOG_FAMILY),
                        keys::entry(group, entry.index),
                        seal_entry(group, entry),
                    );
                    self.last_written.insert(group, entry.index);
                }
            }
            Update::Removed(_) => {
                self.batch.delete(keys::replica(group));
                self.batch.delete(keys::hard_state(group));
            }
            Update::Tombstone(replica) => {
                let key = keys::tombstone(group, ReplicaId(*replica));
                self.batch.put(&key, seal(&key, &[]));
            }
        }
    }

    fn put(&mut self, key: &[u8], message: &impl prost::Message) {
        self.batch.put(key, seal_message(key, message));
    }

    /// Deletes the entries in `first..end`, but only if some may exist, because a range tombstone slows down
    /// later reads near it.
    fn remove_entries(&mut self, group: GroupId, first: u64, end: u64) {
        let (log, from, to) =
            (self.database.family(keys::LOG_FAMILY), keys::entry(group, first), keys::entry(group, end));
        let is_stored = || {
            let mut options = ReadOptions::default();
            options.set_iterate_upper_bound(to);
            options.fill_cache(false);
            let mut stored = self.database.db.raw_iterator_cf_opt(log, options);
            stored.seek(from);
            stored.valid() || stored.status().is_err()
        };
        if self.last_written.get(&group).is_some_and(|last_written| *last_written >= first) || is_stored() {
            self.batch.delete_range_cf(log, from, to);
        }
    }
}
