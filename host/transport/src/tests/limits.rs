//! Tests of the size limits of Raft messages, their batches (envelopes) and gRPC frames.

use super::support::{
    InboundCall, NODE_1, NODE_2, Recorder, TestServer, config, large_message, message, start_peers,
    with_timeout,
};
use crate::{Lane, PeersConfig};

const SMALL_LIMITS: PeersConfigLimits =
    PeersConfigLimits { message_bytes_max: 10_000, envelope_bytes_max: 1_000 };

struct PeersConfigLimits {
    message_bytes_max: usize,
    envelope_bytes_max: usize,
}

fn small_config() -> PeersConfig {
    PeersConfig {
        message_bytes_max: SMALL_LIMITS.message_bytes_max,
        envelope_bytes_max: SMALL_LIMITS.envelope_bytes_max,
        snapshot_chunk_bytes_max: 1_000,
        catalog_change_bytes_max: 1_000,
        ..config()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_message_is_dropped_and_the_next_is_sent() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(small_config(), &server.address);
    peers.send(NODE_2, Lane::Append, large_message(1, 1, SMALL_LIMITS.message_bytes_max));
    assert_eq!(one.next().await, InboundCall::Unreachable(NODE_2));
    peers.send(NODE_2, Lane::Append, message(1, 2));
    assert_eq!(two.next().await, InboundCall::message(NODE_1, Lane::Append, message(1, 2)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_at_the_size_limit_arrives() {
    let mut two = Recorder::new();
    let server = TestServer::start(small_config(), &two).await;
    let (peers, _one) = start_peers(small_config(), &server.address);
    let overhead = prost::Message::encoded_len(&large_message(1, 1, SMALL_LIMITS.message_bytes_max))
        - SMALL_LIMITS.message_bytes_max;
    let largest = large_message(1, 1, SMALL_LIMITS.message_bytes_max - overhead);
    peers.send(NODE_2, Lane::Append, largest.clone());
    assert_eq!(two.next().await, InboundCall::message(NODE_1, Lane::Append, largest));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_frame_breaks_only_its_own_connection_which_then_reopens() {
    let mut two = Recorder::new();
    let server = TestServer::start(small_config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    assert!(with_timeout("connected", peers.wait_connected(NODE_2)).await);
    peers.send(NODE_2, Lane::Append, large_message(1, 1, 1024 * 1024));
    assert_eq!(one.next_unreachable().await, NODE_2);
    assert!(peers.status()[0].lanes[0].connected, "the control lane stays connected");
    while two.drain().is_empty() {
        peers.send(NODE_2, Lane::Append, message(1, 2));
        tokio::task::yield_now().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn small_messages_are_batched_within_count_and_size_limits() {
    use super::support::ScriptedPeer;
    use quorate_proto::peer::v1::{lane_frame::Frame, peer_server};
    let (lanes, mut accepted_lanes) = tokio::sync::mpsc::unbounded_channel();
    let script = ScriptedPeer::default();
    *script.lanes.lock().expect("not poisoned") = Some(lanes);
    let server = TestServer::serve("127.0.0.1:0", peer_server::PeerServer::new(script)).await;
    let config = PeersConfig { envelope_messages_max: 10, envelope_bytes_max: 500, ..config() };
    let (peers, _one) = start_peers(config, &server.address);
    for index in 0..200 {
        // Every tenth message exceeds the size limit of a batch (envelope), and is sent alone.
        let bytes = if index % 10 == 0 { 600 } else { 40 };
        peers.send(NODE_2, Lane::Control, large_message(1, index, bytes));
    }
    let mut control = loop {
        let mut lane = with_timeout("a lane connects", accepted_lanes.recv()).await.expect("open");
        let first = lane.frames.message().await.expect("a frame").expect("a hello");
        if matches!(first.frame, Some(Frame::Hello(hello)) if hello.kind == 1) {
            break lane;
        }
    };
    let (mut next, mut envelopes) = (0, 0);
    while next < 200 {
        let frame = with_timeout("a frame", control.frames.message())
            .await
            .expect("a frame")
            .expect("the stream is open");
        let Some(Frame::Envelope(envelope)) = frame.frame else { panic!("no envelope") };
        let bytes: usize = envelope.messages.iter().map(prost::Message::encoded_len).sum();
        assert!(
            envelope.messages.len() == 1 || bytes <= 500,
            "{} messages, {bytes} bytes",
            envelope.messages.len()
        );
        assert!(envelope.messages.len() <= 10);
        for message in envelope.messages {
            assert_eq!(message.index, next);
            next += 1;
        }
        envelopes += 1;
    }
    assert!(envelopes < 200, "messages share envelopes");
}
