//! Tests of the overlay's reads, scans and limits, including a comparison with a simple model.

use super::{Overlay, StoreError};
use crate::{
    in_memory::MemoryStore,
    ports::{AppliedPoint, GroupLimits, HostFault, KeyRange, ScanRange, StateStore, StoreChanges, StoreView},
};
use bytes::Bytes;
use proptest::prelude::*;
use quorate_proto::entry::Configuration;
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

type Pairs = BTreeMap<Bytes, Bytes>;

fn key(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn range(start: &'static str, end: Option<&'static str>) -> KeyRange {
    KeyRange { start: key(start), end: end.map(key) }
}

fn store_of(pairs: &[(&'static str, &'static str)]) -> MemoryStore {
    let store = MemoryStore::default();
    let keys = pairs.iter().map(|(name, value)| (key(name), Some(key(value)))).collect();
    commit(&store, StoreChanges { keys, ..StoreChanges::default() });
    store
}

fn commit(store: &MemoryStore, changes: StoreChanges) {
    store.commit(changes, &AppliedPoint::initial(Configuration::default())).expect("no fault");
}

fn overlay_on(store: &MemoryStore) -> Overlay {
    Overlay::new(store.view().expect("no fault"), &GroupLimits::default())
}

fn keys(overlay: &Overlay, reverse: bool) -> Vec<String> {
    let pairs = overlay.scan(&ScanRange { reverse, ..ScanRange::everything() }).expect("no fault");
    pairs.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect()
}

#[test]
fn a_command_sees_its_own_changes() {
    let mut overlay = overlay_on(&store_of(&[("a", "1"), ("b", "1")]));
    overlay.put(key("c"), key("2")).expect("within limits");
    overlay.put(key("a"), key("2")).expect("within limits");
    overlay.delete(key("b")).expect("within limits");
    assert_eq!(overlay.get(b"a").expect("no fault"), Some(key("2")));
    assert_eq!(overlay.get(b"b").expect("no fault"), None);
    assert_eq!(keys(&overlay, false), ["a", "c"]);
    assert_eq!(keys(&overlay, true), ["c", "a"]);
}

#[test]
fn rollback_keeps_changes_of_earlier_commands() {
    let mut overlay = overlay_on(&store_of(&[("a", "1")]));
    overlay.put(key("b"), key("1")).expect("within limits");
    overlay.commit_command();
    overlay.delete_range(KeyRange::all()).expect("within limits");
    overlay.put(key("c"), key("1")).expect("within limits");
    assert_eq!(keys(&overlay, false), ["c"]);
    overlay.roll_back_command();
    assert_eq!(keys(&overlay, false), ["a", "b"]);
    assert_eq!(overlay.into_changes().keys.len(), 1);
}

#[test]
fn range_delete_hides_earlier_keys_but_not_later_writes() {
    let store = store_of(&[("a", "1"), ("b", "1"), ("c", "1"), ("d", "1")]);
    let mut overlay = overlay_on(&store);
    overlay.put(key("bb"), key("1")).expect("within limits");
    overlay.commit_command();
    overlay.delete_range(range("b", Some("d"))).expect("within limits");
    overlay.put(key("c"), key("2")).expect("within limits");
    assert_eq!(overlay.get(b"bb").expect("no fault"), None);
    assert_eq!(keys(&overlay, false), ["a", "c", "d"]);
    assert_eq!(keys(&overlay, true), ["d", "c", "a"]);
    overlay.commit_command();
    let changes = overlay.into_changes();
    assert_eq!(changes.removed_ranges, [range("b", Some("d"))]);
    assert_eq!(changes.keys, [(key("c"), Some(key("2")))].into());
    commit(&store, changes);
    assert_eq!(store.pairs().into_keys().collect::<Vec<_>>(), ["a", "c", "d"]);
}

#[test]
fn adjacent_ranges_are_merged() {
    let mut overlay = overlay_on(&store_of(&[]));
    for (start, end) in
        [("c", Some("d")), ("a", Some("b")), ("b", Some("c")), ("x", Some("y")), ("z", Some("z"))]
    {
        overlay.delete_range(range(start, end)).expect("within limits");
    }
    overlay.commit_command();
    overlay.delete_range(range("y", None)).expect("within limits");
    overlay.commit_command();
    assert_eq!(overlay.into_changes().removed_ranges, [range("a", Some("d")), range("x", None)]);
}

#[test]
fn range_with_end_not_after_start_is_empty() {
    let mut overlay = overlay_on(&store_of(&[("a", "1"), ("b", "1")]));
    overlay.delete_range(range("b", Some("a"))).expect("within limits");
    overlay.delete_range(range("a", Some("a"))).expect("within limits");
    let backwards = ScanRange { keys: range("b", Some("a")), ..ScanRange::everything() };
    assert_eq!(overlay.scan(&backwards).expect("no fault"), []);
    overlay.commit_command();
    assert!(overlay.into_changes().is_empty());
}

#[test]
fn scan_stops_at_limits_but_returns_at_least_one_pair() {
    let store = store_of(&[("a", "1"), ("b", "22"), ("c", "3")]);
    let mut overlay = overlay_on(&store);
    let scan = |overlay: &Overlay, limit, bytes_max| {
        let range = ScanRange { limit, bytes_max, ..ScanRange::everything() };
        overlay.scan(&range).expect("no fault").len()
    };
    assert_eq!(scan(&overlay, 2, 100), 2);
    assert_eq!(scan(&overlay, 0, 100), 0);
    assert_eq!(scan(&overlay, 9, 5), 2);
    assert_eq!(scan(&overlay, 9, 4), 1);
    assert_eq!(scan(&overlay, 9, 0), 1);
    // A deleted pair does not count toward the limits.
    overlay.delete(key("a")).expect("within limits");
    assert_eq!(scan(&overlay, 9, 5), 2);
    // A scan returns at most 1 MiB, whatever the requested limit.
    let large = Bytes::from(vec![0; 400 << 10]);
    for name in ["l1", "l2", "l3"] {
        overlay.put(key(name), large.clone()).expect("within limits");
    }
    assert_eq!(scan(&overlay, usize::MAX, u64::MAX), 4);
}

fn exceeded_limit(result: &Result<(), StoreError>) -> Option<(&'static str, u64, u64)> {
    match result {
        Err(StoreError::Limit { item, bytes, max, .. }) => Some((item, *bytes, *max)),
        _ => None,
    }
}

#[test]
fn operations_over_limits_are_refused() {
    let limits = GroupLimits {
        key_bytes_max: 4,
        value_bytes_max: 8,
        changed_bytes_per_command_max: 20,
        ..GroupLimits::default()
    };
    let mut overlay = Overlay::new(store_of(&[]).view().expect("no fault"), &limits);
    assert_eq!(exceeded_limit(&overlay.put(key("12345"), key(""))), Some(("a key", 5, 4)));
    assert_eq!(exceeded_limit(&overlay.put(key("1234"), key("123456789"))), Some(("a value", 9, 8)));
    assert_eq!(exceeded_limit(&overlay.delete(key("12345"))), Some(("a key", 5, 4)));
    assert_eq!(exceeded_limit(&overlay.delete_range(range("", Some("12345")))), Some(("a key", 5, 4)));
    assert!(overlay.get(b"12345").is_err());
    let scan = ScanRange { keys: range("12345", None), ..ScanRange::everything() };
    assert!(overlay.scan(&scan).is_err());
    // 4 + 8 + 4 + 4 bytes is exactly the limit for one command.
    assert_eq!(exceeded_limit(&overlay.put(key("1234"), key("12345678"))), None);
    assert_eq!(exceeded_limit(&overlay.delete_range(range("1234", Some("5678")))), None);
    let full = Some(("the command's write set", 21, 20));
    assert_eq!(exceeded_limit(&overlay.delete(key("1"))), full);
    // The next command gets the full limit again, after both a commit and a rollback.
    overlay.commit_command();
    assert_eq!(exceeded_limit(&overlay.put(key("1234"), key("12345678"))), None);
    assert_eq!(exceeded_limit(&overlay.put(key("1234"), key("1234"))), None);
    overlay.roll_back_command();
    assert_eq!(exceeded_limit(&overlay.put(key("1234"), key("12345678"))), None);
}

#[derive(Clone, Debug)]
enum Step {
    Put(u8, u8),
    Delete(u8),
    DeleteRange(u8, Option<u8>),
    CommitCommand,
    RollBackCommand,
    CommitEntry,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let name = 0..24_u8;
    let step = prop_oneof![
        4 => (name.clone(), any::<u8>()).prop_map(|(name, value)| Step::Put(name, value)),
        2 => name.clone().prop_map(Step::Delete),
        2 => (name.clone(), proptest::option::of(name)).prop_map(|(start, end)| Step::DeleteRange(start, end)),
        2 => Just(Step::CommitCommand),
        1 => Just(Step::RollBackCommand),
        1 => Just(Step::CommitEntry),
    ];
    proptest::collection::vec(step, 0..60)
}

/// Returns a key of one or two bytes, so that one key may be a prefix of another.
fn name(number: u8) -> Bytes {
    if number.is_multiple_of(3) { vec![number] } else { vec![number, 0] }.into()
}

/// A simple model of the overlay: complete copies of the store without and with the current command's
/// changes.
#[derive(Clone, Default)]
struct Model {
    entry: Pairs,
    command: Pairs,
}

fn check(overlay: &Overlay, model: &Pairs, scans: &[(u8, Option<u8>, usize, u64, bool)]) {
    for number in 0..24 {
        let name = name(number);
        assert_eq!(overlay.get(&name).expect("no fault"), model.get(&name).cloned());
    }
    for (start, end, limit, bytes_max, reverse) in scans {
        let keys = KeyRange { start: name(*start), end: end.map(name) };
        let found = model.iter().filter(|(key, _)| keys.contains(key));
        let mut found: Vec<(Bytes, Bytes)> = found.map(|(key, value)| (key.clone(), value.clone())).collect();
        if *reverse {
            found.reverse();
        }
        let mut bytes = 0;
        let mut expected = Vec::new();
        for (key, value) in found.into_iter().take(*limit) {
            bytes += u64::try_from(key.len() + value.len()).expect("small");
            if bytes > *bytes_max && !expected.is_empty() {
                break;
            }
            expected.push((key, value));
        }
        let range = ScanRange { keys, limit: *limit, bytes_max: *bytes_max, reverse: *reverse };
        assert_eq!(overlay.scan(&range).expect("no fault"), expected, "{range:?}");
    }
}

proptest! {
    #[test]
    fn overlay_matches_model(
        steps in steps(),
        scans in proptest::collection::vec(
            (0..24_u8, proptest::option::of(0..24_u8), 0..30_usize, 0..80_u64, any::<bool>()), 8,
        ),
    ) {
        let store = MemoryStore::default();
        let mut overlay = overlay_on(&store);
        let mut model = Model::default();
        for step in steps {
            match step {
                Step::Put(number, value) => {
                    let value = Bytes::from(vec![value; usize::from(value % 4)]);
                    overlay.put(name(number), value.clone()).expect("within limits");
                    model.command.insert(name(number), value);
                }
                Step::Delete(number) => {
                    overlay.delete(name(number)).expect("within limits");
                    model.command.remove(&name(number));
                }
                Step::DeleteRange(start, end) => {
                    let range = KeyRange { start: name(start), end: end.map(name) };
                    model.command.retain(|key, _| !range.contains(key));
                    overlay.delete_range(range).expect("within limits");
                }
                Step::CommitCommand => {
                    overlay.commit_command();
                    model.entry = model.command.clone();
                }
                Step::RollBackCommand => {
                    overlay.roll_back_command();
                    model.command = model.entry.clone();
                }
                Step::CommitEntry => {
                    // The current command's changes are not written.
                    let (changes, known) = overlay.into_changes_and_empty_ranges();
                    commit(&store, changes);
                    prop_assert_eq!(store.pairs(), model.entry.clone());
                    overlay = overlay_on(&store).with_empty_ranges(known);
                    model.command = model.entry.clone();
                }
            }
            check(&overlay, &model.command, &scans);
        }
    }
}

#[test]
fn scan_of_several_pages_stops_at_its_limit() {
    let pairs = (0..3_000_u32).map(|number| (Bytes::copy_from_slice(&number.to_be_bytes()), key("1")));
    let store = MemoryStore::default();
    let keys = pairs.clone().map(|(key, value)| (key, Some(value))).collect();
    commit(&store, StoreChanges { keys, ..StoreChanges::default() });
    let found = overlay_on(&store).scan(&ScanRange { limit: 1_500, ..ScanRange::everything() });
    assert!(found.expect("no fault").into_iter().eq(pairs.take(1_500)));
}

/// A view that counts the pairs that are read from it.
struct CountingView(Arc<dyn StoreView>, AtomicUsize);

impl StoreView for CountingView {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, HostFault> {
        self.0.get(key)
    }

    fn scan(&self, range: &ScanRange) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let pairs = self.0.scan(range)?;
        self.1.fetch_add(pairs.len(), Ordering::Relaxed);
        Ok(pairs)
    }
}

#[test]
fn repeated_scans_skip_deleted_keys() {
    let pairs = (0..5_000_u32).map(|number| (Bytes::copy_from_slice(&number.to_be_bytes()), Some(key("1"))));
    let store = MemoryStore::default();
    commit(&store, StoreChanges { keys: pairs.collect(), ..StoreChanges::default() });
    let view = Arc::new(CountingView(store.view().expect("no fault"), 0.into()));
    let mut overlay = Overlay::new(view.clone(), &GroupLimits::default());
    for number in 0..4_999_u32 {
        overlay.delete(Bytes::copy_from_slice(&number.to_be_bytes())).expect("within limits");
    }
    for reverse in [false, true] {
        for _ in 0..100 {
            let one = ScanRange { limit: 2, reverse, ..ScanRange::everything() };
            let found = overlay.scan(&one).expect("no fault");
            assert_eq!(found.len(), 1);
        }
    }
    let read = view.1.load(Ordering::Relaxed);
    assert!(read < 20_000, "{read} pairs were read");
}
