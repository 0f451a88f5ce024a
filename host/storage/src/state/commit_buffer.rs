//! Buffers the commits of a busy group in memory before they are written to the database.
//!
//! A key that many log entries set is written only once, and so is the applied point (the last applied index
//! and its metadata). The whole buffer goes into one atomic write, so the database never contains only part
//! of an entry's changes.

use super::pair_buffer::{Pair, PairBuffer};
use bytes::Bytes;
use quorate_replica::ports::StoreChanges;
use std::collections::BTreeMap;

/// The buffer limit per group. A commit that would exceed it is written immediately, together with the
/// buffer.
pub(super) const BUFFERED_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct CommitBuffer {
    /// Whether new commits are buffered rather than written directly.
    pub(super) is_enabled: bool,
    keys: PairBuffer,
    sessions: BTreeMap<Bytes, Option<Bytes>>,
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
        for (row, value) in changes.rows.iter() {
            self.sessions_bytes += PairBuffer::estimated_bytes(pair((row, value)));
            if let Some(replaced) = self.sessions.insert(row.clone(), value.cloned()) {
                self.sessions_bytes -= PairBuffer::estimated_bytes((row, replaced.as_deref()));
            }
        }
        self.point = Some(point);
    }

    pub(super) fn keys(&self) -> &PairBuffer {
        &self.keys
    }

    pub(super) fn sessions(&self) -> impl Iterator<Item = Pair<'_>> {
        self.sessions.iter().map(|(row, value)| pair((row, value.as_ref())))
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
