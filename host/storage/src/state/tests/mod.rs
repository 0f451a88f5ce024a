//! Tests of the state database, and their shared helpers.

mod buffering;
mod cached_values;
mod keys_and_views;
mod loads;
mod missing_writes;
mod points;
mod removals;
mod sessions;
mod syncs;

use super::*;
use crate::testing::{Disk, G, R, point};
use bytes::Bytes;
use quorate_replica::ports::{KeyRange, ScanRange, StateStore, StoreChanges, StoreView};
use std::sync::Arc;

fn key(text: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(text.as_ref())
}

/// Returns changes that set each key with itself as the value.
fn puts(keys: &[&str]) -> StoreChanges {
    let keys = keys.iter().map(|text| (key(text), Some(key(text)))).collect();
    StoreChanges { keys, ..StoreChanges::default() }
}

fn range(start: &str, end: Option<&str>) -> KeyRange {
    KeyRange { start: key(start), end: end.map(key) }
}

fn removes(ranges: &[KeyRange]) -> StoreChanges {
    StoreChanges { removed_ranges: ranges.to_vec(), ..StoreChanges::default() }
}

fn scan_keys(view: &dyn StoreView, scan: &ScanRange) -> Vec<String> {
    let pairs = view.scan(scan).unwrap();
    pairs.into_iter().map(|(key, _)| String::from_utf8(key.to_vec()).unwrap()).collect()
}

fn all_keys(state: &GroupState) -> Vec<String> {
    scan_keys(&*state.view().unwrap(), &ScanRange::everything())
}

fn state(disk: &Disk) -> Arc<GroupState> {
    disk.open().state(G, R).unwrap()
}
