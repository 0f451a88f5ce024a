//! Replicates whether a group has exhausted its storage quota. A full group accepts only commands that do not
//! grow its state. The flag goes through the log, so that all replicas refuse the same commands.
//!
//! A group can store many megabytes between two [passes](crate::quotas::QuotaEnforcer). So a leader adds the growth of
//! each entry to its tenant's meter, and marks its group as soon as that exceeds the quota.

use super::{ApplyEffect, effect::Effects, running::RunningReplica};
use crate::quotas::can_be_full;
use quorate_consensus::{GroupInput, Now};
use quorate_replica::{EntryBody, Order, StoredSize};
use quorate_types::Level;
use std::{mem, time::Duration};

/// The time after which a leader repeats a mark that has not been applied.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

pub(super) struct Fullness {
    /// The size of the state when its growth was last metered.
    metered_bytes: u64,
    repeat_at: Duration,
}

impl Fullness {
    pub(super) fn new(size: StoredSize) -> Self {
        Self { metered_bytes: size.total_bytes(), repeat_at: Duration::ZERO }
    }
}

impl<W> RunningReplica<W> {
    pub(super) fn meter_growth(&mut self) {
        let bytes = self.replica.stored_size().total_bytes();
        let before = mem::replace(&mut self.fullness.metered_bytes, bytes);
        if bytes != before && self.lifecycle.is_leader() {
            self.limiter.meter().replace_stored_bytes(before, bytes);
        }
    }

    /// Marks the group if its tenant is over its quota, or renews a mark from before the finalization.
    pub(super) fn enforce_storage_quota(&mut self, now: Now, effects: &mut Effects<W>) {
        let is_due = match self.replica.applied().full {
            Some(full) => !full.covers_messages,
            None => {
                self.limiter.meter().exceeds_storage()
                    && can_be_full(self.replica.kind(), self.snapshots.policy.level)
            }
        };
        if is_due && self.lifecycle.is_leader() && self.fullness.repeat_at <= now.monotonic {
            self.fullness.repeat_at = now.monotonic + REPEAT_INTERVAL;
            self.propose_fullness(true, effects);
        }
    }

    /// On the leader, proposes an `Order` that sets or clears the group's full flag, unless the flag is already
    /// correct.
    pub(super) fn propose_fullness(&self, is_full: bool, effects: &mut Effects<W>) {
        let covers_messages = self.snapshots.policy.level >= Level::RELEASE_0_5;
        let order = match (is_full, self.replica.applied().full) {
            _ if !self.lifecycle.is_leader() => return,
            (false, None) => return,
            (false, Some(_)) => Order::Room,
            (true, Some(full)) if full.covers_messages || !covers_messages => return,
            (true, _) => {
                let size = self.replica.stored_size();
                let bytes = if size.follows_entries { size.total_bytes() } else { size.projected_bytes() };
                Order::Full { bytes, covers_messages }
            }
        };
        effects
            .push(ApplyEffect::NotifyRaft(GroupInput::ProposeEntry(EntryBody::Order { time_ms: 0, order })));
    }
}
