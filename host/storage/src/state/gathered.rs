//! Commits of a busy group that the database has yet to see.
//!
//! A key that many entries set is written once, and so is the applied point. All of it goes into one write, so the
//! database never has a part of an entry.

use super::pair_buffer::{Pair, PairBuffer};
use bytes::Bytes;
use quorate_replica::ports::StoreChanges;
use std::collections::BTreeMap;

/// No more is gathered of one group: the entry behind it waits until that is written.
pub(super) const GATHERED_BYTES_MAX: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Gathered {
    /// Whether further commits are taken.
    pub(super) is_open: bool,
    keys: PairBuffer,
    sessions: BTreeMap<Bytes, Option<Bytes>>,
    sessions_bytes: usize,
    /// The point of the last commit, encoded; none while nothing is gathered.
    point: Option<Vec<u8>>,
}

/// A key or a row with what it is set to, as changes have them.
pub(super) fn pair<'a>((key, value): (&'a Bytes, Option<&'a Bytes>)) -> Pair<'a> {
    (key, value.map(Bytes::as_ref))
}

/// The keys of the machine that a commit sets or removes.
pub(super) fn keys_of(changes: &StoreChanges) -> impl Iterator<Item = Pair<'_>> {
    changes.keys.iter().map(|(key, value)| pair((key, value.as_ref())))
}

/// About how many bytes a batch takes with these changes.
pub(super) fn bytes_of(changes: &StoreChanges) -> usize {
    keys_of(changes).chain(changes.rows.iter().map(pair)).map(PairBuffer::bytes_of).sum()
}

impl Gathered {
    /// Whether a commit with these changes may wait here. One that removes ranges may not: they would have to be
    /// held against every key.
    pub(super) fn takes(&self, changes: &StoreChanges) -> bool {
        self.is_open && changes.removed.is_empty() && self.bytes() + bytes_of(changes) <= GATHERED_BYTES_MAX
    }

    /// Adds a commit that it [takes](Self::takes).
    pub(super) fn add(&mut self, changes: &StoreChanges, point: Vec<u8>) {
        keys_of(changes).for_each(|pair| self.keys.set(pair));
        for (row, value) in changes.rows.iter() {
            self.sessions_bytes += PairBuffer::bytes_of(pair((row, value)));
            if let Some(replaced) = self.sessions.insert(row.clone(), value.cloned()) {
                self.sessions_bytes -= PairBuffer::bytes_of((row, replaced.as_deref()));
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

    /// The point of the last commit, if there is any.
    pub(super) fn point(&self) -> Option<&[u8]> {
        self.point.as_deref()
    }

    /// About how many bytes a batch takes with all of it.
    pub(super) fn bytes(&self) -> usize {
        self.keys.bytes() + self.sessions_bytes
    }

    /// Forgets it all, which is written or of no use any more.
    pub(super) fn clear(&mut self) {
        *self = Self { is_open: self.is_open, ..Self::default() };
    }
}
