//! A stateless schedule that staggers periodic work across groups and nodes.

use quorate_types::{GroupId, NodeId};
use std::time::Duration;

/// Schedules periodic work on groups, such as snapshots. Each group is due once per interval, at an offset
/// that depends on the group and the node, so that neither a node's groups nor a group's replicas are all
/// busy at the same time.
///
/// No state is kept per group: the offset is computed from the group ID and the node ID. The schedule affects
/// only cost, so it is not replicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupSchedule {
    interval: Duration,
    node: NodeId,
}

impl GroupSchedule {
    /// Creates a node's schedule. Returns `None` if the interval is zero, which disables the periodic work.
    #[must_use]
    pub fn new(interval: Duration, node: NodeId) -> Option<Self> {
        (!interval.is_zero()).then_some(Self { interval, node })
    }

    /// Returns whether the group is due at some time in `(from, through]`. Both times are measured from the
    /// node's start.
    #[must_use]
    pub fn is_due(&self, group: GroupId, from: Duration, through: Duration) -> bool {
        let first = self.first_due_nanos(group);
        self.due_count(first, through) > self.due_count(first, from)
    }

    /// Returns the number of due times up to and including `through`, given the first one in nanoseconds.
    fn due_count(&self, first: u64, through: Duration) -> u64 {
        nanos(through).checked_sub(first).map_or(0, |since| since / nanos(self.interval).max(1) + 1)
    }

    /// Returns the group's first due time in nanoseconds. It is never zero, which is the node's start.
    ///
    /// The offsets follow M. Roberts's R2 low-discrepancy sequence. It spreads them evenly over the interval
    /// and is cheap to compute, which matters because every poll checks every group.
    fn first_due_nanos(&self, group: GroupId) -> u64 {
        const GROUP_MULTIPLIER: u64 = 0xC13F_A9A9_02A6_328F;
        const NODE_MULTIPLIER: u64 = 0x91E1_0DA5_C79E_7B1D;
        let fraction =
            group.0.wrapping_mul(GROUP_MULTIPLIER).wrapping_add(self.node.0.wrapping_mul(NODE_MULTIPLIER));
        // Less than the interval, since `fraction` is less than 2^64, and at least 1.
        let offset = (u128::from(nanos(self.interval)) * u128::from(fraction)) >> u64::BITS;
        u64::try_from(offset).unwrap_or(u64::MAX).max(1)
    }
}

/// Converts to nanoseconds, saturating at about five centuries.
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(600);

    fn schedule(node: u64) -> GroupSchedule {
        GroupSchedule::new(INTERVAL, NodeId(node)).expect("the interval is not zero")
    }

    /// Returns the seconds in `0..seconds` in which the group is due.
    fn due(schedule: GroupSchedule, group: u64, seconds: u64) -> Vec<u64> {
        let second = Duration::from_secs;
        (0..seconds).filter(|&at| schedule.is_due(GroupId(group), second(at), second(at + 1))).collect()
    }

    #[test]
    fn a_group_is_due_once_in_every_interval() {
        for group in 0..50 {
            let due = due(schedule(1), group, 3 * INTERVAL.as_secs());
            assert_eq!(due.len(), 3, "group {group}: {due:?}");
            assert!(due.windows(2).all(|pair| pair[1] - pair[0] == INTERVAL.as_secs()), "{due:?}");
        }
    }

    #[test]
    fn late_poll_misses_no_due_time() {
        let schedule = schedule(1);
        assert!(schedule.is_due(GroupId(7), Duration::ZERO, 5 * INTERVAL));
        assert!(!schedule.is_due(GroupId(7), INTERVAL, INTERVAL), "no time has passed");
    }

    #[test]
    fn the_groups_of_a_node_are_spread_over_the_interval() {
        let mut per_minute = [0; 10];
        for group in 1..=1_000 {
            let due_second = due(schedule(1), group, INTERVAL.as_secs())[0];
            per_minute[usize::try_from(due_second / 60).expect("small")] += 1;
        }
        assert!(per_minute.iter().all(|count| (50..=150).contains(count)), "{per_minute:?}");
    }

    #[test]
    fn the_nodes_of_a_group_are_due_at_different_times() {
        let due_times: Vec<_> = (1..=3).map(|node| due(schedule(node), 7, INTERVAL.as_secs())).collect();
        assert!(due_times[0] != due_times[1] && due_times[1] != due_times[2], "{due_times:?}");
    }

    #[test]
    fn zero_interval_disables_schedule() {
        assert_eq!(GroupSchedule::new(Duration::ZERO, NodeId(1)), None);
    }
}
