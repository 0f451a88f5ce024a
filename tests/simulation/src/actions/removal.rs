//! Permanently removes nodes, as an operator would: moves a node's replicas elsewhere, takes away its vote in
//! the catalog, and then removes it.

use crate::{checks::Invariant, cluster::Simulation};
use quorate_catalog::{CatalogState, Change, Group, MembersEdit, NodeStatus};
use quorate_types::{GroupId, Level, Member, MemberRole, NodeId, ReplicaId};
use std::collections::BTreeSet;

/// The minimum number of nodes that remain, so that groups can have three replicas.
const NODES_MIN: usize = 3;

impl Simulation {
    /// Takes the next step in the removal of a node. Picks a node first if no removal is in progress.
    pub(super) fn advance_node_removal(&mut self) {
        if !self.plan.removes_nodes || self.quorum_loss.is_some() {
            return;
        }
        let catalog = self.catalog();
        let leaving = self.node_to_remove.filter(|id| catalog.node(*id).is_some());
        let Some(id) = leaving.or_else(|| self.pick_removable_node(&catalog)) else { return };
        self.node_to_remove = Some(id);
        if let Some(group) = catalog.any_group_on(id) {
            return self.move_replica_off(&catalog, group, id);
        }
        let current = self.configuration(GroupId::CATALOG);
        let initial_member =
            |node: NodeId| Member { replica: ReplicaId(node.0), node, role: MemberRole::Voter };
        let current = current.map_or_else(
            || self.plan.initial_node_ids().map(initial_member).collect(),
            |current| current.members.into_iter().chain(current.outgoing).collect::<Vec<Member>>(),
        );
        let votes = |member: &&Member| member.role.is_voting();
        let wanted = catalog.desired_catalog_members(&current);
        let voters: BTreeSet<NodeId> = wanted.iter().filter(votes).map(|member| member.node).collect();
        if voters.contains(&id) {
            let voters = voters.into_iter().filter(|voter| *voter != id).collect();
            let changes = catalog.catalog_members().changes;
            return self.change_catalog(Change::ChangeCatalogVoters { voters, changes });
        }
        if current.iter().filter(votes).any(|member| member.node == id) {
            return;
        }
        self.change_catalog(if catalog.level() < Level::CLUSTER_ID {
            Change::SetNodeStatus { node: id, status: NodeStatus::Draining }
        } else {
            Change::RemoveNode { node: id }
        });
    }

    /// Picks a node to remove. Node 1 is never picked, because it holds the uploaded plugins.
    fn pick_removable_node(&mut self, catalog: &CatalogState) -> Option<NodeId> {
        let nodes: Vec<NodeId> = catalog.nodes().map(|node| node.id).filter(|id| id.0 > 1).collect();
        (nodes.len() >= NODES_MIN).then(|| self.random.operators.pick(&nodes)).flatten()
    }

    fn move_replica_off(&mut self, catalog: &CatalogState, group: &Group, id: NodeId) {
        if group.pending_change.is_some() || self.has_broken_replica(group.id) {
            return;
        }
        let is_free =
            |node: &NodeId| *node != id && group.placed_members().all(|member| member.node != *node);
        let free: Vec<NodeId> = catalog.nodes().map(|node| node.id).filter(is_free).collect();
        let role = group.placed_members().find(|member| member.node == id).map(|member| member.role);
        let add = self.random.operators.pick(&free).zip(role).into_iter().collect();
        let edit = MembersEdit::Partial { add, remove: vec![id], promote: Vec::new() };
        self.change_catalog(Change::ChangeMembers { name: group.name.clone(), edit });
    }

    /// Permanently stops a node that has learned of its removal.
    pub(crate) fn shut_down_removed_node(&mut self, id: NodeId) {
        if self.removed_nodes.insert(id) {
            self.crash_node(id);
        }
    }

    /// Checks that a node accepts no message from a peer that it knows to be removed.
    pub(crate) fn check_sender_not_removed(&mut self, from: NodeId, to: NodeId) {
        if self.node_catalog(to).was_removed(from) {
            let description = format!("node {to} accepts a message from the removed node {from}");
            self.checks.violate(Invariant::RemovedNodesExcluded, description);
        }
    }
}
