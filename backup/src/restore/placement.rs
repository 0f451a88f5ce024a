//! Chooses the number and the nodes of a new group's replicas.

use super::{Restorer, refused};
use crate::{BackupError, plan::restore::VoterCounts};
use quorate_client::{Group, MemberRole, NodeUse};

/// The requested replicas. By default, a group has as many as its source, as far as the cluster's nodes allow.
#[derive(Clone, Debug, Default)]
pub struct Placement {
    /// The number of replicas that hold data.
    pub replicas: Option<u32>,
    /// The node IDs of the data replicas; if empty, the cluster chooses.
    pub nodes: Vec<u64>,
    /// The number of witnesses.
    pub witnesses: Option<u32>,
    /// The node IDs of the witnesses; if empty, the cluster chooses.
    pub witness_nodes: Vec<u64>,
}

impl Placement {
    fn replicas(&self) -> Option<u32> {
        self.replicas.or((!self.nodes.is_empty()).then(|| count(&self.nodes)))
    }

    fn witnesses(&self) -> Option<u32> {
        self.witnesses.or((!self.witness_nodes.is_empty()).then(|| count(&self.witness_nodes)))
    }
}

impl Restorer {
    /// Returns the nodes that are reachable and not draining. An import finishes only when all its replicas
    /// have joined, so it cannot use a node that is down.
    fn usable_nodes(&self) -> impl Iterator<Item = u64> {
        self.nodes
            .iter()
            .filter(|node| node.reachable && node.r#use() != NodeUse::Draining)
            .map(|node| node.id)
    }

    /// Whether too many of a group's nodes were down, when the restore began, for it to have a leader.
    pub(super) fn has_lost_quorum(&self, group: &Group) -> bool {
        let is_down = |id: &&u64| self.nodes.iter().any(|node| node.id == **id && !node.reachable);
        let voters =
            [MemberRole::Voter, MemberRole::Witness].map(|role| nodes_with_role(group, role)).concat();
        !voters.is_empty() && 2 * voters.iter().filter(is_down).count() >= voters.len()
    }

    /// Refuses a requested placement that the cluster cannot provide.
    pub(super) fn check_placement(&self) -> Result<(), BackupError> {
        let placement = &self.options.placement;
        let remedy = "check the nodes with `quorate node list`, or request other replicas";
        let mut named = placement.nodes.iter().chain(&placement.witness_nodes);
        if let Some(node) = named.find(|node| !self.usable_nodes().any(|usable| usable == **node)) {
            return Err(refused(format!("node {node} is unknown, unreachable or draining"), remedy));
        }
        let needed = placement.replicas().unwrap_or(1).saturating_add(placement.witnesses().unwrap_or(0));
        let usable = count(self.usable_nodes());
        if needed > usable {
            return Err(refused(
                format!("too few nodes for the replicas: {needed} needed, {usable} usable"),
                remedy,
            ));
        }
        Ok(())
    }

    pub(super) fn voters(&self, source: &Group, warnings: &mut Vec<String>) -> VoterCounts {
        let with_role = |role| count(nodes_with_role(source, role));
        let original =
            VoterCounts { replicas: with_role(MemberRole::Voter), witnesses: with_role(MemberRole::Witness) };
        let (replicas, witnesses) = (self.options.placement.replicas(), self.options.placement.witnesses());
        let voters = original.fit(replicas, witnesses, count(self.usable_nodes()));
        if replicas.or(witnesses).is_none() && voters.total() < original.total() {
            warnings.push(format!(
                "the cluster has usable nodes for only {} of the source's {} voters; add the others later with \
                 `quorate group members add`",
                voters.total(),
                original.total()
            ));
        }
        let learners = with_role(MemberRole::Learner);
        if replicas.or(witnesses).is_none() && learners > 0 {
            warnings.push(format!(
                "the source's learners ({learners}) were not restored; add them with `quorate group members add`"
            ));
        }
        voters
    }

    /// Returns the nodes to request for the data replicas and the witnesses. A pinned source is restored to
    /// its original nodes if possible, which pins the new group too.
    pub(super) fn requested_nodes(
        &self,
        source: Option<&Group>,
        warnings: &mut Vec<String>,
    ) -> (Vec<u64>, Vec<u64>) {
        let requested = &self.options.placement;
        let is_pinned = |source: &&Group| source.placement.as_ref().is_some_and(|placement| placement.pinned);
        if let Some(source) = source.filter(is_pinned)
            && requested.replicas().or(requested.witnesses()).is_none()
        {
            let (voters, witnesses) =
                (nodes_with_role(source, MemberRole::Voter), nodes_with_role(source, MemberRole::Witness));
            let is_usable = |node: &u64| self.usable_nodes().any(|usable| usable == *node);
            if self.is_cluster_admin() && voters.iter().chain(&witnesses).all(is_usable) {
                return (voters, witnesses);
            }
            warnings.push(format!(
                "the source was pinned to nodes {voters:?}, but the new group is not pinned; an operator can choose \
                 its nodes with `quorate group members set`"
            ));
        }
        (requested.nodes.clone(), requested.witness_nodes.clone())
    }
}

/// The nodes that have a role in a group, once any change in progress is complete.
fn nodes_with_role(group: &Group, role: MemberRole) -> Vec<u64> {
    let members = group.change.as_ref().map_or(&group.members, |change| &change.wanted);
    members.iter().filter(|member| member.role() == role).map(|member| member.node).collect()
}

fn count(items: impl IntoIterator) -> u32 {
    u32::try_from(items.into_iter().count()).unwrap_or(u32::MAX)
}
