//! Limits how often a group's state size is measured.

use quorate_types::GroupId;
use std::{collections::BTreeMap, time::Duration};

/// The minimum interval between two measurements of a group.
const INTERVAL_MIN: Duration = Duration::from_secs(5);
/// The I/O budget per group, which lengthens the interval for large groups: a measurement reads or saves the
/// whole state.
const BYTES_PER_SECOND_MAX: u64 = 16 << 20;

/// How much longer the interval is if nothing shows growth, but it cannot be ruled out.
const ROUTINE_FACTOR: u32 = 3;

/// Returns the time between two scans of `bytes` that keeps them within their I/O budget.
pub(crate) fn scan_interval(bytes: u64) -> Duration {
    Duration::from_secs(bytes / BYTES_PER_SECOND_MAX)
}

/// Tracks when each group may next be measured. Regular snapshots, which also measure the state, are not
/// counted.
#[derive(Debug, Default)]
pub(crate) struct MeasurementSchedule {
    next_due: BTreeMap<GroupId, Duration>,
}

impl MeasurementSchedule {
    /// Returns whether a group of `bytes` bytes may be measured now. If so, starts its next interval.
    pub(crate) fn is_due(&mut self, now: Duration, group: GroupId, bytes: u64) -> bool {
        self.try_start(now, group, INTERVAL_MIN.max(scan_interval(bytes)))
    }

    /// Like [`is_due`](Self::is_due), with a longer interval.
    pub(super) fn is_routine_due(&mut self, now: Duration, group: GroupId, bytes: u64) -> bool {
        self.try_start(now, group, INTERVAL_MIN.max(scan_interval(bytes)) * ROUTINE_FACTOR)
    }

    fn try_start(&mut self, now: Duration, group: GroupId, interval: Duration) -> bool {
        self.next_due.retain(|_, next| now < *next);
        if self.next_due.contains_key(&group) {
            return false;
        }
        self.next_due.insert(group, now + interval);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_size_of_large_groups_is_measured_less_often() {
        let (mut schedule, at) = (MeasurementSchedule::default(), Duration::from_secs);
        assert!(schedule.is_due(at(1), GroupId(1), 1) && schedule.is_due(at(1), GroupId(2), 1 << 30));
        assert!(!schedule.is_due(at(5), GroupId(1), 1) && schedule.is_due(at(6), GroupId(1), 1));
        assert!(!schedule.is_due(at(64), GroupId(2), 1) && schedule.is_due(at(65), GroupId(2), 1));
    }
}
