//! Tracks this node's view of the cluster's nodes.

mod alarms;
mod client_addresses;
mod clock_alarm;
mod execution;
mod join_state;
mod peer_problems;

pub(crate) use client_addresses::ClientAddresses;
pub(crate) use clock_alarm::log_clocks;
pub(crate) use join_state::JoinState;
pub(crate) use peer_problems::PeerProblems;

use crate::{LeaderHint, NodeConfig, RequestError, clock};
use quorate_catalog::{CatalogHandle, CatalogState};
use quorate_consensus::ClockReport;
use quorate_node::{
    Incarnations,
    placement::{Reporter, creation_facts},
};
use quorate_placement::Candidate;
use quorate_transport::PeersHandle;
use quorate_types::{Admission, ClusterIdentity, DirectoryId, Handshake, Level, Member, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::SystemTime,
};
use tokio::sync::watch;

/// This node's view of the cluster: its nodes, their addresses, and which of them are reachable.
pub(crate) struct Cluster {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) catalog: CatalogHandle,
    /// The connections to the other nodes.
    pub(crate) peers: PeersHandle,
    /// The latest comparison of the nodes' wall clocks.
    pub(crate) clocks: Arc<watch::Sender<ClockReport>>,
    /// The problems that other nodes have reported about themselves.
    pub(crate) peer_problems: PeerProblems,
    /// The client addresses that other nodes have advertised.
    pub(crate) client_addresses: ClientAddresses,
    /// For each peer, the one process (incarnation) that this node accepts under the peer's ID. Used to
    /// detect processes that run on a copied data directory.
    pub(crate) incarnations: Mutex<Incarnations>,
    /// The state of this node's exchange of reports with the placement driver.
    pub(crate) reporter: Mutex<Reporter>,
    /// The ID of this node's data directory.
    pub(crate) directory: DirectoryId,
    /// The identity of the cluster, which the node presents to its peers. Set once the node belongs to a
    /// cluster that has an ID.
    pub(crate) identity: Arc<OnceLock<ClusterIdentity>>,
    /// Whether this node has joined a cluster.
    pub(crate) join_state: watch::Sender<JoinState>,
}

crate::thread_safety::impl_send_sync!(Cluster {
    config,
    catalog,
    peers,
    clocks,
    peer_problems,
    client_addresses,
    incarnations,
    reporter,
    directory,
    identity,
    join_state
});

impl Cluster {
    /// Returns this node's ID.
    pub(crate) fn node(&self) -> NodeId {
        self.config.node
    }

    /// Returns the catalog state as applied on this node.
    pub(crate) fn catalog_state(&self) -> Arc<CatalogState> {
        self.catalog.state()
    }

    /// Returns a node's address from the catalog, or else from the configured initial nodes.
    pub(crate) fn address(&self, node: NodeId) -> Option<String> {
        if let Some(node) = self.catalog_state().node(node) {
            return Some(node.address.clone());
        }
        let initial_node = self.config.initial_nodes.iter().find(|initial_node| initial_node.0 == node);
        initial_node.map(|(_, address)| address.clone())
    }

    /// Returns the hint that redirects a client to `leader`, if its address is known.
    pub(crate) fn leader_hint(&self, leader: Option<Member>) -> Option<LeaderHint> {
        let node = leader?.node;
        self.address(node).map(|address| LeaderHint { node, address })
    }

    /// Whether this node has a live connection to `node`, or is that node.
    pub(crate) fn is_connected(&self, node: NodeId) -> bool {
        node == self.node() || self.peers.status().iter().any(|peer| peer.node == node && peer.is_connected())
    }

    /// Returns when this node lost its connection to `node`. `None` if they are connected, or have not been
    /// since this process started.
    pub(crate) fn last_contact(&self, node: NodeId) -> Option<SystemTime> {
        self.peers.status().iter().find(|peer| peer.node == node && !peer.is_connected())?.disconnected_at
    }

    /// Whether `node` is connected and has not reported a failure.
    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        self.is_connected(node) && self.peer_problems.failure_of(node).is_none()
    }

    /// Returns the connected nodes that have not reported a failure, including this node.
    pub(crate) fn reachable(&self) -> BTreeSet<NodeId> {
        let peers = self.peers.status();
        let connected = peers.iter().filter(|peer| peer.is_connected()).map(|peer| peer.node);
        connected.filter(|node| self.peer_problems.failure_of(*node).is_none()).chain([self.node()]).collect()
    }

    /// Returns the highest cluster protocol version (`Level`) whose formats each connected node can read,
    /// including this node.
    pub(crate) fn readable_levels(&self) -> BTreeMap<NodeId, Level> {
        let peers = self.peers.status();
        let connected =
            peers.iter().filter(|peer| peer.is_connected()).map(|peer| (peer.node, peer.max_level));
        connected.chain([(self.node(), Level::SUPPORTED_MAX)]).collect()
    }

    /// Returns all known nodes: those in the catalog, and configured initial nodes that may still register.
    /// Excludes removed nodes.
    pub(crate) fn known_nodes(&self) -> Vec<NodeId> {
        let state = self.catalog_state();
        let mut nodes: Vec<NodeId> = state.nodes().map(|node| node.id).collect();
        nodes.extend(self.config.initial_nodes.iter().map(|initial_node| initial_node.0));
        nodes.sort_unstable();
        nodes.dedup();
        nodes.retain(|node| !state.was_removed(*node));
        nodes
    }

    /// Decides whether to accept a peer that sent this handshake.
    pub(crate) fn admit_peer(&self, handshake: &Handshake) -> Admission {
        match quorate_node::admit_peer(&self.catalog_state(), self.identity.get(), handshake) {
            Admission::Accepted => {
                self.incarnations().admit(handshake, clock::monotonic(), self.config.election_timeout)
            }
            refused => refused,
        }
    }

    pub(crate) fn incarnations(&self) -> MutexGuard<'_, Incarnations> {
        self.incarnations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn reporter(&self) -> MutexGuard<'_, Reporter> {
        self.reporter.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the registered nodes as placement candidates for a new group.
    pub(crate) fn candidates(&self, state: &CatalogState) -> Vec<Candidate> {
        let full = self.reporter().full_nodes(clock::monotonic()).to_vec();
        creation_facts(state, &self.reachable(), &full)
    }

    /// Returns why another node is unavailable, as found during the handshake or reported by that node.
    pub(crate) fn failure_of(&self, node: NodeId) -> Option<RequestError> {
        let peers = self.peers.status();
        let refusal = peers.iter().find(|peer| peer.node == node).and_then(|peer| peer.refusal.as_ref());
        let reported_by = self.node();
        let detected = refusal.and_then(|admission| match admission {
            // If two processes run as the same node, one of them keeps serving, so the node is still
            // available.
            Admission::Accepted
            | Admission::Unknown
            | Admission::OtherIncarnation
            | Admission::DuplicateProcess => None,
            Admission::OtherDirectory => Some(RequestError::DirectoryLost { node, reported_by }),
            Admission::OtherCluster => Some(RequestError::ClusterMismatch { node, reported_by }),
            Admission::Removed => Some(RequestError::NodeRemoved { node, reported_by }),
            Admission::Outdated { .. } => Some(RequestError::NodeOutdated { node }),
        });
        detected.or_else(|| self.peer_problems.failure_of(node))
    }
}
