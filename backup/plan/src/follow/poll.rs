//! What the replicas of a group report, and which of them to read from.

use quorate_types::NodeId;
use std::cmp::Reverse;

/// A replica lags if it trails the newest one by more than this many entries, and by more than [`LAG_MS_MAX`].
const LAG_ENTRIES_MAX: u64 = 16;
const LAG_MS_MAX: u64 = 1_000;

/// An applied entry in one history of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Position {
    /// The entry's index.
    pub index: u64,
    /// The entry's Raft term.
    pub term: u64,
    /// The latest timestamp up to this entry.
    pub time_ms: u64,
}

/// A replica's applied position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Report {
    /// The replica's node.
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
    reports: Vec<Report>,
    gaps: Vec<NodeId>,
}

impl Poll {
    /// Starts a poll of the history with this epoch.
    #[must_use]
    pub fn new(epoch: u64) -> Self {
        Self { epoch, reports: Vec::new(), gaps: Vec::new() }
    }

    /// Adds a report, unless it is of another epoch, whose indexes identify other entries.
    pub fn add(&mut self, report: Report) {
        if report.epoch == self.epoch {
            self.reports.push(report);
        }
    }

    /// Adds a replica that cannot continue from the cursor.
    pub fn add_gap(&mut self, node: NodeId) {
        self.gaps.push(node);
    }

    /// An index that covers every command acknowledged before the poll. Only the leader can confirm that.
    #[must_use]
    pub fn confirmed_index(&self) -> Option<u64> {
        let has_leader = self.reports.iter().any(|report| report.is_leader && report.is_current);
        has_leader.then(|| self.newest().index)
    }

    /// Whether any replica is in contact with its group, and so can serve a consistent export.
    pub(super) fn is_available(&self) -> bool {
        self.reports.iter().any(|report| report.is_current)
    }

    /// The replicas in order of preference: followers, the leader, and then lagging replicas, newest first.
    #[must_use]
    pub fn sources(&self) -> Vec<NodeId> {
        self.ranked().map(|report| report.node).collect()
    }

    /// The replicas, newest first. An export without a quorum loses the least in this order.
    #[must_use]
    pub fn newest_sources(&self) -> Vec<NodeId> {
        let mut reports: Vec<_> = self.ranked().collect();
        reports.sort_by_key(|report| Reverse(report.applied.index));
        reports.iter().map(|report| report.node).collect()
    }

    /// The replicas that have moved beyond `index`. Those that reported a gap come last.
    #[must_use]
    pub fn sources_after(&self, index: u64) -> Vec<NodeId> {
        let ahead = self.ranked().filter(|report| report.applied.index > index);
        ahead.map(|report| report.node).chain(self.gaps.iter().copied()).collect()
    }

    fn ranked(&self) -> impl Iterator<Item = Report> {
        let (newest, mut reports) = (self.newest(), self.reports.clone());
        reports.sort_by_key(|report| {
            let lags = newest.index - report.applied.index > LAG_ENTRIES_MAX
                && newest.time_ms.saturating_sub(report.applied.time_ms) > LAG_MS_MAX;
            ((lags || !report.is_current).then_some(Reverse(report.applied.index)), report.is_leader)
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
