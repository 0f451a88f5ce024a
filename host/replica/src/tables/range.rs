//! The range that an applied point describes, and the rows of the host's tables that move with a slice.

use super::{IdempotencyKeys, RowKind, TableRows, Tables, damaged, put_part, take_part};
use crate::ports::{AppliedPoint, HostFault};
use bytes::Bytes;
use quorate_proto::entry::{ConsumerChange, ConsumerCommand, SlicePart};
use quorate_types::{Bounds, ConsumerName};

impl AppliedPoint {
    /// Returns whether this is a range that was recovered from quorum loss after its bounds were set. It may
    /// have lost an entry that released a slice, so it serves nothing until [`SetBounds`](crate::SetBounds)
    /// aligns its bounds with those of its neighbors.
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        self.range.as_ref().is_some_and(|range| range.epoch < self.configuration.epoch)
    }

    /// Returns the part of the outgoing slice that starts at `offset`, without copying it. Returns `None` if
    /// no slice is outgoing, or if the slice ends before `offset`.
    #[must_use]
    pub fn outgoing_part(&self, offset: u64) -> Option<SlicePart> {
        let slice = self.range.as_ref()?.outgoing.clone().filter(|slice| offset <= slice.bytes)?;
        Some(SlicePart { slice, offset, data: self.tables.outgoing.part_at(usize::try_from(offset).ok()?) })
    }
}

/// The rows of the host's tables that move with a slice.
#[derive(Default)]
pub(crate) struct MovedRows {
    keys: IdempotencyKeys,
    consumers: Vec<ConsumerName>,
}

impl MovedRows {
    /// Removes the idempotency records within `bounds`, and appends them to `data`.
    ///
    /// The first slice also carries copies of the rows that belong to no position: the consumers, and the records of
    /// commands without a routing key, whose retries may have one.
    pub(crate) fn release(
        tables: &mut Tables,
        bounds: &Bounds,
        is_first: bool,
        data: &mut Vec<u8>,
        rows: &mut TableRows,
    ) {
        let mut moved = tables.keys.take_within(bounds, rows);
        if is_first {
            moved.extend(tables.keys.unrouted_rows());
            let consumers = tables.events.iter().flat_map(super::EventStream::consumers);
            moved
                .extend(consumers.map(|consumer| {
                    (RowKind::Consumer.key(consumer.name.as_str().as_bytes()), Bytes::new())
                }));
        }
        for (key, value) in moved {
            put_part(data, &key);
            put_part(data, &value);
        }
    }

    /// Decodes the output of [`release`](Self::release).
    pub(crate) fn decode(mut data: Bytes) -> Result<Self, HostFault> {
        let mut moved = Self::default();
        while !data.is_empty() {
            let row = take_part(&mut data).zip(take_part(&mut data));
            let (key, value) = row.ok_or_else(|| damaged("a slice is truncated"))?;
            match RowKind::split(&key) {
                Some((RowKind::IdempotencyKey | RowKind::RoutedKey, _)) => {
                    moved.keys.load_row(&key, &value)?;
                }
                Some((RowKind::Consumer, name)) => {
                    moved.consumers.push(String::from_utf8_lossy(name).parse().map_err(damaged)?);
                }
                _ => return Err(damaged("a slice contains an unknown row")),
            }
        }
        Ok(moved)
    }

    /// Adds the rows, even beyond the group's limits. Only a new range adopts the consumers, because an
    /// existing range may have just deleted them.
    pub(crate) fn adopt(self, tables: &mut Tables, is_new: bool, rows: &mut TableRows) {
        tables.keys.merge(&self.keys, rows);
        let Some(events) = tables.events.as_mut().filter(|_| is_new) else { return };
        for name in self.consumers {
            let create = ConsumerCommand { name, change: ConsumerChange::Create { from_oldest: true } };
            // This fails only if clients have already replaced the consumer, up to the limit that both ranges share.
            let _ = events.change_consumer(&create, rows);
        }
    }
}
