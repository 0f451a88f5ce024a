//! Commits of a busy group that the database has yet to see.
//!
//! A key that many entries set is written once, and so is the applied point. All of it goes into one write, so the
//! database never has a part of an entry.

use bytes::Bytes;
use quorate_replica::ports::StoreChanges;
use std::collections::{BTreeMap, HashMap};

/// No more is gathered of one group: the entry behind it waits until that is written.
pub(super) const GATHERED_BYTES_MAX: usize = 1 << 20;
/// What a batch holds of a key and its value at most besides them: what stands before the key, the lengths, and
/// the checksum of a session's row.
const PAIR_FRAME_BYTES: usize = 40;

/// A key with what it is set to; none: it is removed.
pub(super) type Pair<'a> = (&'a Bytes, Option<&'a Bytes>);

#[derive(Default)]
pub(super) struct Gathered {
    /// Whether further commits are taken.
    pub(super) is_open: bool,
    keys: HashMap<Bytes, Option<Bytes>>,
    sessions: BTreeMap<Bytes, Option<Bytes>>,
    /// The point of the last commit, encoded; none while nothing is gathered.
    point: Option<Vec<u8>>,
    bytes: usize,
}

fn pair_bytes((key, value): Pair<'_>) -> usize {
    PAIR_FRAME_BYTES + key.len() + value.map_or(0, Bytes::len)
}

/// About how many bytes a batch takes with these changes.
pub(super) fn bytes_of(changes: &StoreChanges) -> usize {
    let keys = changes.keys.iter().map(|(key, value)| (key, value.as_ref()));
    keys.chain(changes.sessions.iter()).map(pair_bytes).sum()
}

impl Gathered {
    /// Whether a commit with these changes may wait here. One that removes ranges may not: they would have to be
    /// held against every key.
    pub(super) fn takes(&self, changes: &StoreChanges) -> bool {
        self.is_open && changes.removed.is_empty() && self.bytes + bytes_of(changes) <= GATHERED_BYTES_MAX
    }

    /// Adds a commit that it [takes](Self::takes).
    pub(super) fn add(&mut self, changes: StoreChanges, point: Vec<u8>) {
        self.bytes += bytes_of(&changes);
        for (key, value) in changes.keys {
            let key_bytes = pair_bytes((&key, None));
            if let Some(replaced) = self.keys.insert(key, value) {
                self.bytes -= key_bytes + replaced.map_or(0, |value| value.len());
            }
        }
        for (row, value) in changes.sessions.iter() {
            if let Some(replaced) = self.sessions.insert(row.clone(), value.cloned()) {
                self.bytes -= pair_bytes((row, replaced.as_ref()));
            }
        }
        self.point = Some(point);
    }

    /// What is gathered of a key: nothing, that it is removed, or its value.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<Bytes>> {
        self.keys.get(key).cloned()
    }

    /// The keys in order, in which the database finds their places sooner.
    pub(super) fn keys(&self) -> Vec<Pair<'_>> {
        let mut keys: Vec<_> = self.keys.iter().map(|(key, value)| (key, value.as_ref())).collect();
        keys.sort_unstable_by_key(|(key, _)| *key);
        keys
    }

    pub(super) fn sessions(&self) -> impl Iterator<Item = Pair<'_>> {
        self.sessions.iter().map(|(row, value)| (row, value.as_ref()))
    }

    /// The point of the last commit, if there is any.
    pub(super) fn point(&self) -> Option<&[u8]> {
        self.point.as_deref()
    }

    /// About how many bytes a batch takes with all of it.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Forgets it all, which is written or of no use any more.
    pub(super) fn clear(&mut self) {
        *self = Self { is_open: self.is_open, ..Self::default() };
    }
}
