//! Tests of the snapshot receiver, with a raw sender that can violate the protocol.

use super::support::{
    CHUNK_BYTES, InboundCall, NODE_1, NODE_2, Recorder, TestServer, config, identity, manifest_of, message,
    raw_client, test_data, with_timeout,
};
use crate::{Lane, PeersConfig};
use bytes::Bytes;
use quorate_proto::peer::v1::{
    SnapshotBegin, SnapshotChunk, SnapshotFinish, SnapshotFrame, SnapshotReply, snapshot_frame::Frame,
    snapshot_refused::Kind, snapshot_reply::Reply,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Streaming;

type Violation = fn(&RawTransfer);

struct RawTransfer {
    frames: mpsc::UnboundedSender<SnapshotFrame>,
    replies: Streaming<SnapshotReply>,
}

impl RawTransfer {
    async fn begin(server: &TestServer, replica: u64, bytes: &[u8]) -> Self {
        Self::begin_with(server, replica, Some(bytes.len()), manifest_of(bytes)).await
    }

    async fn begin_with(
        server: &TestServer,
        replica: u64,
        total_bytes: Option<usize>,
        manifest: Bytes,
    ) -> Self {
        let (frames, outgoing) = mpsc::unbounded_channel();
        let begin = SnapshotBegin {
            hello: Some(identity(NODE_1).hello(NODE_2)),
            group: 5,
            replica,
            index: 100,
            term: 3,
            total_bytes: total_bytes.unwrap_or(0) as u64,
            manifest,
            is_open_ended: total_bytes.is_none(),
        };
        frames.send(SnapshotFrame { frame: Some(Frame::Begin(begin)) }).expect("open");
        let mut client = raw_client(&server.address).await;
        let replies = client.send_snapshot(UnboundedReceiverStream::new(outgoing));
        let replies = with_timeout("the call returns", replies).await.expect("a stream").into_inner();
        Self { frames, replies }
    }

    fn send(&self, frame: Frame) {
        self.frames.send(SnapshotFrame { frame: Some(frame) }).expect("open");
    }

    fn send_chunk(&self, offset: usize, data: &[u8]) {
        let (offset, crc32c) = (offset as u64, crc32c::crc32c(data));
        self.send(Frame::Chunk(SnapshotChunk { offset, data: Bytes::copy_from_slice(data), crc32c }));
    }

    fn finish(&self) {
        self.finish_at(0);
    }

    fn finish_at(&self, total_bytes: usize) {
        let total_bytes = total_bytes as u64;
        self.send(Frame::Finish(SnapshotFinish { message: Some(message(5, 100)), total_bytes }));
    }

    async fn reply(&mut self) -> Reply {
        let reply = with_timeout("a reply", self.replies.message())
            .await
            .expect("a reply")
            .expect("the stream is open");
        reply.reply.expect("not empty")
    }

    async fn expect_resume(&mut self) -> u64 {
        match self.reply().await {
            Reply::Resume(resume) => resume.offset,
            other => panic!("{other:?}"),
        }
    }

    async fn expect_progress(&mut self) -> u64 {
        match self.reply().await {
            Reply::Progress(progress) => progress.offset,
            other => panic!("{other:?}"),
        }
    }

    async fn expect_refusal(&mut self) -> Kind {
        match self.reply().await {
            Reply::Refused(refused) => refused.kind(),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_size_declared_only_at_the_end_is_checked_against_received_bytes() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let bytes = test_data(2 * CHUNK_BYTES);
    let mut short = RawTransfer::begin_with(&server, 12, None, manifest_of(&bytes)).await;
    assert_eq!(short.expect_resume().await, 0);
    short.send_chunk(0, &bytes[..CHUNK_BYTES]);
    assert_eq!(short.expect_progress().await, CHUNK_BYTES as u64);
    short.finish_at(bytes.len());
    assert_eq!(short.expect_refusal().await, Kind::Protocol);

    let mut complete = RawTransfer::begin_with(&server, 12, None, manifest_of(&bytes)).await;
    assert_eq!(complete.expect_resume().await, CHUNK_BYTES as u64);
    complete.send_chunk(CHUNK_BYTES, &bytes[CHUNK_BYTES..]);
    assert_eq!(complete.expect_progress().await, bytes.len() as u64);
    complete.finish_at(bytes.len());
    assert!(matches!(complete.reply().await, Reply::Stored(_)));
    assert_eq!(two.next().await, InboundCall::message(NODE_1, Lane::Append, message(5, 100)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_chunk_is_discarded_and_transfer_resumes_before_it() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let bytes = test_data(3 * CHUNK_BYTES);
    let mut first = RawTransfer::begin(&server, 12, &bytes).await;
    assert_eq!(first.expect_resume().await, 0);
    first.send_chunk(0, &bytes[..CHUNK_BYTES]);
    assert_eq!(first.expect_progress().await, CHUNK_BYTES as u64);
    let data = Bytes::copy_from_slice(&bytes[CHUNK_BYTES..2 * CHUNK_BYTES]);
    let crc32c = crc32c::crc32c(&data) ^ 1;
    first.send(Frame::Chunk(SnapshotChunk { offset: CHUNK_BYTES as u64, data, crc32c }));
    assert_eq!(first.expect_refusal().await, Kind::DamagedChunk);

    let mut second = RawTransfer::begin(&server, 12, &bytes).await;
    assert_eq!(second.expect_resume().await, CHUNK_BYTES as u64);
    second.send_chunk(CHUNK_BYTES, &bytes[CHUNK_BYTES..]);
    assert_eq!(second.expect_progress().await, bytes.len() as u64);
    second.finish();
    assert!(matches!(second.reply().await, Reply::Stored(_)));
    assert_eq!(two.next().await, InboundCall::message(NODE_1, Lane::Append, message(5, 100)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn out_of_order_chunk_is_refused() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let bytes = test_data(3 * CHUNK_BYTES);
    let mut transfer = RawTransfer::begin(&server, 12, &bytes).await;
    assert_eq!(transfer.expect_resume().await, 0);
    transfer.send_chunk(CHUNK_BYTES, &bytes[CHUNK_BYTES..2 * CHUNK_BYTES]);
    assert_eq!(transfer.expect_refusal().await, Kind::DamagedChunk);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn protocol_violations_are_refused() {
    let mut two = Recorder::new();
    let limits = PeersConfig { snapshot_chunk_bytes_max: CHUNK_BYTES, ..config() };
    let server = TestServer::start(limits, &two).await;
    let bytes = test_data(2 * CHUNK_BYTES);
    let violations: [(&str, Violation); 6] = [
        ("a premature finish frame", RawTransfer::finish),
        ("an empty chunk", |transfer| transfer.send_chunk(0, b"")),
        ("an oversized chunk", |transfer| transfer.send_chunk(0, &test_data(CHUNK_BYTES + 1))),
        ("a second begin frame", |transfer| transfer.send(Frame::Begin(SnapshotBegin::default()))),
        ("an empty frame", |transfer| transfer.frames.send(SnapshotFrame { frame: None }).expect("open")),
        ("more bytes than announced", |transfer| {
            transfer.send_chunk(0, &test_data(CHUNK_BYTES));
            transfer.send_chunk(CHUNK_BYTES, &test_data(CHUNK_BYTES));
            transfer.send_chunk(2 * CHUNK_BYTES, b"!");
        }),
    ];
    for (replica, (description, send)) in (1..).zip(violations) {
        let mut transfer = RawTransfer::begin(&server, replica, &bytes).await;
        assert_eq!(transfer.expect_resume().await, 0);
        send(&transfer);
        let kind = loop {
            match transfer.reply().await {
                Reply::Progress(_) => {}
                Reply::Refused(refused) => break refused.kind(),
                other => panic!("{description}: {other:?}"),
            }
        };
        assert_eq!(kind, Kind::Protocol, "{description}");
    }
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_manifest_is_refused() {
    let two = Recorder::new();
    let limits = PeersConfig { snapshot_chunk_bytes_max: CHUNK_BYTES, ..config() };
    let server = TestServer::start(limits, &two).await;
    let mut transfer = RawTransfer::begin_with(&server, 12, Some(1), test_data(CHUNK_BYTES + 1)).await;
    assert_eq!(transfer.expect_refusal().await, Kind::Protocol);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finish_frame_without_raft_message_is_refused() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let mut transfer = RawTransfer::begin(&server, 12, b"").await;
    assert_eq!(transfer.expect_resume().await, 0);
    transfer.send(Frame::Finish(SnapshotFinish { message: None, total_bytes: 0 }));
    assert_eq!(transfer.expect_refusal().await, Kind::Protocol);
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_beyond_concurrency_limit_is_refused_as_busy() {
    let two = Recorder::new();
    let limits = PeersConfig { snapshot_receives_max: 1, ..config() };
    let server = TestServer::start(limits, &two).await;
    let bytes = test_data(CHUNK_BYTES);
    let mut first = RawTransfer::begin(&server, 12, &bytes).await;
    assert_eq!(first.expect_resume().await, 0);
    let mut second = RawTransfer::begin(&server, 13, &bytes).await;
    assert_eq!(second.expect_refusal().await, Kind::Busy);
    // The permit is released when the first transfer finishes.
    first.send_chunk(0, &bytes);
    assert_eq!(first.expect_progress().await, CHUNK_BYTES as u64);
    first.finish();
    assert!(matches!(first.reply().await, Reply::Stored(_)));
    let mut third = RawTransfer::begin(&server, 13, &bytes).await;
    assert_eq!(third.expect_resume().await, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn newer_transfer_supersedes_older_for_same_replica() {
    let two = Recorder::new();
    // This must work even with a limit of one: a sender that reconnects must not be blocked by its own old
    // transfer.
    let limits = PeersConfig { snapshot_receives_max: 1, ..config() };
    let server = TestServer::start(limits, &two).await;
    let bytes = test_data(2 * CHUNK_BYTES);
    let mut older = RawTransfer::begin(&server, 12, &bytes).await;
    assert_eq!(older.expect_resume().await, 0);
    older.send_chunk(0, &bytes[..CHUNK_BYTES]);
    assert_eq!(older.expect_progress().await, CHUNK_BYTES as u64);
    let mut newer = RawTransfer::begin(&server, 12, &bytes).await;
    assert_eq!(newer.expect_resume().await, CHUNK_BYTES as u64);
    assert_eq!(older.expect_refusal().await, Kind::Superseded);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_stored_and_delivered_after_sender_disconnects() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (finishing, mut finished) = mpsc::unbounded_channel();
    let (release, wait) = std::sync::mpsc::channel::<()>();
    two.mock.snapshots.state().on_finish = Some(Box::new(move |()| {
        let _ = finishing.send(());
        let _ = wait.recv();
    }));
    let mut transfer = RawTransfer::begin(&server, 12, b"").await;
    assert_eq!(transfer.expect_resume().await, 0);
    transfer.finish();
    with_timeout("the receiver starts storing the snapshot", finished.recv()).await.expect("open");
    drop(transfer);
    drop(release);
    assert_eq!(two.next().await, InboundCall::message(NODE_1, Lane::Append, message(5, 100)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn receiver_shutdown_keeps_partial_snapshot() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let bytes = test_data(2 * CHUNK_BYTES);
    let mut transfer = RawTransfer::begin(&server, 12, &bytes).await;
    assert_eq!(transfer.expect_resume().await, 0);
    transfer.send_chunk(0, &bytes[..CHUNK_BYTES]);
    assert_eq!(transfer.expect_progress().await, CHUNK_BYTES as u64);
    with_timeout("stopped", server.stop()).await;
    let restarted = TestServer::start(config(), &two).await;
    let mut again = RawTransfer::begin(&restarted, 12, &bytes).await;
    assert_eq!(again.expect_resume().await, CHUNK_BYTES as u64);
}
