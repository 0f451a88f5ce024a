//! Reports this node's storage failure, and the snapshot failures of the groups that it leads, to its peers.
//! Reports repeat while a problem lasts, so that every node shows the same status.

use crate::{
    cluster::Cluster,
    health::{StorageFailure, StorageHealth},
    inbox::RaftInbox,
    replicas::Registry,
    view::SnapshotFailureView,
};
use quorate_consensus::Input;
use quorate_transport::{NodeFailure, NodeProblems, SnapshotFailure};
use std::{sync::Arc, time::Duration};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The interval between health reports.
const REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for sending a report to one peer.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of snapshot failures in one report.
const SNAPSHOT_FAILURES_MAX: usize = 1_000;

/// Reports this node's problems to its peers.
pub(crate) struct HealthReporter {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) stopping: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl HealthReporter {
    fn current_problems(&self) -> NodeProblems {
        let failure = self.health.failure().and_then(|failure| match failure {
            StorageFailure::Full(message) => Some(NodeFailure::DiskFull(message)),
            StorageFailure::Failed(message) => Some(NodeFailure::DiskFailed(message)),
            StorageFailure::Stalled => Some(NodeFailure::DiskStalled),
            // The peers that refused this node already know of this failure, and report it themselves.
            StorageFailure::RefusedByCluster(_) => None,
        });
        let leading = self.registry.filter(|replica| replica.shared.is_leader());
        let snapshots = leading.iter().filter_map(|replica| {
            let failure = replica.shared.progress().snapshot_failure.clone()?;
            let SnapshotFailureView { replica: replica_id, reason: cause, since_ms, .. } = failure;
            Some(SnapshotFailure { group: replica.shared.group, replica: replica_id, cause, since_ms })
        });
        NodeProblems { failure, snapshot_failures: snapshots.take(SNAPSHOT_FAILURES_MAX).collect() }
    }

    /// Sends health reports to all peers until the node stops.
    pub(crate) async fn run(self) {
        let (mut reported, mut has_left) = (NodeProblems::default(), false);
        loop {
            tokio::select! {
                () = self.stopping.cancelled() => return,
                () = tokio::time::sleep(REPORT_INTERVAL) => {}
                () = self.health.failed(), if !has_left => {
                    has_left = true;
                    self.leave_groups();
                }
            }
            let problems = self.current_problems();
            // Send one empty report when the problems have cleared.
            if !problems.is_empty() || !reported.is_empty() {
                self.broadcast(&problems);
            }
            reported = problems;
        }
    }

    /// Closes all local replicas after a storage failure, so that their groups continue without this node,
    /// regardless of which component detected the failure.
    fn leave_groups(&self) {
        let groups = self.registry.groups().into_iter();
        self.inbox.push_feedback(groups.map(|group| Input::Close { group }));
        // End the local watches, which would otherwise wait forever. Their clients resume on another node.
        self.registry.all().iter().for_each(|replica| replica.shared.events.end());
    }

    fn broadcast(&self, problems: &NodeProblems) {
        for node in self.cluster.known_nodes().into_iter().filter(|node| *node != self.cluster.node()) {
            let (peers, problems) = (self.cluster.peers.clone(), problems.clone());
            self.tasks.spawn(async move {
                if let Err(error) = peers.report_problems(node, &problems, REPORT_TIMEOUT).await {
                    tracing::debug!(%node, %error, "failed to send health report to peer");
                }
            });
        }
    }
}
