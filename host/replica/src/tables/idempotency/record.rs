//! The two rows of an idempotency key: its record, and its entry in the index by expiry time.

use super::ShareUsage;
use crate::{
    ports::HostFault,
    tables::{CachedReply, PREFIX, RowKind, damaged, writer::stored_bytes},
};
use bytes::{Buf, Bytes};
use prost::Message;
use quorate_proto::entry::KeyedCommand;
use quorate_types::{Caller, Partitioning};
use ring::digest::{Digest, SHA256, SHA256_OUTPUT_LEN, digest};
use std::iter;

/// The approximate memory that a record needs in addition to its key and outcome. Replicas must agree on it.
pub(super) const RECORD_OVERHEAD_BYTES: u64 = 256;
/// The row key prefix of every record whose command has no routing key.
const UNROUTED_PREFIX: [u8; 4] = [0; 4];
/// The first byte of a routed record's location: `AT_POSITION` if it is at or just before a key position, or
/// `LAST` if it is above all positions.
const AT_POSITION: u8 = 0;
const LAST: u8 = 1;
/// The last byte of the row key of an end user's record. Other row keys end in printable ASCII.
const USER_MARKER: u8 = 0xff;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tables) struct Record {
    /// The expiry time. It is fixed at the key's first use, so that lowering the group's retention does not
    /// affect retries in flight.
    pub(super) expires_ms: u64,
    pub(super) command_sha256: [u8; SHA256_OUTPUT_LEN],
    pub(super) cached: CachedReply,
    /// Whether the key counts toward its user's share.
    pub(super) is_in_share: bool,
}

#[derive(Clone, PartialEq, Message)]
struct RecordRow {
    #[prost(uint64, tag = "1")]
    expires_ms: u64,
    #[prost(bytes = "vec", tag = "2")]
    command_sha256: Vec<u8>,
    #[prost(bytes = "bytes", tag = "3")]
    kept: Bytes,
    #[prost(bool, tag = "4")]
    is_in_share: bool,
}

impl Record {
    pub(super) fn encode(&self) -> Bytes {
        let (expires_ms, command_sha256) = (self.expires_ms, self.command_sha256.to_vec());
        RecordRow { expires_ms, command_sha256, kept: self.cached.encode(), is_in_share: self.is_in_share }
            .encode_to_vec()
            .into()
    }

    pub(in crate::tables) fn decode(value: &[u8]) -> Result<Self, HostFault> {
        let RecordRow { expires_ms, command_sha256, kept, is_in_share } =
            RecordRow::decode(value).map_err(damaged)?;
        let command_sha256 =
            command_sha256.try_into().map_err(|_| damaged("an idempotency key is malformed"))?;
        Ok(Self { expires_ms, command_sha256, cached: CachedReply::decode(&kept)?, is_in_share })
    }
}

/// A record's entry in the index by expiry time. It has the record's sizes, so that removing an expired key
/// needs no random read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::tables) struct Expiry {
    pub(super) expires_ms: u64,
    /// The record's row key.
    pub(super) key: Bytes,
    /// The record's size, as `idempotency_bytes_max` counts it.
    pub(super) bytes: u64,
    /// The length of the record's row value.
    value_bytes: u32,
    is_in_share: bool,
}

impl Expiry {
    const SIZES_BYTES: usize = 8;
    /// Follows the sizes if the key counts toward a share.
    const SHARE_MARKER: &[u8] = &[1];

    pub(in crate::tables) fn new(key: Bytes, record: &Record, value: &[u8]) -> Self {
        let bytes = RECORD_OVERHEAD_BYTES + key.len() as u64 + record.cached.bytes();
        let value_bytes = u32::try_from(value.len()).unwrap_or(u32::MAX);
        Self { expires_ms: record.expires_ms, key, bytes, value_bytes, is_in_share: record.is_in_share }
    }

    /// Returns the lowest row key of the entries that expire at `time_ms` or later.
    pub(super) fn first_key_at(time_ms: u64) -> Bytes {
        RowKind::Expiry.key(&time_ms.to_be_bytes())
    }

    pub(in crate::tables) fn row_key(&self) -> Bytes {
        let kind = [RowKind::Expiry as u8];
        [&PREFIX[..], &kind, &self.expires_ms.to_be_bytes(), &self.key[PREFIX.len()..]].concat().into()
    }

    pub(in crate::tables) fn row_value(&self) -> Bytes {
        let bytes = u32::try_from(self.bytes).unwrap_or(u32::MAX);
        [&bytes.to_le_bytes()[..], &self.value_bytes.to_le_bytes(), self.marker()].concat().into()
    }

