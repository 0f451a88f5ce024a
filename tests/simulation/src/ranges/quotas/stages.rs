//! Takes the tenant through each of its limits once the faults have ended, and checks how soon the cluster reacts.

use super::{BLOBS, GROUP, SPLIT_BYTES, TENANT, blob_key, workload::quotas};
use crate::{
    checks::Invariant::{self, Available, RangesFollowSizes, RatesLimited, StorageLimited},
    cluster::Simulation,
    ranges::stages::{CheckResult, require},
};
use quorate_catalog::{Quotas, ShardedGroup};
use quorate_replica::ports::AppliedPoint;
use quorate_types::{GroupId, PlacementMode};
use std::{collections::BTreeSet, time::Duration};

/// The time for work that has no tighter bound.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The time in which all nodes apply new settings, and exchange their usage.
const SETTLING_TIME: Duration = Duration::from_secs(3);
/// The time in which all ranges follow their tenant's usage: one pass to report it, and five to confirm it.
const MARKING_TIME_MAX: Duration = Duration::from_secs(7);
/// At this size, the blobs need three ranges.
const BLOB_BYTES: u64 = 4_000;

/// What timers may store in a small range that is full.
const RESERVE_BYTES: u64 = 1 << 20;
/// The size above which a range with a small split threshold is throttled.
const THROTTLE_BYTES: u64 = 4 << 20;
/// What a timer stores each time on its way to those sizes.
const STEP_BYTES: u64 = 400 << 10;
/// The time in which such a timer would store about 8 MiB.
const STORM_TIME: Duration = Duration::from_secs(6);
/// About an eighth of what the timers of all blobs would use.
const COMMANDS_PER_SECOND: u64 = 5;
const RATE_WINDOW: Duration = Duration::from_secs(10);

/// Whether the driver may be backing off, as after it tried to split a range with one large blob.
fn has_failed(sharded: &ShardedGroup, range: GroupId) -> bool {
    let last = sharded.finished.iter().rfind(|finished| finished.resharding.involves(range));
    last.is_some_and(|finished| finished.failure.is_some())
}

impl Simulation {
    pub(crate) fn finish_quotas(&mut self) {
        self.end_faults();
        let stages = [
            Self::split_large_ranges,
            Self::limit_storage,
            Self::limit_timers,
            Self::merge_small_ranges,
            Self::outgrow_driver,
        ];
        if let Err((invariant, detail)) = stages.into_iter().try_for_each(|stage| stage(self)) {
            self.checks.violate(invariant, format!("{detail}; the sizes are {:?}", self.ranges.quotas.bytes));
        }
    }

    fn split_large_ranges(&mut self) -> CheckResult {
        self.configure_tenant(PlacementMode::Act, &Quotas::default())?;
        self.apply_to_blobs(Available, 0..BLOBS, "resize 0")?;
        self.await_ranges(Available, TIMEOUT, "has messages", |point| {
            point.tables.messages.outbox.is_empty()
                && point.range.as_ref().is_none_or(|range| range.outgoing.is_none())
        })?;
        self.apply_to_blobs(Available, 0..BLOBS, &format!("resize {BLOB_BYTES}"))?;
        self.await_driver("split", |this, sharded| {
            sharded
                .owners()
                .find(|range| this.range_bytes(*range) > SPLIT_BYTES && !has_failed(sharded, *range))
        })
    }

    fn limit_storage(&mut self) -> CheckResult {
        self.configure_tenant(PlacementMode::Advise, &Quotas::default())?;
        let quota_bytes = self.tenant_bytes() * 5 / 4;
        self.stay_below_quota(quota_bytes)?;
        self.exceed_quota(quota_bytes)
    }

    /// Two nodes report a range whose leader has just moved, which must not make its tenant full.
    fn stay_below_quota(&mut self, quota_bytes: u64) -> CheckResult {
        let marks = self.ranges.quotas.marks;
        self.configure_tenant(PlacementMode::Advise, &quotas(Some(quota_bytes), None))?;
        for range in self.owning_ranges() {
            self.move_leader(range, None);
        }
        self.pass_time(MARKING_TIME_MAX);
        require(self.ranges.quotas.marks == marks, StorageLimited, || "a tenant with room is full".to_owned())
    }

