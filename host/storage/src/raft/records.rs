//! Encodes and decodes the records of the Raft database and of log segments.

use super::keys;
use crate::record::{HEADER_BYTES, header, seal, unseal};
use bytes::Bytes;
use prost::Message;
use quorate_consensus::{Configuration, HardState, LogEntry, LogPoint};
use quorate_proto::storage::v1::{HardStateRecord, PluginRecord, ReplicaRecord};
use quorate_types::{GroupId, PluginDigest, ReplicaId};

const TERM_BYTES: usize = 8;
const ENTRY_HEADER_BYTES: usize = HEADER_BYTES + TERM_BYTES;

/// A replica's stored metadata, apart from its log entries and hard state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ReplicaMetadata {
    pub(super) replica: ReplicaId,
    pub(super) truncated: LogPoint,
    pub(super) configuration: Configuration,
    pub(super) plugin: Option<PluginDigest>,
}

impl ReplicaMetadata {
    pub(super) fn to_record(&self, group: GroupId) -> ReplicaRecord {
        ReplicaRecord {
            group: group.0,
            replica: self.replica.0,
            truncated_index: self.truncated.index,
            truncated_term: self.truncated.term,
            configuration: Some((&self.configuration).into()),
            plugin: self.plugin.map_or_default(|digest| Bytes::copy_from_slice(digest.as_bytes())),
            // This field has never been used.
            description: Bytes::new(),
        }
    }

    pub(super) fn from_record(message: ReplicaRecord) -> Result<Self, String> {
        let plugin = match message.plugin.as_ref() {
            [] => None,
            digest => Some(PluginDigest::try_from(digest).map_err(|error| error.to_string())?),
        };
        Ok(Self {
            replica: ReplicaId(message.replica),
            truncated: LogPoint { index: message.truncated_index, term: message.truncated_term },
            configuration: Configuration::try_from(message.configuration.unwrap_or_default())
                .map_err(|error| error.to_string())?,
            plugin,
        })
    }
}

pub(super) fn hard_state_record(HardState { term, vote, commit }: HardState) -> HardStateRecord {
    HardStateRecord { term, vote: vote.map(|vote| vote.0), commit }
}

pub(super) fn hard_state_from_record(HardStateRecord { term, vote, commit }: HardStateRecord) -> HardState {
    HardState { term, vote: vote.map(ReplicaId), commit }
}

/// Returns the header of an entry's record: the envelope header and the term, which precede the data. The
/// checksum covers the term, the data and the key (group and index).
pub(super) fn entry_header(group: GroupId, entry: &LogEntry) -> [u8; ENTRY_HEADER_BYTES] {
    let (term, mut bytes) = (entry.term.to_le_bytes(), [0; ENTRY_HEADER_BYTES]);
    bytes[..HEADER_BYTES].copy_from_slice(&header(&keys::entry(group, entry.index), &[&term, &entry.data]));
    bytes[HEADER_BYTES..].copy_from_slice(&term);
    bytes
}

pub(super) fn entry_record_bytes(entry: &LogEntry) -> usize {
    ENTRY_HEADER_BYTES + entry.data.len()
}

pub(super) fn seal_entry(group: GroupId, entry: &LogEntry) -> Vec<u8> {
    [&entry_header(group, entry)[..], &entry.data].concat()
}

/// Validates and decodes an entry's record. The entry's data shares the record's memory.
pub(super) fn unseal_entry(key: &[u8], index: u64, record: &Bytes) -> Result<LogEntry, String> {
    let payload = unseal(key, record)?;
    let Some((term, data)) = payload.split_first_chunk::<TERM_BYTES>() else {
        return Err(format!("an entry of {} bytes is too short", payload.len()));
    };
    Ok(LogEntry { index, term: u64::from_le_bytes(*term), data: record.slice_ref(data) })
}

pub(super) fn seal_plugin(digest: PluginDigest, bytes: u64) -> (Vec<u8>, Vec<u8>) {
    let key = keys::plugin(digest);
    let record = seal_message(&key, &PluginRecord { bytes });
    (key, record)
}

pub(super) fn unseal_plugin(key: &[u8], record: &[u8]) -> Result<u64, String> {
    unseal_message(key, record).map(|PluginRecord { bytes }| bytes)
}

pub(super) fn seal_purged_segment(segment: u64) -> Vec<u8> {
    seal_message(keys::LAST_PURGED_SEGMENT, &segment)
}

pub(super) fn unseal_purged_segment(record: &[u8]) -> Result<u64, String> {
    unseal_message(keys::LAST_PURGED_SEGMENT, record)
}

pub(super) fn seal_message(key: &[u8], message: &impl Message) -> Vec<u8> {
    seal(key, &[&message.encode_to_vec()])
}

pub(super) fn unseal_message<M: Message + Default>(key: &[u8], record: &[u8]) -> Result<M, String> {
    M::decode(unseal(key, record)?).map_err(|error| format!("a record cannot be read: {error}"))
}
