//! Preserves the client's address when a node forwards a call to another node.

use super::Nodes;
use quorate_node::recognize_peer;
use quorate_tls::ConnectionInfo;
use quorate_types::{NodeId, RegistrationStatus};
use std::net::SocketAddr;

impl Nodes {
    /// Returns the forwarding header to send to node `to` with a call from the client at `from`.
    #[must_use]
    pub fn forwarding_header(&self, to: NodeId, from: SocketAddr) -> Vec<u8> {
        self.cluster.peers.encode_forwarding(to, from)
    }

    /// Returns the client's address from the forwarding header of a call that arrived over `connection`. Only
    /// headers from cluster nodes are trusted, so that no client can impersonate another.
    #[must_use]
    pub fn forwarded_client_address(&self, header: &[u8], connection: &ConnectionInfo) -> Option<SocketAddr> {
        let (handshake, from) = self.cluster.peers.verify_forwarding(header, connection)?;
        let (state, own_cluster) = (self.cluster.catalog_state(), self.cluster.identity.get());
        // Anyone could forge the header of a node that the cluster does not know.
        let is_known = recognize_peer(&state, own_cluster, handshake.node, handshake.directory)
            == RegistrationStatus::Registered;
        is_known.then(|| {
            connection.mark_as_peer();
            from
        })
    }
}
