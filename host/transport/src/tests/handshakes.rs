//! Tests of the handshake, and of the refusal of peers.

use super::support::{
    NODE_1, NODE_2, NODE_3, Recorder, TestServer, config, identity, message, raw_client, start_peers,
    with_timeout,
};
use crate::{
    CallError, HandshakeRefusal, Lane, PROTOCOL_VERSION, PeerIdentity, Peers, handshake::decode_refusal,
};
use bytes::Bytes;
use quorate_proto::peer::v1::{
    Envelope, FetchPluginRequest, Hello, LaneFrame, LaneHello, LaneKind, PluginBegin, PluginFrame,
    SnapshotBegin, SnapshotFrame, lane_frame, plugin_frame, snapshot_frame,
};
use quorate_tls::ConnectionInfo;
use quorate_types::{Admission, DirectoryId, NodeId};
use std::{sync::Arc, time::Duration};
use tonic::{Code, Status};

fn hello_frame(hello: Option<Hello>, kind: LaneKind) -> LaneFrame {
    let hello = LaneHello { hello, kind: kind.into(), number: 0 };
    LaneFrame { frame: Some(lane_frame::Frame::Hello(hello)) }
}

fn envelope() -> LaneFrame {
    let envelope = Envelope { messages: vec![message(1, 1)] };
    LaneFrame { frame: Some(lane_frame::Frame::Envelope(envelope)) }
}

fn valid_hello() -> Hello {
    identity(NODE_1).hello(NODE_2)
}

