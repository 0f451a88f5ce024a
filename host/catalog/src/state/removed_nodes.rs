//! Nodes that are gone for good. The replica of the catalog on a node has the node's number: were that given
//! to another data folder, a replica would have forgotten for whom it voted.

use super::{
    CatalogState,
    apply::{Changed, check_room},
};
use crate::{CatalogError, CatalogReply, Group, Phase, catalog_group, limits::REMOVED_NODES_MAX};
use quorate_types::{Level, NodeId};
use std::sync::Arc;

impl CatalogState {
    /// Whether the node of this number was removed.
    #[must_use]
    pub fn was_removed(&self, node: NodeId) -> bool {
        self.removed_nodes.contains(&node)
    }

    /// A group that has a replica on this node, or is to have one.
    #[must_use]
    pub fn group_on(&self, node: NodeId) -> Option<&Group> {
        let is_planned = |group: &Group| match &group.phase {
            Phase::Importing(import) if !import.has_state && self.level >= Level::RELEASE_0_4 => {
                import.planned_nodes().any(|planned| planned == node)
            }
            _ => false,
        };
        self.groups().find(|group| group.replica_on(node).is_some() || is_planned(group))
    }

    /// Who votes in the catalog is known here only once somebody has said so. Of founders whoever asks for
    /// this knows.
    pub(super) fn remove_node(&mut self, id: NodeId) -> Changed {
        if self.was_removed(id) {
            return Ok((CatalogReply::NodeRemoved(id), None));
        }
        self.known_node(id)?;
        let votes = self.own_members().voters.contains(&id).then(|| catalog_group().name);
        if let Some(group) = votes.or_else(|| self.group_on(id).map(|group| group.name.clone())) {
            return Err(CatalogError::NodeInUse { node: id, group });
        }
        check_room("removed nodes", self.removed_nodes.len(), REMOVED_NODES_MAX)?;
        Arc::make_mut(&mut self.nodes).remove(&id);
        self.forget_security_kept(id);
        Arc::make_mut(&mut self.removed_nodes).insert(id);
        Ok((CatalogReply::NodeRemoved(id), Some(format!("node {id} removed"))))
    }
}
