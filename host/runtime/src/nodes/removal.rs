//! Permanently removes nodes from the cluster.

use super::Nodes;
use crate::{Deadline, RequestError};
use quorate_catalog::{CatalogReply, Change, NodeStatus, catalog_group};
use quorate_types::{GroupId, Level, NodeId};

impl Nodes {
    /// Removes a node that holds no replica, whether or not it is running. Peers reject it from then on, and
    /// its ID is never reused.
    ///
    /// # Errors
    /// If there is no such node, it holds a replica or is a catalog voter, or not all nodes support node
    /// removal yet.
    pub async fn remove(&self, node: NodeId, deadline: Deadline) -> Result<(), RequestError> {
        // The local copy of the catalog may be stale.
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        let state = self.cluster.catalog_state();
        if state.was_removed(node) {
            return Ok(());
        }
        let record = state.node(node).ok_or(RequestError::NodeNotFound { node })?;
        let catalog_if_voter = self.catalog.has_voter_on(node).then(|| catalog_group().name);
        if let Some(group) =
            catalog_if_voter.or_else(|| state.any_group_on(node).map(|group| group.name.clone()))
        {
            return Err(RequestError::NodeInUse { node, group });
        }
        if state.level() < Level::CLUSTER_ID {
            // Node removal needs a higher cluster protocol version. Raising the version does not wait for
            // draining nodes to report that they support it, so draining first lets the removal work even if
            // the node is down.
            if record.status != NodeStatus::Draining {
                self.set_status(node, NodeStatus::Draining, deadline).await?;
            }
            self.catalog.wait_for_level(Level::CLUSTER_ID, "node removal", deadline).await?;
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
