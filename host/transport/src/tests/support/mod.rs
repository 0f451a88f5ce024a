//! Fixtures for the transport's tests. They never sleep: they wait for events, with [`TEST_TIMEOUT`] to
//! detect hangs.

mod inbound;
mod proxy;
mod raw;
mod server;
mod snapshot;

pub(super) use inbound::{InboundCall, Recorder};
pub(super) use proxy::Proxy;
pub(super) use raw::{ScriptedPeer, raw_client};
pub(super) use server::TestServer;
pub(super) use snapshot::{CHUNK_BYTES, MemorySource, SnapshotStore, manifest_of, test_data};

use crate::{PeerIdentity, Peers, PeersConfig, PeersHandle};
use quorate_proto::peer::v1::{RaftMessage, RaftMessageType};
use quorate_types::{DirectoryId, NodeId};
use std::{sync::Arc, time::Duration};

/// Far longer than any operation takes. It only keeps a broken test from hanging.
pub(super) const TEST_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) const NODE_1: NodeId = NodeId(1);
pub(super) const NODE_2: NodeId = NodeId(2);
pub(super) const NODE_3: NodeId = NodeId(3);

pub(super) fn identity(node: NodeId) -> PeerIdentity {
    let address = format!("127.0.0.{node}:1");
    PeerIdentity {
        cluster: "test".to_owned(),
        node,
        directory: DirectoryId(node.0 + 100),
        address,
        client_address: String::new(),
        incarnation: node.0,
        cluster_identity: Arc::default(),
    }
}

/// Returns the default configuration, with short backoffs, long timeouts, small chunks and no rate limits.
pub(super) fn config() -> PeersConfig {
    PeersConfig {
        backoff_min: Duration::from_millis(1),
        backoff_max: Duration::from_millis(5),
        connect_timeout: TEST_TIMEOUT,
        keep_alive_timeout: TEST_TIMEOUT,
        snapshot_chunk_bytes: CHUNK_BYTES,
        snapshot_bytes_per_second_max: 0,
        snapshot_total_bytes_per_second_max: 0,
        ..PeersConfig::default()
    }
}

/// Starts the client side of node 1, with node 2 at `peer_address`.
pub(super) fn start_peers(config: PeersConfig, peer_address: &str) -> (PeersHandle, Recorder) {
    let recorder = Recorder::new();
    let addresses = [(NODE_2, peer_address.to_owned())];
    let handle = Peers::start(identity(NODE_1), config, addresses, Arc::new(recorder.inbound()));
    (handle.expect("an address"), recorder)
}

/// Returns a message from node 1 to node 2. Tests use `index` to identify it.
pub(super) fn message(group: u64, index: u64) -> RaftMessage {
    RaftMessage {
        group,
        r#type: RaftMessageType::Append.into(),
        from_replica: 11,
        to_replica: 12,
        from_node: NODE_1.0,
        to_node: NODE_2.0,
        index,
        ..RaftMessage::default()
    }
}

/// Returns a message with a payload of `bytes` bytes.
pub(super) fn large_message(group: u64, index: u64, bytes: usize) -> RaftMessage {
    RaftMessage { context: vec![7; bytes].into(), ..message(group, index) }
}

/// Returns an address that refuses connections for as long as the tests run.
pub(super) fn unreachable_address() -> String {
    let socket = tokio::net::TcpSocket::new_v4().expect("a socket");
    socket.bind(([127, 0, 0, 1], 0).into()).expect("a port");
    let address = socket.local_addr().expect("an address").to_string();
    // Keep the port bound, so that no other test can get it.
    std::mem::forget(socket);
    address
}

/// Awaits `future`, and panics with `description` if it times out.
pub(super) async fn with_timeout<T>(description: &str, future: impl Future<Output = T>) -> T {
    match tokio::time::timeout(TEST_TIMEOUT, future).await {
        Ok(output) => output,
        Err(_) => panic!("timed out waiting for: {description}"),
    }
}