/// Opens a lane with `frames`, asserts that it is refused and delivers nothing, and returns the status.
async fn refused_lane(frames: Vec<LaneFrame>) -> Status {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut client = raw_client(&server.address).await;
    let status = with_timeout("the call returns", client.exchange(futures::stream::iter(frames)))
        .await
        .expect_err("refused");
    with_timeout("stopped", server.stop()).await;
    assert_eq!(two.drain(), []);
    status
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_connection_from_another_cluster_is_refused() {
    let hello = Hello { cluster: "another".to_owned(), ..valid_hello() };
    let status = refused_lane(vec![hello_frame(Some(hello), LaneKind::Control), envelope()]).await;
    assert_eq!(decode_refusal(&status), Some(HandshakeRefusal::WrongCluster { cluster: "test".to_owned() }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_connection_intended_for_another_node_is_refused() {
    let hello = Hello { to: 3, ..valid_hello() };
    let status = refused_lane(vec![hello_frame(Some(hello), LaneKind::Control), envelope()]).await;
    assert_eq!(decode_refusal(&status), Some(HandshakeRefusal::WrongNode { node: NODE_2 }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_connection_with_another_protocol_version_is_refused() {
    let hello = Hello { protocol_version: PROTOCOL_VERSION + 1, ..valid_hello() };
    let status = refused_lane(vec![hello_frame(Some(hello), LaneKind::Control), envelope()]).await;
    assert_eq!(
        decode_refusal(&status),
        Some(HandshakeRefusal::ProtocolVersion { version: PROTOCOL_VERSION })
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_connection_without_hello_message_is_refused() {
    for frames in [vec![envelope()], vec![hello_frame(None, LaneKind::Control), envelope()], vec![]] {
        let status = refused_lane(frames).await;
        assert_eq!(decode_refusal(&status), Some(HandshakeRefusal::Missing));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_connection_of_unspecified_kind_is_refused() {
    let status =
        refused_lane(vec![hello_frame(Some(valid_hello()), LaneKind::Unspecified), envelope()]).await;
    assert_eq!(status.code(), Code::InvalidArgument);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_and_plugin_calls_require_a_valid_hello() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut client = raw_client(&server.address).await;
    let wrong = Some(Hello { cluster: "another".to_owned(), ..valid_hello() });
    let expected = Some(HandshakeRefusal::WrongCluster { cluster: "test".to_owned() });

    let begin = SnapshotBegin { hello: wrong.clone(), ..SnapshotBegin::default() };
    let snapshot = SnapshotFrame { frame: Some(snapshot_frame::Frame::Begin(begin)) };
    let status = client.send_snapshot(futures::stream::iter([snapshot])).await.expect_err("refused");
    assert_eq!(decode_refusal(&status), expected);

    let begin = PluginBegin { hello: wrong.clone(), ..PluginBegin::default() };
    let plugin = PluginFrame { frame: Some(plugin_frame::Frame::Begin(begin)) };
    let status = client.push_plugin(futures::stream::iter([plugin])).await.expect_err("refused");
    assert_eq!(decode_refusal(&status), expected);

    let fetch = FetchPluginRequest { hello: wrong, digest: Bytes::from_static(&[0; 32]) };
    let status = client.fetch_plugin(fetch).await.expect_err("refused");
    assert_eq!(decode_refusal(&status), expected);

    let chunk = PluginFrame { frame: Some(plugin_frame::Frame::Chunk(Bytes::from_static(b"?"))) };
    let status = client.push_plugin(futures::stream::iter([chunk])).await.expect_err("refused");
    assert_eq!(decode_refusal(&status), Some(HandshakeRefusal::Missing));
    let status = client.send_snapshot(futures::stream::iter([])).await.expect_err("refused");
    assert_eq!(decode_refusal(&status), Some(HandshakeRefusal::Missing));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_caller_is_refused_with_the_reason() {
    let two = Recorder::new();
    *two.mock.admission_override.lock().expect("not poisoned") = Some((NODE_1, Admission::Unknown));
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let response = peers.change_catalog(NODE_2, Bytes::new(), Duration::from_secs(60)).await;
    let expected = CallError::Refused {
        node: NODE_2,
        address: server.address.clone(),
        refused: HandshakeRefusal::UnknownCaller,
    };
    assert_eq!(response, Err(expected.clone()));
    assert!(!expected.outcome_unknown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_refused_by_a_peer_delivers_no_messages_and_reports_it_unreachable() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut one = Recorder::new();
    let foreign = PeerIdentity { cluster: "another".to_owned(), ..identity(NODE_1) };
    let addresses = [(NODE_2, server.address.clone())];
    let peers = Peers::start(foreign, config(), addresses, Arc::new(one.inbound())).expect("an address");
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(one.next_unreachable().await, NODE_2);
    assert!(!peers.status()[0].is_connected());
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn caller_whose_data_directory_differs_from_the_registered_one_is_permanently_refused() {
    let mut two = Recorder::new();
    *two.mock.registered_directory.lock().expect("not poisoned") = Some((NODE_1, DirectoryId(7)));
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(one.next_exclusion().await, (NODE_2, Admission::OtherDirectory));
    let response = peers.change_catalog(NODE_2, Bytes::new(), Duration::from_secs(60)).await;
    assert!(
        matches!(
            response,
            Err(CallError::Refused { refused: HandshakeRefusal::OtherDirectory { cluster: None }, .. })
        ),
        "{response:?}"
    );
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn open_raft_connection_closes_when_callers_data_directory_mismatch_is_detected() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, mut one) = start_peers(config(), &server.address);
    peers.send(NODE_2, Lane::Control, message(1, 1));
    two.next_message().await;
    *two.mock.registered_directory.lock().expect("not poisoned") = Some((NODE_1, DirectoryId(7)));
    peers.send(NODE_2, Lane::Control, message(1, 2));
    assert_eq!(one.next_exclusion().await, (NODE_2, Admission::OtherDirectory));
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_sent_to_peer_with_another_data_directory() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut one = Recorder::new();
    *one.mock.registered_directory.lock().expect("not poisoned") = Some((NODE_2, DirectoryId(7)));
    let addresses = [(NODE_2, server.address.clone())];
    let peers =
        Peers::start(identity(NODE_1), config(), addresses, Arc::new(one.inbound())).expect("an address");
    peers.send(NODE_2, Lane::Control, message(1, 1));
    assert_eq!(one.next_unreachable().await, NODE_2);
    let status = peers.status().remove(0);
    assert!(!status.is_connected() && status.refusal == Some(Admission::OtherDirectory));
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_with_forged_sender_closes_the_connection() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut client = raw_client(&server.address).await;
    let hello = Hello { from: 3, ..valid_hello() };
    let frames = futures::stream::iter([hello_frame(Some(hello), LaneKind::Control), envelope()]);
    let mut response = client.exchange(frames.chain_pending()).await.expect("welcome").into_inner();
    response.message().await.expect("welcome").expect("welcome");
    let status = with_timeout("the lane is closed", response.message()).await.expect_err("closed");
    assert_eq!(status.code(), Code::InvalidArgument);
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn second_hello_message_closes_the_connection() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut client = raw_client(&server.address).await;
    let hello = || hello_frame(Some(valid_hello()), LaneKind::Control);
    let frames = futures::stream::iter([hello(), hello(), envelope()]);
    let mut response = client.exchange(frames.chain_pending()).await.expect("welcome").into_inner();
    response.message().await.expect("welcome").expect("welcome");
    let status = with_timeout("the lane is closed", response.message()).await.expect_err("closed");
    assert_eq!(status.code(), Code::InvalidArgument);
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn own_address_in_the_peer_list_is_ignored() {
    let one = Recorder::new();
    let addresses = [(NODE_1, "127.0.0.1:1".to_owned())];
    let peers =
        Peers::start(identity(NODE_1), config(), addresses, Arc::new(one.inbound())).expect("an address");
    assert_eq!(peers.status(), []);
    assert_eq!(peers.address(NodeId(1)), None);
}

#[tokio::test]
async fn forwarding_metadata_carries_client_address_to_intended_node() {
    let start = |node| {
        let inbound = Arc::new(Recorder::new().inbound());
        Peers::start(identity(node), config(), [], inbound).expect("no address to validate")
    };
    let (two, connection) = (start(NODE_2), ConnectionInfo::new(None));
    let from = "127.0.0.9:5".parse().expect("an address");
    let metadata = start(NODE_1).encode_forwarding(NODE_2, from);
    let (handshake, client_address) =
        two.verify_forwarding(&metadata, &connection).expect("the metadata is valid");
    assert_eq!(
        (handshake.node, handshake.directory, client_address),
        (NODE_1, identity(NODE_1).directory, from)
    );
    assert_eq!(
        start(NODE_3).verify_forwarding(&metadata, &connection),
        None,
        "the metadata is addressed to another node"
    );
    assert_eq!(two.verify_forwarding(b"127.0.0.9:5", &connection), None);
}

trait ChainPending: futures::Stream + Sized {
    /// Keeps the stream open after its last item.
    fn chain_pending(self) -> futures::stream::Chain<Self, futures::stream::Pending<Self::Item>> {
        futures::StreamExt::chain(self, futures::stream::pending())
    }
}

impl<S: futures::Stream> ChainPending for S {}
