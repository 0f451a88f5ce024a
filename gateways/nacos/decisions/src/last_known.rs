//! A bounded map of the newest values that the gateway has read.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

/// Charged for each entry's key and bookkeeping.
const ENTRY_BYTES: usize = 1024;

/// The state from which a value was read.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin {
    /// The replica's applied log index.
    pub applied: u64,
    /// When the read began, if it was linearizable.
    pub current_at: Option<Instant>,
}

/// A value whose size in memory can be estimated.
pub trait Weigh {
    fn bytes(&self) -> usize;
}

#[derive(Debug)]
struct Entry<Value> {
    value: Arc<Value>,
    applied: u64,
    stored_at: Instant,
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
}

fn serialize_shared<T: Serialize, S: Serializer>(value: &Arc<T>, serializer: S) -> Result<S::Ok, S::Error> {
    T::serialize(value, serializer)
}

fn deserialize_shared<'de, T: Deserialize<'de>, D: Deserializer<'de>>(source: D) -> Result<Arc<T>, D::Error> {
    T::deserialize(source).map(Arc::new)
}

impl<Key: PartialEq, Value: PartialEq> PartialEq for Saved<Key, Value> {
    /// Ignores the log index, so that reading unchanged data does not rewrite the file.
    fn eq(&self, other: &Self) -> bool {
        self.key == other.key && (Arc::ptr_eq(&self.value, &other.value) || self.value == other.value)
    }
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
}

impl<Key: Clone + Ord, Value: Weigh> LastKnown<Key, Value> {
    pub fn new(bytes_max: usize) -> Self {
        Self { entries: BTreeMap::new(), uses: 0, bytes: 0, bytes_max, trim_at_bytes: bytes_max }
    }

    /// Returns a value without counting that as a use.
    pub fn peek(&self, key: &Key) -> Option<&Arc<Value>> {
        self.entries.get(key).map(|entry| &entry.value)
    }

    /// Returns a value. The caller must not change its size.
    pub fn get(&mut self, key: &Key) -> Option<&mut Arc<Value>> {
        let entry = self.entries.get_mut(key)?;
        self.uses += 1;
        entry.last_use = self.uses;
        Some(&mut entry.value)
    }

    pub fn stored_at(&self, key: &Key) -> Option<Instant> {
        self.entries.get(key).map(|entry| entry.stored_at)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&Key, &Arc<Value>)> {
        self.entries.iter().map(|(key, entry)| (key, &entry.value))
    }

    /// Stores a value unless a newer one is known, and returns whether it did. Call `trim` afterwards.
    pub fn store(&mut self, key: Key, value: Arc<Value>, origin: Origin, now: Instant) -> bool {
        self.uses += 1;
        let mut last_use = self.uses;
        if let Some(known) = self.entries.get(&key) {
            // A later linearizable read wins even with a lower index: the group was re-created or restored.
            if origin.applied < known.applied && origin.current_at.is_none_or(|at| at <= known.stored_at) {
                return false;
            }
            self.bytes -= known.bytes;
            last_use = known.last_use;
        }
        let bytes = ENTRY_BYTES + value.bytes();
        self.bytes += bytes;
        self.entries.insert(key, Entry { value, applied: origin.applied, stored_at: now, last_use, bytes });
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
    pub fn save(&self) -> Vec<Saved<Key, Value>> {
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
            })
            .collect()
    }

    pub fn restore(&mut self, saved: Vec<Saved<Key, Value>>, now: Instant) {
        for Saved { key, value, applied } in saved {
            self.store(key, value, Origin { applied, current_at: None }, now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    impl Weigh for () {
        fn bytes(&self) -> usize {
            0
        }
    }

    #[test]
    fn only_a_later_linearizable_read_may_lower_the_index_even_after_a_restart() {
        let (mut before, mut known, now) =
            (LastKnown::new(ENTRY_BYTES), LastKnown::new(ENTRY_BYTES), Instant::now());
        before.store(0, Arc::new(()), Origin { applied: 7, current_at: None }, now);
        known.restore(serde_json::from_slice(&serde_json::to_vec(&before.save()).unwrap()).unwrap(), now);
        let mut store =
            |applied, current_at| known.store(0, Arc::new(()), Origin { applied, current_at }, now);
        assert!(!store(6, None), "a lagging replica");
        assert!(!store(6, Some(now)), "an overtaken read");
        assert!(store(8, None));
        assert!(store(1, Some(now + Duration::from_secs(1))), "a re-created group");
    }

    #[test]
    fn least_recently_used_entries_are_evicted_unless_pinned() {
        let mut known = LastKnown::new(4 * ENTRY_BYTES);
        for key in 0..5 {
            known.store(key, Arc::new(()), Origin::default(), Instant::now());
        }
        assert_eq!(known.save().len(), 4);
        known.get(&1);
        known.trim(|key| *key == 0);
        assert_eq!(Vec::from_iter(known.iter().map(|(key, _)| *key)), [0, 1, 4]);
    }
}
