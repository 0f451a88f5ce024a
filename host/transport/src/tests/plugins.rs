//! Tests of pushing and fetching plugins.

use super::support::{
    NODE_1, NODE_2, Recorder, ScriptedPeer, TestServer, config, identity, raw_client, start_peers, test_data,
};
use crate::{CallError, PeersConfig, PluginSendError, UploadRefusal};
use bytes::Bytes;
use quorate_proto::peer::v1::{
    PluginBegin, PluginFrame, peer_server, plugin_frame::Frame, plugin_refused::Kind,
    push_plugin_reply::Reply,
};
use quorate_types::{NodeId, PluginDigest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

/// Several full chunks and a partial one.
const PLUGIN_BYTES: usize = 700_000;

fn begin_frame(bytes: &[u8], total_bytes: usize) -> PluginFrame {
    let begin = PluginBegin {
        hello: Some(identity(NODE_1).hello(NODE_2)),
        digest: Bytes::copy_from_slice(PluginDigest::of(bytes).as_bytes()),
        reference: "acme/kv@1".to_owned(),
        total_bytes: total_bytes as u64,
    };
    PluginFrame { frame: Some(Frame::Begin(begin)) }
}

fn chunk_frame(bytes: &'static [u8]) -> PluginFrame {
    PluginFrame { frame: Some(Frame::Chunk(Bytes::from_static(bytes))) }
}

fn refusal_kind(reply: Option<Reply>) -> Kind {
    match reply {
        Some(Reply::Refused(refused)) => refused.kind(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pushed_plugin_is_stored_and_can_be_fetched() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let plugin = test_data(PLUGIN_BYTES);
    let digest = PluginDigest::of(&plugin);
    peers.push_plugin(NODE_2, digest, "acme/kv@1", plugin.clone()).await.expect("stored");
    assert!(two.mock.plugins.lock().expect("not poisoned").contains_key(&digest));
    assert!(peers.fetch_plugin(NODE_2, digest).await.expect("fetched") == plugin);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetching_a_missing_plugin_returns_not_found() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let error = peers.fetch_plugin(NODE_2, PluginDigest::of(b"another")).await;
    assert_eq!(error, Err(PluginSendError::NotFound { node: NODE_2 }));
    let error = peers.fetch_plugin(NodeId(9), PluginDigest::of(b"another")).await;
    assert_eq!(error, Err(CallError::UnknownNode { node: NodeId(9) }.into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plugin_with_wrong_digest_is_not_stored() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let pushed = peers.push_plugin(NODE_2, PluginDigest::of(b"other"), "acme/kv@1", test_data(10)).await;
    assert!(matches!(pushed, Err(PluginSendError::Refused(UploadRefusal::Damaged(_)))), "{pushed:?}");
    assert!(two.mock.plugins.lock().expect("not poisoned").is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plugin_with_wrong_length_is_not_stored() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut client = raw_client(&server.address).await;
    for (total_bytes, chunks) in [(10, vec![chunk_frame(b"plugin")]), (3, vec![chunk_frame(b"plugin")])] {
        let frames: Vec<_> = std::iter::once(begin_frame(b"plugin", total_bytes)).chain(chunks).collect();
        let reply = client.push_plugin(futures::stream::iter(frames)).await.expect("a reply");
        assert_eq!(refusal_kind(reply.into_inner().reply), Kind::Damaged, "{total_bytes}");
    }
    assert!(two.mock.plugins.lock().expect("not poisoned").is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_plugin_is_refused_by_either_side() {
    let two = Recorder::new();
    let small = PeersConfig { plugin_bytes_max: 1000, ..config() };
    let server = TestServer::start(small.clone(), &two).await;
    let plugin = test_data(1001);
    let digest = PluginDigest::of(&plugin);
    let (large_sender, _one) = start_peers(config(), &server.address);
    let pushed = large_sender.push_plugin(NODE_2, digest, "", plugin.clone()).await;
    assert!(matches!(pushed, Err(PluginSendError::Refused(UploadRefusal::TooLarge(_)))), "{pushed:?}");
    let (small_sender, _one) = start_peers(small, &server.address);
    let pushed = small_sender.push_plugin(NODE_2, digest, "", plugin.clone()).await;
    assert_eq!(pushed, Err(CallError::TooLarge { bytes: 1001, bytes_max: 1000 }.into()));
    two.mock.plugins.lock().expect("not poisoned").insert(digest, plugin);
    let fetched = small_sender.fetch_plugin(NODE_2, digest).await;
    assert!(matches!(fetched, Err(PluginSendError::Refused(UploadRefusal::TooLarge(_)))), "{fetched:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_reason_reaches_the_sender() {
    let two = Recorder::new();
    let refusal = UploadRefusal::Invalid("it imports wasi:sockets".to_owned());
    *two.mock.plugin_refusal.lock().expect("not poisoned") = Some(refusal.clone());
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let plugin = test_data(10);
    let pushed = peers.push_plugin(NODE_2, PluginDigest::of(&plugin), "", plugin).await;
    assert_eq!(pushed, Err(refusal.into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fetched_plugin_with_wrong_digest_is_refused() {
    let script = ScriptedPeer::default();
    *script.plugin.lock().expect("not poisoned") = vec![begin_frame(b"plugin", 6), chunk_frame(b"PLUGIN")];
    let server = TestServer::serve("127.0.0.1:0", peer_server::PeerServer::new(script)).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let fetched = peers.fetch_plugin(NODE_2, PluginDigest::of(b"plugin")).await;
    assert!(matches!(fetched, Err(PluginSendError::Refused(UploadRefusal::Damaged(_)))), "{fetched:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn out_of_order_frames_are_refused_by_either_side() {
    for frames in
        [vec![], vec![chunk_frame(b"plugin")], vec![begin_frame(b"plugin", 6), begin_frame(b"plugin", 6)]]
    {
        let script = ScriptedPeer::default();
        *script.plugin.lock().expect("not poisoned") = frames;
        let server = TestServer::serve("127.0.0.1:0", peer_server::PeerServer::new(script)).await;
        let (peers, _one) = start_peers(config(), &server.address);
        let fetched = peers.fetch_plugin(NODE_2, PluginDigest::of(b"plugin")).await;
        assert!(matches!(fetched, Err(PluginSendError::Refused(UploadRefusal::Protocol(_)))), "{fetched:?}");
    }
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut client = raw_client(&server.address).await;
    let frames = [begin_frame(b"plugin", 6), begin_frame(b"plugin", 6)];
    let reply = client.push_plugin(futures::stream::iter(frames)).await.expect("a reply");
    assert_eq!(refusal_kind(reply.into_inner().reply), Kind::Protocol);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn push_beyond_concurrency_limit_is_refused_as_busy() {
    let two = Recorder::new();
    let config = PeersConfig { plugin_receives_max: 1, ..config() };
    let server = TestServer::start(config.clone(), &two).await;
    // Start two pushes and keep both open. Either may get the only permit. The other is then refused as busy.
    let mut client = raw_client(&server.address).await;
    let (first, frames) = mpsc::unbounded_channel();
    let (second, other_frames) = mpsc::unbounded_channel();
    for sender in [&first, &second] {
        sender.send(begin_frame(b"plugin", 6)).expect("open");
    }
    let mut other_client = client.clone();
    let mut one_push =
        tokio::spawn(async move { client.push_plugin(UnboundedReceiverStream::new(frames)).await });
    let mut other_push =
        tokio::spawn(
            async move { other_client.push_plugin(UnboundedReceiverStream::new(other_frames)).await },
        );
    let (refused, accepted, sender) = tokio::select! {
        refused = &mut one_push => (refused, other_push, second),
        refused = &mut other_push => (refused, one_push, first),
    };
    let reply = refused.expect("no panic").expect("a reply").into_inner().reply;
    assert_eq!(refusal_kind(reply), Kind::Busy);
    sender.send(chunk_frame(b"plugin")).expect("open");
    drop(sender);
    let reply = accepted.await.expect("no panic").expect("a reply").into_inner().reply;
    assert!(matches!(reply, Some(Reply::Stored(_))), "{reply:?}");
}
