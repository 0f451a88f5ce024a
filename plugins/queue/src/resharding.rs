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
            mover.move_prefix(&keys::message_prefix(READY, name), |_| None)?;
            mover.move_prefix(&keys::message_prefix(DEAD, name), |_| None)?;
            mover.move_prefix(&keys::message_prefix(MESSAGE, name), |pair| {
                let hidden = Message::decode(&pair.value).filter(|message| message.visible_at_ms > 0)?;
                Some(keys::deadline(hidden.visible_at_ms, name, keys::decode_u64(&pair.key)))
            })
        })
    }

    fn adopt(&self, context: &Context, store: &mut Store, slice: &mut SnapshotReader) -> io::Result<()> {
        let mut earliest_ms = u64::MAX;
        store.adopt_pairs(slice, |_, pair| {
            earliest_ms =
                keys::parse_deadline(&pair.key).map_or(earliest_ms, |(at_ms, ..)| at_ms.min(earliest_ms));
        })?;
        let mut queues = Queues::new(context, store);
        queues.on_slice_adopted(earliest_ms);
        queues.finish();
        Ok(())
    }
}
