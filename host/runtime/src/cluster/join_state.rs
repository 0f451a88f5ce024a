//! Tracks whether this node has joined a cluster, and answers the discovery requests of other nodes.

use super::Cluster;
use crate::RequestError;
use quorate_node::recognize_peer;
use quorate_types::{ClusterId, DiscoveryReply, Handshake, NodeId};
use std::collections::BTreeSet;

/// A node's progress in joining a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum JoinState {
    /// The node belongs to no cluster, for the given reason.
    NotJoined(String),
    /// The node belongs to a cluster, and is opening its catalog replica.
    OpeningCatalog,
    /// The node's catalog replica is open.
    Joined,
}

impl Cluster {
    /// Returns the ID of this node's cluster, if it has one.
    pub(crate) fn id(&self) -> Option<ClusterId> {
        self.identity.get().map(|cluster| cluster.id)
    }

    /// Returns the initial nodes that the configuration lists.
    pub(crate) fn configured_nodes(&self) -> BTreeSet<NodeId> {
        self.config.initial_nodes.iter().map(|initial_node| initial_node.0).collect()
    }

    /// Builds the response to a possibly unknown peer that asks which cluster this node belongs to.
    pub(crate) fn discovery_response(&self, handshake: &Handshake) -> DiscoveryReply {
        // Read the join state before the cluster's identity. Joining sets the identity first, so a response
        // that reports membership always includes the cluster's ID, if it has one.
        let is_member = !matches!(*self.join_state.borrow(), JoinState::NotJoined(_));
        let cluster = self.identity.get().cloned();
        let (node, directory) = (handshake.node, handshake.directory);
        let caller_status = recognize_peer(&self.catalog_state(), cluster.as_ref(), node, directory);
        DiscoveryReply {
            directory: self.directory,
            configured_nodes: self.configured_nodes(),
            is_member,
            cluster,
            caller_status,
        }
    }

    /// Returns the `NOT_FOUNDED` error, with its cause, if this node belongs to no cluster.
    pub(crate) fn not_joined_error(&self) -> Option<RequestError> {
        match &*self.join_state.borrow() {
            JoinState::NotJoined(reason) => {
                Some(RequestError::NotBootstrapped { node: self.node(), detail: reason.clone() })
            }
            JoinState::OpeningCatalog | JoinState::Joined => None,
        }
    }
}
