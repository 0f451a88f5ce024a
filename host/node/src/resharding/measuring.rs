//! Decides when a range's size is measured for the placement driver. Snapshots alone are too rare for that.

use crate::quotas::MeasurementSchedule;
use quorate_catalog::{CatalogState, ShardedGroup};
use quorate_replica::StoredSize;
use quorate_types::{GroupId, RangeState};
use std::{collections::BTreeMap, time::Duration};

/// A range is reported as oversized above this multiple of its split threshold.
const OVERSIZED_FACTOR: u64 = 2;
/// Spaces out the routine measurements of a changing range, in bytes read per millisecond. They detect growth
/// that the count of stored bytes has missed.
const ROUTINE_BYTES_PER_MS: u64 = 1 << 10;

/// Returns whether a range is so far above its split threshold that the split is evidently blocked.
#[must_use]
pub fn is_oversized(sharded: &ShardedGroup, range: GroupId, size: StoredSize) -> bool {
    let policy = sharded.effective_policy();
    !policy.is_fixed
        && !size.is_outdated
        && sharded.resharding_of(range).is_none()
        && size.plugin_bytes > policy.split_bytes.saturating_mul(OVERSIZED_FACTOR)
}

/// Returns whether a range's size would mislead: keys are moving, it is outdated, or a memory machine may have
/// outgrown its split threshold.
#[must_use]
pub fn is_size_stale(sharded: &ShardedGroup, range: &RangeState, size: StoredSize) -> bool {
    let policy = sharded.effective_policy();
    range.closed_through < range.newest_resharding()
        || (size.is_outdated && !size.is_large_after_restart())
        || (!policy.is_fixed && !size.follows_entries && may_have_passed(size, policy.split_bytes))
}

fn may_have_passed(size: StoredSize, threshold_bytes: u64) -> bool {
    !size.is_accurate() && (size.plugin_bytes..size.projected_bytes()).contains(&threshold_bytes)
}

/// Schedules the measurements of the ranges that a node leads.
#[derive(Debug, Default)]
pub struct SizeChecks {
    rate_limit: MeasurementSchedule,
    /// When each range was first seen with unverified changes.
    changed_at: BTreeMap<GroupId, Duration>,
}

impl SizeChecks {
    /// Returns whether to measure a range now, because it may have crossed a threshold for a split or a
    /// merge.
    pub fn is_due(
        &mut self,
        now: Duration,
        sharded: &ShardedGroup,
        range: GroupId,
        size: StoredSize,
    ) -> bool {
        let policy = sharded.effective_policy();
        if policy.is_fixed || sharded.resharding_of(range).is_some() || !size.is_estimate() {
            self.changed_at.remove(&range);
            return false;
        }
        let unmeasured_for = now.saturating_sub(*self.changed_at.entry(range).or_insert(now));
        let may_have_grown = may_have_passed(size, policy.split_bytes);
        // A single small command can delete or add any amount of data.
        let routine_ms = policy.split_after_ms.max(size.plugin_bytes / ROUTINE_BYTES_PER_MS);
        let is_old = unmeasured_for >= Duration::from_millis(routine_ms.min(policy.merge_after_ms / 2));
        let is_due = (size.is_outdated || may_have_grown || is_old)
            && self.rate_limit.is_due(now, range, size.plugin_bytes);
        if is_due {
            self.changed_at.remove(&range);
        }
        is_due
    }

    /// Drops the entries of deleted ranges.
    pub fn prune(&mut self, catalog: &CatalogState) {
        self.changed_at.retain(|range, _| !catalog.was_deleted(*range));
    }
}
