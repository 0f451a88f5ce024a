//! Nodes that are gone for good are removed from the cluster.

use super::Nodes;
use crate::{Deadline, RequestError};
use quorate_catalog::{CatalogReply, Change, NodeStatus, catalog_group};
use quorate_types::{GroupId, Level, NodeId};

impl Nodes {
    /// Removes a node that holds nothing, running or not. It is heard no more, and its number is never used
    /// again.
    ///
    /// # Errors
    /// When there is no such node, it holds a replica or votes in the catalog, or not all nodes know of this
    /// yet.
    pub async fn remove(&self, node: NodeId, deadline: Deadline) -> Result<(), RequestError> {
        // What this node has applied may be old.
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        let state = self.cluster.catalog_state();
        if state.was_removed(node) {
            return Ok(());
        }
        let known = state.node(node).ok_or(RequestError::NodeNotFound { node })?;
        let votes = self.catalog.has_voter_on(node).then(|| catalog_group().name);
        if let Some(group) = votes.or_else(|| state.group_on(node).map(|group| group.name.clone())) {
            return Err(RequestError::NodeInUse { node, group });
        }
        if state.level() < Level::NAMED {
            // Then nobody waits for it to say what it knows, should it be down.
            if known.status != NodeStatus::Draining {
                self.set_status(node, NodeStatus::Draining, deadline).await?;
            }
            self.catalog.all_read(Level::NAMED, "node removal", deadline).await?;
        }
        match self.catalog.change(Change::RemoveNode { node }, deadline).await? {
            CatalogReply::NodeRemoved(_) => {
                tracing::info!(%node, "node removed");
                Ok(())
            }
            _ => Err(RequestError::unexpected_reply()),
        }
    }
}
