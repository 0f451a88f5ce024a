//! Tests of cluster discovery, and of the isolation between different clusters.

use super::support::{
    InboundCall, NODE_1, NODE_2, Recorder, ScriptedPeer, TEST_TIMEOUT, TestServer, config, identity, message,
    start_peers, with_timeout,
};
use crate::{CallError, HandshakeRefusal, Lane, PeerIdentity, Peers};
use quorate_proto::peer::v1::peer_server::PeerServer;
use quorate_types::{
    Admission, ClusterId, ClusterIdentity, DirectoryId, DiscoveryReply, Level, NodeId, RegistrationStatus,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

/// Returns the identities of a node and of the single-node cluster that it has bootstrapped.
fn bootstrap(node: NodeId) -> (PeerIdentity, ClusterIdentity) {
    let initial_nodes = BTreeMap::from([(node, DirectoryId(node.0))]);
    let cluster = ClusterIdentity { id: ClusterId::derive("test", &initial_nodes), initial_nodes };
    (PeerIdentity { cluster_identity: Arc::new(OnceLock::from(cluster.clone())), ..identity(node) }, cluster)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_node_can_discover_the_cluster() {
    let two = Recorder::new();
    *two.mock.admission_override.lock().expect("not poisoned") = Some((NODE_1, Admission::Unknown));
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let discovery = DiscoveryReply {
        directory: DirectoryId(7),
        configured_nodes: [NODE_1, NODE_2].into(),
        is_member: true,
        cluster: Some(bootstrap(NODE_2).1),
        caller_status: RegistrationStatus::OtherDirectory,
    };
    let starting = peers.discover_cluster(NODE_2, &server.address, TEST_TIMEOUT).await;
    assert!(matches!(starting, Err(CallError::ConnectionLost { .. })), "{starting:?}");
    *two.mock.discovery_reply.lock().expect("not poisoned") = Some(discovery.clone());
    assert_eq!(peers.discover_cluster(NODE_2, &server.address, TEST_TIMEOUT).await, Ok(Some(discovery)));
    let other = peers.discover_cluster(NodeId(3), &server.address, TEST_TIMEOUT).await;
    let refused = HandshakeRefusal::WrongNode { node: NODE_2 };
    assert_eq!(other, Err(CallError::Refused { node: NodeId(3), address: server.address, refused }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_discovery_returns_none_from_peer_running_the_first_release() {
    let server = TestServer::serve("127.0.0.1:0", PeerServer::new(ScriptedPeer::default())).await;
    let (peers, _one) = start_peers(config(), &server.address);
    assert_eq!(peers.discover_cluster(NODE_2, &server.address, TEST_TIMEOUT).await, Ok(None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_of_different_clusters_refuse_each_other() {
    for client_refuses in [true, false] {
        let (mut one, mut two) = (Recorder::new(), Recorder::new());
        let (refusing, refused_node) = if client_refuses { (&one, NODE_2) } else { (&two, NODE_1) };
        *refusing.mock.admission_override.lock().expect("not poisoned") =
            Some((refused_node, Admission::OtherCluster));
        let server = TestServer::start(config(), &two).await;
        let addresses = [(NODE_2, server.address.clone())];
        let peers = Peers::start(bootstrap(NODE_1).0, config(), addresses, Arc::new(one.inbound()));
        let peers = peers.expect("an address");
        peers.send(NODE_2, Lane::Control, message(1, 1));
        assert_eq!(one.next_unreachable().await, NODE_2);
        assert_eq!(peers.status()[0].refusal, Some(Admission::OtherCluster));
        assert_eq!(two.drain(), []);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_by_peer_outside_the_cluster_is_not_treated_as_permanent() {
    for admission in [Admission::OtherDirectory, Admission::Removed] {
        let two = Recorder::new();
        *two.mock.admission_override.lock().expect("not poisoned") = Some((NODE_1, admission));
        // The server has no cluster ID, whereas the caller has one.
        let server = TestServer::start(config(), &two).await;
        let mut one = Recorder::new();
        let addresses = [(NODE_2, server.address.clone())];
        let peers = Peers::start(bootstrap(NODE_1).0, config(), addresses, Arc::new(one.inbound()));
        let peers = peers.expect("an address");
        peers.send(NODE_2, Lane::Control, message(1, 1));
        assert_eq!(one.next_unreachable().await, NODE_2);
        assert!(!one.drain().iter().any(|event| matches!(event, InboundCall::Excluded(..))));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn handshake_reports_highest_format_version_that_the_peer_supports() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    assert_eq!(peers.status()[0].max_level, Level::FIRST, "the level before the first handshake");
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
    assert_eq!(peers.status()[0].max_level, Level::SUPPORTED_MAX);
}
