//! Collects the positions that a group's replicas report, and ranks the replicas as backup sources.

use quorate_types::NodeId;
use std::cmp::Reverse;

/// A replica lags if it trails the newest one by more than this many entries, and by more than [`LAG_MS_MAX`].
const LAG_ENTRIES_MAX: u64 = 16;
const LAG_MS_MAX: u64 = 1_000;

/// An applied entry in one history of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    pub index: u64,
    pub term: u64,
    /// The highest log time up to this entry.
    pub time_ms: u64,
}

/// A replica's applied position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PositionReport {
    pub node: NodeId,
    /// The number of recoveries that the replica has applied.
    pub epoch: u64,
    /// The last applied entry.
    pub applied: Position,
    /// Whether the replica is in contact with its group.
    pub is_current: bool,
    /// Whether the replica leads its group, and has applied an entry of its own term.
    pub is_leader: bool,
}

/// The responses of a group's replicas to one poll.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Poll {
    epoch: u64,
    reports: Vec<PositionReport>,
    gaps: Vec<NodeId>,
    /// Whether a replica reported that the group has sent or received messages.
    pub uses_messages: bool,
}

impl Poll {
    /// Starts a poll of the history with this epoch.
    #[must_use]
    pub fn new(epoch: u64) -> Self {
        Self { epoch, reports: Vec::new(), gaps: Vec::new(), uses_messages: false }
    }

    /// Adds a report. A report from another epoch is ignored, because its indexes identify different entries.
    pub fn add(&mut self, report: PositionReport) {
        if report.epoch == self.epoch {
            self.reports.push(report);
        }
    }

    /// Records that a node's replica cannot serve the entries after the cursor.
    pub fn add_gap(&mut self, node: NodeId) {
        self.gaps.push(node);
    }

    /// Returns an index that covers every command acknowledged before the poll, or `None` if no current
    /// leader responded.
    #[must_use]
    pub fn confirmed_index(&self) -> Option<u64> {
        let has_leader = self.reports.iter().any(|report| report.is_leader && report.is_current);
        has_leader.then(|| self.newest().index)
    }

    /// Whether any replica is in contact with its group, and so can serve a consistent export.
    pub(super) fn is_available(&self) -> bool {
        self.reports.iter().any(|report| report.is_current)
    }

    /// Returns the nodes in order of preference: followers, the leader, and then lagging replicas, most up to
    /// date first.
    #[must_use]
    pub fn sources(&self) -> Vec<NodeId> {
        self.ranked_reports().map(|report| report.node).collect()
    }

    /// Returns the nodes by descending applied index. In this order, an export without a quorum loses the
    /// least data.
    #[must_use]
    pub fn newest_sources(&self) -> Vec<NodeId> {
        let mut reports: Vec<_> = self.ranked_reports().collect();
        reports.sort_by_key(|report| Reverse(report.applied.index));
        reports.iter().map(|report| report.node).collect()
    }

    /// Returns the nodes whose replicas have applied entries after `index`, followed by the nodes that
    /// reported a gap.
    #[must_use]
    pub fn sources_after(&self, index: u64) -> Vec<NodeId> {
        let ahead = self.ranked_reports().filter(|report| report.applied.index > index);
        ahead.map(|report| report.node).chain(self.gaps.iter().copied()).collect()
    }

    fn ranked_reports(&self) -> impl Iterator<Item = PositionReport> {
        let (newest, mut reports) = (self.newest(), self.reports.clone());
        reports.sort_by_key(|report| {
            let is_lagging = newest.index - report.applied.index > LAG_ENTRIES_MAX
                && newest.time_ms.saturating_sub(report.applied.time_ms) > LAG_MS_MAX;
            ((is_lagging || !report.is_current).then_some(Reverse(report.applied.index)), report.is_leader)
        });
        reports.into_iter()
    }

    /// The newest position that any replica reported.
    #[must_use]
    pub fn newest(&self) -> Position {
        self.reports
            .iter()
            .map(|report| report.applied)
            .max_by_key(|applied| applied.index)
            .unwrap_or_default()
    }
}