    fn exceed_quota(&mut self, quota_bytes: u64) -> CheckResult {
        let uses_timers = self.ranges.random.chance(500);
        if uses_timers {
            self.apply_to_blobs(Available, [0, BLOBS - 1], "grow 500")?;
        }
        self.run_stage(StorageLimited, TIMEOUT, |this| {
            if !uses_timers {
                let receiver = blob_key(this.ranges.random.below(BLOBS));
                this.submit_to_blob(&blob_key(0), format!("send 500 {GROUP}/{receiver}"));
            }
            // A full range refuses messages, so the mark may come and end the growth between two polls.
            let mut points =
                this.owning_ranges().into_iter().filter_map(|range| this.ranges.model.point(range));
            (points.all(|point| point.full.is_none()) && this.tenant_bytes() <= quota_bytes)
                .then(|| "the tenant does not reach its quota".to_owned())
        })?;
        // This keeps the tenant above its quota when the records of its messages are freed.
        self.apply_to_blobs(StorageLimited, [0], "grow 500")?;
        self.await_ranges(StorageLimited, MARKING_TIME_MAX, "is not full", |point| point.full.is_some())?;
        let leaders: BTreeSet<_> =
            self.owning_ranges().into_iter().map(|range| self.leader_of(range)).collect();
        self.coverage.quotas_shared += u64::from(leaders.len() > 1);

        let range = self.owner_of(GROUP, &blob_key(0)).expect("the group exists");
        let bytes_max = self.range_bytes(range) + RESERVE_BYTES + STEP_BYTES;
        self.run_timer_storm(StorageLimited, bytes_max)?;
        let full = self.ranges.model.point(range).and_then(|point| point.full);
        self.coverage.reserves_exhausted += u64::from(full.is_some_and(|full| full.is_exhausted()));

        self.apply_to_blobs(StorageLimited, 0..BLOBS, "resize 0")?;
        self.await_ranges(StorageLimited, MARKING_TIME_MAX, "stays full", |point| point.full.is_none())?;
        self.await_ranges(StorageLimited, TIMEOUT, "has messages", |point| {
            point.tables.messages.outbox.is_empty()
        })
    }

    fn limit_timers(&mut self) -> CheckResult {
        self.apply_to_blobs(Available, 0..BLOBS, "grow 0")?;
        self.configure_tenant(PlacementMode::Advise, &quotas(None, Some(COMMANDS_PER_SECOND)))?;
        let before = self.ranges.quotas.timers_fired;
        self.pass_time(RATE_WINDOW);
        let (fired, allowed) =
            (self.ranges.quotas.timers_fired - before, COMMANDS_PER_SECOND * RATE_WINDOW.as_secs());
        // Each node's share is rounded down, is a pass old, and allows a burst.
        require((allowed / 2..=allowed * 3 / 2).contains(&fired), RatesLimited, || {
            format!("{fired} timers fire where the rate limit allows {allowed}")
        })?;
        self.apply_to_blobs(RatesLimited, 0..BLOBS, "resize 0")
    }

    fn merge_small_ranges(&mut self) -> CheckResult {
        self.configure_tenant(PlacementMode::Act, &Quotas::default())?;
        self.await_driver("merged", |_, sharded| sharded.ranges.get(1).map(|entry| entry.group))
    }

    /// Lets a range grow while the driver cannot split it.
    fn outgrow_driver(&mut self) -> CheckResult {
        self.stall_driver(STORM_TIME + SETTLING_TIME);
        self.placement.new_drivers_stalled_until = self.now + STORM_TIME + SETTLING_TIME;
        // One step passes the limit, and the trickle admits another.
        self.run_timer_storm(RangesFollowSizes, THROTTLE_BYTES + 2 * STEP_BYTES)?;

        // The throttle refuses this too, until the driver no longer intends to split the range.
        self.placement.profile.settings.mode = PlacementMode::Advise;
        self.apply_to_blobs(RangesFollowSizes, [0], "resize 0")
    }

