//! A cache of the values that queries have read, shared by all groups of a node.
//!
//! A RocksDB lookup costs more than the plugin code that requests it, even if its block is in memory.
//!
//! The cache holds only the latest value of a key, but views can be older. A logical clock orders views and
//! writes: a view uses or adds an entry only if the key has not been written since the view was taken. A
//! range deletion does not search the cache. Instead, later views remember the deleted range, and ignore
//! cache entries in it that predate the deletion.

use super::pair_buffer::Pair;
use bytes::Bytes;
use hashbrown::HashTable;
use quorate_replica::ports::KeyRange;
use std::{
    hash::{BuildHasher, RandomState},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

/// The number of cache partitions, each with its own lock.
const SHARDS: usize = 64;
/// The number of last-write timestamps per cache shard. Keys that share a timestamp only delay each other's
/// admission to the cache.
const WRITE_TIMES_PER_SHARD: usize = 64;
/// Larger pairs are not cached: copying them costs more than finding them.
const PAIR_BYTES_MAX: usize = 4 << 10;
/// An entry's share of a half-empty hash table, plus the allocator's overhead.
const ENTRY_OVERHEAD_BYTES: usize = 2 * size_of::<Entry>() + 16;
/// The step, in buckets, between eviction candidates. It is odd so that it reaches every bucket, and large to
/// keep the table evenly filled.
const HAND_STRIDE: usize = 0x9E37_79B9;
/// The maximum number of deleted ranges that a lookup checks. Beyond that, the group switches to a new
/// namespace.
const DELETIONS_MAX: usize = 8;

/// Identifies the cached keys of one group. A group invalidates all of them by switching to a new namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Namespace(u64);

/// The point in a namespace's history at which a view was taken.
#[derive(Clone, Debug)]
pub(super) struct Version {
    namespace: Namespace,
    time: u64,
    deletions: Deletions,
}

impl Version {
    /// Attaches the namespace's range deletions so far to this version.
    pub(super) fn with_deletions(self, deletions: &Deletions) -> Self {
        Self { deletions: deletions.clone(), ..self }
    }
}

/// The deleted ranges of a namespace, each with the time of its deletion, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Deletions(Option<Arc<Vec<(KeyRange, u64)>>>);

impl Deletions {
    /// Returns the time of the last deletion that covers the key, or 0.
    fn deletion_time(&self, key: &[u8]) -> u64 {
        let last = self.0.as_ref().and_then(|all| all.iter().rfind(|(range, _)| range.contains(key)));
        last.map_or(0, |(_, time)| *time)
    }

    /// Adds a deleted range, and merges it with adjacent and overlapping ranges, so that the piecewise
    /// deletions of a shard split count as a single one. Returns `false` if there are now too many ranges.
    fn add(&mut self, range: &KeyRange, time: u64) -> bool {
        // Copy the bounds, so that they do not keep alive a larger buffer that they share with other data of
        // their log entry.
        let mut joined = KeyRange {
            start: Bytes::copy_from_slice(&range.start),
            end: range.end.as_deref().map(Bytes::copy_from_slice),
        };
        let reaches = |low: &KeyRange, high: &KeyRange| low.end.as_ref().is_none_or(|end| *end >= high.start);
        let all = Arc::make_mut(self.0.get_or_insert_default());
        for (other, _) in all.extract_if(.., |(other, _)| reaches(other, range) && reaches(range, other)) {
            let end = joined.end.zip(other.end).map(|(end, other)| end.max(other));
            joined = KeyRange { start: joined.start.min(other.start), end };
        }
        all.push((joined, time));
        all.len() <= DELETIONS_MAX
    }
}

struct Entry {
    namespace: Namespace,
    /// The key, followed by its value.
    pair: Box<[u8]>,
    key_bytes: u16,
    has_value: bool,
    /// The logical time since which the key has not been written.
    valid_from: u64,
    /// Whether the entry was read since eviction last considered it.
    is_referenced: bool,
}

impl Entry {
    /// Returns `None` if the pair is too large to cache.
    fn new(namespace: Namespace, (key, value): Pair<'_>, valid_from: u64) -> Option<Self> {
        let (has_value, value) = (value.is_some(), value.unwrap_or_default());
        let key_bytes = u16::try_from(key.len()).ok()?;
        let pair = (key.len() + value.len() <= PAIR_BYTES_MAX).then(|| [key, value].concat().into())?;
        Some(Self { namespace, pair, key_bytes, has_value, valid_from, is_referenced: false })
    }

    fn id(&self) -> (Namespace, &[u8]) {
        (self.namespace, &self.pair[..self.key_bytes.into()])
    }

    fn value(&self) -> Option<&[u8]> {
        self.has_value.then(|| &self.pair[self.key_bytes.into()..])
    }

    fn bytes(&self) -> usize {
        self.pair.len() + ENTRY_OVERHEAD_BYTES
    }
}

struct Shard {
    entries: HashTable<Entry>,
    bytes: usize,
    /// The bucket that eviction considered last.
    hand: usize,
    /// The last write time of keys, whether cached or not, indexed by hash.
    write_times: [u64; WRITE_TIMES_PER_SHARD],
}

impl Shard {
    fn new() -> Self {
        Self { entries: HashTable::new(), bytes: 0, hand: 0, write_times: [0; WRITE_TIMES_PER_SHARD] }
    }

    fn write_time(&mut self, hash: u64) -> &mut u64 {
        &mut self.write_times[spare_bits(hash) / SHARDS % WRITE_TIMES_PER_SHARD]
    }

    fn remove(&mut self, hash: u64, id: (Namespace, &[u8])) -> Option<Entry> {
        let (entry, _) = self.entries.find_entry(hash, |entry| entry.id() == id).ok()?.remove();
        self.bytes -= entry.bytes();
        Some(entry)
    }

    /// Evicts with the CLOCK algorithm.
    fn shrink_to(&mut self, bytes_max: usize) {
        while self.bytes > bytes_max {
            self.hand = self.hand.wrapping_add(HAND_STRIDE) % self.entries.num_buckets();
            let Ok(mut entry) = self.entries.get_bucket_entry(self.hand) else { continue };
            if !std::mem::take(&mut entry.get_mut().is_referenced) {
                self.bytes -= entry.remove().0.bytes();
            }
        }
    }
}

/// Returns bits of the hash that the hash table does not use.
fn spare_bits(hash: u64) -> usize {
    ((hash >> 32) & 0xFFFF) as usize
}

/// The caller must hold a group's lock both while it takes a snapshot and its [version](Self::version), and while it
/// writes to the database and [updates](Self::update) the cache.
pub(super) struct ValueCache {
    shards: Box<[Mutex<Shard>]>,
    shard_bytes_max: usize,
    clock: AtomicU64,
    /// Randomly seeded, because plugins choose the keys.
    hasher: RandomState,
}

impl ValueCache {
    /// Creates an empty cache, which allocates up to `bytes_max` as it fills.
    pub(super) fn new(bytes_max: usize) -> Self {
        Self {
            shards: (0..SHARDS).map(|_| Mutex::new(Shard::new())).collect(),
            shard_bytes_max: bytes_max / SHARDS,
            clock: AtomicU64::new(0),
            hasher: RandomState::new(),
        }
    }

    /// Allocates a new, unused namespace.
    pub(super) fn new_namespace(&self) -> Namespace {
        Namespace(self.tick())
    }

    /// Returns the current version of a namespace.
    pub(super) fn version(&self, namespace: Namespace) -> Version {
        Version { namespace, time: self.clock.load(Ordering::Relaxed), deletions: Deletions::default() }
    }

    /// Returns the value of a key in this version. On a miss, `read` fetches it from the version's snapshot.
    pub(super) fn get<E>(
        &self,
        version: &Version,
        key: &[u8],
        read: impl FnOnce() -> Result<Option<Bytes>, E>,
    ) -> Result<Option<Bytes>, E> {
        let (namespace, time, deleted) =
            (version.namespace, version.time, version.deletions.deletion_time(key));
        let id = (namespace, key);
        let hash = self.hasher.hash_one(id);
        if let Some(entry) = self.shard(hash).entries.find_mut(hash, |entry| entry.id() == id)
            && (deleted..=time).contains(&entry.valid_from)
        {
            entry.is_referenced = true;
            return Ok(entry.value().map(Bytes::copy_from_slice));
        }
        let value = read()?;
        let mut shard = self.shard(hash);
        let written = deleted.max(*shard.write_time(hash));
        if written <= time
            && let Some(entry) = Entry::new(namespace, (key, value.as_deref()), written)
        {
            // Another view may have added the key during the read.
            shard.remove(hash, id);
            self.insert(&mut shard, hash, entry);
        }
        Ok(value)
    }

    /// Records range deletions. Call it before the [update](Self::update) of the same write. Returns `false`
    /// if the namespace must be replaced instead.
    pub(super) fn delete(&self, deletions: &mut Deletions, ranges: &[KeyRange]) -> bool {
        ranges.iter().filter(|range| !range.is_empty()).all(|range| deletions.add(range, self.tick()))
    }

    /// Records a write. Keys that are not cached are not added, so a replica without queries uses no memory.
    pub(super) fn update<'a>(&self, namespace: Namespace, pairs: impl Iterator<Item = Pair<'a>>) {
        let time = self.tick();
        for (key, value) in pairs {
            let id = (namespace, key);
            let hash = self.hasher.hash_one(id);
            let mut shard = self.shard(hash);
            let written = shard.write_time(hash);
            *written = time.max(*written);
            if let Some(Entry { is_referenced, .. }) = shard.remove(hash, id)
                && let Some(entry) = Entry::new(namespace, (key, value), time)
            {
                self.insert(&mut shard, hash, Entry { is_referenced, ..entry });
            }
        }
    }

    fn insert(&self, shard: &mut Shard, hash: u64, entry: Entry) {
        let Some(others_bytes_max) = self.shard_bytes_max.checked_sub(entry.bytes()) else { return };
        shard.shrink_to(others_bytes_max);
        shard.bytes += entry.bytes();
        shard.entries.insert_unique(hash, entry, |entry| self.hasher.hash_one(entry.id()));
    }

    fn tick(&self) -> u64 {
        self.clock.fetch_add(1, Ordering::Relaxed) + 1
    }

    fn shard(&self, hash: u64) -> MutexGuard<'_, Shard> {
        self.shards[spare_bits(hash) % SHARDS].lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::convert::Infallible;

    const CACHE_BYTES: usize = 4 << 20;

    /// Reads a key whose value in this version is `stored`, and returns whether that was a cache hit.
    fn hits(cache: &ValueCache, version: &Version, key: &[u8], stored: Option<&[u8]>) -> bool {
        let mut is_hit = true;
        let Ok(value) = cache.get(version, key, || {
            is_hit = false;
            Ok::<_, Infallible>(stored.map(Bytes::copy_from_slice))
        });
        assert_eq!(value.as_deref(), stored);
        is_hit
    }

    #[test]
    fn write_updates_the_cached_value_of_its_key_and_no_other() {
        let cache = ValueCache::new(CACHE_BYTES);
        let group = cache.new_namespace();
        assert_eq!([b"a", b"b"].map(|key| hits(&cache, &cache.version(group), key, None)), [false, false]);
        let large = [7; PAIR_BYTES_MAX];
        for (value, is_cached) in
            [(Some(&b"new"[..]), true), (Some(b""), true), (None, true), (Some(&large), false)]
        {
            cache.update(group, [(&b"a"[..], value)].into_iter());
            assert_eq!(hits(&cache, &cache.version(group), b"a", value), is_cached);
            assert!(hits(&cache, &cache.version(group), b"b", None));
        }
    }

    #[test]
    fn outdated_read_view_neither_caches_its_stale_value_nor_sees_a_newer_one() {
        let cache = ValueCache::new(CACHE_BYTES);
        let group = cache.new_namespace();
        let old = &cache.version(group);
        let Ok(_) = cache.get(old, b"a", || {
            // The key is written while a read that has missed the cache is still in progress.
            cache.update(group, [(&b"a"[..], Some(&b"new"[..]))].into_iter());
            Ok::<_, Infallible>(None)
        });
        assert!(!hits(&cache, &cache.version(group), b"a", Some(b"new")));
        assert!(!hits(&cache, old, b"a", None));
        assert!(hits(&cache, &cache.version(group), b"a", Some(b"new")));
    }

    #[test]
    fn adjacent_range_deletions_invalidate_only_their_keys() {
        let (cache, mut deletions) = (ValueCache::new(CACHE_BYTES), Deletions::default());
        let (group, value) = (cache.new_namespace(), Some(&b"value"[..]));
        let old = &cache.version(group);
        assert_eq!([[0], [50]].map(|key| hits(&cache, old, &key, value)), [false, false]);
        for start in (1..100).rev() {
            let slice = KeyRange { start: vec![start].into(), end: Some(vec![start + 1].into()) };
            assert!(cache.delete(&mut deletions, &[slice]));
        }
        let new = &cache.version(group).with_deletions(&deletions);
        assert!(hits(&cache, new, &[0], value));
        assert_eq!([(); 2].map(|()| hits(&cache, new, &[50], None)), [false, true]);
        assert!(!hits(&cache, old, &[50], value));
    }

    #[test]
    fn eviction_respects_the_limit_and_keeps_a_hot_key() {
        let (cache, value) = (ValueCache::new(CACHE_BYTES), Some(&[7; 1_024][..]));
        let version = &cache.version(cache.new_namespace());
        assert!(!hits(&cache, version, b"hot", value));
        for key in 0..20_000_u32 {
            assert!(hits(&cache, version, b"hot", value), "after {key} other keys");
            assert!(!hits(&cache, version, &key.to_le_bytes(), value));
        }
        let shards = cache.shards.iter().map(|shard| shard.lock().expect("no panic"));
        let bytes: usize = shards.map(|shard| shard.entries.iter().map(Entry::bytes).sum::<usize>()).sum();
        assert!((CACHE_BYTES / 2..=CACHE_BYTES).contains(&bytes), "{bytes} bytes");
    }
}
