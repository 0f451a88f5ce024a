//! Detects wrong wall clocks by comparing the clocks of all nodes, as this node observes them.

use quorate_types::NodeId;
use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

/// The largest skew at which two wall clocks still agree.
pub const CLOCKS_APART_MAX: Duration = Duration::from_millis(500);

const COMPARED_EVERY: Duration = Duration::from_secs(1);

/// The wall clock skew in a cluster, as observed by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReport {
    /// Whether no majority of the clocks agrees, in which case the wrong clocks cannot be identified.
    pub is_undecided: bool,
    /// The offset in milliseconds (positive if ahead) of each clock that is more than [`CLOCK_SKEW_MAX`] from
    /// the reference. The reference is the agreeing majority, or the median if no majority agrees.
    pub off_ms: BTreeMap<NodeId, i64>,
}

impl ClockReport {
    /// Whether the clock of `node` is known to be wrong.
    #[must_use]
    pub fn is_wrong(&self, node: NodeId) -> bool {
        !self.is_undecided && self.off_ms.contains_key(&node)
    }

    /// Evaluates simultaneous clock readings. For hysteresis, a clock that was skewed in `previous` must
    /// return to within half the limit.
    pub(crate) fn of(shown: &BTreeMap<NodeId, Duration>, before: &Self) -> Self {
        let mut sorted: Vec<Duration> = shown.values().copied().collect();
        sorted.sort_unstable();
        let Some(middle) = sorted.get(sorted.len().saturating_sub(1) / 2) else { return Self::default() };
        let majority = sorted.len() / 2 + 1;
        let spread = |clocks: &&[Duration]| clocks[majority - 1] - clocks[0];
        let nearest = sorted.windows(majority).min_by_key(spread);
        let agreeing = nearest.filter(|clocks| spread(clocks) <= CLOCKS_APART_MAX);
        let right = agreeing.map_or(*middle, |clocks| clocks[majority / 2]);
        let off = |(node, shown): (&NodeId, &Duration)| {
            let was_off = before.off_ms.contains_key(node);
            let apart_max = if was_off { CLOCKS_APART_MAX / 2 } else { CLOCKS_APART_MAX };
            let apart = shown.abs_diff(right);
            let apart_ms = i64::try_from(apart.as_millis()).unwrap_or(i64::MAX);
            let ahead_ms = if *shown > right { apart_ms } else { -apart_ms };
            (apart > apart_max).then_some((*node, ahead_ms))
        };
        Self { is_undecided: agreeing.is_none(), off_ms: shown.iter().filter_map(off).collect() }
    }

    /// Whether both reports are equal apart from small drifts of the offsets.
    pub(crate) fn resembles(&self, other: &Self) -> bool {
        let drifts = |(one, two): (&i64, &i64)| u128::from(one.abs_diff(*two)) < CLOCKS_APART_MAX.as_millis();
        self.is_undecided == other.is_undecided
            && self.off_ms.keys().eq(other.off_ms.keys())
            && self.off_ms.values().zip(other.off_ms.values()).all(drifts)
    }
}

/// Periodically compares the wall clocks of all nodes.
#[derive(Default)]
pub(crate) struct Clocks {
    told: Arc<ClockReport>,
    /// The result of the last comparison, which may not have been reported yet.
    seen: ClockReport,
    compared: Duration,
}

impl Clocks {
    /// The last report that was given to the host.
    pub(crate) fn told(&self) -> &Arc<ClockReport> {
        &self.told
    }

    pub(crate) fn are_due(&self, now: Duration) -> bool {
        now >= self.compared + COMPARED_EVERY
    }

    /// Compares simultaneous clock readings, and returns whether the report has changed. A result must occur
    /// twice in a row, because the readings of different nodes arrive at different times.
    pub(crate) fn compare(&mut self, shown: &BTreeMap<NodeId, Duration>, now: Duration) -> bool {
        let report = ClockReport::of(shown, &self.told);
        let before = mem::replace(&mut self.seen, report);
        self.compared = now;
        let is_new = self.seen.resembles(&before) && !self.seen.resembles(&self.told);
        if is_new {
            self.told = Arc::new(self.seen.clone());
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clocks(shown_ms: &[u64]) -> BTreeMap<NodeId, Duration> {
        (1..).zip(shown_ms).map(|(node, ms)| (NodeId(node), Duration::from_millis(*ms))).collect()
    }

    /// Returns whether a majority agrees, and the offset of each skewed clock.
    fn judged(shown_ms: &[u64]) -> (bool, Vec<(u64, i64)>) {
        let report = ClockReport::of(&clocks(shown_ms), &ClockReport::default());
        (!report.is_undecided, report.off_ms.into_iter().map(|(node, ahead_ms)| (node.0, ahead_ms)).collect())
    }

    #[test]
    fn a_clock_is_wrong_that_is_far_from_a_majority_that_agrees() {
        assert_eq!(judged(&[]), (true, vec![]));
        assert_eq!(judged(&[9_000]), (true, vec![]));
        assert_eq!(judged(&[9_000, 9_400, 9_200]), (true, vec![]));
        assert_eq!(judged(&[9_000, 99_100, 9_100]), (true, vec![(2, 90_000)]));
        assert_eq!(judged(&[50_000, 9_000, 50_000, 50_100, 99_000]), (true, vec![(2, -41_000), (5, 49_000)]));
    }

    #[test]
    fn two_wrong_clocks_near_each_other_do_not_outvote_three() {
        assert_eq!(judged(&[1, 2, 90_000, 90_100, 90_200]), (true, vec![(1, -90_099), (2, -90_098)]));
    }

    #[test]
    fn without_a_majority_nobody_is_known_to_be_wrong() {
        let report = ClockReport::of(&clocks(&[9_000, 99_000]), &ClockReport::default());
        assert!(report.is_undecided && !report.is_wrong(NodeId(1)) && !report.is_wrong(NodeId(2)));
        assert_eq!(report.off_ms, BTreeMap::from([(NodeId(2), 90_000)]), "the skew is still reported");
        assert_eq!(judged(&[1_000, 50_000, 99_000]), (false, vec![(1, -49_000), (3, 49_000)]));
    }

    #[test]
    fn what_is_seen_twice_in_a_row_is_told_once() {
        let mut seen = Clocks::default();
        let (right, wrong) = (clocks(&[9_000, 9_000, 9_000]), clocks(&[9_000, 9_000, 99_000]));
        let shown = [&right, &wrong, &right, &wrong, &wrong, &wrong, &right, &right];
        let told: Vec<bool> = (1..)
            .zip(shown)
            .map(|(second, shown)| seen.compare(shown, Duration::from_secs(second)))
            .collect();
        assert_eq!(told, [false, false, false, false, true, false, false, true]);
        assert!(!seen.are_due(Duration::from_millis(8_999)) && seen.are_due(Duration::from_secs(9)));
    }

    #[test]
    fn a_clock_on_the_edge_does_not_go_back_and_forth() {
        let off = ClockReport::of(&clocks(&[9_000, 9_000, 9_501]), &ClockReport::default());
        assert!(off.is_wrong(NodeId(3)));
        let nearer = ClockReport::of(&clocks(&[9_000, 9_000, 9_499]), &off);
        assert!(nearer.is_wrong(NodeId(3)) && nearer.resembles(&off));
        let back = ClockReport::of(&clocks(&[9_000, 9_000, 9_250]), &nearer);
        assert!(!back.is_wrong(NodeId(3)) && !back.resembles(&off));
    }
}
