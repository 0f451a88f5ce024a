//! Moves whole queues between ranges, with their messages, receipts and deadlines.

use crate::{
    Queue,
    keys::{self, DEAD, MESSAGE, READY},
    queues::Queues,
    record::Message,
};
use quorate_guest::{Context, Release, SnapshotReader, Store, StoreResharding};
use std::io;

impl StoreResharding for Queue {
    fn release(&self, context: &Context, store: &mut Store, release: &mut Release) -> io::Result<Vec<u8>> {
        named_slices::release(context, store, release, keys::QUEUE[0], |mover, name| {
            mover.move_key(&keys::queue(name))?;
            mover.move_prefix(&keys::all(READY, name), |_| None)?;
            mover.move_prefix(&keys::all(DEAD, name), |_| None)?;
            mover.move_prefix(&keys::all(MESSAGE, name), |pair| {
                let hidden = Message::read(&pair.value).filter(|message| message.back_ms > 0)?;
                Some(keys::back(hidden.back_ms, name, keys::number(&pair.key)))
            })
        })
    }

    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        let mut earliest_ms = u64::MAX;
        store.adopt_pairs(slice, |_, pair| {
            earliest_ms =
                keys::read_back(&pair.key).map_or(earliest_ms, |(at_ms, ..)| at_ms.min(earliest_ms));
        })?;
        let mut queues = Queues::new(context, store);
        queues.adopted(earliest_ms);
        queues.finish();
        Ok(())
    }
}
