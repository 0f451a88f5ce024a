//! Stores idempotency keys, each with the first outcome of its command, until they expire.

use super::{CachedReply, RetentionRefusal, RowKind, TableRows, damaged};
use crate::ports::{GroupLimits, HostFault};
use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::{KeyedCommand, Routing};
use quorate_types::{Bounds, Partitioning};
use ring::digest::{SHA256, digest};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::iter;

/// The approximate memory that a record needs in addition to its key and outcome. Replicas must agree on it.
const RECORD_OVERHEAD_BYTES: u64 = 256;
/// The maximum number of expired keys that one entry removes. It bounds the latency of the first entry after
/// an idle period. Later entries remove the rest.
const EXPIRED_PER_ENTRY_MAX: usize = 1_024;
/// The row key prefix of every record whose command has no routing key.
const UNROUTED_PREFIX: [u8; 4] = [0; 4];
/// The first byte of a routed record's location: `AT_POSITION` if it is at or just before a key position, or
/// `LAST` if it is above all positions.
const AT_POSITION: u8 = 0;
const LAST: u8 = 1;
/// Keys that use more than `1 / CROWDED_DIVISOR` of a limit count as crowded: merging two such ranges could
/// leave too little capacity for new keys.
const CROWDED_DIVISOR: u64 = 4;

/// The idempotency keys of a group. A key is never removed before it expires.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdempotencyKeys {
    /// The records, keyed by their row key.
    records: RedBlackTreeMapSync<Bytes, Record>,
    by_expiry: RedBlackTreeSetSync<(u64, Bytes)>,
    bytes: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Record {
    /// The expiry time. It is fixed at the key's first use, so that lowering the group's retention does not
    /// affect retries in flight.
    expires_ms: u64,
    command_sha256: Vec<u8>,
    cached: CachedReply,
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
        RECORD_OVERHEAD_BYTES + key.len() as u64 + self.cached.bytes()
    }

    fn encode(&self) -> Bytes {
        let (expires_ms, command_sha256) = (self.expires_ms, self.command_sha256.clone());
        RecordRow { expires_ms, command_sha256, kept: self.cached.encode() }.encode_to_vec().into()
    }
}

fn row((key, record): (&Bytes, &Record)) -> (Bytes, Bytes) {
    (key.clone(), record.encode())
}

/// The row key of a command without a routing key.
fn unrouted_key(command: &KeyedCommand) -> Bytes {
    RowKind::IdempotencyKey.key(&[&UNROUTED_PREFIX, command.key.as_str().as_bytes()].concat())
}

/// Returns the row key of a command's record. Records with a routing key are sorted by its location, so that
/// the records of a slice are adjacent.
fn row_key(command: &KeyedCommand, partitioning: Partitioning) -> Bytes {
    let Some(route) = command.routing.route() else { return unrouted_key(command) };
    let location = partitioning.locate(route);
    let mut suffix =
        if location.is_last() { vec![LAST] } else { sort_key(&location.position(), route.before) };
    suffix.extend_from_slice(command.key.as_str().as_bytes());
    RowKind::RoutedKey.key(&suffix)
}

