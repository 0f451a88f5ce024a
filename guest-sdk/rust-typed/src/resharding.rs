//! Moves the rows, index entries and scheduled calls of whole routing keys between ranges.

use crate::{
    Machine, Plugin,
    index::build,
    layout::{DUE_INDEX, ROUTED},
    raw::{Bounds, Context, Release, SnapshotReader, Store, StoreResharding},
    scheduler,
};
use std::io;

/// A plugin that has a method with a routing key.
#[doc(hidden)]
pub trait Routed: Plugin {}

impl<P: Routed> StoreResharding for Machine<P> {
    fn release(&self, context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        if has_stray_keys(store, &context.bounds()) {
            return Err(io::Error::other(
                "the store has untyped keys or rows of other ranges; remove them in a migration",
            ));
        }
        let border = store.release_pairs(&[ROUTED], release, |store, pair| {
            if let Some((_, index_key)) = scheduler::index_entry(pair) {
                store.delete(index_key);
            }
        })?;
        build::release(store, P::INDEXES, &mut release.slice)?;
        Ok(border)
    }

    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        store.adopt_pairs(slice, |store, pair| {
            if let Some((due_ms, index_key)) = scheduler::index_entry(pair) {
                store.put(index_key, []);
                scheduler::dispatch_by(context, store, due_ms.max(context.time_ms()));
            }
        })?;
        build::adopt(context, store, P::INDEXES, slice)
    }
}

/// Whether the store has pairs that no slice would include, and that a merge would therefore lose.
fn has_stray_keys(store: &Store, bounds: &Bounds) -> bool {
    let any = |start: &[u8], end: Option<&[u8]>| store.range(start, end).page(1).next().is_some();
    any(b"", Some(&ROUTED.key(&bounds.start)))
        || bounds.end.as_ref().is_some_and(|end| any(&ROUTED.key(end), Some(DUE_INDEX)))
        || any(b"\xff", None)
}
