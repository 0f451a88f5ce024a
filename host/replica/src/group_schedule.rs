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
        let first = self.first_nanos(group);
        self.moments(first, through) > self.moments(first, from)
    }

    /// Returns the number of due times up to and including `through`, given the first one in nanoseconds.
    fn moments(&self, first: u64, through: Duration) -> u64 {
        nanos(through).checked_sub(first).map_or(0, |since| since / nanos(self.interval).max(1) + 1)
    }

    /// Returns the group's first due time in nanoseconds. It is never zero, which is the node's start.
    ///
    /// The offsets follow M. Roberts's R2 low-discrepancy sequence. It spreads them evenly over the interval
    /// and is cheap to compute, which matters because every poll checks every group.
    fn first_nanos(&self, group: GroupId) -> u64 {
        const OF_GROUPS: u64 = 0xC13F_A9A9_02A6_328F;
        const OF_NODES: u64 = 0x91E1_0DA5_C79E_7B1D;
        let part = group.0.wrapping_mul(OF_GROUPS).wrapping_add(self.node.0.wrapping_mul(OF_NODES));
        // Less than the interval, since `fraction` is less than 2^64, and at least 1.
        let offset = (u128::from(nanos(self.interval)) * u128::from(part)) >> u64::BITS;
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
    fn a_look_that_comes_late_misses_nothing_and_finds_it_once() {
        let schedule = schedule(1);
        assert!(schedule.is_due(GroupId(7), Duration::ZERO, 5 * INTERVAL));
        assert!(!schedule.is_due(GroupId(7), INTERVAL, INTERVAL), "no time has passed");
    }

    #[test]
    fn the_groups_of_a_node_are_spread_over_the_interval() {
        let mut of_minutes = [0; 10];
        for group in 1..=1_000 {
            let moment = due(schedule(1), group, INTERVAL.as_secs())[0];
            of_minutes[usize::try_from(moment / 60).expect("small")] += 1;
        }
        assert!(of_minutes.iter().all(|count| (50..=150).contains(count)), "{of_minutes:?}");
    }

    #[test]
    fn the_nodes_of_a_group_are_due_at_different_moments() {
        let moments: Vec<_> = (1..=3).map(|node| due(schedule(node), 7, INTERVAL.as_secs())).collect();
        assert!(moments[0] != moments[1] && moments[1] != moments[2], "{moments:?}");
    }

    #[test]
    fn without_an_interval_there_is_no_schedule() {
        assert_eq!(GroupSchedule::new(Duration::ZERO, NodeId(1)), None);
    }
}