/// Encodes a location so that its order survives any suffix: zero bytes are escaped, and a zero starts the terminator.
fn sort_key(position: &[u8], before: bool) -> Vec<u8> {
    let escaped = position.iter().flat_map(|&byte| iter::once(byte).chain((byte == 0).then_some(u8::MAX)));
    iter::once(AT_POSITION).chain(escaped).chain([0, u8::from(!before)]).collect()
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

    /// Returns the number and the size of the keys that have not expired at `time_ms`. An idle group keeps
    /// its expired keys.
    #[must_use]
    pub fn unexpired(&self, time_ms: u64) -> (u64, u64) {
        let expired = self.by_expiry.iter().take_while(|(expires_ms, _)| *expires_ms < time_ms);
        let sizes = expired.filter_map(|(_, key)| Some(self.records.get(key)?.bytes(key)));
        sizes.fold((self.count(), self.bytes), |(count, bytes), size| (count - 1, bytes - size))
    }

    /// If the keys take more than a quarter of a limit, returns the log time at which the last one expires.
    /// Otherwise returns 0.
    #[must_use]
    pub fn crowded_until_ms(&self, limits: &GroupLimits) -> u64 {
        let is_crowded = self.count() > limits.idempotency_keys_max / CROWDED_DIVISOR
            || self.bytes > limits.idempotency_bytes_max / CROWDED_DIVISOR;
        if is_crowded { self.by_expiry.last().map_or(0, |(expires_ms, _)| *expires_ms) } else { 0 }
    }

    /// Returns whether any outcome is restricted to its caller, which nodes before level 13 would ignore.
    #[must_use]
    pub fn has_owners(&self) -> bool {
        self.records.values().any(|record| record.cached.owner.is_some())
    }

    /// Returns whether any record has a routing key, which nodes before level 16 cannot read.
    #[must_use]
    pub fn has_routes(&self) -> bool {
        self.records.range(RowKind::RoutedKey.key(&[])..).next().is_some()
    }

    /// Returns the first outcome of a repeated command, or `None` if the plugin must run it.
    pub(crate) fn begin(
        &mut self,
        command: &KeyedCommand,
        partitioning: Partitioning,
        time_ms: u64,
        limits: &GroupLimits,
        rows: &mut TableRows,
    ) -> Result<Option<CachedReply>, RetentionRefusal> {
        let key = row_key(command, partitioning);
        let live = |key: &Bytes| self.records.get(key).filter(|record| time_ms <= record.expires_ms);
        let cached_reply = |record: &Record| {
            let is_same = record.command_sha256 == digest(&SHA256, &command.bytes).as_ref()
                && record.cached.is_visible_to(command.caller.as_ref());
            is_same.then(|| record.cached.clone())
        };
        if let Some(record) = live(&key) {
            return cached_reply(record).map(Some).ok_or(RetentionRefusal::KeyReused);
        }
        // The first attempt may have had no routing key, because the group was not sharded yet.
        match command.routing.route().and_then(|_| live(&unrouted_key(command))).map(cached_reply) {
            Some(Some(cached)) => return Ok(Some(cached)),
            // The key was used for a different command. Nodes before level 17 run the command anyway, so it
            // is refused only with `RetainedKey` routing, which they never write.
            Some(None) if matches!(command.routing, Routing::RetainedKey(_)) => {
                return Err(RetentionRefusal::KeyReused);
            }
            _ => {}
        }
        self.remove(key, rows);
        while self.count() >= limits.idempotency_keys_max || self.bytes >= limits.idempotency_bytes_max {
            if !self.expire_one(time_ms, rows) {
                return Err(RetentionRefusal::KeysFull { keys: self.count(), bytes: self.bytes });
            }
        }
        Ok(None)
    }

    /// Records the plugin's outcome.
    pub(crate) fn record(
        &mut self,
        command: &KeyedCommand,
        partitioning: Partitioning,
        cached: CachedReply,
        limits: &GroupLimits,
        rows: &mut TableRows,
    ) {
        // Unrelated callers can choose the same key, so the command is compared by SHA-256 rather than by the
        // short checksum that sessions use.
        let command_sha256 = digest(&SHA256, &command.bytes).as_ref().to_vec();
        let expires_ms = cached.position.time_ms.saturating_add(limits.idempotency_retention_ms);
        let (key, record) = (row_key(command, partitioning), Record { expires_ms, command_sha256, cached });
        rows.set((key.clone(), record.encode()));
        self.insert(key, record);
    }

    /// Removes the records whose routing keys are within `bounds`, which are not empty, and returns their rows.
    pub(crate) fn take_within(&mut self, bounds: &Bounds, rows: &mut TableRows) -> Vec<(Bytes, Bytes)> {
        let first_at = |position: &Bytes| RowKind::RoutedKey.key(&sort_key(position, false));
        let end = bounds.end.as_ref().map_or_else(|| RowKind::RoutedKey.key(&[LAST + 1]), first_at);
        let taken: Vec<_> = self.records.range(first_at(&bounds.start)..end).map(row).collect();
        for (key, _) in &taken {
            self.remove(key.clone(), rows);
        }
        taken
    }

    pub(super) fn unrouted_rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.records.range(..RowKind::RoutedKey.key(&[])).map(row)
    }

    /// Adds the records of another range. Of two records for one key, the one that expires later stays.
    pub(super) fn merge(&mut self, other: &Self, rows: &mut TableRows) {
        for (key, record) in &other.records {
            if self.records.get(key).is_none_or(|own| own.expires_ms < record.expires_ms) {
                self.remove(key.clone(), rows);
                rows.set(row((key, record)));
                self.insert(key.clone(), record.clone());
            }
        }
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
        self.records.iter().map(row)
    }

    pub(super) fn load_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let key = Bytes::copy_from_slice(key);
        let RecordRow { expires_ms, command_sha256, kept } = RecordRow::decode(value).map_err(damaged)?;
        if self.records.contains_key(&key) || command_sha256.len() != SHA256.output_len() {
            return Err(damaged("an idempotency key is duplicated or malformed"));
        }
        self.insert(key, Record { expires_ms, command_sha256, cached: CachedReply::decode(&kept)? });
        Ok(())
    }
}
