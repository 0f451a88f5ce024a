//! Defines `PeerInbound`, through which the transport delivers the messages and calls of peers to the local
//! node.

use crate::{
    EventsReplies, EventsRequests, Lane, NodeProblems, SnapshotOffer, SnapshotReceiver, SnapshotRefusal,
};
use bytes::Bytes;
use quorate_proto::peer::v1::{RaftMessage, RangeReply, RangeRequest};
use quorate_types::{
    Admission, Attestation, DiscoveryReply, Handshake, NodeId, NodeReport, PluginDigest, Survey,
    TenantShares, UsageByTenant,
};

/// A plugin that a peer has pushed. Its bytes have been verified against the digest.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginUpload {
    /// The SHA-256 hash of `bytes`.
    pub digest: PluginDigest,
    /// `tenant/name@version`, or empty if the sender does not know it. It is only logged, and not validated.
    pub reference: String,
    pub bytes: Bytes,
}

/// The reason that a node refuses a plugin.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UploadRefusal {
    /// The node is receiving too many plugins concurrently.
    #[error("the node has reached its limit of concurrent plugin transfers; try again later")]
    Busy,
    /// The plugin exceeds the node's size limit.
    #[error("the plugin exceeds the node's size limit: {0}")]
    TooLarge(String),
    /// The bytes do not match the announced size or digest.
    #[error("the plugin was damaged in transit: {0}")]
    Damaged(String),
    /// The node cannot run the plugin.
    #[error("the node cannot run this plugin: {0}")]
    Invalid(String),
    /// The receiving node failed to store the plugin.
    #[error("the node could not store the plugin: {0}")]
    Storage(String),
    /// The sender's stream violated the protocol.
    #[error("protocol error in the plugin transfer: {0}")]
    Protocol(String),
}

/// A node's response to a forwarded catalog change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CatalogResponse {
    /// The change was committed and applied. Holds the encoded outcome, which may be a rejection by the
    /// catalog.
    Changed(Bytes),
    /// The node is not the catalog leader. Nothing was changed.
    NotLeader {
        /// The leader and its address, if known.
        leader: Option<(NodeId, String)>,
    },
    /// The node could not make the change.
    Refused {
        /// A reason code from `quorate_proto::reason`.
        reason: String,
        message: String,
        /// Whether the change may have been applied, or may still be applied, despite the error.
        outcome_unknown: bool,
    },
}

/// The callbacks through which the transport calls the local node.
#[tonic::async_trait]
pub trait PeerInbound: Send + Sync + 'static {
    /// Delivers Raft messages from a peer, in the order in which they were sent on their lane (connection).
    /// Runs on a network thread, and must not block. Messages that do not fit into the Raft worker's inbox
    /// are dropped, because Raft retransmits them.
    fn receive(&self, from: NodeId, lane: Lane, messages: Vec<RaftMessage>);

    /// Reports that messages to `node` were lost. Runs on a network thread, and must not block.
    fn unreachable(&self, node: NodeId);

    /// Decides whether to communicate with the peer that sent `handshake`. Called before anything is
    /// exchanged with the peer, and again for every batch of Raft messages, because the decision can change.
    /// Runs on a network thread, and must not block.
    fn check_admission(&self, handshake: &Handshake) -> Admission {
        let _ = handshake;
        Admission::Accepted
    }

    /// Reports that an admitted peer has closed its control lane (the connection for votes and heartbeats).
    /// Runs on a network thread, and must not block.
    fn peer_disconnected(&self, handshake: &Handshake) {
        let _ = handshake;
    }

    /// Answers a peer, which may be unknown, that asks which cluster this node belongs to. Returns `None` if
    /// this node has not started yet. Runs on a network thread, and must not block.
    fn discover_cluster(&self, handshake: &Handshake) -> Option<DiscoveryReply>;

    /// Reports the address that an admitted peer advertises. Runs on a network thread, and must not block.
    fn address_advertised(&self, peer: NodeId, address: &str) {
        let _ = (peer, address);
    }

    /// Reports the address at which an admitted peer serves clients. It is empty if clients use the peer
    /// address. Runs on a network thread, and must not block.
    fn client_address_advertised(&self, node: NodeId, address: &str) {
        let _ = (node, address);
    }

    /// Reports that a peer in this cluster has permanently refused this node, because this node is registered
    /// with a different data directory, was removed, or is a duplicate of a running process.
    fn excluded_by(&self, peer: NodeId, reason: Admission) {
        let _ = (peer, reason);
    }

    /// Starts receiving an offered snapshot. May block.
    ///
    /// At most one receiver exists per replica at a time. A receiver that is dropped before `finish` keeps
    /// its data, so that the transfer can resume.
    ///
    /// # Errors
    /// If the snapshot is not wanted or cannot be stored.
    fn begin_snapshot(
        &self,
        from: NodeId,
        offer: SnapshotOffer,
    ) -> Result<Box<dyn SnapshotReceiver>, SnapshotRefusal>;

    /// Checks that this node can run a pushed plugin, and stores it durably.
    async fn store_plugin(&self, from: NodeId, plugin: PluginUpload) -> Result<(), UploadRefusal>;

    /// Returns a plugin's bytes, or `None` if this node does not have it. An error indicates a local failure.
    async fn load_plugin(&self, digest: PluginDigest) -> Result<Option<Bytes>, String>;

    /// Delivers the state digests that the replicas on node `from` have recorded. Must not block.
    fn receive_attestations(&self, from: NodeId, attestations: Vec<Attestation>);

    /// Delivers a peer's current problems, which replace those that it reported before. Must not block.
    fn receive_problems(&self, from: NodeId, problems: NodeProblems) {
        let _ = (from, problems);
    }

    /// Records the tenants' usage on node `from`, if given, and returns the part of each tenant's
    /// cluster-wide rate limits that this peer may use. Returns `None` if this node is not the catalog
    /// leader. Must not block.
    fn share_quotas(&self, from: NodeId, usage: Option<UsageByTenant>) -> Option<TenantShares> {
        let _ = (from, usage);
        None
    }

    /// Serves a peer's request to the leader of a range (one shard of a sharded group). Returns `None` while
    /// the node is starting or shutting down.
    async fn call_range(&self, request: RangeRequest) -> Option<RangeReply> {
        let _ = request;
        None
    }

    /// Returns this node's report for the placement driver, or `None` while the node is starting or shutting
    /// down.
    async fn report(&self, survey: Survey) -> Option<NodeReport> {
        let _ = survey;
        None
    }

    /// Serves a peer's requests for the events of a range (one shard of a sharded group), and for its
    /// consumers (named event cursors). Returns `None` while the node is starting or shutting down.
    fn events(&self, requests: EventsRequests) -> Option<EventsReplies> {
        drop(requests);
        None
    }

    /// Makes a catalog change if this node is the catalog leader. Must not forward the change again.
    async fn change_catalog(
        &self,
        from: NodeId,
        command: Bytes,
        timeout: std::time::Duration,
    ) -> CatalogResponse;
}
