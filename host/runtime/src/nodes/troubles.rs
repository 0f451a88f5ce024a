//! What is wrong with this node and with the groups that it leads. The other nodes are told of it while it
//! lasts, so that each of them shows the same to whoever asks.

use super::Cluster;
use crate::{
    RequestError, clock, replicas::Registry, services::Services, shard::StorageFailure,
    view::SnapshotFailureView,
};
use quorate_consensus::Input;
use quorate_transport::{NodeFailure, SnapshotFailure, Troubles};
use quorate_types::{GroupId, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// How often it is told.
const TELL_INTERVAL: Duration = Duration::from_secs(5);
/// How long a node may take to hear it.
const TELL_TIMEOUT: Duration = Duration::from_secs(3);
/// What was not told again for so long is over.
const HEARD_MAX: Duration = Duration::from_secs(20);
/// Groups without snapshots that are told of.
const SNAPSHOTS_TOLD_MAX: usize = 1_000;

/// What other nodes have told.
#[derive(Debug, Default)]
pub(crate) struct HeardTroubles(Mutex<BTreeMap<NodeId, Heard>>);

#[derive(Debug)]
struct Heard {
    at: Duration,
    troubles: Troubles,
}

impl HeardTroubles {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, Heard>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn hear(&self, from: NodeId, troubles: Troubles) {
        self.lock().insert(from, Heard { at: clock::monotonic(), troubles });
    }

    /// Why another node takes no part, if it said so.
    pub(crate) fn failure_of(&self, node: NodeId) -> Option<RequestError> {
        let heard = self.lock();
        let failure = heard.get(&node).filter(|heard| heard.lasts())?.troubles.failure.clone()?;
        let failure = match failure {
            NodeFailure::DiskFull(why) => StorageFailure::Full(why),
            NodeFailure::DiskFailed(why) => StorageFailure::Failed(why),
            NodeFailure::DiskStalled => StorageFailure::Stalled,
        };
        Some(failure.of(node))
    }

    /// Why the leader of a group cannot take snapshots, if it said so.
    pub(crate) fn snapshot_failure(&self, group: GroupId) -> Option<SnapshotFailureView> {
        let heard = self.lock();
        let mut heard = heard.iter().filter(|(_, heard)| heard.lasts());
        heard.find_map(|(node, heard)| {
            let failure = heard.troubles.snapshots.iter().find(|failure| failure.group == group)?;
            Some(SnapshotFailureView {
                node: *node,
                replica: failure.replica,
                why: failure.why.clone(),
                since_ms: failure.since_ms,
            })
        })
    }
}

impl Heard {
    fn lasts(&self) -> bool {
        clock::monotonic().saturating_sub(self.at) < HEARD_MAX
    }
}

/// Tells the other nodes what is wrong with this one.
pub(crate) struct TroubleReporter {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) services: Services,
    pub(crate) stopping: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl TroubleReporter {
    fn troubles(&self) -> Troubles {
        let failure = self.services.health.failure().and_then(|failure| match failure {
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
                () = self.services.health.failed(), if !has_left => {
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
        self.services.inbox.feedback(groups.map(|group| Input::Close { group }));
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

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::ReplicaId;

    #[test]
    fn what_a_node_tells_takes_the_place_of_what_it_told_before() {
        let heard = HeardTroubles::default();
        let snapshot = SnapshotFailure {
            group: GroupId(7),
            replica: ReplicaId(8),
            why: "it trapped".to_owned(),
            since_ms: 9,
        };
        let failure = Some(NodeFailure::DiskFull("full".to_owned()));
        heard.hear(NodeId(3), Troubles { failure, snapshots: vec![snapshot] });
        assert_eq!(heard.failure_of(NodeId(3)).map(|error| error.reason()), Some("STORAGE_FULL"));
        assert!(heard.failure_of(NodeId(2)).is_none());
        assert!(heard.snapshot_failure(GroupId(7)).is_some_and(|failure| failure.node == NodeId(3)));
        heard.hear(NodeId(3), Troubles::default());
        assert!(heard.failure_of(NodeId(3)).is_none() && heard.snapshot_failure(GroupId(7)).is_none());
    }
}
