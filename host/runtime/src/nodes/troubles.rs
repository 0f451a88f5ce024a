//! What is wrong with this node and with the groups that it leads. The other nodes are told of it while it
//! lasts, so that each of them shows the same to whoever asks.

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

/// How often it is told.
const TELL_INTERVAL: Duration = Duration::from_secs(5);
/// How long a node may take to hear it.
const TELL_TIMEOUT: Duration = Duration::from_secs(3);
/// Groups without snapshots that are told of.
const SNAPSHOTS_TOLD_MAX: usize = 1_000;

/// Tells the other nodes what is wrong with this one.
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
            // The others found it out, and tell it themselves.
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

    /// Tells all other nodes what is wrong here, for as long as the node runs.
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
            // That it is over is told once.
            if !troubles.is_empty() || !told.is_empty() {
                self.tell_all(&troubles);
            }
            told = troubles;
        }
    }

    /// Lets all groups go on without this node, whoever found out that it takes no part.
    fn leave_groups(&self) {
        let groups = self.registry.groups().into_iter();
        self.inbox.feedback(groups.map(|group| Input::Close { group }));
        // Whoever watches them here would wait for ever, and gets their events elsewhere.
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
