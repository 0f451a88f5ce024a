//! Values that queries have read of groups that do not change.
//!
//! RocksDB looks for a key among all versions of all keys that were written lately, which costs more than the plugin
//! that asks. Nothing here is ever corrected: each stretch of time in which a group is not written has a number of its
//! own, and what is not read any more makes room by and by.

use super::pair_buffer::{Pair, PairBuffer};
use bytes::Bytes;
use std::{
    mem,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

/// The most that the cache holds, for all groups of a node.
const CACHE_BYTES_MAX: usize = 4 << 20;
/// Parts with a lock of their own.
const SHARDS: usize = 16;
/// Larger pairs are not kept: to find them costs little beside handing them on.
const PAIR_BYTES_MAX: usize = 4 << 10;

/// The number of a stretch of time in which a group was not written. No two of a node have the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Stretch(u64);

/// What has happened to a group since it was last written.
#[derive(Default)]
pub(super) enum SinceWrite {
    #[default]
    Nothing,
    /// One view was taken. A group that is written all the time gets no further, and so displaces nothing.
    OneView,
    Views(Stretch),
}

impl SinceWrite {
    /// A view is taken: the number under which it keeps what it reads, if it does.
    pub(super) fn view(&mut self, cache: &ValueCache) -> Option<Stretch> {
        match *self {
            Self::Nothing => *self = Self::OneView,
            Self::OneView => *self = Self::Views(Stretch(cache.stretches.fetch_add(1, Ordering::Relaxed))),
            Self::Views(_) => {}
        }
        if let Self::Views(stretch) = *self { Some(stretch) } else { None }
    }
}

/// Pairs by the number of a stretch and their key in the database.
#[derive(Default)]
struct Shard {
    recent: PairBuffer,
    /// Those that were recent before. What is read of them is recent again, the rest goes with them.
    old: PairBuffer,
}

impl Shard {
    fn get(&mut self, key: &[u8]) -> Option<Option<Bytes>> {
        let copy = |value: Option<&[u8]>| value.map(Bytes::copy_from_slice);
        if let Some(value) = self.recent.get(key) {
            return Some(copy(value));
        }
        let value = copy(self.old.get(key)?);
        self.set((key, value.as_deref()));
        Some(value)
    }

    fn set(&mut self, pair: Pair<'_>) {
        if self.recent.bytes() + PairBuffer::bytes_of(pair) > CACHE_BYTES_MAX / SHARDS / 2 {
            self.old = mem::take(&mut self.recent);
        }
        self.recent.set(pair);
    }
}

#[derive(Default)]
pub(super) struct ValueCache {
    shards: [Mutex<Shard>; SHARDS],
    stretches: AtomicU64,
}

impl ValueCache {
    /// The value that a key had in this stretch: the one that is kept, or else the one that `read` finds under the whole
    /// key, which is given in parts.
    pub(super) fn get<E>(
        &self,
        stretch: Stretch,
        [prefix, key]: [&[u8]; 2],
        read: impl FnOnce(&[u8]) -> Result<Option<Bytes>, E>,
    ) -> Result<Option<Bytes>, E> {
        let number = stretch.0.to_le_bytes();
        let numbered = [&number, prefix, key].concat();
        if let Some(value) = self.shard(&numbered).get(&numbered) {
            return Ok(value);
        }
        let value = read(&numbered[number.len()..])?;
        let pair = (&numbered[..], value.as_deref());
        if PairBuffer::bytes_of(pair) <= PAIR_BYTES_MAX {
            self.shard(&numbered).set(pair);
        }
        Ok(value)
    }

    fn shard(&self, key: &[u8]) -> MutexGuard<'_, Shard> {
        self.shards[crc32c::crc32c(key) as usize % SHARDS].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;

    /// Whether the database is asked for this key, whose value has so many bytes.
    fn is_read(cache: &ValueCache, stretch: u64, key: u64, bytes: usize) -> bool {
        let mut is_read = false;
        let Ok(_) = cache.get(Stretch(stretch), [b"prefix", &key.to_le_bytes()], |_| {
            is_read = true;
            Ok::<_, Infallible>(Some(vec![7; bytes].into()))
        });
        is_read
    }

    #[test]
    fn a_small_value_is_read_once_in_each_stretch_and_a_large_one_every_time() {
        let cache = ValueCache::default();
        assert_eq!([1, 1, 2, 1].map(|stretch| is_read(&cache, stretch, 1, 256)), [true, false, true, false]);
        assert_eq!([1, 1].map(|stretch| is_read(&cache, stretch, 2, PAIR_BYTES_MAX)), [true, true]);
    }

    #[test]
    fn what_is_read_again_stays_and_the_rest_makes_room() {
        let cache = ValueCache::default();
        assert!(is_read(&cache, 1, 0, 1_024));
        for key in 1..20_000 {
            assert!(is_read(&cache, 1, key, 1_024));
            assert!(!is_read(&cache, 1, 0, 1_024), "behind {key} others");
        }
        let shards = cache.shards.iter().map(|shard| shard.lock().expect("no panic"));
        let bytes: usize = shards.map(|shard| shard.recent.bytes() + shard.old.bytes()).sum();
        assert!(bytes <= CACHE_BYTES_MAX, "{bytes} bytes");
    }
}
