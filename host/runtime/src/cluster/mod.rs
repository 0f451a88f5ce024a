//! The nodes of the cluster, as this one knows them.

mod alarms;
mod client_addresses;
mod clock_alarm;
mod execution;
mod standing;
mod troubles;

pub(crate) use client_addresses::ClientAddresses;
pub(crate) use clock_alarm::log_clocks;
pub(crate) use standing::Standing;
pub(crate) use troubles::HeardTroubles;

use crate::{LeaderHint, NodeConfig, RequestError, clock};
use quorate_catalog::{CatalogHandle, CatalogState};
use quorate_consensus::ClockReport;
use quorate_node::{
    Runs,
    placement::{Reporter, creation_facts},
};
use quorate_placement::Candidate;
use quorate_transport::PeersHandle;
use quorate_types::{Admission, ClusterIdentity, FolderId, Greeting, Level, Member, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError},
    time::SystemTime,
};
use tokio::sync::watch;

/// Whether a group has too few voters on these nodes to go on.
pub(crate) fn is_majority_gone(members: &[Member], reachable: &BTreeSet<NodeId>) -> bool {
    let voters = members.iter().filter(|member| member.role.votes());
    let gone = voters.clone().filter(|member| !reachable.contains(&member.node)).count();
    gone > 0 && 2 * gone >= voters.count()
}

/// The cluster as this node knows it: which nodes there are, where they are reached, and which are heard of.
pub(crate) struct Cluster {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) catalog: CatalogHandle,
    /// The streams to the other nodes.
    pub(crate) peers: PeersHandle,
    /// The wall clocks of the nodes.
    pub(crate) clocks: Arc<watch::Sender<ClockReport>>,
    /// What is wrong with the other nodes, as they say.
    pub(crate) heard: HeardTroubles,
    /// Where clients reach the other nodes, as they say.
    pub(crate) client_addresses: ClientAddresses,
    /// Which runs of the other nodes are heard.
    pub(crate) runs: Mutex<Runs>,
    /// What this node and the placement driver have told each other.
    pub(crate) reporter: Mutex<Reporter>,
    /// The data folder that this node lives in.
    pub(crate) folder: FolderId,
    /// The cluster that the node belongs to, once it does and that has an id: what it says to others.
    pub(crate) member_of: Arc<OnceLock<ClusterIdentity>>,
    /// Whether it belongs to a cluster.
    pub(crate) standing: watch::Sender<Standing>,
}

crate::thread_safety::threads_share!(Cluster {
    config,
    catalog,
    peers,
    clocks,
    heard,
    client_addresses,
    runs,
    reporter,
    folder,
    member_of,
    standing
});

impl Cluster {
    /// This node.
    pub(crate) fn node(&self) -> NodeId {
        self.config.node
    }

    /// The catalog as this node has applied it.
    pub(crate) fn catalog_state(&self) -> Arc<CatalogState> {
        self.catalog.state()
    }

    /// Where a node is reached: as the catalog says, or as the founders were configured.
    pub(crate) fn address(&self, node: NodeId) -> Option<String> {
        if let Some(node) = self.catalog_state().node(node) {
            return Some(node.address.clone());
        }
        let founder = self.config.founders.iter().find(|founder| founder.0 == node);
        founder.map(|(_, address)| address.clone())
    }

    /// What to tell somebody who looks for this leader.
    pub(crate) fn leader_hint(&self, leader: Option<Member>) -> Option<LeaderHint> {
        let node = leader?.node;
        self.address(node).map(|address| LeaderHint { node, address })
    }

    /// Whether this node has heard of another one lately.
    pub(crate) fn is_connected(&self, node: NodeId) -> bool {
        node == self.node() || self.peers.status().iter().any(|peer| peer.node == node && peer.connected())
    }

    /// When this node lost its connection to another. `None` if they are connected, or never were in this run.
    pub(crate) fn last_contact(&self, node: NodeId) -> Option<SystemTime> {
        self.peers.status().iter().find(|peer| peer.node == node && !peer.connected())?.disconnected_at
    }

    /// Whether this node has heard of another one lately, and not that it takes no part.
    pub(crate) fn is_reachable(&self, node: NodeId) -> bool {
        self.is_connected(node) && self.heard.failure_of(node).is_none()
    }

    /// The nodes that this one has heard of lately and that take part, itself among them.
    pub(crate) fn reachable(&self) -> BTreeSet<NodeId> {
        let peers = self.peers.status();
        let connected = peers.iter().filter(|peer| peer.connected()).map(|peer| peer.node);
        connected.filter(|node| self.heard.failure_of(*node).is_none()).chain([self.node()]).collect()
    }

    /// What the nodes read that this one is connected to, and it itself.
    pub(crate) fn reads(&self) -> BTreeMap<NodeId, Level> {
        let peers = self.peers.status();
        let connected = peers.iter().filter(|peer| peer.connected()).map(|peer| (peer.node, peer.reads));
        connected.chain([(self.node(), Level::READ)]).collect()
    }

    /// Every node the cluster is known to have: those of the catalog, and those that are listed and may yet
    /// come.
    pub(crate) fn known_nodes(&self) -> Vec<NodeId> {
        let state = self.catalog_state();
        let mut nodes: Vec<NodeId> = state.nodes().map(|node| node.id).collect();
        nodes.extend(self.config.founders.iter().map(|founder| founder.0));
        nodes.sort_unstable();
        nodes.dedup();
        nodes.retain(|node| !state.was_removed(*node));
        nodes
    }

    /// What this node thinks of another one that greets so.
    pub(crate) fn admits(&self, greeting: &Greeting) -> Admission {
        match quorate_node::admission(&self.catalog_state(), self.member_of.get(), greeting) {
            Admission::Welcome => {
                self.runs().hear(greeting, clock::monotonic(), self.config.election_timeout)
            }
            refused => refused,
        }
    }

    pub(crate) fn runs(&self) -> MutexGuard<'_, Runs> {
        self.runs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn reporter(&self) -> MutexGuard<'_, Reporter> {
        self.reporter.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The registered nodes, as candidates for a new group.
    pub(crate) fn candidates(&self, state: &CatalogState) -> Vec<Candidate> {
        let full = self.reporter().full_nodes(clock::monotonic()).to_vec();
        creation_facts(state, &self.reachable(), &full)
    }

    /// Why another node takes no part, when this one has found it out or was told.
    pub(crate) fn failure_of(&self, node: NodeId) -> Option<RequestError> {
        let peers = self.peers.status();
        let apart = peers.iter().find(|peer| peer.node == node).and_then(|peer| peer.kept_apart.as_ref());
        let by = self.node();
        let found = apart.and_then(|admission| match admission {
            // Of a node that runs twice one process goes on.
            Admission::Welcome | Admission::Unknown | Admission::OtherRun | Admission::RunsTwice => None,
            Admission::OtherFolder => Some(RequestError::FolderLost { node, by }),
            Admission::OtherCluster => Some(RequestError::OtherCluster { node, by }),
            Admission::Removed => Some(RequestError::NodeRemoved { node, by }),
            Admission::Behind { .. } => Some(RequestError::NodeOutdated { node }),
        });
        found.or_else(|| self.heard.failure_of(node))
    }
}