    fn marker(&self) -> &'static [u8] {
        if self.is_in_share { Self::SHARE_MARKER } else { &[] }
    }

    pub(super) fn decode(key: &[u8], mut value: &[u8]) -> Result<Self, HostFault> {
        let is_in_share = value.get(Self::SIZES_BYTES..) == Some(Self::SHARE_MARKER);
        match RowKind::split(key).and_then(|(_, suffix)| suffix.split_first_chunk()) {
            Some((time, key)) if is_in_share || value.len() == Self::SIZES_BYTES => Ok(Self {
                expires_ms: u64::from_be_bytes(*time),
                key: [&PREFIX, key].concat().into(),
                bytes: value.get_u32_le().into(),
                value_bytes: value.get_u32_le(),
                is_in_share,
            }),
            _ => Err(damaged("the expiry time of an idempotency key is malformed")),
        }
    }

    pub(super) fn is_from_user(&self) -> bool {
        self.key.ends_with(&[USER_MARKER])
    }

    /// If the record counts toward a share, returns the share's row key and the record's part in it.
    pub(in crate::tables) fn share(&self) -> Option<(Bytes, ShareUsage)> {
        let key = self.key.strip_suffix(&[USER_MARKER]).filter(|_| self.is_in_share)?;
        let user = key.last_chunk::<SHA256_OUTPUT_LEN>()?;
        Some((RowKind::UserShare.key(user), ShareUsage { keys: 1, bytes: self.bytes }))
    }

    pub(super) fn is_unrouted(&self) -> bool {
        self.key.get(PREFIX.len()) == Some(&(RowKind::IdempotencyKey as u8))
    }

    /// Returns the size that both rows add to a snapshot if they are on disk.
    pub(super) fn stored_bytes(&self) -> u64 {
        let entry_bytes = 1 + size_of::<u64>() + Self::SIZES_BYTES + self.marker().len();
        stored_bytes(&self.key, self.value_bytes as usize) + stored_bytes(&self.key, entry_bytes)
    }
}

/// Unrelated callers can choose the same key, so commands are compared by SHA-256 rather than by the short
/// checksum that sessions use.
pub(super) fn command_sha256(command: &KeyedCommand) -> [u8; SHA256_OUTPUT_LEN] {
    let mut hash = [0; SHA256_OUTPUT_LEN];
    hash.copy_from_slice(digest(&SHA256, &command.bytes).as_ref());
    hash
}

/// Returns the end user who submitted the command, if any.
pub(super) fn user(command: &KeyedCommand) -> Option<&Caller> {
    command.caller.as_ref().filter(|caller| caller.is_user())
}

pub(super) fn user_hash(command: &KeyedCommand) -> Option<Digest> {
    user(command).map(|user| digest(&SHA256, user.name().as_bytes()))
}

/// Returns the end of a row key, which makes an end user's key their own. It is empty for other callers.
fn user_suffix(command: &KeyedCommand) -> Vec<u8> {
    user_hash(command).map_or_else(Vec::new, |hash| [hash.as_ref(), &[USER_MARKER]].concat())
}

/// The row key of a command without a routing key.
pub(super) fn unrouted_key(command: &KeyedCommand) -> Bytes {
    let kind = [RowKind::IdempotencyKey as u8];
    [&PREFIX[..], &kind, &UNROUTED_PREFIX, command.key.as_str().as_bytes(), &user_suffix(command)]
        .concat()
        .into()
}

/// Returns the row key of a command's record. Records with a routing key are sorted by its location, so that
/// the records of a slice are adjacent.
pub(super) fn record_key(command: &KeyedCommand, partitioning: Partitioning) -> Bytes {
    let Some(route) = command.routing.route() else { return unrouted_key(command) };
    let location = partitioning.locate(route);
    let mut suffix =
        if location.is_last() { vec![LAST] } else { sort_key(&location.position(), route.before) };
    suffix.extend_from_slice(command.key.as_str().as_bytes());
    suffix.extend(user_suffix(command));
    RowKind::RoutedKey.key(&suffix)
}

/// Returns the lowest row key of the records at or above `position`. `None` is above all records.
pub(super) fn first_key_at(position: Option<&Bytes>) -> Bytes {
    RowKind::RoutedKey.key(&position.map_or_else(|| vec![LAST + 1], |position| sort_key(position, false)))
}

/// Encodes a location so that its order survives any suffix: zero bytes are escaped, and a zero starts the terminator.
pub(in crate::tables) fn sort_key(position: &[u8], before: bool) -> Vec<u8> {
    let escaped = position.iter().flat_map(|&byte| iter::once(byte).chain((byte == 0).then_some(u8::MAX)));
    iter::once(AT_POSITION).chain(escaped).chain([0, u8::from(!before)]).collect()
}

/// Returns the lowest position that is above a routed record, or `None` if the record is above all positions.
pub(super) fn position_above(key: &[u8]) -> Option<Bytes> {
    let mut escaped = RowKind::split(key)?.1.strip_prefix(&[AT_POSITION])?.iter();
    let mut position = Vec::new();
    loop {
        match escaped.next()? {
            0 => match escaped.next()? {
                &u8::MAX => position.push(0),
                // The record is just before the position.
                0 => return Some(position.into()),
                _ => return Some([&position[..], &[0]].concat().into()),
            },
            byte => position.push(*byte),
        }
    }
}
