//! Simulates the handshake, in which a node accepts or rejects a peer by the identity that the peer presents.

use super::Simulation;
use quorate_node::admit_peer;
use quorate_types::{Admission, ClusterIdentity, DirectoryId, Handshake, Level, NodeId};
use std::collections::BTreeMap;

impl Simulation {
    /// Returns whether a message from `from` reaches `to`: the network path is open, and each node accepts
    /// the other as a peer.
    pub(crate) fn can_deliver(&self, from: NodeId, to: NodeId) -> bool {
        let sender_accepts =
            || matches!(self.handshake_result(from, to), Admission::Accepted | Admission::Unknown);
        self.network.can_reach(from, to)
            && self.handshake_result(to, from) == Admission::Accepted
            && sender_accepts()
    }

    /// Returns the decision of node `by` on a handshake from node `other`.
    pub(crate) fn handshake_result(&self, by: NodeId, other: NodeId) -> Admission {
        let node = &self.nodes[&by];
        // The first release does not check its peers' protocol versions. If the node is down, its messages
        // were sent before it crashed.
        let Some(running) = node.running.as_ref().filter(|_| node.supported_level >= Level::CLUSTER_ID)
        else {
            return Admission::Accepted;
        };
        let local_cluster = node.cluster.map(|id| ClusterIdentity { id, initial_nodes: BTreeMap::new() });
        let Self { nodes, .. } = self;
        let handshake = Handshake {
            node: other,
            directory: DirectoryId(other.0),
            cluster: nodes[&other].cluster,
            max_level: nodes[&other].supported_level,
            // The simulator never copies a data directory, so different processes of one node need not be
            // distinguished.
            incarnation: 0,
        };
        admit_peer(&running.catalog.state(), local_cluster.as_ref(), &handshake)
    }

    /// Lets a node that started before its cluster had an ID learn the ID from a peer. Until it presents the
    /// ID, peers treat it as unknown, unless it is in the catalog.
    pub(crate) fn learn_cluster_id(&mut self, id: NodeId) {
        let node = &self.nodes[&id];
        if node.cluster.is_some()
            || node.supported_level < Level::CLUSTER_ID
            || self.node_catalog(id).node(id).is_some()
        {
            return;
        }
        let is_connected =
            |other: &NodeId| self.network.can_reach(id, *other) && self.network.can_reach(*other, id);
        let others = self.nodes.values().filter(|other| other.running.is_some() && is_connected(&other.id));
        let cluster = others.filter_map(|other| other.cluster).next();
        self.node(id).cluster = cluster;
    }

    /// Restarts, with the newest release, every node that its peers reject because its release is too old.
    pub(super) fn upgrade_outdated_nodes(&mut self) {
        let level = self.catalog().level();
        for id in self.plan.node_ids() {
            if self.nodes[&id].supported_level < level && self.nodes[&id].running.is_some() {
                self.crash_and_restart(id);
            }
        }
    }
}
