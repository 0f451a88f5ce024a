//! The format in which a state is exported from a cluster: an encoded header, followed by plain pairs or a
//! memory machine's snapshot.
//!
//! Archives store these bytes, so every later release must read them.

pub use crate::store_snapshot::pairs::{PairFramer, PairReader};
use crate::{
    ports::{AppliedPoint, GroupLimits, HostFault, SnapshotHeader, SnapshotTail},
    tables::{EventStream, IMPORTED_MESSAGE_BYTES_MAX, Tables},
};
use bytes::Bytes;
use prost::{
    Message,
    encoding::{WireType, encode_key, encode_varint},
};
use quorate_types::{MachineKind, POSITION_BYTES_MAX, PluginDigest};

/// The field number of `PortableHeader::tables`.
const TABLES_TAG: u32 = 2;
/// An upper bound for the bytes that one event or idempotency key occupies besides its content.
const ITEM_OVERHEAD_BYTES_MAX: u64 = 1 << 10;
/// An upper bound for the encoded consumers and the start of the stream, which no limit counts.
const CONSUMERS_BYTES_MAX: u64 = 8 << 10;
/// An upper bound for the routing key in an idempotency record. Escaping can double its length.
const ROUTE_BYTES_MAX: u64 = 2 * POSITION_BYTES_MAX as u64;

#[derive(Clone, PartialEq, Message)]
struct PortableHeader {
    #[prost(bytes = "vec", tag = "1")]
    point: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    tables: Bytes,
    #[prost(bool, tag = "3")]
    is_store: bool,
    #[prost(bytes = "vec", tag = "4")]
    plugin: Vec<u8>,
    #[prost(uint32, tag = "5")]
    state_version: u32,
    #[prost(bytes = "vec", optional, tag = "6")]
    saved_point: Option<Vec<u8>>,
    #[prost(uint64, tag = "7")]
    saved_bytes: u64,
}

/// Encodes a snapshot header, as two parts to concatenate. The second has the tables, which are too large to copy again.
#[must_use]
pub fn encode_header(header: &SnapshotHeader) -> [Bytes; 2] {
    let message = PortableHeader {
        point: header.point.encode(),
        tables: Bytes::new(),
        is_store: header.kind == MachineKind::Store,
        plugin: header.plugin.as_bytes().to_vec(),
        state_version: header.state_version,
        saved_point: header.tail.as_ref().map(|tail| tail.saved.encode()),
        saved_bytes: header.tail.as_ref().map_or(0, |tail| tail.saved_bytes),
    };
    let (mut fields, tables) = (message.encode_to_vec(), header.point.tables.encode());
    encode_key(TABLES_TAG, WireType::LengthDelimited, &mut fields);
    encode_varint(tables.len() as u64, &mut fields);
    [fields.into(), tables]
}

/// Decodes the concatenated result of [`encode_header`].
///
/// # Errors
/// If the bytes are not a valid header.
pub fn decode_header(bytes: Bytes) -> Result<SnapshotHeader, HostFault> {
    const DECODING: &str = "decoding a snapshot header";
    let message = PortableHeader::decode(bytes).map_err(|error| HostFault::corruption(DECODING, error))?;
    let mut point = AppliedPoint::decode(&message.point)?;
    point.tables.decode(message.tables)?;
    let saved = message.saved_point.as_deref().map(AppliedPoint::decode).transpose()?;
    if saved.as_ref().is_some_and(|saved| message.is_store || saved.index >= point.index) {
        return Err(HostFault::from_message("a snapshot header describes an impossible tail"));
    }
    Ok(SnapshotHeader {
        point,
        kind: if message.is_store { MachineKind::Store } else { MachineKind::Memory },
        plugin: PluginDigest::try_from(&message.plugin[..])
            .map_err(|error| HostFault::corruption(DECODING, error))?,
        state_version: message.state_version,
        tail: saved.map(|saved| Box::new(SnapshotTail { saved, saved_bytes: message.saved_bytes })),
    })
}

/// Returns the limits that imported events and idempotency keys exceed, each with the lowest value that
/// admits them. Reads every event that is in memory.
#[must_use]
pub fn exceeded_limits(tables: &Tables, limits: &GroupLimits) -> Vec<(&'static str, u64)> {
    let largest_event = tables.events.as_ref().map_or(0, EventStream::largest_event_in_memory);
    let events_bytes = tables.events.as_ref().map_or(0, EventStream::bytes);
    let route_bytes = if tables.keys.has_routes() { ROUTE_BYTES_MAX } else { 0 };
    let has_keys = tables.events.as_ref().is_some_and(EventStream::has_keys);
    // Each page of the last command repeats its routing key.
    let key_bytes = if has_keys { limits.events_per_command_max * ROUTE_BYTES_MAX } else { 0 };
    let (idempotency_keys, idempotency_bytes) = tables.keys.highest_usage();
    let mut needed = vec![
        ("event_bytes_max", largest_event),
        ("event_retention_bytes_max", events_bytes.saturating_sub(last_events_bytes_max(limits) + key_bytes)),
        ("idempotency_keys_max", idempotency_keys),
        ("idempotency_bytes_max", idempotency_bytes.saturating_sub(last_key_bytes_max(limits) + route_bytes)),
    ];
    needed.retain(|(name, value)| limits.get(name) < Some(*value));
    needed
}

/// Returns an upper bound for the size of [`Tables::export`], provided that the tables exceed no limit.
#[must_use]
pub fn tables_bytes_max(limits: &GroupLimits) -> u64 {
    let events = limits.event_retention_bytes_max + last_events_bytes_max(limits) + CONSUMERS_BYTES_MAX;
    let event_keys = limits.events_per_command_max * ROUTE_BYTES_MAX;
    // End users have a second budget of the same size.
    let keys = 2 * (limits.idempotency_bytes_max + last_key_bytes_max(limits) + ROUTE_BYTES_MAX);
    events + event_keys + keys + IMPORTED_MESSAGE_BYTES_MAX
}

/// Returns the number of bytes by which the last command's events may exceed the size limit in a running
/// group.
fn last_events_bytes_max(limits: &GroupLimits) -> u64 {
    limits.events_per_command_max * (limits.event_bytes_max + ITEM_OVERHEAD_BYTES_MAX)
}

/// Returns the number of bytes by which the last idempotency key and its outcome may exceed the size limit in
/// a running group.
fn last_key_bytes_max(limits: &GroupLimits) -> u64 {
    limits.reply_bytes_max + ITEM_OVERHEAD_BYTES_MAX
}
