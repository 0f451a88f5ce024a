//! Tracks the disk and snapshot failures that other nodes have reported.

use crate::{RequestError, clock, health::StorageFailure, view::SnapshotFailureView};
use quorate_transport::{NodeFailure, Troubles};
use quorate_types::{GroupId, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// A report expires unless the node repeats it within this time.
const HEARD_MAX: Duration = Duration::from_secs(20);

/// The latest problem report of each peer.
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

    /// Returns why another node is unavailable, if it has reported a failure.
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

    /// Returns why a group's leader cannot take snapshots, if it has reported a failure.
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

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_transport::SnapshotFailure;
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
