//! Idempotency keys: the first outcome of each keyed command, until it expires.

use super::{
    GroupLimits, HostFault, Kept, Outcome, RetentionRefusal, TableRows,
    tables::{RowKind, damaged, put_part},
};
use bytes::{BufMut, Bytes};
use prost::Message;
use quorate_proto::entry::KeyedCommand;
use quorate_types::{Caller, Position};
use ring::digest::{SHA256, digest};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

/// The approximate memory that a record needs in addition to its key and outcome. Replicas must agree on it.
const RECORD_OVERHEAD_BYTES: u64 = 256;
/// Bounds the latency of the first entry after an idle period. Later entries remove the rest.
const EXPIRED_PER_ENTRY_MAX: usize = 1_024;

/// The idempotency keys of a group. A key is never removed before it expires.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdempotencyKeys {
    /// By row key.
    records: RedBlackTreeMapSync<Bytes, Record>,
    by_expiry: RedBlackTreeSetSync<(u64, Bytes)>,
    bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    /// Fixed at the first use, so that lowering the group's retention does not affect retries in flight.
    expires_ms: u64,
    command_sha256: Vec<u8>,
    kept: Kept,
}

#[derive(Clone, PartialEq, Message)]
struct RecordRow {
    #[prost(uint64, tag = "1")]
    expires_ms: u64,
    #[prost(bytes = "vec", tag = "2")]
    command_sha256: Vec<u8>,
    #[prost(bytes = "bytes", tag = "3")]
    kept: Bytes,
}

impl Record {
    fn bytes(&self, key: &[u8]) -> u64 {
        RECORD_OVERHEAD_BYTES + key.len() as u64 + self.kept.bytes()
    }

    fn encode(&self) -> Bytes {
        let (expires_ms, command_sha256) = (self.expires_ms, self.command_sha256.clone());
        RecordRow { expires_ms, command_sha256, kept: self.kept.encode() }.encode_to_vec().into()
    }
}

/// The routing key comes first, so that the records of one part of the state are adjacent.
fn row_key(command: &KeyedCommand) -> Bytes {
    let mut suffix = Vec::new();
    put_part(&mut suffix, &command.routing_key);
    suffix.put_slice(command.key.as_str().as_bytes());
    RowKind::IdempotencyKey.key(&suffix)
}

impl IdempotencyKeys {
    /// The number of keys.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.records.size() as u64
    }

    /// The size of the keys and their outcomes, as `idempotency_bytes_max` counts it.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether any outcome is restricted to its caller, which nodes before level 13 would ignore.
    #[must_use]
    pub fn has_owners(&self) -> bool {
        self.records.values().any(|record| record.kept.owner.is_some())
    }

    /// Returns the first outcome of a repeated command, or none if the plugin is to run it.
    pub(crate) fn begin(
        &mut self,
        command: &KeyedCommand,
        time_ms: u64,
        limits: &GroupLimits,
        rows: &mut TableRows,
    ) -> Result<Option<Kept>, RetentionRefusal> {
        let key = row_key(command);
        if let Some(record) = self.records.get(&key).filter(|record| time_ms <= record.expires_ms) {
            let is_same = record.command_sha256 == digest(&SHA256, &command.bytes).as_ref()
                && record.kept.is_visible_to(command.caller.as_ref());
            return if is_same { Ok(Some(record.kept.clone())) } else { Err(RetentionRefusal::KeyReused) };
        }
        self.remove(key, rows);
        while self.count() >= limits.idempotency_keys_max || self.bytes >= limits.idempotency_bytes_max {
            if !self.expire_one(time_ms, rows) {
                return Err(RetentionRefusal::KeysFull { keys: self.count(), bytes: self.bytes });
            }
        }
        Ok(None)
    }

    /// Records the plugin's outcome. A command that the host refused does not use up its key.
    pub(crate) fn record(
        &mut self,
        command: &KeyedCommand,
        owner: Option<&Caller>,
        position: Position,
        outcome: &Outcome,
        limits: &GroupLimits,
        rows: &mut TableRows,
    ) {
        // Unrelated callers can choose the same key, so SHA-256 replaces the short fingerprint of sessions.
        let Some(kept) = Kept::of(position, 0, outcome) else { return };
        let command_sha256 = digest(&SHA256, &command.bytes).as_ref().to_vec();
        let expires_ms = position.time_ms.saturating_add(limits.idempotency_retention_ms);
        let (key, record) =
            (row_key(command), Record { expires_ms, command_sha256, kept: kept.owned_by(owner) });
        rows.set((key.clone(), record.encode()));
        self.insert(key, record);
    }

    /// Removes a bounded number of expired keys.
    pub(crate) fn expire(&mut self, time_ms: u64, rows: &mut TableRows) {
        for _ in 0..EXPIRED_PER_ENTRY_MAX {
            if !self.expire_one(time_ms, rows) {
                return;
            }
        }
    }

    pub(super) fn next_expiry_ms(&self) -> Option<u64> {
        self.by_expiry.first().map(|(expires_ms, _)| *expires_ms)
    }

    fn expire_one(&mut self, time_ms: u64, rows: &mut TableRows) -> bool {
        let expired = self.by_expiry.first().filter(|(expires_ms, _)| *expires_ms < time_ms);
        let Some((_, key)) = expired.cloned() else { return false };
        self.remove(key, rows);
        true
    }

    fn insert(&mut self, key: Bytes, record: Record) {
        self.bytes += record.bytes(&key);
        self.by_expiry.insert_mut((record.expires_ms, key.clone()));
        self.records.insert_mut(key, record);
    }

    fn remove(&mut self, key: Bytes, rows: &mut TableRows) {
        let Some(record) = self.records.get(&key) else { return };
        self.bytes -= record.bytes(&key);
        self.by_expiry.remove_mut(&(record.expires_ms, key.clone()));
        self.records.remove_mut(&key);
        rows.remove(key);
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.records.iter().map(|(key, record)| (key.clone(), record.encode()))
    }

    pub(super) fn load_row(&mut self, suffix: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let key = RowKind::IdempotencyKey.key(suffix);
        let RecordRow { expires_ms, command_sha256, kept } = RecordRow::decode(value).map_err(damaged)?;
        if self.records.contains_key(&key) || command_sha256.len() != SHA256.output_len() {
            return Err(damaged("an idempotency key is duplicated or malformed"));
        }
        self.insert(key, Record { expires_ms, command_sha256, kept: Kept::decode(&kept)? });
        Ok(())
    }
}
