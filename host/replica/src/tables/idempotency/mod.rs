//! Stores idempotency keys, each with the first outcome of its command, until they expire.

mod moving;
mod record;
mod rows;
mod shares;

pub(super) use record::sort_key;

pub(super) use rows::DiskKeys;
pub(super) use shares::ShareUsage;
pub(crate) use shares::refuse_large_outcome;

use super::{CachedReply, RetentionRefusal, RowKind, TableWriter};
use crate::ports::{GroupLimits, HostFault};
use quorate_proto::entry::{KeyedCommand, Routing};
use quorate_types::Partitioning;
use record::{Expiry, Record, command_sha256, record_key, unrouted_key, user};
use rows::{Place, expiries, records};

/// The maximum number of expired keys that one entry removes. It bounds the latency of the first entry after
/// an idle period. Later entries remove the rest.
const EXPIRED_PER_ENTRY_MAX: usize = 1_024;
/// The maximum number of expired keys on disk that one new key removes to make room. After a limit was lowered,
/// millions can be in excess, and new keys are refused until later entries have removed them.
const EXPIRED_PER_NEW_KEY_MAX: usize = 16;
/// Keys that use more than `1 / CROWDED_DIVISOR` of a limit count as crowded: merging two such ranges could
/// leave too little capacity for new keys.
const CROWDED_DIVISOR: u64 = 4;

/// The idempotency keys of a group. A key is never removed before it expires.
///
/// The group's limits apply to two budgets separately: the keys of all end users, and all other keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IdempotencyKeys {
    count: u64,
    bytes: u64,
    /// The parts of `count` and `bytes` that belong to end users.
    pub(super) user_count: u64,
    pub(super) user_bytes: u64,
    place: Place,
}

/// The decision on a command with an idempotency key.
pub(crate) enum KeyDecision {
    /// The key is new, so the plugin must run the command.
    Apply,
    /// The command is a repeat, and this is its first outcome.
    Duplicate(CachedReply),
    Refused(RetentionRefusal),
}

impl IdempotencyKeys {
    /// The number of keys.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The size of the keys and their outcomes, as `idempotency_bytes_max` counts it.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// The number and the size of the keys in the end users' budget, or in the other one.
    fn usage(&self, of_users: bool) -> (u64, u64) {
        if of_users {
            (self.user_count, self.user_bytes)
        } else {
            (self.count.saturating_sub(self.user_count), self.bytes.saturating_sub(self.user_bytes))
        }
    }

    /// The highest number and the highest size of the keys in either budget, to compare with the limits.
    #[must_use]
    pub fn highest_usage(&self) -> (u64, u64) {
        highest([false, true].map(|of_users| self.usage(of_users)))
    }

    /// Returns whether any key belongs to an end user, which nodes before level 17 would count differently.
    #[must_use]
    pub fn has_users(&self) -> bool {
        self.user_count > 0
    }

    /// The size that the keys on disk add to the store's pairs, or 0 if they are in memory.
    pub(super) fn stored_bytes(&self) -> u64 {
        self.disk().map_or(0, |disk| disk.stored_bytes)
    }

    /// Returns an empty table in the same place, for a copy of the group that omits the keys.
    #[must_use]
    pub fn emptied(&self) -> Self {
        if self.is_on_disk() { Self::on_disk(0, 0, DiskKeys::default()) } else { Self::default() }
    }

    /// Like [`highest_usage`](Self::highest_usage), without the keys that have expired at `time_ms`, which an idle
    /// group keeps. For keys on disk, this is an estimate that assumes evenly spread expiry times.
    #[must_use]
    pub fn unexpired(&self, time_ms: u64) -> (u64, u64) {
        match &self.place {
            Place::Memory(rows) => {
                let mut budgets = [false, true].map(|of_users| self.usage(of_users));
                for expired in expiries(rows).take_while(|expiry| expiry.expires_ms < time_ms) {
                    let (count, bytes) = &mut budgets[usize::from(expired.is_from_user())];
                    *count -= 1;
                    *bytes -= expired.bytes;
                }
                highest(budgets)
            }
            Place::Disk(disk) => {
                let until_last = |from_ms| (u128::from(disk.last_expiry_ms) + 1).saturating_sub(from_ms);
                let all_ms = until_last(disk.first_expiry_ms.into()).max(1);
                let left_ms = until_last(time_ms.into()).min(all_ms);
                let part = |total| u64::try_from(u128::from(total) * left_ms / all_ms).unwrap_or(total);
                let (count, bytes) = self.highest_usage();
                (part(count), part(bytes))
            }
        }
    }

    /// If the keys take more than a quarter of a limit, returns the log time at which the last one expires.
    /// Otherwise returns 0.
    #[must_use]
    pub fn crowded_until_ms(&self, limits: &GroupLimits) -> u64 {
        let (count, bytes) = self.highest_usage();
        let is_crowded = count > limits.idempotency_keys_max / CROWDED_DIVISOR
            || bytes > limits.idempotency_bytes_max / CROWDED_DIVISOR;
        match &self.place {
            _ if !is_crowded => 0,
            Place::Memory(rows) => expiries(rows).next_back().map_or(0, |last| last.expires_ms),
            Place::Disk(disk) => disk.last_expiry_ms,
        }
    }

    /// Returns whether any outcome may be restricted to its caller, which nodes before level 13 would ignore.
    #[must_use]
    pub fn has_owners(&self) -> bool {
        match &self.place {
            Place::Memory(rows) => records(rows)
                .any(|(_, value)| Record::decode(value).is_ok_and(|record| record.cached.owner.is_some())),
            Place::Disk(disk) => disk.has_owners,
        }
    }

