//! Tracks the disk and snapshot failures that other nodes have reported.

use crate::{RequestError, clock, health::StorageFailure, view::SnapshotFailureView};
use quorate_transport::{NodeFailure, NodeProblems};
use quorate_types::{GroupId, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// A report expires unless the node repeats it within this time.
const REPORT_TTL: Duration = Duration::from_secs(20);

/// The latest problem report of each peer.
#[derive(Debug, Default)]
pub(crate) struct PeerProblems(Mutex<BTreeMap<NodeId, ProblemReport>>);

#[derive(Debug)]
struct ProblemReport {
    received_at: Duration,
    problems: NodeProblems,
}

impl PeerProblems {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, ProblemReport>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record(&self, from: NodeId, problems: NodeProblems) {
        self.lock().insert(from, ProblemReport { received_at: clock::monotonic(), problems });
    }

    /// Returns why another node is unavailable, if it has reported a failure.
    pub(crate) fn failure_of(&self, node: NodeId) -> Option<RequestError> {
        let reports = self.lock();
        let failure = reports.get(&node).filter(|reports| reports.is_current())?.problems.failure.clone()?;
        let failure = match failure {
            NodeFailure::DiskFull(message) => StorageFailure::Full(message),
            NodeFailure::DiskFailed(message) => StorageFailure::Failed(message),
            NodeFailure::DiskStalled => StorageFailure::Stalled,
        };
        Some(failure.into_error(node))
    }

    /// Returns why a group's leader cannot take snapshots, if it has reported a failure.
    pub(crate) fn snapshot_failure(&self, group: GroupId) -> Option<SnapshotFailureView> {
        let reports = self.lock();
        let mut reports = reports.iter().filter(|(_, reports)| reports.is_current());
        reports.find_map(|(node, reports)| {
            let failure = reports.problems.snapshot_failures.iter().find(|failure| failure.group == group)?;
            Some(SnapshotFailureView {
                node: *node,
                replica: failure.replica,
                reason: failure.cause.clone(),
                since_ms: failure.since_ms,
            })
        })
    }
}

impl ProblemReport {
    fn is_current(&self) -> bool {
        clock::monotonic().saturating_sub(self.received_at) < REPORT_TTL
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_transport::SnapshotFailure;
    use quorate_types::ReplicaId;

    #[test]
    fn new_report_replaces_the_previous_one() {
        let reports = PeerProblems::default();
        let snapshot = SnapshotFailure {
            group: GroupId(7),
            replica: ReplicaId(8),
            cause: "it trapped".to_owned(),
            since_ms: 9,
        };
        let failure = Some(NodeFailure::DiskFull("full".to_owned()));
        reports.record(NodeId(3), NodeProblems { failure, snapshot_failures: vec![snapshot] });
        assert_eq!(reports.failure_of(NodeId(3)).map(|error| error.reason()), Some("STORAGE_FULL"));
        assert!(reports.failure_of(NodeId(2)).is_none());
        assert!(reports.snapshot_failure(GroupId(7)).is_some_and(|failure| failure.node == NodeId(3)));
        reports.record(NodeId(3), NodeProblems::default());
        assert!(reports.failure_of(NodeId(3)).is_none() && reports.snapshot_failure(GroupId(7)).is_none());
    }
}