    /// Lets a timer store as fast as it can, and checks that its range stays within `bytes_max`.
    fn run_timer_storm(&mut self, invariant: Invariant, bytes_max: u64) -> CheckResult {
        self.apply_to_blobs(invariant, [0], &format!("grow {STEP_BYTES}"))?;
        self.pass_time(STORM_TIME);
        let range = self.owner_of(GROUP, &blob_key(0)).expect("the group exists");
        require(self.range_bytes(range) <= bytes_max, invariant, || {
            format!("a timer grows range {range} beyond {bytes_max} bytes")
        })
    }

    fn configure_tenant(&mut self, mode: PlacementMode, quotas: &Quotas) -> CheckResult {
        self.placement.profile.settings.mode = mode;
        self.run_stage(Available, TIMEOUT, |this| {
            if this.set_up_tenant()
                && this.ranges.catalog.access().tenant(TENANT).is_some_and(|tenant| tenant.quotas == *quotas)
            {
                return None;
            }
            this.request_quotas(quotas.clone());
            Some("the tenant is not configured".to_owned())
        })?;
        self.pass_time(SETTLING_TIME);
        Ok(())
    }

    /// Repeats an idempotent command until it has succeeded for each of these blobs.
    fn apply_to_blobs(
        &mut self,
        invariant: Invariant,
        blobs: impl IntoIterator<Item = u64>,
        command: &str,
    ) -> CheckResult {
        self.ranges.quotas.unconfirmed =
            blobs.into_iter().map(|number| (blob_key(number), command.to_owned())).collect();
        self.run_stage(invariant, TIMEOUT, |this| {
            for (key, command) in this.ranges.quotas.unconfirmed.clone() {
                this.submit_to_blob(&key, command);
            }
            Some(format!("{:?} does not succeed", this.ranges.quotas.unconfirmed.first_key_value()?))
        })
    }

    fn await_ranges(
        &mut self,
        invariant: Invariant,
        timeout: Duration,
        failure: &str,
        is_done: impl Fn(&AppliedPoint) -> bool,
    ) -> CheckResult {
        self.run_stage(invariant, timeout, |this| {
            let range = this
                .owning_ranges()
                .into_iter()
                .find(|range| !this.ranges.model.point(*range).is_some_and(&is_done))?;
            Some(format!("range {range} {failure} after {timeout:?}"))
        })
    }

    /// Waits until no resharding is in flight, and `find_due` finds no range that needs one.
    fn await_driver(
        &mut self,
        change: &str,
        find_due: impl Fn(&Self, &ShardedGroup) -> Option<GroupId>,
    ) -> CheckResult {
        self.run_stage(RangesFollowSizes, TIMEOUT, |this| {
            let sharded = this.ranges.sharded()?;
            let range = sharded
                .reshardings
                .first()
                .map(|resharding| resharding.source)
                .or_else(|| find_due(this, &sharded))?;
            Some(format!("range {range} is not {change}: {sharded:?}"))
        })
    }

    fn owning_ranges(&self) -> Vec<GroupId> {
        self.ranges.catalog.sharded_groups().flat_map(|sharded| sharded.owners()).collect()
    }

    /// Returns the size of all pairs, pending messages and records of received ones.
    fn tenant_bytes(&self) -> u64 {
        let table_bytes =
            |range| self.ranges.model.point(range).map_or(0, |point| point.tables.retained_bytes());
        self.ranges.catalog.groups().map(|range| self.range_bytes(range.id) + table_bytes(range.id)).sum()
    }

    fn range_bytes(&self, range: GroupId) -> u64 {
        self.ranges.quotas.bytes.get(&range).copied().unwrap_or(0)
    }
}
