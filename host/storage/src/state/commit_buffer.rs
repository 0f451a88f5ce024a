//! Buffers the commits of a busy group in memory before they are written to the database.
//!
//! A key that many log entries set is written only once, and so is the applied point (the last applied index
//! and its metadata). The whole buffer goes into one atomic write, so the database never contains only part
//! of an entry's changes. A new row of the host's tables, such as a message, is not written at all if a later
//! buffered commit removes it.

use super::pair_buffer::{Pair, PairBuffer};
use bytes::Bytes;
use quorate_replica::{ports::StoreChanges, tables::RowChange};
use std::collections::{BTreeMap, btree_map::Entry};

/// The buffer limit per group. A commit that would exceed it is written immediately, together with the
/// buffer.
pub(super) const BUFFERED_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct CommitBuffer {
    /// Whether new commits are buffered rather than written directly.
    pub(super) is_enabled: bool,
    keys: PairBuffer,
    /// A row is new if the database does not have it.
    sessions: BTreeMap<Bytes, RowChange>,
    sessions_bytes: usize,
    /// The encoded applied point (log index and metadata) of the last buffered commit, or `None` if the
    /// buffer is empty.
    point: Option<Vec<u8>>,
}

/// Borrows a changed key or row as a `Pair`.
pub(super) fn pair<'a>((key, value): (&'a Bytes, Option<&'a Bytes>)) -> Pair<'a> {
    (key, value.map(Bytes::as_ref))
}

/// Returns the state machine keys that a commit sets or deletes.
pub(super) fn changed_keys(changes: &StoreChanges) -> impl Iterator<Item = Pair<'_>> {
    changes.keys.iter().map(|(key, value)| pair((key, value.as_ref())))
}

/// Estimates the size of these changes in a write batch.
pub(super) fn estimated_bytes(changes: &StoreChanges) -> usize {
    changed_keys(changes).chain(changes.rows.iter().map(pair)).map(PairBuffer::estimated_bytes).sum()
}

impl CommitBuffer {
    /// Returns whether a commit with these changes can be buffered. Range deletions cannot, because they
    /// would have to be checked against every key.
    pub(super) fn accepts(&self, changes: &StoreChanges) -> bool {
        self.is_enabled
            && changes.removed_ranges.is_empty()
            && self.bytes() + estimated_bytes(changes) <= BUFFERED_BYTES_MAX
    }

    /// Buffers a commit. The caller must first check that the buffer [accepts](Self::accepts) it.
    pub(super) fn add(&mut self, changes: &StoreChanges, point: Vec<u8>) {
        changed_keys(changes).for_each(|pair| self.keys.set(pair));
        changes.rows.changes().for_each(|(row, change)| self.change_row(row, change));
        self.point = Some(point);
    }

    fn change_row(&mut self, row: &Bytes, change: &RowChange) {
        let bytes = |change: &RowChange| PairBuffer::estimated_bytes((row, change.value.as_deref()));
        self.sessions_bytes += bytes(change);
        match self.sessions.entry(row.clone()) {
            Entry::Vacant(entry) => _ = entry.insert(change.clone()),
            Entry::Occupied(entry) if entry.get().is_new && change.value.is_none() => {
                self.sessions_bytes -= bytes(change) + bytes(&entry.remove());
            }
            Entry::Occupied(mut entry) => {
                self.sessions_bytes -= bytes(entry.get());
                entry.get_mut().value.clone_from(&change.value);
            }
        }
    }

    /// Records that a write of the buffer has failed, after which the database may or may not have its rows.
    pub(super) fn forget_new_marks(&mut self) {
        self.sessions.values_mut().for_each(|change| change.is_new = false);
    }

    pub(super) fn keys(&self) -> &PairBuffer {
        &self.keys
    }

    pub(super) fn sessions(&self) -> impl Iterator<Item = Pair<'_>> {
        self.sessions.iter().map(|(row, change)| pair((row, change.value.as_ref())))
    }

    /// Returns the encoded applied point (log index and metadata) of the last buffered commit, if any.
    pub(super) fn point(&self) -> Option<&[u8]> {
        self.point.as_deref()
    }

    /// Estimates the size of the buffered commits in a write batch.
    pub(super) fn bytes(&self) -> usize {
        self.keys.bytes() + self.sessions_bytes
    }

    /// Empties the buffer after its commits have been written or have become obsolete.
    pub(super) fn clear(&mut self) {
        *self = Self { is_enabled: self.is_enabled, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_of_a_failed_write_needs_a_tombstone() {
        let (mut buffer, row) = (CommitBuffer::default(), Bytes::from("row"));
        buffer.change_row(&row, &RowChange { value: Some(Bytes::new()), is_new: true });
        buffer.forget_new_marks();
        buffer.change_row(&row, &RowChange::default());
        assert!(buffer.sessions().eq([(&row[..], None)]));
    }
}
