//! An example plugin that stores numbered notes for each routing key, in ranges that can split and merge.

use quorate_guest::{
    Context, Host, KeySpace, Rejection, Release, Reply, SnapshotReader, Store, StoreMachine, StoreResharding,
    StoreView,
};
use std::io;

const COUNTS: KeySpace = KeySpace::flat(b"c");
const NOTES: KeySpace = KeySpace::nested(b"n");

#[derive(Default)]
struct Notes;

impl StoreMachine for Notes {
    fn apply(&self, context: &Context, store: &mut Store, note: &[u8]) -> Result<Reply, Rejection> {
        let key = context.routing_key().ok_or("a note needs a routing key")?;
        let position = context.position_of(&key);
        let stored = store.get(COUNTS.key(&position)).and_then(|count| count.try_into().ok());
        let count = stored.map_or(0, u64::from_be_bytes) + 1;
        store.put(COUNTS.key(&position), count.to_be_bytes());
        store.put([NOTES.key(&position), count.to_be_bytes().into()].concat(), note);
        Ok(count.to_string().into())
    }

    fn query(&self, host: &Host, store: &StoreView, key: &[u8]) -> Result<Reply, Rejection> {
        let position = host.position_of(key);
        if !host.bounds().contains(&position) {
            return Err("the key belongs to another range".into());
        }
        let lines = store.prefix(NOTES.key(&position)).flat_map(|pair| [pair.value, "\n".into()]);
        Ok(lines.collect::<Vec<_>>().concat().into())
    }
}

impl StoreResharding for Notes {
    fn release(&self, _: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        store.release_pairs(&[COUNTS, NOTES], release, |_, _| {})
    }

    fn adopt(&self, _: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        store.adopt_pairs(slice, |_, _| {})
    }
}

quorate_guest::export_store_machine!(Notes, resharding);
