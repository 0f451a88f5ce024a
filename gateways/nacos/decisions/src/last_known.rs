//! A bounded map of the newest values that the gateway has read.

use crate::freshness::Origin;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Charged for each entry's key and bookkeeping.
const ENTRY_BYTES: usize = 1024;

/// A value whose size in memory can be estimated.
pub trait Weigh {
    fn bytes(&self) -> usize;
}

#[derive(Debug)]
struct Entry<Value> {
    value: Arc<Value>,
    applied: u64,
    stored_at: Duration,
    /// The index and the time of a change that the value may lack.
    doubt: Option<(u64, Duration)>,
    last_use: u64,
    bytes: usize,
}

/// An entry in the cache file.
#[derive(Debug, Serialize, Deserialize)]
#[serde(bound(serialize = "Key: Serialize, Value: Serialize"))]
#[serde(bound(deserialize = "Key: Deserialize<'de>, Value: Deserialize<'de>"))]
pub struct Saved<Key, Value> {
    key: Key,
    #[serde(serialize_with = "serialize_shared", deserialize_with = "deserialize_shared")]
    value: Arc<Value>,
    applied: u64,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_doubtful: bool,
}

fn serialize_shared<T: Serialize, S: Serializer>(value: &Arc<T>, serializer: S) -> Result<S::Ok, S::Error> {
    T::serialize(value, serializer)
}

fn deserialize_shared<'de, T: Deserialize<'de>, D: Deserializer<'de>>(source: D) -> Result<Arc<T>, D::Error> {
    T::deserialize(source).map(Arc::new)
}

/// The last known value of each key. A value is never replaced by an older one.
#[derive(Debug)]
pub struct LastKnown<Key, Value> {
    entries: BTreeMap<Key, Entry<Value>>,
    uses: u64,
    bytes: usize,
    bytes_max: usize,
    /// Exceeds `bytes_max` if the pinned entries do, so that not every `trim` scans them.
    trim_at_bytes: usize,
    revision: u64,
}

impl<Key: Clone + Ord, Value: Weigh + PartialEq> LastKnown<Key, Value> {
    pub fn new(bytes_max: usize) -> Self {
        Self { entries: BTreeMap::new(), uses: 0, bytes: 0, bytes_max, trim_at_bytes: bytes_max, revision: 0 }
    }

    /// Returns a value without counting that as a use.
    pub fn peek(&self, key: &Key) -> Option<&Arc<Value>> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    pub fn get(&mut self, key: &Key) -> Option<&Arc<Value>> {
        let entry = self.entries.get_mut(key)?;
        self.uses += 1;
        entry.last_use = self.uses;
        Some(&entry.value)
    }

    /// Returns a value for a change that keeps its size.
    pub(crate) fn get_mut(&mut self, key: &Key) -> Option<&mut Arc<Value>> {
        let entry = self.entries.get_mut(key)?;
        self.revision += 1;
        Some(&mut entry.value)
    }

    pub fn stored_at(&self, key: &Key) -> Option<Duration> {
        self.entries.get(key).map(|entry| entry.stored_at)
    }

    /// Returns a number that increases whenever the result of [`Self::save`] changes, apart from log indexes.
    #[must_use]
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Records that a key's value has changed at `index`. Returns whether the key is cached.
    pub fn doubt(&mut self, key: &Key, index: u64, now: Duration) -> bool {
        let Some(entry) = self.entries.get_mut(key) else { return false };
        self.revision += u64::from(entry.doubt.is_none());
        entry.doubt = Some((entry.doubt.map_or(index, |(earlier, _)| index.max(earlier)), now));
        true
    }

    pub fn doubt_all(&mut self, index: u64, now: Duration) {
        for key in Vec::from_iter(self.entries.keys().cloned()) {
            self.doubt(&key, index, now);
        }
    }

    #[must_use]
    pub fn doubtful(&self) -> Vec<Key> {
        self.entries.iter().filter(|(_, entry)| entry.doubt.is_some()).map(|(key, _)| key.clone()).collect()
    }

    /// Whether a value cannot prove anything absent. `floor` is that of the group's watermark.
    pub fn is_doubtful(&self, key: &Key, floor: u64) -> bool {
        self.entries.get(key).is_none_or(|entry| entry.doubt.is_some() || entry.applied < floor)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        self.entries.iter().map(|(key, entry)| (key, &entry.value))
    }

