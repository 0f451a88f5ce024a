//! Defines the transport's configuration, and the identity that this node presents to its peers.

use quorate_tls::Certificates;
use quorate_types::{ClusterIdentity, DirectoryId, NodeId};
use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

/// The version of the peer protocol. Nodes communicate only if their versions are equal.
pub const PROTOCOL_VERSION: u32 = 1;

/// An upper bound on the bytes that a frame adds to its payload.
const FRAME_OVERHEAD_BYTES: usize = 64 * 1024;

/// The identity of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerIdentity {
    /// The cluster's name. Peers with a different cluster name are refused.
    pub cluster: String,
    pub node: NodeId,
    /// The ID of the node's data directory.
    pub directory: DirectoryId,
    /// The address at which peers reach this node, as `host:port`.
    pub address: String,
    /// The address at which clients reach this node. Empty if it is the same as `address`.
    pub client_address: String,
    /// Identifies this process: the value changes at every restart.
    pub incarnation: u64,
    /// The cluster's identity. Set once this node belongs to a cluster that has an ID.
    pub cluster_identity: Arc<OnceLock<ClusterIdentity>>,
}

/// The transport's limits and timeouts. The size limits should be equal on all nodes of a cluster.
#[derive(Clone, Debug)]
pub struct PeersConfig {
    /// The number of append lanes (connections that carry log entries) to each peer.
    pub append_lanes: usize,
    /// The size limit of a Raft message, for sending and receiving.
    pub message_bytes_max: usize,
    /// The size up to which Raft messages are batched into one frame, called an envelope.
    pub envelope_bytes_max: usize,
    /// The maximum number of Raft messages that are batched into one frame (envelope).
    pub envelope_messages_max: usize,
    /// The capacity of the send queue of each lane (Raft connection to a peer), in bytes.
    pub lane_bytes_max: usize,
    /// The capacity of the send queue of each lane (Raft connection to a peer), in messages.
    pub lane_messages_max: usize,
    /// The timeout for connecting, including the handshake.
    pub connect_timeout: Duration,
    /// The delay before the first reconnection attempt. It doubles with each further attempt.
    pub backoff_min: Duration,
    /// The maximum delay between connection attempts.
    pub backoff_max: Duration,
    /// The interval between keep-alive pings on an idle connection.
    pub keep_alive_interval: Duration,
    /// How long a keep-alive ping may go unanswered before the connection is considered broken.
    pub keep_alive_timeout: Duration,
    /// The size of the chunks in which snapshots are sent.
    pub snapshot_chunk_bytes: usize,
    /// The maximum number of snapshot chunks in flight: sent, but not yet written by the receiver.
    pub snapshot_chunks_in_flight_max: usize,
    /// The size limit of a received snapshot chunk or manifest.
    pub snapshot_chunk_bytes_max: usize,
    /// The rate limit for sending snapshots to one peer. 0 means unlimited.
    pub snapshot_bytes_per_second_max: u64,
    /// The rate limit for sending snapshots to all peers combined. 0 means unlimited.
    pub snapshot_total_bytes_per_second_max: u64,
    /// The maximum number of snapshots that this node sends concurrently.
    pub snapshot_sends_max: usize,
    /// The maximum number of snapshots that this node sends concurrently to one peer.
    pub snapshot_sends_per_node_max: usize,
    /// The maximum number of snapshots that this node receives concurrently. Further ones are refused as
    /// busy.
    pub snapshot_receives_max: usize,
    /// The maximum number of consecutive attempts of a snapshot transfer without progress.
    pub snapshot_attempts_max: u32,
    /// How long a snapshot transfer may stall before it is considered broken.
    pub snapshot_stall_timeout: Duration,
    /// How long the receiver may take to verify a complete snapshot and make it durable.
    pub snapshot_finish_timeout: Duration,
    /// The size limit of a plugin, for sending and receiving.
    pub plugin_bytes_max: usize,
    /// The maximum number of plugins that this node receives concurrently. Further ones are refused as busy.
    pub plugin_receives_max: usize,
    /// The timeout for pushing or fetching one plugin.
    pub plugin_timeout: Duration,
    /// The size limit of a catalog change's command, and of its outcome.
    pub catalog_change_bytes_max: usize,
    /// The certificates for connections to peers, or `None` without TLS.
    pub certificates: Option<Arc<Certificates>>,
}

impl Default for PeersConfig {
    fn default() -> Self {
        Self {
            append_lanes: 2,
            message_bytes_max: 16 * 1024 * 1024,
            envelope_bytes_max: 1024 * 1024,
            envelope_messages_max: 1024,
            lane_bytes_max: 64 * 1024 * 1024,
            lane_messages_max: 16 * 1024,
            connect_timeout: Duration::from_secs(3),
            backoff_min: Duration::from_millis(50),
            backoff_max: Duration::from_secs(2),
            keep_alive_interval: Duration::from_secs(2),
            keep_alive_timeout: Duration::from_secs(5),
            snapshot_chunk_bytes: 1024 * 1024,
            snapshot_chunks_in_flight_max: 8,
            snapshot_chunk_bytes_max: 1024 * 1024,
            snapshot_bytes_per_second_max: 1024 * 1024 * 1024,
            snapshot_total_bytes_per_second_max: 1024 * 1024 * 1024,
            snapshot_sends_max: 4,
            snapshot_sends_per_node_max: 2,
            snapshot_receives_max: 4,
            snapshot_attempts_max: 5,
            snapshot_stall_timeout: Duration::from_secs(30),
            snapshot_finish_timeout: Duration::from_secs(300),
            plugin_bytes_max: 64 * 1024 * 1024,
            plugin_receives_max: 2,
            plugin_timeout: Duration::from_secs(120),
            catalog_change_bytes_max: 4 * 1024 * 1024,
            certificates: None,
        }
    }
}

impl PeersConfig {
    /// Returns the size limit of a frame of the `Peer` service, for encoding and decoding.
    pub(crate) fn frame_bytes_max(&self) -> usize {
        self.message_bytes_max
            .saturating_add(self.envelope_bytes_max)
            .max(self.snapshot_chunk_bytes_max.saturating_mul(2))
            .max(self.catalog_change_bytes_max)
            .saturating_add(FRAME_OVERHEAD_BYTES)
    }
}
