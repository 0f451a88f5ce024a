//! Detects wrong wall clocks by comparing the clocks of all nodes, as this node observes them.

use quorate_types::NodeId;
use std::{collections::BTreeMap, mem, sync::Arc, time::Duration};

/// The largest skew at which two wall clocks still agree.
pub const CLOCK_SKEW_MAX: Duration = Duration::from_millis(500);

const COMPARISON_INTERVAL: Duration = Duration::from_secs(1);
/// A comparison that is this late shows that the node itself was paused, for long enough to lose its connections.
const PAUSE_MIN: Duration = Duration::from_secs(4);
/// The time in which a resumed node reads the messages that arrived during its pause.
const BACKLOG_TIME: Duration = Duration::from_secs(1);

/// The wall clock skew in a cluster, as observed by one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClockReport {
    /// Whether no majority of the clocks agrees, in which case the wrong clocks cannot be identified.
    pub is_undecided: bool,
    /// The offset in milliseconds (positive if ahead) of each clock that is more than [`CLOCK_SKEW_MAX`] from
    /// the reference. The reference is the agreeing majority, or the median if no majority agrees.
    pub offsets_ms: BTreeMap<NodeId, i64>,
}

impl ClockReport {
    /// Whether the clock of `node` is known to be wrong.
    #[must_use]
    pub fn is_wrong(&self, node: NodeId) -> bool {
        !self.is_undecided && self.offsets_ms.contains_key(&node)
    }

    /// Evaluates simultaneous clock readings. For hysteresis, a clock that was skewed in `previous` must
    /// return to within half the limit.
    pub(crate) fn from_readings(readings: &BTreeMap<NodeId, Duration>, previous: &Self) -> Self {
        let mut sorted: Vec<Duration> = readings.values().copied().collect();
        sorted.sort_unstable();
        let Some(median) = sorted.get(sorted.len().saturating_sub(1) / 2) else { return Self::default() };
        let majority = sorted.len() / 2 + 1;
        let spread = |clocks: &&[Duration]| clocks[majority - 1] - clocks[0];
        let tightest = sorted.windows(majority).min_by_key(spread);
        let agreeing = tightest.filter(|clocks| spread(clocks) <= CLOCK_SKEW_MAX);
        let reference = agreeing.map_or(*median, |clocks| clocks[majority / 2]);
        let skewed = |(node, readings): (&NodeId, &Duration)| {
            let was_skewed = previous.offsets_ms.contains_key(node);
            let skew_max = if was_skewed { CLOCK_SKEW_MAX / 2 } else { CLOCK_SKEW_MAX };
            let skew = readings.abs_diff(reference);
            let skew_ms = i64::try_from(skew.as_millis()).unwrap_or(i64::MAX);
            let ahead_ms = if *readings > reference { skew_ms } else { -skew_ms };
            (skew > skew_max).then_some((*node, ahead_ms))
        };
        Self { is_undecided: agreeing.is_none(), offsets_ms: readings.iter().filter_map(skewed).collect() }
    }

    /// Whether both reports are equal apart from small drifts of the offsets.
    pub(crate) fn is_similar_to(&self, other: &Self) -> bool {
        let is_small_drift =
            |(one, two): (&i64, &i64)| u128::from(one.abs_diff(*two)) < CLOCK_SKEW_MAX.as_millis();
        self.is_undecided == other.is_undecided
            && self.offsets_ms.keys().eq(other.offsets_ms.keys())
            && self.offsets_ms.values().zip(other.offsets_ms.values()).all(is_small_drift)
    }
}

/// Periodically compares the wall clocks of all nodes.
#[derive(Default)]
pub(crate) struct ClockMonitor {
    reported: Arc<ClockReport>,
    /// The result of the last comparison, which may not have been reported yet.
    latest: ClockReport,
    compared_at: Duration,
    /// A message that was read before this time may have waited through a pause, so its sender's clock seems behind.
    pub(crate) backlog_until: Duration,
}

impl ClockMonitor {
    /// The last report that was given to the host.
    pub(crate) fn reported(&self) -> &Arc<ClockReport> {
        &self.reported
    }

    /// Postpones the next comparison if the node has been paused. A running node calls this in every `tick`.
    pub(crate) fn detect_pause(&mut self, now: Duration, tick: Duration) {
        if !self.compared_at.is_zero() && self.is_due(now.saturating_sub(PAUSE_MIN + tick)) {
            self.backlog_until = now + BACKLOG_TIME;
            self.compared_at = self.backlog_until;
        }
    }

