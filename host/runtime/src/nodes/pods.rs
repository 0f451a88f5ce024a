//! Handles joining with `node = "ordinal"`, where a pod that lost its volume takes a new ID at its old
//! address.

use super::{ClusterJoiner, joining::QUERY_TIMEOUT};
use crate::{blocking::run_blocking, health::StorageFailure};
use futures::future::join_all;
use quorate_node::{ProbeError, ordinal};
use quorate_transport::{CallError, HandshakeRefusal};
use quorate_types::{Admission, DiscoveryReply, NodeId};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// The interval between searches for the other pods' current IDs.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);

impl ClusterJoiner {
    /// Handles a peer's refusal of this node's ID. A pod takes its next ID, and any other node stays
    /// excluded.
    pub(super) async fn handle_refusal(&self, peer: NodeId, admission: Admission) {
        let old = self.cluster.node();
        let Some(new) = ordinal::next_id(old).filter(|_| self.cluster.config.is_ordinal) else {
            return self.receiver.handle_rejection(peer, admission);
        };
        let directory = self.opener.directory.clone();
        let renumbered = run_blocking(move || Ok::<_, String>(directory.renumber(new))).await;
        let renumbered = renumbered.map_err(StorageFailure::Failed);
        if let Err(failure) = renumbered.and_then(|done| done.map_err(|error| StorageFailure::from(&error))) {
            self.health.fail(failure);
            return;
        }
        if admission == Admission::Removed {
            tracing::info!("node {old} was removed from the cluster: restarting as node {new}");
        } else {
            tracing::warn!(
                "node {old} previously used a different data directory: restarting as node {new}; to \
                 restore redundancy, run `quorate node drain {old}` and `quorate node remove {old}`"
            );
        }
        self.renumbered.cancel();
    }

    /// Queries the node that has replaced the initial node `listed`, if `error` shows that there is one.
    pub(super) async fn query_replacement(
        &self,
        listed: NodeId,
        address: &str,
        error: &CallError,
    ) -> Option<(NodeId, Result<DiscoveryReply, ProbeError>)> {
        let node = replacement_id(listed, error).filter(|_| self.cluster.config.is_ordinal)?;
        Some((node, Ok(self.cluster.peers.discover_cluster(node, address, QUERY_TIMEOUT).await.ok()??)))
    }

    /// Connects to the replacements of the initial nodes until this node is registered. After that, the
    /// catalog lists them.
    pub(crate) async fn find_replacements(self: Arc<Self>) {
        let (cluster, peers) = (&self.cluster, &self.cluster.peers);
        let find = |(listed, address): (NodeId, String)| async move {
            let error = peers.discover_cluster(listed, &address, QUERY_TIMEOUT).await.err()?;
            peers.add_address(replacement_id(listed, &error)?, &address).ok()
        };
        while cluster.catalog_state().node(cluster.node()).is_none() {
            // A node does not connect to peers before it is a cluster member.
            if cluster.not_joined_error().is_none() {
                let others = cluster.config.initial_nodes.iter().filter(|(node, _)| *node != cluster.node());
                join_all(others.cloned().map(find).collect::<Vec<_>>()).await;
            }
            sleep(SEARCH_INTERVAL).await;
        }
    }
}

/// Returns the newer ID of the same pod, if it responded in place of the initial node `listed`.
fn replacement_id(listed: NodeId, error: &CallError) -> Option<NodeId> {
    match error {
        CallError::Refused { refused: HandshakeRefusal::WrongNode { node }, .. } => {
            ordinal::is_same_pod(listed, *node).then_some(*node)
        }
        _ => None,
    }
}
