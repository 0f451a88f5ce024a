//! The range that an applied point describes, and the rows of the host's tables that move with a slice.

use super::{IdempotencyKeys, Messages, RowKind, TableWriter, Tables, damaged, put_part, take_part};
use crate::ports::{AppliedPoint, HostFault};
use bytes::Bytes;
use quorate_proto::entry::{ConsumerChange, ConsumerCommand, SlicePart};
use quorate_types::{Bounds, ConsumerName, Partitioning};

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
    messages: Messages,
    consumers: Vec<ConsumerName>,
    /// Whether the source keeps its idempotency keys on disk.
    is_from_disk: bool,
}

impl MovedRows {
    /// Removes the idempotency records and messages within `bounds`, and appends them to `data`.
    ///
    /// The first slice also carries copies of the rows that belong to no position: the consumers, and the records of
    /// commands without a routing key, whose retries may have one.
    pub(crate) fn release(
        tables: &mut Tables,
        partitioning: Partitioning,
        bounds: &Bounds,
        is_first: bool,
        data: &mut Vec<u8>,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        let mut append = |key: &[u8], value: &[u8]| {
            put_part(data, key);
            put_part(data, value);
        };
        tables.keys.take_within(bounds, writer, &mut append)?;
        if is_first {
            tables.keys.visit_unrouted(writer, &mut append)?;
            for consumer in tables.events.iter().flat_map(super::EventStream::consumers) {
                append(&RowKind::Consumer.key(consumer.name.as_str().as_bytes()), &[]);
            }
        }
        if tables.is_on_disk() {
            append(&RowKind::OnDisk.key(&[]), &[]);
        }
        let messages = tables.messages.split_off(partitioning, bounds, &mut writer.rows);
        messages.rows().for_each(|(key, value)| append(&key, &value));
        Ok(())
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
                Some((RowKind::OnDisk, _)) => moved.is_from_disk = true,
                Some((kind, _)) if kind.is_for_messages() => moved.messages.load_row(kind, &key, &value)?,
                _ => return Err(damaged("a slice contains an unknown row")),
            }
        }
        Ok(moved)
    }

    /// Whether the target must be ready for more keys than fit into memory, whatever its own limits are.
    pub(crate) fn is_from_disk(&self) -> bool {
        self.is_from_disk
    }

    /// Adds the rows, even beyond the group's limits. Only a new range adopts the consumers, because an
    /// existing range may have just deleted them.
    pub(crate) fn adopt(
        self,
        tables: &mut Tables,
        is_new: bool,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        tables.keys.merge(&self.keys, writer)?;
        tables.messages.merge(&self.messages, &mut writer.rows);
        let Some(events) = tables.events.as_mut().filter(|_| is_new) else { return Ok(()) };
        for name in self.consumers {
            let create = ConsumerCommand { name, change: ConsumerChange::Create { from_oldest: true } };
            // This is refused only if clients have already replaced the consumer, up to the limit that both ranges share.
            events.change_consumer(&create, writer)?;
        }
        Ok(())
    }
}
