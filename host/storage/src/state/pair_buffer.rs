//! A map from keys to their latest values, stored in one contiguous buffer.
//!
//! Setting a key again overwrites its value in place. Allocating each value and freeing the previous one
//! would cost a busy group more than its plugin does, because the earlier allocation has left the CPU caches
//! by then.

use hashbrown::HashTable;
use std::{
    hash::{BuildHasher, RandomState},
    ops::Range,
};

/// The estimated overhead of a pair in the hash table or in a write batch: the key prefix, the lengths, and
/// the checksum of a session row.
const PAIR_FRAME_BYTES: usize = 40;

/// A key and its new value. `None` means that the key is deleted.
pub(super) type Pair<'a> = (&'a [u8], Option<&'a [u8]>);

#[derive(Default)]
pub(super) struct PairBuffer {
    buffer: Vec<u8>,
    places: HashTable<Place>,
    /// Randomly seeded, because plugins choose the keys.
    hasher: RandomState,
}

/// The offsets of a key in the buffer, and of the space for its value, which directly follows the key.
struct Place {
    start: u32,
    key_end: u32,
    /// `None` if the key is deleted.
    value_end: Option<u32>,
    room_end: u32,
}

fn offset(bytes: usize) -> u32 {
    u32::try_from(bytes).expect("callers limit the buffer to 1 MiB")
}

fn range(start: u32, end: u32) -> Range<usize> {
    start as usize..end as usize
}

impl Place {
    fn append(buffer: &mut Vec<u8>, (key, value): Pair<'_>) -> Self {
        let start = offset(buffer.len());
        buffer.extend_from_slice(key);
        let key_end = offset(buffer.len());
        buffer.extend_from_slice(value.unwrap_or_default());
        let room_end = offset(buffer.len());
        Self { start, key_end, value_end: value.map(|_| room_end), room_end }
    }

    /// Overwrites the value in place. Returns `false` if the new value does not fit.
    fn overwrite(&mut self, buffer: &mut [u8], value: Option<&[u8]>) -> bool {
        let bytes = value.unwrap_or_default();
        let Some(room) = buffer[range(self.key_end, self.room_end)].get_mut(..bytes.len()) else {
            return false;
        };
        room.copy_from_slice(bytes);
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
    pub(super) fn bytes_of((key, value): Pair<'_>) -> usize {
        PAIR_FRAME_BYTES + key.len() + value.map_or(0, <[u8]>::len)
    }

    pub(super) fn set(&mut self, (key, value): Pair<'_>) {
        let Self { buffer, places, hasher } = self;
        let hash = hasher.hash_one(key);
        match places.find_mut(hash, |place| place.key(buffer) == key) {
            Some(place) => {
                if !place.overwrite(buffer, value) {
                    *place = Place::append(buffer, (key, value));
                }
            }
            None => {
                let place = Place::append(buffer, (key, value));
                places.insert_unique(hash, place, |place| hasher.hash_one(place.key(buffer)));
            }
        }
    }

    /// Returns `None` if the key is not in the buffer, and `Some(None)` if it is deleted.
    pub(super) fn get(&self, key: &[u8]) -> Option<Option<&[u8]>> {
        let place = self.places.find(self.hasher.hash_one(key), |place| place.key(&self.buffer) == key)?;
        Some(place.value(&self.buffer))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Pair<'_>> {
        self.places.iter().map(|place| (place.key(&self.buffer), place.value(&self.buffer)))
    }

    /// Returns all pairs in key order, which the database inserts faster.
    pub(super) fn sorted(&self) -> Vec<Pair<'_>> {
        let mut pairs: Vec<_> = self.iter().collect();
        pairs.sort_unstable_by_key(|(key, _)| *key);
        pairs
    }

    /// Estimates the size of all pairs, including the space wasted by overwritten values.
    pub(super) fn bytes(&self) -> usize {
        self.buffer.len() + self.places.len() * PAIR_FRAME_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Numbers;
    use std::collections::BTreeMap;

    #[test]
    fn each_key_has_its_last_value_whether_that_is_shorter_longer_empty_or_none() {
        let (mut numbers, mut keys, mut expected) = (Numbers(7), PairBuffer::default(), BTreeMap::new());
        for byte in (0..=u8::MAX).cycle().take(5_000) {
            let key = vec![b'k'; usize::try_from(numbers.below(40)).expect("small")];
            let length = numbers.below(12).checked_sub(1);
            let value = length.map(|length| vec![byte; usize::try_from(length).expect("small")]);
            assert_eq!(keys.get(&key), expected.get(&key).map(Option::<Vec<u8>>::as_deref));
            keys.set((&key, value.as_deref()));
            expected.insert(key, value);
        }
        let expected: Vec<_> = expected.iter().map(|(key, value)| (&key[..], value.as_deref())).collect();
        assert_eq!(keys.sorted(), expected);
    }
}