    /// Stores a value unless a newer one is known, and returns whether it did. Call `trim` afterwards.
    pub fn store(&mut self, key: Key, value: Arc<Value>, origin: Origin, now: Duration) -> bool {
        self.uses += 1;
        // Changes of a key are noticed only while it is cached.
        let (mut last_use, mut doubt, mut has_changed) =
            (self.uses, origin.may_lack_changes.then_some((0, now)), true);
        if let Some(known) = self.entries.get(&key) {
            let began_after = |time| origin.current_at.is_some_and(|at| at > time);
            // A later linearizable read wins even with a lower index: the group was re-created or restored.
            if origin.applied < known.applied && !began_after(known.stored_at) {
                return false;
            }
            doubt = known.doubt.filter(|&(index, at)| {
                !began_after(at) && (origin.may_lack_changes || origin.applied < index)
            });
            has_changed = doubt != known.doubt || value != known.value;
            self.bytes -= known.bytes;
            last_use = known.last_use;
        }
        let bytes = ENTRY_BYTES + value.bytes();
        self.bytes += bytes;
        self.revision += u64::from(has_changed);
        self.entries
            .insert(key, Entry { value, applied: origin.applied, stored_at: now, doubt, last_use, bytes });
        true
    }

    /// If the map is over its limit, frees a quarter of it by evicting the least recently used entries.
    pub fn trim(&mut self, is_pinned: impl Fn(&Key) -> bool) {
        if self.bytes <= self.trim_at_bytes {
            return;
        }
        let unpinned = self.entries.iter().filter(|(key, _)| !is_pinned(key));
        let mut by_use: BTreeMap<u64, Key> =
            unpinned.map(|(key, entry)| (entry.last_use, key.clone())).collect();
        let headroom = self.bytes_max / 4;
        while self.bytes + headroom > self.bytes_max
            && let Some((_, key)) = by_use.pop_first()
        {
            self.bytes -= self.entries.remove(&key).map_or(0, |entry| entry.bytes);
        }
        self.trim_at_bytes = self.bytes_max.max(self.bytes + headroom);
    }

    /// Returns as many entries as fit within the limit.
    pub fn save(&self, floor: u64) -> Vec<Saved<Key, Value>> {
        let mut bytes = 0;
        let fitting = self.entries.iter().take_while(|(_, entry)| {
            bytes += entry.bytes;
            bytes <= self.bytes_max
        });
        fitting
            .map(|(key, entry)| Saved {
                key: key.clone(),
                value: entry.value.clone(),
                applied: entry.applied,
                is_doubtful: self.is_doubtful(key, floor),
            })
            .collect()
    }

    pub fn restore(&mut self, saved: Vec<Saved<Key, Value>>) {
        for Saved { key, value, applied, is_doubtful } in saved {
            self.store(
                key,
                value,
                Origin { applied, current_at: None, may_lack_changes: is_doubtful },
                Duration::ZERO,
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Weigh for () {
        fn bytes(&self) -> usize {
            0
        }
    }

    const NOW: Duration = Duration::from_secs(10);
    const LATER: Duration = Duration::from_secs(11);

    fn store(
        known: &mut LastKnown<u8, ()>,
        applied: u64,
        current_at: Option<Duration>,
        may_lack_changes: bool,
    ) -> bool {
        known.store(0, Arc::new(()), Origin { applied, current_at, may_lack_changes }, NOW)
    }

    fn restarted(before: &LastKnown<u8, ()>) -> LastKnown<u8, ()> {
        let mut known = LastKnown::new(ENTRY_BYTES);
        known.restore(serde_json::from_slice(&serde_json::to_vec(&before.save(0)).unwrap()).unwrap());
        known
    }

    #[test]
    fn only_a_later_linearizable_read_may_lower_the_index_even_after_a_restart() {
        let mut known = LastKnown::new(ENTRY_BYTES);
        store(&mut known, 7, None, false);
        let mut known = restarted(&known);
        assert!(!store(&mut known, 6, None, false), "a lagging replica");
        assert!(store(&mut known, 8, None, false));
        assert!(!store(&mut known, 6, Some(NOW), false), "an overtaken read");
        assert!(store(&mut known, 1, Some(LATER), false), "a re-created group");
    }

    #[test]
    fn doubt_lasts_until_a_read_has_the_change_and_only_changes_need_saving() {
        let mut known = LastKnown::new(ENTRY_BYTES);
        store(&mut known, 7, Some(NOW), false);
        let revision = known.revision();
        store(&mut known, 8, None, true);
        assert_eq!(
            (known.is_doubtful(&0, 8), known.is_doubtful(&0, 9), known.revision()),
            (false, true, revision)
        );
        known.doubt(&0, 12, NOW);
        store(&mut known, 9, Some(NOW), false);
        store(&mut known, 12, None, true);
        assert!(
            known.is_doubtful(&0, 0) && restarted(&known).is_doubtful(&0, 0) && known.revision() > revision
        );
        store(&mut known, 12, Some(LATER), true);
        assert!(!known.is_doubtful(&0, 0));
    }

    #[test]
    fn least_recently_used_entries_are_evicted_unless_pinned() {
        let mut known = LastKnown::new(4 * ENTRY_BYTES);
        for key in 0..5 {
            known.store(key, Arc::new(()), Origin::default(), NOW);
        }
        assert_eq!(known.save(0).len(), 4);
        known.get(&1);
        known.trim(|key| *key == 0);
        assert_eq!(Vec::from_iter(known.iter().map(|(key, _)| *key)), [0, 1, 4]);
    }
}
