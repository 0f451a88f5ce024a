//! Tracks the desired membership of the catalog's own Raft group.
//!
//! Every registered node has a replica. The catalog records which nodes should vote, and its leader changes
//! the Raft configuration to match.

use super::{CatalogState, apply::ChangeResult, members::invalid_membership};
use crate::{CatalogError, CatalogMembers, CatalogReply, limits::GROUP_REPLICAS_MAX};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeSet, sync::Arc};

impl CatalogState {
    /// Sets the desired voters. `changes` is the number of changes that the requester has seen, so a request
    /// that lost a race is refused.
    pub(super) fn change_catalog_voters(&mut self, voters: &[NodeId], changes: u64) -> ChangeResult {
        if changes != self.catalog_members.changes {
            return Err(invalid_membership(
                "the members of the catalog were changed by somebody else just now",
            ));
        }
        let mut desired = voters.to_vec();
        desired.sort_unstable();
        desired.dedup();
        if desired.is_empty() || desired.len() != voters.len() {
            return Err(invalid_membership("the catalog has at least one voter, and names each once"));
        }
        if desired.len() > GROUP_REPLICAS_MAX {
            let count = desired.len();
            return Err(invalid_membership(format!(
                "a group has at most {GROUP_REPLICAS_MAX} voters, not {count}"
            )));
        }
        for id in &desired {
            self.require_node(*id)?;
            self.require_not_lost(*id)?;
        }
        if desired == self.catalog_members.voters {
            return Ok((CatalogReply::CatalogMembers(self.catalog_members.as_ref().clone()), None));
        }
        let members = Arc::make_mut(&mut self.catalog_members);
        members.voters = desired;
        members.changes = members.changes.saturating_add(1);
        let nodes: Vec<String> = members.voters.iter().map(NodeId::to_string).collect();
        let audit_text = format!("the catalog is to have voters on {}", nodes.join(", "));
        Ok((CatalogReply::CatalogMembers(self.catalog_members.as_ref().clone()), Some(audit_text)))
    }

    pub(super) fn require_not_lost(&self, id: NodeId) -> Result<(), CatalogError> {
        if self.is_excluded(id) {
            return Err(invalid_membership(format!(
                "node {id} was lost when the catalog was recovered, and cannot come back"
            )));
        }
        Ok(())
    }

    /// Makes the survivors of a recovery from quorum loss the catalog's only voters, and marks all other
    /// registered nodes as lost.
    pub(super) fn retain_catalog_survivors(&mut self, survivors: &[Member]) {
        let mut surviving: Vec<NodeId> = survivors.iter().map(|member| member.node).collect();
        surviving.sort_unstable();
        let lost: Vec<NodeId> =
            self.nodes().map(|node| node.id).filter(|id| !surviving.contains(id)).collect();
        let members = Arc::make_mut(&mut self.catalog_members);
        members.lost.extend(lost);
        members.lost.sort_unstable();
        members.lost.dedup();
        members.voters = surviving;
        members.changes = members.changes.saturating_add(1);
    }

    /// Returns the catalog's desired voters, and the nodes that a recovery excluded.
    #[must_use]
    pub fn catalog_members(&self) -> &CatalogMembers {
        &self.catalog_members
    }

    /// Whether a recovery of the catalog has excluded this node, which then learns of no further change.
    #[must_use]
    pub fn is_excluded(&self, node: NodeId) -> bool {
        self.catalog_members.lost.contains(&node)
    }

    /// Returns the desired members of the catalog's Raft group, given its `current` members.
    ///
    /// A catalog replica's ID equals its node's ID. This is safe because a node ID is never reused with
    /// another data directory.
    #[must_use]
    pub fn desired_catalog_members(&self, current: &[Member]) -> Vec<Member> {
        let voters = &self.catalog_members.voters;
        // Initial nodes are members even if they have not registered yet.
        let initial_voters = current.iter().filter(|member| voters.is_empty() && member.role.is_voting());
        let initial_voters = initial_voters.map(|member| member.node);
        let voters: BTreeSet<NodeId> = voters.iter().copied().chain(initial_voters).collect();
        let registered = self.nodes().map(|node| node.id).filter(|id| !self.is_excluded(*id));
        let nodes: BTreeSet<NodeId> = registered.chain(voters.iter().copied()).collect();
        let member = |node: NodeId| {
            let role = if voters.contains(&node) { MemberRole::Voter } else { MemberRole::Learner };
            Member { replica: ReplicaId(node.0), node, role }
        };
        nodes.into_iter().map(member).collect()
    }
}
