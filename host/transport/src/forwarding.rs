//! Identifies the forwarding node and the original client when a node forwards a client's call to the only
//! node that can serve it.

use crate::PeersHandle;
use prost::Message;
use quorate_proto::peer::v1::PassedOn;
use quorate_tls::{Certificates, ConnectionInfo};
use quorate_types::{Handshake, NodeId};
use std::net::SocketAddr;

impl PeersHandle {
    /// Encodes the metadata for forwarding a call to node `to`: this node's handshake, and the client's
    /// address `from`.
    #[must_use]
    pub fn encode_forwarding(&self, to: NodeId, from: SocketAddr) -> Vec<u8> {
        PassedOn { hello: Some(self.inner.identity.hello(to)), from: from.to_string() }.encode_to_vec()
    }

    /// Decodes forwarding metadata into the forwarding node's identity and the client's address. Returns
    /// `None` if the metadata is invalid, or if node certificates are required and `connection` lacks the
    /// right one.
    #[must_use]
    pub fn verify_forwarding(
        &self,
        metadata: &[u8],
        connection: &ConnectionInfo,
    ) -> Option<(Handshake, SocketAddr)> {
        let PassedOn { hello, from } = PassedOn::decode(metadata).ok()?;
        let handshake = self.inner.identity.check_hello(hello.as_ref()).ok()?;
        let settings = self.inner.config.certificates.as_deref().map(Certificates::settings);
        self.inner.identity.authenticate(&handshake, settings, Some(connection)).ok()?;
        Some((handshake, from.parse().ok()?))
    }
}
