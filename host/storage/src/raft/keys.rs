//! The column families and keys of the Raft database. Integers are big-endian, so that keys sort numerically.

use quorate_types::{GroupId, PluginDigest, ReplicaId};

/// The column family of log entries, keyed by group and index.
pub(super) const LOG_FAMILY: &str = "log";
/// The column family of metadata records, keyed by a tag byte and an ID.
pub(super) const RECORDS_FAMILY: &str = "default";
/// The column family of plugin files, keyed by digest.
pub(super) const PLUGINS_FAMILY: &str = "plugins";

/// The tags, which are the first byte of a record's key.
pub(super) const REPLICA_TAG: u8 = b'R';
const HARD_STATE_TAG: u8 = b'H';
const TOMBSTONE_TAG: u8 = b'T';
/// The tag of a plugin record's key.
pub(super) const PLUGIN_TAG: u8 = b'P';

/// The key that stores the number of the last log segment that was purged (freed after its live data moved
/// into the database).
pub(super) const LAST_PURGED_SEGMENT: &[u8] = b"S";

const ENTRY_KEY_BYTES: usize = 16;

pub(super) fn entry(group: GroupId, index: u64) -> [u8; ENTRY_KEY_BYTES] {
    let mut key = [0; ENTRY_KEY_BYTES];
    key[..8].copy_from_slice(&group.0.to_be_bytes());
    key[8..].copy_from_slice(&index.to_be_bytes());
    key
}

/// Extracts the index from an entry key of this group.
pub(super) fn entry_index(group: GroupId, key: &[u8]) -> Option<u64> {
    let index = key.strip_prefix(&group.0.to_be_bytes())?;
    index.try_into().ok().map(u64::from_be_bytes)
}

pub(super) fn replica(group: GroupId) -> Vec<u8> {
    tagged(REPLICA_TAG, &group.0.to_be_bytes())
}

/// Extracts the group from a replica record's key.
pub(super) fn replica_group(key: &[u8]) -> Option<GroupId> {
    let group = key.strip_prefix(&[REPLICA_TAG])?;
    group.try_into().ok().map(u64::from_be_bytes).map(GroupId)
}

pub(super) fn hard_state(group: GroupId) -> Vec<u8> {
    tagged(HARD_STATE_TAG, &group.0.to_be_bytes())
}

pub(super) fn tombstone(group: GroupId, replica: ReplicaId) -> Vec<u8> {
    tagged(TOMBSTONE_TAG, &[group.0.to_be_bytes(), replica.0.to_be_bytes()].concat())
}

pub(super) fn plugin(digest: PluginDigest) -> Vec<u8> {
    tagged(PLUGIN_TAG, digest.as_bytes())
}

/// Extracts the digest from a plugin record's key.
pub(super) fn plugin_digest(key: &[u8]) -> Option<PluginDigest> {
    key.strip_prefix(&[PLUGIN_TAG])?.try_into().ok()
}

fn tagged(tag: u8, id: &[u8]) -> Vec<u8> {
    let mut key = Vec::with_capacity(1 + id.len());
    key.push(tag);
    key.extend_from_slice(id);
    key
}
