//! A map from keys to their latest values, stored in one contiguous buffer.
//!
//! Setting a key again overwrites its value in place. In a busy group, allocating each value and freeing the
//! previous one would take more time than running the plugin, because the earlier allocation has left the CPU
//! caches by then.

use hashbrown::HashTable;
use std::{
    hash::{BuildHasher, RandomState},
    ops::Range,
};

/// The estimated overhead of a pair in the hash table or in a write batch: the key prefix, the lengths, and
/// the checksum of a session row.
const PAIR_OVERHEAD_BYTES: usize = 40;

/// A key and its new value. `None` means that the key is deleted.
pub(super) type Pair<'a> = (&'a [u8], Option<&'a [u8]>);

#[derive(Default)]
pub(super) struct PairBuffer {
    buffer: Vec<u8>,
    slots: HashTable<PairSlot>,
    /// Randomly seeded, because plugins choose the keys.
    hasher: RandomState,
}

/// The offsets of a key in the buffer, and of the space for its value, which directly follows the key.
struct PairSlot {
    start: u32,
    key_end: u32,
    /// `None` if the key is deleted.
    value_end: Option<u32>,
    capacity_end: u32,
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("callers limit the buffer to 1 MiB")
}

fn range(start: u32, end: u32) -> Range<usize> {
    start as usize..end as usize
}

impl PairSlot {
    fn append(buffer: &mut Vec<u8>, (key, value): Pair<'_>) -> Self {
        let start = offset(buffer.len());
        buffer.extend_from_slice(key);
        let key_end = offset(buffer.len());
        buffer.extend_from_slice(value.unwrap_or_default());
        let capacity_end = offset(buffer.len());
        Self { start, key_end, value_end: value.map(|_| capacity_end), capacity_end }
    }

    /// Overwrites the value in place. Returns `false` if the new value does not fit.
    fn overwrite(&mut self, buffer: &mut [u8], value: Option<&[u8]>) -> bool {
        let bytes = value.unwrap_or_default();
        let Some(target) = buffer[range(self.key_end, self.capacity_end)].get_mut(..bytes.len()) else {
            return false;
        };
        target.copy_from_slice(bytes);
        self.value_end = value.map(|value| self.key_end + offset(value.len()));
        true
    }

    fn key<'a>(&self, buffer: &'a [u8]) -> &'a [u8] {
        &buffer[range(self.start, self.key_end)]
    }

    fn value<'a>(&self, buffer: &'a [u8]) -> Option<&'a [u8]> {
        self.value_end.map(|end| &buffer[range(self.key_end, end)])
    }
}

impl PairBuffer {
    /// Returns the most that a pair can add to [`bytes`](Self::bytes).
    pub(super) fn estimated_bytes((key, value): Pair<'_>) -> usize {
        PAIR_OVERHEAD_BYTES + key.len() + value.map_or(0, <[u8]>::len)
    }

    pub(super) fn set(&mut self, (key, value): Pair<'_>) {
        let Self { buffer, slots, hasher } = self;
        let hash = hasher.hash_one(key);
        match slots.find_mut(hash, |slot| slot.key(buffer) == key) {
            Some(slot) => {
                if !slot.overwrite(buffer, value) {
                    *slot = PairSlot::append(buffer, (key, value));
                }
            }
            None => {
                let slot = PairSlot::append(buffer, (key, value));
                slots.insert_unique(hash, slot, |slot| hasher.hash_one(slot.key(buffer)));
            }
        }
    }

    /// Returns `None` if the key is not in the buffer, and `Some(None)` if it is deleted.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let slot = self.slots.find(self.hasher.hash_one(key), |slot| slot.key(&self.buffer) == key)?;
        Some(slot.value(&self.buffer))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Pair<'_>> {
        self.slots.iter().map(|slot| (slot.key(&self.buffer), slot.value(&self.buffer)))
    }

    /// Returns all pairs in key order, which the database inserts faster.
    pub(super) fn sorted(&self) -> Vec<Pair<'_>> {
        let mut pairs: Vec<_> = self.iter().collect();
        pairs.sort_unstable_by_key(|(key, _)| *key);
        pairs
    }

    /// Estimates the size of all pairs, including the space wasted by overwritten values.
    pub(super) fn bytes(&self) -> usize {
        self.buffer.len() + self.slots.len() * PAIR_OVERHEAD_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestRng;
    use std::collections::BTreeMap;

    #[test]
    fn each_key_keeps_its_latest_value() {
        let (mut random, mut keys, mut expected) = (TestRng(7), PairBuffer::default(), BTreeMap::new());
        for byte in (0..=u8::MAX).cycle().take(5_000) {
            let key = vec![b'k'; usize::try_from(random.below(40)).expect("small")];
            let length = random.below(12).checked_sub(1);
            let value = length.map(|length| vec![byte; usize::try_from(length).expect("small")]);
            assert_eq!(keys.get(&key), expected.get(&key).map(Option::<Vec<u8>>::as_deref));
            keys.set((&key, value.as_deref()));
            expected.insert(key, value);
        }
        let expected: Vec<_> = expected.iter().map(|(key, value)| (&key[..], value.as_deref())).collect();
        assert_eq!(keys.sorted(), expected);
    }
}
