//! Compares the count with the pairs that a store really holds.

use super::*;
use crate::{Random, in_memory::MemoryDisk};
use bytes::Bytes;

struct Store {
    disk: MemoryDisk,
    point: AppliedPoint,
    counter: SizeCounter,
}

fn key(number: u64) -> Bytes {
    number.to_be_bytes().to_vec().into()
}

fn writes(numbers: impl Iterator<Item = u64>, value_bytes: Option<usize>) -> StoreChanges {
    let value = value_bytes.map(|bytes| Bytes::from(vec![0; bytes]));
    StoreChanges {
        keys: numbers.map(|number| (key(number), value.clone())).collect(),
        ..StoreChanges::default()
    }
}

impl Store {
    fn new() -> Self {
        let (disk, point) = (MemoryDisk::default(), AppliedPoint::joining());
        disk.state.begin_load().unwrap().finish(&point).unwrap();
        Self { counter: SizeCounter::new(MachineKind::Store, &point, StateSize::default()), disk, point }
    }

    fn commit(&mut self, changes: StoreChanges) -> StoredSize {
        self.point.index += 1;
        self.point.time_ms += 100;
        self.counter.count_changes(&self.disk.state, &changes, &self.point).unwrap();
        self.disk.state.commit(changes, &self.point).unwrap();
        self.counter.size(&self.point.tables)
    }

    fn true_bytes(&self) -> u64 {
        let pairs = self.disk.state.view().unwrap().scan(&ScanRange::everything()).unwrap();
        pairs.iter().map(|(key, value)| pair_bytes(key, value)).sum()
    }
}

#[test]
fn count_is_exact_under_moderate_load() {
    let (mut store, mut random) = (Store::new(), Random::new(1));
    for _ in 0..2_000 {
        let (first, start) = (random.below(50), random.below(200));
        let mut changes = writes(first..first + random.below(8), random.below_usize(400).checked_sub(100));
        changes.removed_ranges.push(KeyRange { start: key(start), end: Some(key(start + 5)) });
        let size = store.commit(changes);
        assert_eq!((size.plugin_bytes, size.is_estimate()), (store.true_bytes(), false));
    }
}

#[test]
fn sample_follows_uniform_load_and_its_error_is_bounded() {
    let mut store = Store::new();
    for (numbers, value_bytes) in [(0..5_000, Some(100)), (0..5_000, Some(100)), (0..3_000, None)] {
        let size = store.commit(writes(numbers, value_bytes));
        assert_eq!((size.plugin_bytes, size.is_estimate()), (store.true_bytes(), true));
    }
    let size = store.commit(writes(3_000..5_000, Some(5_000)));
    assert!(
        (size.plugin_bytes + 1..=size.plugin_bytes + size.unverified_bytes).contains(&store.true_bytes())
    );
}

#[test]
fn count_for_a_quota_is_exact_under_any_load() {
    let mut store = Store::new();
    store.counter.lookups = Lookups::All;
    store.commit(writes(0..3_000, Some(10)));
    let size = store.commit(writes(1_000..4_000, Some(500)));
    assert_eq!((size.plugin_bytes, size.is_estimate()), (store.true_bytes(), false));
}

#[test]
fn measurement_corrects_a_large_deletion_and_keeps_the_entries_that_followed_it() {
    let mut store = Store::new();
    store.commit(writes(0..10, Some(1 << 20)));
    assert!(
        store
            .commit(StoreChanges { removed_ranges: vec![KeyRange::all()], ..StoreChanges::default() })
            .is_outdated
    );
    let index = store.point.index;
    store.counter.begin_measurement(index);
    store.commit(writes(0..1, Some(84)));
    store.counter.finish_measurement(StateSize { index, bytes: 7, table_bytes: Some(7) });
    let size = store.commit(StoreChanges::default());
    assert_eq!((size.plugin_bytes, size.is_estimate()), (100, false));
}

#[test]
fn sample_omits_most_lookups_of_a_moderate_load() {
    let mut store = Store::new();
    store.counter.lookups = Lookups::Sample;
    let size = (0..1_000).map(|_| store.commit(writes(0..1, Some(84)))).last().unwrap();
    assert_eq!(size.unverified_bytes / 100, 994, "the number of writes without a lookup");
}
