//! Tests of lanes (the connections that carry Raft messages): ordering, backpressure, reconnection and
//! shutdown.

use super::support::{
    InboundCall, NODE_1, NODE_2, Proxy, Recorder, ScriptedPeer, TestServer, config, large_message, message,
    start_peers, unreachable_address, with_timeout,
};
use crate::{Lane, PeersConfig};
use quorate_proto::peer::v1::{LaneKind, lane_frame::Frame, peer_server};
use std::collections::BTreeMap;
use tokio::{net::TcpListener, sync::mpsc};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_of_a_group_arrive_once_and_in_order() {
    const GROUPS: u64 = 16;
    const MESSAGES: u64 = 300;
    let mut two = Recorder::new();
    let server = TestServer::start(PeersConfig { append_lanes: 3, ..config() }, &two).await;
    let (peers, _one) = start_peers(PeersConfig { append_lanes: 3, ..config() }, &server.address);
    for index in 0..MESSAGES {
        for group in 0..GROUPS {
            peers.send(NODE_2, Lane::Append, message(group, index));
        }
    }
    let mut next: BTreeMap<u64, u64> = BTreeMap::new();
    for _ in 0..GROUPS * MESSAGES {
        let (from, lane, message) = two.next_message().await;
        assert_eq!((from, lane), (NODE_1, Lane::Append));
        let expected = next.entry(message.group).or_default();
        assert_eq!(message.index, *expected, "group {}", message.group);
        *expected += 1;
    }
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_arrives_unchanged_on_the_chosen_kind_of_connection() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let sent = large_message(7, 42, 1000);
    peers.send(NODE_2, Lane::Control, sent.clone());
    assert_eq!(two.next().await, InboundCall::message(NODE_1, Lane::Control, sent));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn send_works_outside_a_tokio_runtime() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let sender = std::thread::spawn(move || {
        peers.send(NODE_2, Lane::Control, message(1, 1));
        peers
    });
    assert_eq!(two.next_message().await.2.index, 1);
    sender.join().expect("no panic");
}

