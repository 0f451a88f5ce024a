//! Decides when a range's size is measured for the placement driver. Snapshots alone are too rare for that.

use crate::quotas::MeasurementSchedule;
use quorate_catalog::{CatalogState, ShardedGroup};
use quorate_types::{GroupId, RangeState};
use std::{collections::BTreeMap, time::Duration};

/// A measurement becomes inaccurate once the size of the later commands exceeds `1 / DRIFT_DIVISOR` of the
/// measured size.
const DRIFT_DIVISOR: u64 = 8;
/// A range is reported as oversized above this multiple of its split threshold.
const OVERSIZED_FACTOR: u64 = 2;
/// Spaces out the routine measurements of a changing range, in bytes read per millisecond. They detect growth
/// that the size of the commands does not reveal.
const ROUTINE_BYTES_PER_MS: u64 = 1 << 10;

/// A leader's knowledge of its range's size.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeSize {
    /// The size of the plugin's state at the last measurement, in bytes.
    pub measured: u64,
    /// The total size of the commands since the last measurement, in bytes.
    pub written: u64,
    /// Whether keys have moved into or out of the range since the last measurement.
    pub is_outdated: bool,
}

impl RangeSize {
    /// Returns whether the measurement is accurate enough for splitting the range in half.
    #[must_use]
    pub fn is_accurate(&self) -> bool {
        !self.is_outdated && self.written <= self.measured / DRIFT_DIVISOR
    }

    /// Returns whether the range is so far above its split threshold that the split is evidently blocked.
    #[must_use]
    pub fn is_oversized(&self, sharded: &ShardedGroup, range: GroupId) -> bool {
        let policy = sharded.effective_policy();
        !policy.is_fixed
            && !self.is_outdated
            && sharded.resharding_of(range).is_none()
            && self.measured > policy.split_bytes.saturating_mul(OVERSIZED_FACTOR)
    }

    /// Returns whether the [estimate](Self::estimate) would mislead until the next measurement: keys have moved
    /// since the one at `measured_index`, or the range may have outgrown its split threshold.
    #[must_use]
    pub fn is_stale(&self, sharded: &ShardedGroup, range: &RangeState, measured_index: u64) -> bool {
        let policy = sharded.effective_policy();
        range.closed_through < range.newest_resharding()
            || range.resized_at_index > measured_index
            || (!policy.is_fixed && self.may_have_passed(policy.split_bytes))
    }

    fn may_have_passed(&self, threshold_bytes: u64) -> bool {
        !self.is_accurate()
            && (self.measured..self.measured.saturating_add(self.written)).contains(&threshold_bytes)
    }

    /// Returns the best estimate of the range's size, in bytes.
    #[must_use]
    pub fn estimate(&self) -> u64 {
        if self.measured == 0 { self.written } else { self.measured }
    }
}

/// Schedules the measurements of the ranges that a node leads.
#[derive(Debug, Default)]
pub struct SizeChecks {
    rate_limit: MeasurementSchedule,
    /// When each range was first seen with unmeasured commands.
    changed_at: BTreeMap<GroupId, Duration>,
}

impl SizeChecks {
    /// Returns whether to measure a range now, because it may have crossed a threshold for a split or a
    /// merge.
    pub fn is_due(&mut self, now: Duration, sharded: &ShardedGroup, range: GroupId, size: RangeSize) -> bool {
        let policy = sharded.effective_policy();
        if policy.is_fixed
            || sharded.resharding_of(range).is_some()
            || (size.written == 0 && !size.is_outdated)
        {
            self.changed_at.remove(&range);
            return false;
        }
        let unmeasured_for = now.saturating_sub(*self.changed_at.entry(range).or_insert(now));
        let may_have_grown = size.may_have_passed(policy.split_bytes);
        // A single small command can delete or add any amount of data.
        let routine_ms = policy.split_after_ms.max(size.measured / ROUTINE_BYTES_PER_MS);
        let is_old = unmeasured_for >= Duration::from_millis(routine_ms.min(policy.merge_after_ms / 2));
        let is_due = (size.is_outdated || may_have_grown || is_old)
            && self.rate_limit.is_due(now, range, size.measured);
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
