//! Removes nodes permanently, and retains their IDs to prevent reuse.
//!
//! A node's catalog replica has the node's ID. If that ID were reused with another data directory, the
//! replica would appear to have forgotten its Raft vote.

use super::{
    CatalogState,
    apply::{ChangeResult, check_capacity},
};
use crate::{CatalogError, CatalogReply, Group, Phase, catalog_group, limits::REMOVED_NODES_MAX};
use quorate_types::{Level, NodeId};
use std::sync::Arc;

impl CatalogState {
    /// Whether this ID belongs to a removed node.
    #[must_use]
    pub fn was_removed(&self, node: NodeId) -> bool {
        self.removed_nodes.contains(&node)
    }

    /// Returns any group that has a replica on this node, or has one planned there.
    #[must_use]
    pub fn any_group_on(&self, node: NodeId) -> Option<&Group> {
        let is_planned = |group: &Group| match &group.phase {
            Phase::Importing(import) if !import.has_state && self.level >= Level::RELEASE_0_4 => {
                import.planned_nodes().any(|planned| planned == node)
            }
            _ => false,
        };
        self.groups().find(|group| group.replica_on(node).is_some() || is_planned(group))
    }

    /// Refuses to remove a catalog voter or a node with replicas. The catalog records its voters only once
    /// they have been changed, so until then the proposer must check that the node is not an initial voter.
    pub(super) fn remove_node(&mut self, id: NodeId) -> ChangeResult {
        if self.was_removed(id) {
            return Ok((CatalogReply::NodeRemoved(id), None));
        }
        self.require_node(id)?;
        let catalog_if_voter = self.catalog_members().voters.contains(&id).then(|| catalog_group().name);
        if let Some(group) =
            catalog_if_voter.or_else(|| self.any_group_on(id).map(|group| group.name.clone()))
        {
            return Err(CatalogError::NodeInUse { node: id, group });
        }
        check_capacity("removed nodes", self.removed_nodes.len(), REMOVED_NODES_MAX)?;
        Arc::make_mut(&mut self.nodes).remove(&id);
        self.clear_security_persisted(id);
        Arc::make_mut(&mut self.removed_nodes).insert(id);
        Ok((CatalogReply::NodeRemoved(id), Some(format!("node {id} removed"))))
    }
}