    pub(crate) fn is_due(&self, now: Duration) -> bool {
        now >= self.compared_at + COMPARISON_INTERVAL
    }

    /// Compares simultaneous clock readings, and returns whether the report has changed. A result must occur
    /// twice in a row, because the readings of different nodes arrive at different times.
    pub(crate) fn compare(&mut self, readings: &BTreeMap<NodeId, Duration>, now: Duration) -> bool {
        let report = ClockReport::from_readings(readings, &self.reported);
        let previous = mem::replace(&mut self.latest, report);
        self.compared_at = now;
        let is_new = self.latest.is_similar_to(&previous) && !self.latest.is_similar_to(&self.reported);
        if is_new {
            self.reported = Arc::new(self.latest.clone());
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn clocks(readings_ms: &[u64]) -> BTreeMap<NodeId, Duration> {
        (1..).zip(readings_ms).map(|(node, ms)| (NodeId(node), Duration::from_millis(*ms))).collect()
    }

    /// Returns whether a majority agrees, and the offset of each skewed clock.
    fn evaluate(readings_ms: &[u64]) -> (bool, Vec<(u64, i64)>) {
        let report = ClockReport::from_readings(&clocks(readings_ms), &ClockReport::default());
        (
            !report.is_undecided,
            report.offsets_ms.into_iter().map(|(node, ahead_ms)| (node.0, ahead_ms)).collect(),
        )
    }

    #[test]
    fn clock_far_from_agreeing_majority_is_wrong() {
        assert_eq!(evaluate(&[]), (true, vec![]));
        assert_eq!(evaluate(&[9_000]), (true, vec![]));
        assert_eq!(evaluate(&[9_000, 9_400, 9_200]), (true, vec![]));
        assert_eq!(evaluate(&[9_000, 99_100, 9_100]), (true, vec![(2, 90_000)]));
        assert_eq!(
            evaluate(&[50_000, 9_000, 50_000, 50_100, 99_000]),
            (true, vec![(2, -41_000), (5, 49_000)])
        );
    }

    #[test]
    fn two_agreeing_wrong_clocks_do_not_outvote_three() {
        assert_eq!(evaluate(&[1, 2, 90_000, 90_100, 90_200]), (true, vec![(1, -90_099), (2, -90_098)]));
    }

    #[test]
    fn no_clock_is_wrong_without_an_agreeing_majority() {
        let report = ClockReport::from_readings(&clocks(&[9_000, 99_000]), &ClockReport::default());
        assert!(report.is_undecided && !report.is_wrong(NodeId(1)) && !report.is_wrong(NodeId(2)));
        assert_eq!(report.offsets_ms, BTreeMap::from([(NodeId(2), 90_000)]), "the skew is still reported");
        assert_eq!(evaluate(&[1_000, 50_000, 99_000]), (false, vec![(1, -49_000), (3, 49_000)]));
    }

    #[test]
    fn clock_status_change_is_reported_once_after_two_consecutive_comparisons_show_it() {
        let mut monitor = ClockMonitor::default();
        let (right, wrong) = (clocks(&[9_000, 9_000, 9_000]), clocks(&[9_000, 9_000, 99_000]));
        let readings = [&right, &wrong, &right, &wrong, &wrong, &wrong, &right, &right];
        let reported: Vec<bool> = (1..)
            .zip(readings)
            .map(|(second, readings)| monitor.compare(readings, Duration::from_secs(second)))
            .collect();
        assert_eq!(reported, [false, false, false, false, true, false, false, true]);
        assert!(!monitor.is_due(Duration::from_millis(8_999)) && monitor.is_due(Duration::from_secs(9)));
    }

    #[test]
    fn clock_near_the_skew_limit_does_not_flap_between_wrong_and_correct() {
        let skewed = ClockReport::from_readings(&clocks(&[9_000, 9_000, 9_501]), &ClockReport::default());
        assert!(skewed.is_wrong(NodeId(3)));
        let nearer = ClockReport::from_readings(&clocks(&[9_000, 9_000, 9_499]), &skewed);
        assert!(nearer.is_wrong(NodeId(3)) && nearer.is_similar_to(&skewed));
        let back = ClockReport::from_readings(&clocks(&[9_000, 9_000, 9_250]), &nearer);
        assert!(!back.is_wrong(NodeId(3)) && !back.is_similar_to(&skewed));
    }
}
