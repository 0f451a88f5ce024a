//! Tests of cluster discovery, and of the isolation between different clusters.

use super::support::{
    GUARD, ONE, Recorder, Script, Seen, TWO, TestServer, config, identity, message, peers, soon,
};
use crate::{CallError, HandshakeRefusal, Lane, PeerIdentity, Peers};
use quorate_proto::peer::v1::peer_server::PeerServer;
use quorate_types::{Acquaintance, Admission, ClusterId, ClusterIdentity, FolderId, Level, Met, NodeId};
use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock},
};

/// Returns the identities of a node and of the single-node cluster that it has bootstrapped.
fn founder(node: NodeId) -> (PeerIdentity, ClusterIdentity) {
    let founders = BTreeMap::from([(node, FolderId(node.0))]);
    let cluster = ClusterIdentity { id: ClusterId::of("test", &founders), founders };
    (PeerIdentity { cluster_identity: Arc::new(OnceLock::from(cluster.clone())), ..identity(node) }, cluster)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn strangers_are_told_to_which_cluster_a_node_belongs() {
    let two = Recorder::new();
    *two.behaviour.stranger.lock().expect("not poisoned") = Some((ONE, Admission::Unknown));
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = peers(config(), &server.address);
    let met = Met {
        folder: FolderId(7),
        listed: [ONE, TWO].into(),
        is_member: true,
        cluster: Some(founder(TWO).1),
        knows: Acquaintance::OtherFolder,
    };
    let starting = peers.discover_cluster(TWO, &server.address, GUARD).await;
    assert!(matches!(starting, Err(CallError::ConnectionLost { .. })), "{starting:?}");
    *two.behaviour.met.lock().expect("not poisoned") = Some(met.clone());
    assert_eq!(peers.discover_cluster(TWO, &server.address, GUARD).await, Ok(Some(met)));
    let other = peers.discover_cluster(NodeId(3), &server.address, GUARD).await;
    let refused = HandshakeRefusal::WrongNode { node: TWO };
    assert_eq!(other, Err(CallError::Refused { node: NodeId(3), address: server.address, refused }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_the_first_release_cannot_say_to_which_cluster_it_belongs() {
    let server = TestServer::serve("127.0.0.1:0", PeerServer::new(Script::default())).await;
    let (peers, _one) = peers(config(), &server.address);
    assert_eq!(peers.discover_cluster(TWO, &server.address, GUARD).await, Ok(None));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_of_two_clusters_keep_apart_and_know_why() {
    for one_knows in [true, false] {
        let (mut one, mut two) = (Recorder::new(), Recorder::new());
        let (here, there) = if one_knows { (&one, TWO) } else { (&two, ONE) };
        *here.behaviour.stranger.lock().expect("not poisoned") = Some((there, Admission::OtherCluster));
        let server = TestServer::start(config(), &two).await;
        let addresses = [(TWO, server.address.clone())];
        let peers = Peers::start(founder(ONE).0, config(), addresses, Arc::new(one.inbound()));
        let peers = peers.expect("an address");
        peers.send(TWO, Lane::Control, message(1, 1));
        assert_eq!(one.next_unreachable().await, TWO);
        assert_eq!(peers.status()[0].refusal, Some(Admission::OtherCluster));
        assert_eq!(two.drain(), []);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_of_another_cluster_cannot_turn_this_one_out_of_its_own() {
    for why in [Admission::OtherFolder, Admission::Removed] {
        let two = Recorder::new();
        *two.behaviour.stranger.lock().expect("not poisoned") = Some((ONE, why));
        // The server has no cluster ID, whereas the caller has one.
        let server = TestServer::start(config(), &two).await;
        let mut one = Recorder::new();
        let addresses = [(TWO, server.address.clone())];
        let peers = Peers::start(founder(ONE).0, config(), addresses, Arc::new(one.inbound()));
        let peers = peers.expect("an address");
        peers.send(TWO, Lane::Control, message(1, 1));
        assert_eq!(one.next_unreachable().await, TWO);
        assert!(!one.drain().iter().any(|seen| matches!(seen, Seen::Disowned(..))));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_tells_how_much_it_reads() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = peers(config(), &server.address);
    assert_eq!(peers.status()[0].max_level, Level::FIRST, "the level before the first handshake");
    assert!(soon("connected", peers.wait_connected(TWO)).await);
    assert_eq!(peers.status()[0].max_level, Level::READ);
}