#[test]
fn small_message_is_written_by_the_sending_thread() {
    // The sender's runtime runs only while this thread blocks on it.
    let sending = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    let receiving = tokio::runtime::Runtime::new().expect("a runtime");
    let mut two = Recorder::new();
    let server = receiving.block_on(TestServer::start(config(), &two));
    let (peers, _one) = sending.block_on(async {
        let (peers, one) = start_peers(config(), &server.address);
        peers.send(NODE_2, Lane::Control, message(1, 1));
        two.next_message().await;
        (peers, one)
    });
    peers.send(NODE_2, Lane::Control, message(1, 2));
    assert_eq!(receiving.block_on(two.next_message()).2.index, 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_append_connection_does_not_block_control_connection() {
    const BYTES_MAX: usize = 1024 * 1024;
    let (lanes, mut accepted_lanes) = mpsc::unbounded_channel();
    let script = ScriptedPeer::default();
    *script.lanes.lock().expect("not poisoned") = Some(lanes);
    let server = TestServer::serve("127.0.0.1:0", peer_server::PeerServer::new(script)).await;
    let config = PeersConfig { append_lanes: 1, lane_bytes_max: BYTES_MAX, ..config() };
    let (peers, mut one) = start_peers(config, &server.address);
    let (mut control, mut stalled) = (None, None);
    for _ in 0..2 {
        let mut lane = with_timeout("a lane connects", accepted_lanes.recv()).await.expect("open");
        let hello = lane.frames.message().await.expect("a frame").expect("a hello");
        match hello.frame {
            Some(Frame::Hello(hello)) if hello.kind() == LaneKind::Control => control = Some(lane),
            Some(Frame::Hello(_)) => stalled = Some(lane),
            other => panic!("{other:?}"),
        }
    }
    let (mut control, _stalled) = (control.expect("a control lane"), stalled.expect("an append lane"));
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);

    // The HTTP/2 window and the socket buffers fill first, then the queue. After that, messages are dropped.
    let appends = || peers.status()[0].lanes[1].clone();
    while appends().dropped_messages == 0 {
        peers.send(NODE_2, Lane::Append, large_message(1, 1, 64 * 1024));
        tokio::task::yield_now().await;
    }
    assert_eq!(one.next_unreachable().await, NODE_2);
    assert!(appends().queued_bytes <= BYTES_MAX, "{:?}", appends());

    for index in 0..100 {
        peers.send(NODE_2, Lane::Control, message(1, index));
        let frame = with_timeout("a heartbeat arrives", control.frames.message()).await.expect("a frame");
        let Some(Frame::Envelope(envelope)) = frame.expect("the stream is open").frame else {
            panic!("no envelope")
        };
        assert_eq!(envelope.messages[0].index, index);
    }
    assert_eq!(peers.status()[0].lanes[0].dropped_messages, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_connections_reopen_after_peer_restart() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let address = server.address.clone();
    let (peers, mut one) = start_peers(config(), &address);
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
    with_timeout("stopped", server.stop()).await;
    assert_eq!(one.next_unreachable().await, NODE_2);

    let restarted = TestServer::start_at(&address, config(), &two).await;
    assert!(with_timeout("connected again", peers.wait_connected(NODE_2)).await);
    two.drain();
    // The lanes detect the restart one by one, so the wait above may have seen a stale connection.
    while two.drain().is_empty() {
        peers.send(NODE_2, Lane::Control, message(1, 5));
        tokio::task::yield_now().await;
    }
    assert_eq!(restarted.address, address);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cut_connection_is_reported_and_reopened() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let proxy = Proxy::start(&server.address).await;
    let (peers, mut one) = start_peers(config(), proxy.address());
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(two.next_message().await.2.index, 1);
    for round in 2..5 {
        assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
        one.drain();
        proxy.cut();
        assert_eq!(one.next_unreachable().await, NODE_2);
        let expected = InboundCall::message(NODE_1, Lane::Control, message(1, round));
        while !two.drain().contains(&expected) {
            peers.send(NODE_2, Lane::Control, message(1, round));
            tokio::task::yield_now().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_to_a_down_node_are_dropped_not_queued() {
    const GROUPS: u64 = 10;
    let address = unreachable_address();
    let (peers, mut one) = start_peers(config(), &address);
    (0..GROUPS).for_each(|group| peers.send(NODE_2, Lane::Append, message(group, 1)));
    assert_eq!(one.next_unreachable().await, NODE_2);
    // Each lane queues messages until its first connection attempt fails.
    while peers.status()[0].lanes.iter().any(|lane| lane.queued_messages > 0) {
        tokio::task::yield_now().await;
    }
    for index in 0..100_000 {
        peers.send(NODE_2, Lane::Append, large_message(index % GROUPS, index, 100));
    }
    for lane in &peers.status()[0].lanes {
        assert_eq!((lane.connected, lane.queued_messages, lane.queued_bytes), (false, 0, 0), "{lane:?}");
    }
    // Each failed attempt reports the messages that were dropped since the previous one.
    assert_eq!(one.next_unreachable().await, NODE_2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queue_is_bounded_while_connecting() {
    // This listener never responds, so connecting lasts until its timeout.
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let config = PeersConfig { lane_messages_max: 10, ..config() };
    let (peers, mut one) = start_peers(config, &address);
    for index in 0..100 {
        peers.send(NODE_2, Lane::Control, message(1, index));
    }
    let control = peers.status()[0].lanes[0].clone();
    assert_eq!((control.queued_messages, control.dropped_messages), (10, 90));
    assert_eq!(one.next().await, InboundCall::Unreachable(NODE_2));
    assert_eq!(one.drain(), [], "the loss is reported only once");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_address_is_reported_unreachable() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    let unknown_node = quorate_types::NodeId(9);
    peers.send(unknown_node, Lane::Control, message(1, 1));
    assert_eq!(one.next().await, InboundCall::Unreachable(unknown_node));
    assert_eq!(peers.address(unknown_node), None);
    assert!(!peers.wait_connected(unknown_node).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_connections_switch_to_a_peers_new_address() {
    let (mut old, mut new) = (Recorder::new(), Recorder::new());
    let old_server = TestServer::start(config(), &old).await;
    let new_server = TestServer::start(config(), &new).await;
    let (peers, _one) = start_peers(config(), &old_server.address);
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(old.next_message().await.2.index, 1);

    peers.set_advertised_address(NODE_2, &new_server.address).expect("an address");
    assert_eq!(peers.address(NODE_2), Some(new_server.address.clone()));
    let arrives = async {
        while new.drain().is_empty() {
            peers.send(NODE_2, Lane::Control, message(1, 2));
            tokio::task::yield_now().await;
        }
    };
    with_timeout("a message arrives at the new address", arrives).await;
    // This would hang if a connection to the old server were still open.
    with_timeout("the old server stops", old_server.stop()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_address_changes_nothing() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    peers.set_advertised_address(NODE_2, "no address").expect_err("refused");
    peers.add_address(NODE_2, "no address").expect_err("refused");
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(two.next_message().await.2.index, 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_peer_receives_no_more_messages() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
    peers.remove(NODE_2);
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(one.next_unreachable().await, NODE_2);
    assert_eq!(peers.status(), []);
    // This would hang if the lanes were still open.
    with_timeout("the server stops", server.stop()).await;
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_closes_all_raft_connections_and_stops_delivery() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
    with_timeout("the client side shuts down", peers.shutdown()).await;
    one.drain();
    peers.send(NODE_2, Lane::Control, message(1, 1));
    peers.set_advertised_address(NODE_2, &server.address).expect("an address");
    assert_eq!(peers.status(), [], "no lane is opened after shutdown");
    with_timeout("the server side shuts down", server.stop()).await;
    assert_eq!((one.drain(), two.drain()), (vec![], vec![]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn server_can_shut_down_while_raft_connections_are_open() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
    with_timeout("the server side shuts down", server.stop()).await;
    assert_eq!(one.next_unreachable().await, NODE_2);
}
