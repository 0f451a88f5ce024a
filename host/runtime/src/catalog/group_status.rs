//! Reports the parts of a group's status that the catalog does not record, as this node observes them.

use super::Catalog;
use crate::view::SnapshotFailureView;
use quorate_types::{GroupId, Member, NodeId, has_lost_quorum};
use std::collections::BTreeSet;

impl Catalog {
    /// Returns why a group's snapshots fail, according to the local replica or else the leader.
    pub(super) fn snapshot_failure(&self, group: GroupId) -> Option<SnapshotFailureView> {
        let local = self.registry.get(group);
        let local = local.and_then(|replica| replica.shared.progress().snapshot_failure.clone());
        local.or_else(|| self.cluster.peer_problems.snapshot_failure(group))
    }

    /// Returns the group's leader. A hibernating leader does not notice a lost quorum, so it is reported only
    /// if a majority is reachable.
    pub(super) fn leader_of(
        &self,
        group: GroupId,
        members: &[Member],
        reachable: &BTreeSet<NodeId>,
    ) -> Option<NodeId> {
        let leader = self.registry.raft_role(group)?.leader?.node;
        if leader != self.cluster.node() {
            return Some(leader);
        }
        (!has_lost_quorum(members, reachable)).then_some(leader)
    }
}
