//! Reports this node's storage failure, and the snapshot failures of the groups that it leads, to its peers.
//! Reports repeat while a problem lasts, so that every node shows the same status.

use crate::{
    cluster::Cluster,
    health::{StorageFailure, StorageHealth},
    inbox::ShardInbox,
    replicas::Registry,
    view::SnapshotFailureView,
};
use quorate_consensus::Input;
use quorate_transport::{NodeFailure, SnapshotFailure, Troubles};
use std::{sync::Arc, time::Duration};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The interval between health reports.
const TELL_INTERVAL: Duration = Duration::from_secs(5);
/// The timeout for sending a report to one peer.
const TELL_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of snapshot failures in one report.
const SNAPSHOTS_TOLD_MAX: usize = 1_000;

/// Reports this node's problems to its peers.
pub(crate) struct TroubleReporter {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) inbox: Arc<ShardInbox>,
    pub(crate) stopping: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl TroubleReporter {
    fn troubles(&self) -> Troubles {
        let failure = self.health.failure().and_then(|failure| match failure {
            StorageFailure::Full(why) => Some(NodeFailure::DiskFull(why)),
            StorageFailure::Failed(why) => Some(NodeFailure::DiskFailed(why)),
            StorageFailure::Stalled => Some(NodeFailure::DiskStalled),
            // The peers detected this failure, and report it themselves.
            StorageFailure::Disowned(_) => None,
        });
        let leading = self.registry.all_that(|replica| replica.shared.leads());
        let snapshots = leading.iter().filter_map(|replica| {
            let failure = replica.shared.progress().snapshot_failure.clone()?;
            let SnapshotFailureView { replica: number, why, since_ms, .. } = failure;
            Some(SnapshotFailure { group: replica.shared.group, replica: number, why, since_ms })
        });
        Troubles { failure, snapshots: snapshots.take(SNAPSHOTS_TOLD_MAX).collect() }
    }

    /// Sends health reports to all peers until the node stops.
    pub(crate) async fn run(self) {
        let (mut told, mut has_left) = (Troubles::default(), false);
        loop {
            tokio::select! {
                () = self.stopping.cancelled() => return,
                () = tokio::time::sleep(TELL_INTERVAL) => {}
                () = self.health.failed(), if !has_left => {
                    has_left = true;
                    self.leave_groups();
                }
            }
            let troubles = self.troubles();
            // Send one empty report when the problems have cleared.
            if !troubles.is_empty() || !told.is_empty() {
                self.tell_all(&troubles);
            }
            told = troubles;
        }
    }

    /// Closes all local replicas, so that their groups continue without this node, whichever component
    /// detected the failure.
    fn leave_groups(&self) {
        let groups = self.registry.groups().into_iter();
        self.inbox.feedback(groups.map(|group| Input::Close { group }));
        // End the local watches, which would otherwise wait forever. Their clients resume on another node.
        self.registry.all().iter().for_each(|replica| replica.shared.events.end());
    }

    fn tell_all(&self, troubles: &Troubles) {
        for node in self.cluster.known_nodes().into_iter().filter(|node| *node != self.cluster.node()) {
            let (peers, troubles) = (self.cluster.peers.clone(), troubles.clone());
            self.tasks.spawn(async move {
                if let Err(error) = peers.tell_troubles(node, &troubles, TELL_TIMEOUT).await {
                    tracing::debug!(%node, %error, "failed to send health report to peer");
                }
            });
        }
    }
}
