//! Limits each end user to a share of the users' budget of idempotency keys.
//!
//! A share is relative to the free part of the budget. It therefore leaves room for others even if several users fill
//! theirs, or a limit is lowered. Each record says whether it counts toward a share, so the totals follow from the
//! records wherever they move.

use super::{
    IdempotencyKeys,
    record::{Expiry, user_hash},
    rows::Place,
};
use crate::{
    ports::{GroupLimits, HostFault, Outcome},
    tables::{RetentionRefusal, RowKind, TableWriter, damaged, writer::stored_bytes},
};
use bytes::{Buf, Bytes};
use quorate_proto::entry::KeyedCommand;

// Replicas must agree on these numbers.
/// New keys count toward shares once users occupy `1 / COUNTED_DIVISOR` of a limit. Until then, shares cost no
/// reads or writes.
const COUNTED_DIVISOR: u64 = 16;
/// A share is `1 / SHARE_DIVISOR` of the free budget. A lone user thus gets three eighths of the whole, which leaves
/// room even if two such ranges merge.
const SHARE_DIVISOR: u64 = 2;
/// The last outcome may exceed a share, so it is limited to `1 / OUTCOME_DIVISOR` of `idempotency_bytes_max`.
const OUTCOME_DIVISOR: u64 = 4;

/// The totals of the keys that count toward one user's share. A user without such keys has no row.
#[derive(Clone, Copy, Default)]
pub(in crate::tables) struct ShareUsage {
    pub(in crate::tables) keys: u64,
    pub(in crate::tables) bytes: u64,
}

impl ShareUsage {
    const VALUE_BYTES: usize = 16;

    fn encode(self) -> Bytes {
        [self.keys.to_le_bytes(), self.bytes.to_le_bytes()].concat().into()
    }

    fn decode(mut value: &[u8]) -> Result<Self, HostFault> {
        (value.len() == Self::VALUE_BYTES)
            .then(|| Self { keys: value.get_u64_le(), bytes: value.get_u64_le() })
            .filter(|usage| usage.keys > 0)
            .ok_or_else(|| damaged("a user's share is malformed"))
    }
}

/// Refuses an outcome with which one command of a user could fill the budget.
pub(crate) fn refuse_large_outcome(
    command: &KeyedCommand,
    outcome: &Outcome,
    limits: &GroupLimits,
) -> Option<RetentionRefusal> {
    let (Outcome::Reply(content) | Outcome::Rejection(content)) = outcome else { return None };
    let (bytes, bytes_max) = (content.len() as u64, limits.idempotency_bytes_max / OUTCOME_DIVISOR);
    (command.has_user_share && bytes > bytes_max)
        .then_some(RetentionRefusal::UserOutcomeTooLarge { bytes, bytes_max })
}

impl IdempotencyKeys {
    /// Returns whether any key counts toward a user's share, which nodes before level 18 cannot read.
    #[must_use]
    pub fn has_shares(&self) -> bool {
        match &self.place {
            Place::Memory(rows) => rows.range(RowKind::UserShare.key(&[])..).next().is_some(),
            Place::Disk(disk) => disk.shares > 0,
        }
    }

    /// Returns whether the key of a new command counts toward its user's share.
    pub(super) fn counts_toward_share(&self, command: &KeyedCommand, limits: &GroupLimits) -> bool {
        command.has_user_share
            && (self.user_count >= limits.idempotency_keys_max / COUNTED_DIVISOR
                || self.user_bytes >= limits.idempotency_bytes_max / COUNTED_DIVISOR)
    }

    /// Refuses a new key if its user's share is full. The budget must not be full.
    pub(super) fn refuse_by_share(
        &self,
        command: &KeyedCommand,
        limits: &GroupLimits,
        writer: &mut TableWriter,
    ) -> Result<Option<RetentionRefusal>, HostFault> {
        let share = |limit: u64, used| limit.saturating_sub(used).div_ceil(SHARE_DIVISOR);
        let fills_share = |keys, bytes| {
            keys >= share(limits.idempotency_keys_max, self.user_count)
                || bytes >= share(limits.idempotency_bytes_max, self.user_bytes)
        };
        // No user has more than all users together, which usually saves the read.
        if !command.has_user_share || !fills_share(self.user_count, self.user_bytes) {
            return Ok(None);
        }
        let Some(user) = user_hash(command) else { return Ok(None) };
        let ShareUsage { keys, bytes } = self.share_usage(&RowKind::UserShare.key(user.as_ref()), writer)?;
        Ok(fills_share(keys, bytes).then_some(RetentionRefusal::UserShareFull { keys, bytes }))
    }

    fn share_usage(&self, key: &Bytes, writer: &mut TableWriter) -> Result<ShareUsage, HostFault> {
        self.row(key, writer)?.map_or(Ok(ShareUsage::default()), |value| ShareUsage::decode(&value))
    }

    /// Adds a record to its user's share or subtracts it, if it counts toward one.
    pub(super) fn update_share(
        &mut self,
        expiry: &Expiry,
        operation: fn(u64, u64) -> Option<u64>,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        let Some((key, part)) = expiry.share() else { return Ok(()) };
        let update =
            |total, part| operation(total, part).ok_or_else(|| damaged("a user's share is miscounted"));
        let before = self.share_usage(&key, writer)?;
        let after =
            ShareUsage { keys: update(before.keys, part.keys)?, bytes: update(before.bytes, part.bytes)? };
        match (&mut self.place, (after.keys > 0).then(|| after.encode())) {
            (Place::Memory(rows), Some(value)) => rows.insert_mut(key, value),
            (Place::Memory(rows), None) => drop(rows.remove_mut(&key)),
            (Place::Disk(disk), value) => {
                if before.keys == 0 || after.keys == 0 {
                    disk.shares = update(disk.shares, 1)?;
                    disk.stored_bytes =
                        update(disk.stored_bytes, stored_bytes(&key, ShareUsage::VALUE_BYTES))?;
                }
                writer.write(&key, value)?;
            }
        }
        Ok(())
    }

    /// Adds a record that is loaded into memory to its user's share, if it counts toward one.
    pub(super) fn load_share(&mut self, expiry: &Expiry) -> Result<(), HostFault> {
        if let (Place::Memory(rows), Some((key, part))) = (&mut self.place, expiry.share()) {
            let before =
                rows.get(&key).map_or(Ok(ShareUsage::default()), |value| ShareUsage::decode(value))?;
            let after = ShareUsage { keys: before.keys + part.keys, bytes: before.bytes + part.bytes };
            rows.insert_mut(key, after.encode());
        }
        Ok(())
    }

    /// Counts the imported row of a share that goes to disk, and returns its totals.
    pub(in crate::tables) fn count_share_row(
        &mut self,
        key: &[u8],
        value: &[u8],
    ) -> Result<ShareUsage, HostFault> {
        if let Place::Disk(disk) = &mut self.place {
            disk.shares += 1;
            disk.stored_bytes += stored_bytes(key, value.len());
        }
        ShareUsage::decode(value)
    }
}
