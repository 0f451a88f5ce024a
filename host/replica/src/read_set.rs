//! Records the key intervals on which a query's answer depends.

use crate::{
    ReadPoint,
    overlay::successor,
    ports::{HostFault, KeyRange, ScanRange, StoreView},
};
use bytes::Bytes;
use std::{
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The maximum number of intervals in a read set. Beyond it, the closest ones are merged.
const INTERVALS_MAX: usize = 128;
/// A longer bound is shortened, which widens its interval.
const BOUND_BYTES_MAX: usize = 256;

/// An interval of keys that a query has read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadInterval {
    pub keys: KeyRange,
    /// Whether the query found any key in it.
    pub has_keys: bool,
}

impl ReadPoint {
    /// Runs `read` on this state, and also returns sorted, disjoint intervals that cover all that it read from the
    /// store, including absent keys. Their number and size are bounded, so they may cover more.
    pub fn record_reads<T>(&self, read: impl FnOnce(&Self) -> T) -> (T, Vec<ReadInterval>) {
        let view = Arc::new(RecordingView { inner: self.view.clone(), intervals: Mutex::default() });
        let result = read(&Self { view: view.clone(), ..self.clone() });
        (result, view.finish())
    }
}

struct RecordingView {
    inner: Arc<dyn StoreView>,
    intervals: Mutex<Vec<ReadInterval>>,
}

impl RecordingView {
    fn intervals(&self) -> MutexGuard<'_, Vec<ReadInterval>> {
        self.intervals.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, start: &[u8], end: Option<&[u8]>, has_keys: bool) {
        let start = Bytes::copy_from_slice(&start[..start.len().min(BOUND_BYTES_MAX)]);
        let mut intervals = self.intervals();
        intervals.push(ReadInterval { keys: KeyRange { start, end: end.and_then(shorten_end) }, has_keys });
        if intervals.len() >= 2 * INTERVALS_MAX {
            coarsen(&mut intervals);
        }
    }

    fn finish(&self) -> Vec<ReadInterval> {
        let mut intervals = mem::take(&mut *self.intervals());
        coarsen(&mut intervals);
        intervals
    }
}

impl StoreView for RecordingView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        let value = self.inner.get(key)?;
        self.record(key, Some(&[key, &[0]].concat()), value.is_some());
        Ok(value)
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let pairs = self.inner.scan(range)?;
        let KeyRange { start, end } = &range.keys;
        // A scan that stopped at the byte limit looks like a complete one, so it counts in full.
        match pairs.last().filter(|_| pairs.len() >= range.limit) {
            Some((last, _)) if range.reverse => self.record(last, end.as_deref(), true),
            Some((last, _)) => self.record(start, Some(&successor(last)), true),
            None if range.keys.is_empty() => {}
            None => self.record(start, end.as_deref(), !pairs.is_empty()),
        }
        Ok(pairs)
    }

    fn hides_host_keys(&self) -> bool {
        self.inner.hides_host_keys()
    }
}

/// Returns an upper bound that is at least `end`, and no longer than [`BOUND_BYTES_MAX`].
fn shorten_end(end: &[u8]) -> Option<Bytes> {
    if end.len() <= BOUND_BYTES_MAX {
        return Some(Bytes::copy_from_slice(end));
    }
    let last = end[..BOUND_BYTES_MAX].iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&end[..last], &[end[last] + 1]].concat().into())
}

/// Sorts and merges the intervals, until at most [`INTERVALS_MAX`] disjoint ones remain.
fn coarsen(intervals: &mut Vec<ReadInterval>) {
    intervals.sort_by(|a, b| a.keys.start.cmp(&b.keys.start));
    merge(intervals, |lower, upper| lower.end.as_ref().is_none_or(|end| *end >= upper.start));
    if intervals.len() <= INTERVALS_MAX {
        return;
    }
    // Neighbors with a long common prefix are probably rows of the same table and owner.
    let common_prefix = |lower: &KeyRange, upper: &KeyRange| {
        lower.end.iter().flatten().zip(&upper.start).take_while(|(a, b)| a == b).count()
    };
    let mut prefixes: Vec<_> =
        intervals.windows(2).map(|pair| common_prefix(&pair[0].keys, &pair[1].keys)).collect();
    prefixes.sort_unstable();
    merge(intervals, |lower, upper| common_prefix(lower, upper) >= prefixes[INTERVALS_MAX - 1]);
}

fn merge(sorted: &mut Vec<ReadInterval>, should_merge: impl Fn(&KeyRange, &KeyRange) -> bool) {
    sorted.dedup_by(|upper, lower| {
        let merges = should_merge(&lower.keys, &upper.keys);
        if merges {
            lower.keys.end = lower.keys.end.take().zip(upper.keys.end.take()).map(|(a, b)| a.max(b));
            lower.has_keys |= upper.has_keys;
        }
        merges
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Configuration, Random,
        in_memory::MemoryStore,
        ports::{AppliedPoint, StateStore, StoreChanges},
    };

    fn view() -> RecordingView {
        let store = MemoryStore::default();
        let keys = ["b", "d", "f"].map(|key| (Bytes::from(key), Some(Bytes::new()))).into();
        let point = AppliedPoint::initial(Configuration::default());
        store.commit(StoreChanges { keys, ..StoreChanges::default() }, &point).unwrap();
        RecordingView { inner: store.view().unwrap(), intervals: Mutex::default() }
    }

    #[test]
    fn scan_counts_as_far_as_it_went() {
        let range =
            |start: &'static str, end: &'static str| KeyRange { start: start.into(), end: Some(end.into()) };
        for (keys, limit, reverse, read, has_keys) in [
            (range("a", "z"), 2, false, range("a", "d\0"), true),
            (range("a", "z"), 2, true, range("d", "z"), true),
            (range("a", "z"), 4, false, range("a", "z"), true),
            (range("g", "z"), 1, false, range("g", "z"), false),
        ] {
            let view = view();
            view.scan(&ScanRange { keys, limit, reverse, ..ScanRange::everything() }).unwrap();
            assert_eq!(view.finish(), [ReadInterval { keys: read, has_keys }]);
        }
    }

    #[test]
    fn coarsened_set_covers_every_read_but_not_other_tables() {
        let mut random = Random::new(1);
        for count in [1, INTERVALS_MAX + 1, 2_000] {
            let mut keys = vec![vec![0xff; 300], vec![b'z'; 300]];
            keys.extend(
                (0..count).map(|_| format!("{}/{}", 2 * random.below(2), random.below(100_000)).into_bytes()),
            );
            let view = view();
            keys.iter().for_each(|key| assert_eq!(view.get(key).unwrap(), None));
            let intervals = view.finish();
            let covers = |key: &[u8]| intervals.iter().any(|read| read.keys.contains(key));
            assert!(keys.iter().all(|key| covers(key)) && !covers(b"1/5"));
            assert!(intervals.len() <= INTERVALS_MAX);
            assert!(intervals.iter().all(|read| read.keys.start.len() <= BOUND_BYTES_MAX));
        }
    }
}