    /// Returns whether any record has a routing key, which nodes before level 16 cannot read.
    #[must_use]
    pub fn has_routes(&self) -> bool {
        match &self.place {
            Place::Memory(rows) => {
                rows.range(RowKind::RoutedKey.key(&[])..RowKind::RoutedKey.end()).next().is_some()
            }
            Place::Disk(disk) => self.bytes > disk.unrouted_bytes,
        }
    }

    /// Prepares to [`begin`](Self::begin) these commands. It affects only their cost.
    pub(crate) fn prefetch<'a>(
        &self,
        commands: impl Iterator<Item = &'a KeyedCommand>,
        partitioning: Partitioning,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        if !self.is_on_disk() {
            return Ok(());
        }
        writer.prefetch(commands.map(|command| record_key(command, partitioning)))
    }

    /// Looks up a command's key, and makes room for it if it is new.
    pub(crate) fn begin(
        &mut self,
        command: &KeyedCommand,
        partitioning: Partitioning,
        time_ms: u64,
        limits: &GroupLimits,
        writer: &mut TableWriter,
    ) -> Result<KeyDecision, HostFault> {
        let is_same = |record: &Record| {
            record.command_sha256 == command_sha256(command)
                && record.cached.is_visible_to(command.caller.as_ref())
        };
        let reused = KeyDecision::Refused(RetentionRefusal::KeyReused);
        let expired = match self.get(&record_key(command, partitioning), writer)? {
            Some((record, _)) if time_ms <= record.expires_ms => {
                return Ok(if is_same(&record) { KeyDecision::Duplicate(record.cached) } else { reused });
            }
            found => found.map(|(_, expiry)| expiry),
        };
        // The first attempt may have had no routing key, because the group was not sharded yet.
        if command.routing.route().is_some()
            && self.disk().is_none_or(|disk| disk.unrouted_bytes > 0)
            && let Some((record, _)) = self.get(&unrouted_key(command), writer)?
            && time_ms <= record.expires_ms
        {
            if is_same(&record) {
                return Ok(KeyDecision::Duplicate(record.cached));
            }
            // The key was used for a different command. Nodes before level 17 run the command anyway, so it
            // is refused only with `RetainedKey` routing, which they never write.
            if matches!(command.routing, Routing::RetainedKey(_)) {
                return Ok(reused);
            }
        }
        if let Some(expired) = expired {
            self.remove(&expired, writer)?;
        }
        let mut removable = 0..if self.is_on_disk() { EXPIRED_PER_NEW_KEY_MAX } else { usize::MAX };
        loop {
            let (keys, bytes) = self.usage(user(command).is_some());
            let refusal = if keys < limits.idempotency_keys_max && bytes < limits.idempotency_bytes_max {
                self.refuse_by_share(command, limits, writer)?
            } else {
                Some(RetentionRefusal::KeysFull { keys, bytes })
            };
            let Some(refusal) = refusal else { return Ok(KeyDecision::Apply) };
            if removable.next().is_none() || self.remove_expired(time_ms, 1, writer)? == 0 {
                return Ok(KeyDecision::Refused(refusal));
            }
        }
    }

    /// Records the plugin's outcome.
    pub(crate) fn record(
        &mut self,
        command: &KeyedCommand,
        partitioning: Partitioning,
        cached: CachedReply,
        limits: &GroupLimits,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        let command_sha256 = command_sha256(command);
        let retention_ms =
            user(command).map_or(limits.idempotency_retention_ms, |_| limits.user_idempotency_retention_ms);
        let expires_ms = cached.position.time_ms.saturating_add(retention_ms);
        let is_in_share = self.counts_toward_share(command, limits);
        let record = Record { expires_ms, command_sha256, cached, is_in_share };
        self.insert(record_key(command, partitioning), &record, writer)
    }

    /// Removes a bounded number of expired keys.
    pub(crate) fn expire(&mut self, time_ms: u64, writer: &mut TableWriter) -> Result<(), HostFault> {
        self.remove_expired(time_ms, EXPIRED_PER_ENTRY_MAX, writer).map(drop)
    }

    /// Returns a time before which no key expires, or `None` if there are no keys.
    pub(super) fn next_expiry_ms(&self) -> Option<u64> {
        match &self.place {
            _ if self.count == 0 => None,
            Place::Memory(rows) => expiries(rows).next().map(|first| first.expires_ms),
            Place::Disk(disk) => Some(disk.first_expiry_ms),
        }
    }

    /// Removes up to `count_max` expired keys, oldest first. Returns their number, which is 0 only if there are none.
    fn remove_expired(
        &mut self,
        time_ms: u64,
        count_max: usize,
        writer: &mut TableWriter,
    ) -> Result<usize, HostFault> {
        let Some(first_ms) = self.next_expiry_ms().filter(|first_ms| *first_ms < time_ms) else {
            return Ok(0);
        };
        let mut rest = Expiry::first_key_at(time_ms);
        let expired = self.scan((&Expiry::first_key_at(first_ms), &rest), count_max, writer)?;
        for (key, value) in &expired {
            self.remove(&Expiry::decode(key, value)?, writer)?;
        }
        if let Place::Disk(disk) = &mut self.place {
            rest = expired.last().map_or(rest, |(last, _)| last.clone());
            if let Some((key, value)) = writer.scan((&rest, &RowKind::Expiry.end()), 1, false)?.first() {
                disk.first_expiry_ms = Expiry::decode(key, value)?.expires_ms;
            }
        }
        Ok(expired.len())
    }
}

fn highest([(count, bytes), (user_count, user_bytes)]: [(u64, u64); 2]) -> (u64, u64) {
    (count.max(user_count), bytes.max(user_bytes))
}
