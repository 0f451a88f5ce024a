//! Moves values, sequences and deadlines between ranges. Each range keeps its own leader history.

use crate::{expiry, keys, layout};
use quorate_guest::{Context, KeySpace, Release, SnapshotReader, Store};
use std::io;

const KEY_SPACES: [KeySpace; 3] =
    [KeySpace::flat(&[keys::ENTRY]), KeySpace::flat(&[keys::SEQUENCE]), KeySpace::flat(&[keys::DEADLINE])];

pub(crate) fn release(context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
    require_positions(context, store)?;
    let border = store.release_pairs(&KEY_SPACES, release, |store, pair| {
        if let Some(index_key) = keys::deadline_index_for(pair) {
            store.delete(index_key);
        }
    })?;
    // Earlier versions accepted keys of other ranges. No slice includes them, and an emptied range is deleted.
    if border == context.bounds().start && !layout::is_empty(store) {
        return Err(io::Error::other("the range holds keys of other ranges; copy its keys to a new group"));
    }
    Ok(border)
}

pub(crate) fn adopt(context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
    require_positions(context, store)?;
    let mut earliest_ms = u64::MAX;
    store.adopt_pairs(slice, |store, pair| {
        if let Some(index_key) = keys::deadline_index_for(pair) {
            store.put(index_key, []);
            earliest_ms = earliest_ms.min(keys::decode_u64(&pair.value));
        }
    })?;
    if earliest_ms != u64::MAX {
        expiry::wake_at(context, store, earliest_ms);
    }
    Ok(())
}

fn require_positions(context: &Context, store: &mut Store) -> io::Result<()> {
    if context.is_hashed() && !layout::claim_positions(store) {
        return Err(io::Error::other(
            "this hashed range was filled by a version of kv without resharding; copy its keys to a new group",
        ));
    }
    Ok(())
}
