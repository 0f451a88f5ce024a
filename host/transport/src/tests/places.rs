//! Tests of finding peers that have moved, or whose advertised address is wrong.

use super::support::{
    ONE, Recorder, THREE, TWO, TestServer, config, identity, message, nowhere, peers, soon,
};
use crate::{Lane, PeerIdentity, Peers, PeersHandle};
use quorate_types::NodeId;
use std::sync::Arc;

const ANY: &str = "127.0.0.1:0";

fn knowing(identity: PeerIdentity, places: &[(NodeId, &str)]) -> PeersHandle {
    let places = places.iter().map(|(node, address)| (*node, (*address).to_owned()));
    Peers::start(identity, config(), places, Arc::new(Recorder::new().inbound())).expect("addresses")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_is_looked_for_at_all_places_that_were_named() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = peers(config(), &nowhere());
    for address in [nowhere(), server.address.clone(), nowhere()] {
        peers.add_address(TWO, &address).expect("an address");
    }
    assert!(soon("the peer connects", peers.wait_connected(TWO)).await);
    assert_eq!(peers.address(TWO), Some(server.address));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_place_turns_nobody_away_from_a_node_that_is_there() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = peers(config(), &server.address);
    assert!(soon("connected", peers.wait_connected(TWO)).await);
    peers.add_address(TWO, &nowhere()).expect("an address");
    peers.send(TWO, Lane::Control, message(1, 1));
    assert_eq!(two.next_message().await.2.index, 1);
    assert!(peers.status()[0].is_connected());
    assert_eq!((peers.address(TWO), one.drain()), (Some(server.address), vec![]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_names_a_wrong_place_is_met_where_it_is() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = peers(config(), &server.address);
    let wrong = nowhere();
    peers.set_advertised_address(TWO, &wrong).expect("an address");
    while peers.address(TWO) != Some(server.address.clone()) || !peers.status()[0].is_connected() {
        tokio::task::yield_now().await;
    }
    peers.set_advertised_address(TWO, &wrong).expect("an address");
    assert_eq!(peers.address(TWO), Some(server.address), "a repeated advertisement is ignored");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_have_exchanged_their_places_are_found() {
    let (two, three) = (Recorder::new(), Recorder::new());
    let server_two = TestServer::start(config(), &two).await;
    let server_three = TestServer::start_as(THREE, ANY, config(), &three).await;
    let peers = knowing(identity(ONE), &[(TWO, &server_three.address), (THREE, &server_two.address)]);
    for (node, server) in [(TWO, server_two), (THREE, server_three)] {
        assert!(soon("the peer connects", peers.wait_connected(node)).await);
        assert_eq!(peers.address(node), Some(server.address));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whom_a_node_has_greeted_tells_the_others_where_it_is() {
    let (two, three) = (Recorder::new(), Recorder::new());
    let server_two = TestServer::start(config(), &two).await;
    let server_three = TestServer::start_as(THREE, ANY, config(), &three).await;
    let one = knowing(identity(ONE), &[(TWO, &server_two.address), (THREE, &nowhere())]);
    assert!(soon("connected", one.wait_connected(TWO)).await);

    let moved = PeerIdentity { address: server_three.address.clone(), ..identity(THREE) };
    let _greeting = knowing(moved, &[(TWO, &server_two.address)]);
    assert!(soon("the peer connects", one.wait_connected(THREE)).await);
    let greeted = two.behaviour.greeted.lock().expect("not poisoned").clone();
    assert_eq!(greeted, [(ONE, identity(ONE).address), (THREE, server_three.address.clone())].into());
}
