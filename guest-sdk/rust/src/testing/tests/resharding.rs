//! Tests of splitting and merging ranges in a harness.

use crate::testing::{MemoryHarness, StoreHarness};
use crate::*;
use std::io::{self, Read, Write};

const FLAT: KeySpace = KeySpace::flat(b"f");
const NESTED: KeySpace = KeySpace::nested(b"\xff");
/// Routing keys, in ascending order.
const KEYS: [&[u8]; 7] = [b"", b"\0", b"a", b"a\0", b"a\0\x01", b"a\x01", b"\xff\xff"];

/// A store machine that writes three key-value pairs for each routing key.
#[derive(Default)]
struct PairsMachine;

impl StoreMachine for PairsMachine {
    fn apply(&self, context: &Context, store: &mut Store, _: &[u8]) -> Result<Reply, Rejection> {
        let position = context.position_of(&context.routing_key().ok_or("no key")?).into_owned();
        if !context.owns(&position) {
            return Err("another range".into());
        }
        for key in [FLAT.key(&position), NESTED.key(&position), [NESTED.key(&position), vec![0xff]].concat()]
        {
            store.put(key, &position);
        }
        Ok(Reply::empty())
    }

    fn query(&self, _: &Host, _: &StoreView, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(Reply::empty())
    }
}

impl StoreResharding for PairsMachine {
    fn release(&self, _: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        store.release_pairs(&[FLAT, NESTED], release, |_, _| {})
    }

    fn adopt(&self, _: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        store.adopt_pairs(slice, |_, _| {})
    }
}

fn populate(mut range: StoreHarness<PairsMachine>) -> StoreHarness<PairsMachine> {
    for key in KEYS {
        range.set_routing_key(Some(key));
        range.apply("").reply();
    }
    range
}

#[test]
fn range_split_divides_key_value_pairs_and_merge_reunites_them() {
    for key in KEYS {
        for mut lower in [StoreHarness::new(), StoreHarness::new().hashed()].map(populate) {
            let (all_pairs, border) = (lower.pairs(), lower.position_of(key));
            let mut upper = lower.split_off(&border).unwrap();
            assert_eq!(
                (lower.pairs(), upper.pairs()),
                all_pairs.iter().cloned().partition(|pair| pair.value < border)
            );
            lower.set_routing_key(Some(key));
            assert_eq!(lower.apply("").rejection_text(), "another range");
            lower.merge_into(&mut upper).unwrap();
            assert_eq!((lower.pairs(), upper.pairs(), upper.bounds()), (vec![], all_pairs, &Bounds::ALL));
        }
    }
}

#[test]
fn smallest_resharding_step_moves_all_data_of_one_routing_key() {
    let mut range = populate(StoreHarness::new());
    for (remaining, key) in KEYS.into_iter().enumerate().rev() {
        assert_eq!(range.release("", 0).unwrap().bounds.start, key);
        assert_eq!(range.pairs().len(), 3 * remaining);
    }
}

#[test]
fn resharding_with_malformed_transfer_data_or_stored_key_fails_and_changes_nothing() {
    let mut range = populate(StoreHarness::new());
    let slice = range.release("", 1).unwrap();
    range.put(b"\xffa", "no terminator");
    let before = (range.pairs(), range.bounds().clone());
    for length in (0..slice.bytes.len()).chain([slice.bytes.len() + 1]) {
        let mut damaged = slice.clone();
        damaged.bytes.resize(length, 0);
        assert!(range.adopt(&damaged).is_err(), "{length}");
    }
    assert!(range.release("", u32::MAX).unwrap_err().contains("has no position"));
    assert_eq!((range.pairs(), range.bounds().clone()), before);
}

/// A memory machine that keeps all its state at the position `m`, and ignores the floor of a `release`.
struct SinglePositionMachine(Vec<u8>);

impl MemoryMachine for SinglePositionMachine {
    fn new() -> Self {
        Self(Vec::new())
    }

    fn apply(&mut self, _: &Context, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(Reply::empty())
    }

    fn query(&self, _: &Host, _: &[u8]) -> Result<Reply, Rejection> {
        Ok(Reply::empty())
    }

    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()> {
        snapshot.write_all(&self.0)
    }

    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self> {
        snapshot.bytes().collect::<Result<_, _>>().map(Self)
    }
}

impl MemoryResharding for SinglePositionMachine {
    fn release(&mut self, _: &Context, release: &mut Release) -> io::Result<Vec<u8>> {
        release.slice.write_all(&std::mem::take(&mut self.0)).map(|()| "m".into())
    }

    fn adopt(&mut self, _: &Context, slice: &mut SnapshotReader) -> io::Result<()> {
        slice.read_to_end(&mut self.0).map(drop)
    }
}

#[test]
fn in_memory_state_is_restored_after_plugin_chooses_invalid_split_point() {
    let mut lower = MemoryHarness::<SinglePositionMachine>::loaded("state").unwrap();
    assert!(lower.release("z", 1).unwrap_err().contains("below the floor"));
    assert_eq!(lower.split_off("m").unwrap().save(), b"state");
    assert_eq!(lower.save(), b"");
}
