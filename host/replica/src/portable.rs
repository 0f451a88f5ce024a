//! The form in which a state leaves a cluster: an encoded header, and plain pairs or a memory machine's snapshot.
//!
//! Archives store these bytes, so every later release must read them.

use crate::ports::{AppliedPoint, HostFault, SnapshotHeader, SnapshotTail};
pub use crate::store_snapshot::pairs::{PairFramer, PairReader};
use bytes::Bytes;
use prost::Message;
use quorate_types::{MachineKind, PluginDigest};

#[derive(Clone, PartialEq, Message)]
struct PortableHeader {
    #[prost(bytes = "vec", tag = "1")]
    point: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    sessions: Bytes,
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

/// Encodes a snapshot header, including its sessions.
#[must_use]
pub fn encode_header(header: &SnapshotHeader) -> Bytes {
    let message = PortableHeader {
        point: header.point.encode(),
        sessions: header.point.sessions.encode(),
        is_store: header.kind == MachineKind::Store,
        plugin: header.plugin.as_bytes().to_vec(),
        state_version: header.state_version,
        saved_point: header.tail.as_ref().map(|tail| tail.saved.encode()),
        saved_bytes: header.tail.as_ref().map_or(0, |tail| tail.saved_bytes),
    };
    message.encode_to_vec().into()
}

/// Decodes the result of [`encode_header`].
///
/// # Errors
/// If the bytes are not a valid header.
pub fn decode_header(bytes: Bytes) -> Result<SnapshotHeader, HostFault> {
    const DECODING: &str = "decoding a snapshot header";
    let message = PortableHeader::decode(bytes).map_err(|error| HostFault::damage(DECODING, error))?;
    let mut point = AppliedPoint::decode(&message.point)?;
    point.sessions.decode(message.sessions)?;
    let saved = message.saved_point.as_deref().map(AppliedPoint::decode).transpose()?;
    if saved.as_ref().is_some_and(|saved| message.is_store || saved.index >= point.index) {
        return Err(HostFault::because("a snapshot header describes an impossible tail"));
    }
    Ok(SnapshotHeader {
        point,
        kind: if message.is_store { MachineKind::Store } else { MachineKind::Memory },
        plugin: PluginDigest::try_from(&message.plugin[..])
            .map_err(|error| HostFault::damage(DECODING, error))?,
        state_version: message.state_version,
        tail: saved.map(|saved| Box::new(SnapshotTail { saved, saved_bytes: message.saved_bytes })),
    })
}
