//! Tests of finding peers that have moved, or whose advertised address is wrong.

use super::support::{
    NODE_1, NODE_2, NODE_3, Recorder, TestServer, config, identity, message, start_peers,
    unreachable_address, with_timeout,
};
use crate::{Lane, PeerIdentity, Peers, PeersHandle};
use quorate_types::NodeId;
use std::sync::Arc;

const ANY_PORT: &str = "127.0.0.1:0";

fn start_with_addresses(identity: PeerIdentity, addresses: &[(NodeId, &str)]) -> PeersHandle {
    let addresses = addresses.iter().map(|(node, address)| (*node, (*address).to_owned()));
    Peers::start(identity, config(), addresses, Arc::new(Recorder::new().inbound())).expect("addresses")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_candidate_addresses_are_tried() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &unreachable_address());
    for address in [unreachable_address(), server.address.clone(), unreachable_address()] {
        peers.add_address(NODE_2, &address).expect("an address");
    }
    assert!(with_timeout("the peer connects", peers.wait_connected(NODE_2)).await);
    assert_eq!(peers.address(NODE_2), Some(server.address));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_fallback_address_does_not_disturb_a_connection() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
    peers.add_address(NODE_2, &unreachable_address()).expect("an address");
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(two.next_message().await.2.index, 1);
    assert!(peers.status()[0].is_connected());
    assert_eq!((peers.address(NODE_2), one.drain()), (Some(server.address), vec![]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peer_advertising_a_wrong_address_is_still_reached() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let wrong = unreachable_address();
    peers.set_advertised_address(NODE_2, &wrong).expect("an address");
    while peers.address(NODE_2) != Some(server.address.clone()) || !peers.status()[0].is_connected() {
        tokio::task::yield_now().await;
    }
    peers.set_advertised_address(NODE_2, &wrong).expect("an address");
    assert_eq!(peers.address(NODE_2), Some(server.address), "a repeated advertisement is ignored");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn peers_that_swapped_addresses_are_found() {
    let (two, three) = (Recorder::new(), Recorder::new());
    let server_two = TestServer::start(config(), &two).await;
    let server_three = TestServer::start_as(NODE_3, ANY_PORT, config(), &three).await;
    let peers = start_with_addresses(
        identity(NODE_1),
        &[(NODE_2, &server_three.address), (NODE_3, &server_two.address)],
    );
    for (node, server) in [(NODE_2, server_two), (NODE_3, server_three)] {
        assert!(with_timeout("the peer connects", peers.wait_connected(node)).await);
        assert_eq!(peers.address(node), Some(server.address));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn advertised_address_is_relayed_to_other_peers() {
    let (two, three) = (Recorder::new(), Recorder::new());
    let server_two = TestServer::start(config(), &two).await;
    let server_three = TestServer::start_as(NODE_3, ANY_PORT, config(), &three).await;
    let one = start_with_addresses(
        identity(NODE_1),
        &[(NODE_2, &server_two.address), (NODE_3, &unreachable_address())],
    );
    assert!(with_timeout("connected", one.wait_connected(NODE_2)).await);

    let moved = PeerIdentity { address: server_three.address.clone(), ..identity(NODE_3) };
    let _moved_peers = start_with_addresses(moved, &[(NODE_2, &server_two.address)]);
    assert!(with_timeout("the peer connects", one.wait_connected(NODE_3)).await);
    let advertised = two.mock.advertised_addresses.lock().expect("not poisoned").clone();
    assert_eq!(
        advertised,
        [(NODE_1, identity(NODE_1).address), (NODE_3, server_three.address.clone())].into()
    );
}
