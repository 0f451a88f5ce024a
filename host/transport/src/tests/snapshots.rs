//! Tests of snapshot transfers between a real sender and a real receiver.

use super::support::{
    CHUNK_BYTES, InboundCall, MemorySource, NODE_1, NODE_2, Proxy, Recorder, TestServer, config, message,
    start_peers, test_data, unreachable_address, with_timeout,
};
use crate::{
    CallError, Lane, PeersConfig, SnapshotRefusal, SnapshotSendError, SnapshotSource, SnapshotTransfer,
};
use bytes::Bytes;
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::sync::{
    Arc,
    atomic::{AtomicU64, AtomicUsize, Ordering},
};
use tokio::sync::mpsc;

const SNAPSHOT_BYTES: usize = 20 * CHUNK_BYTES + 123;
const KEY: (GroupId, ReplicaId) = (GroupId(5), ReplicaId(12));

fn transfer(source: impl SnapshotSource) -> SnapshotTransfer {
    SnapshotTransfer {
        group: KEY.0,
        to: KEY.1,
        index: 100,
        term: 3,
        source: Box::new(source),
        message: message(5, 100),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_stored_before_raft_message_is_delivered() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let bytes = test_data(SNAPSHOT_BYTES);
    peers.send_snapshot(NODE_2, transfer(MemorySource::new(bytes.clone()))).await.expect("stored");
    assert_eq!(two.drain(), [InboundCall::message(NODE_1, Lane::Append, message(5, 100))]);
    let state = two.mock.snapshots.state();
    let (offer, stored) = &state.stored[&KEY];
    assert_eq!((offer.index, offer.term, offer.total_bytes), (100, 3, Some(SNAPSHOT_BYTES as u64)));
    assert!(bytes == *stored);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_sent_without_a_declared_size_arrives_whatever_its_size() {
    for bytes in [SNAPSHOT_BYTES, CHUNK_BYTES, 1, 0] {
        let mut two = Recorder::new();
        let server = TestServer::start(config(), &two).await;
        let (peers, _one) = start_peers(config(), &server.address);
        let bytes = test_data(bytes);
        let source = MemorySource { is_open_ended: true, ..MemorySource::new(bytes.clone()) };
        peers.send_snapshot(NODE_2, transfer(source)).await.expect("stored");
        assert_eq!(two.drain(), [InboundCall::message(NODE_1, Lane::Append, message(5, 100))]);
        let state = two.mock.snapshots.state();
        let (offer, stored) = &state.stored[&KEY];
        assert_eq!(offer.total_bytes, None);
        assert!(bytes == *stored);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_already_on_receiver_is_not_resent() {
    for is_open_ended in [false, true] {
        let mut two = Recorder::new();
        two.mock.snapshots.state().already_stored = true;
        let server = TestServer::start(config(), &two).await;
        let (peers, _one) = start_peers(config(), &server.address);
        let source =
            MemorySource { is_open_ended, fail_at: Some(0), ..MemorySource::new(test_data(SNAPSHOT_BYTES)) };
        peers.send_snapshot(NODE_2, transfer(source)).await.expect("stored");
        assert_eq!(two.drain(), [InboundCall::message(NODE_1, Lane::Append, message(5, 100))]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_snapshot_arrives() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    peers.send_snapshot(NODE_2, transfer(MemorySource::new(Bytes::new()))).await.expect("stored");
    assert_eq!(two.mock.snapshots.state().stored[&KEY].1, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_transfer_resumes() {
    for is_open_ended in [false, true] {
        assert_transfer_resumes(is_open_ended).await;
    }
}

async fn assert_transfer_resumes(is_open_ended: bool) {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let proxy = Proxy::start(&server.address).await;
    // Limit the chunks in flight, so that those in flight at the first disconnection cannot reach the offset
    // that triggers the second.
    let config = PeersConfig { snapshot_chunks_in_flight_max: 4, ..config() };
    let in_flight = 2 * config.snapshot_chunks_in_flight_max;
    let (peers, _one) = start_peers(config, proxy.address());
    let cut = proxy.clone();
    let mut cuts = [5, 11].map(|chunks| (chunks * CHUNK_BYTES) as u64).into_iter().peekable();
    two.mock.snapshots.state().on_write = Some(Box::new(move |written| {
        if cuts.next_if(|&at| written >= at).is_some() {
            cut.cut();
        }
    }));
    let reads = Arc::new(AtomicUsize::new(0));
    let mut source = MemorySource { is_open_ended, ..MemorySource::new(test_data(SNAPSHOT_BYTES)) };
    let counter = reads.clone();
    source.on_read = Some(Box::new(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
    }));
    with_timeout("stored", peers.send_snapshot(NODE_2, transfer(source))).await.expect("stored");
    let state = two.mock.snapshots.state();
    assert!(state.stored[&KEY].1 == test_data(SNAPSHOT_BYTES));
    assert_eq!(state.resume_offsets.len(), 3, "{:?}", state.resume_offsets);
    assert!(
        state.resume_offsets[1] >= 5 * CHUNK_BYTES as u64
            && state.resume_offsets[2] >= 11 * CHUNK_BYTES as u64
    );
    // Only the chunks in flight at a disconnection are read again.
    let final_read = 1;
    assert!(reads.load(Ordering::Relaxed) <= 21 + in_flight + final_read, "{reads:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_snapshot_is_resent_from_the_beginning() {
    let two = Recorder::new();
    two.mock.snapshots.state().corruptions_left = 1;
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    peers
        .send_snapshot(NODE_2, transfer(MemorySource::new(test_data(SNAPSHOT_BYTES))))
        .await
        .expect("stored");
    let state = two.mock.snapshots.state();
    assert_eq!(state.resume_offsets, [0, 0]);
    assert!(state.stored[&KEY].1 == test_data(SNAPSHOT_BYTES));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn persistently_damaged_snapshot_fails_without_reaching_raft() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let mut source = MemorySource::new(test_data(SNAPSHOT_BYTES));
    source.manifest = Bytes::from_static(b"what the bytes are not");
    let sent = peers.send_snapshot(NODE_2, transfer(source)).await;
    assert!(matches!(sent, Err(SnapshotSendError::Refused(SnapshotRefusal::Damaged(_)))), "{sent:?}");
    assert_eq!(two.mock.snapshots.state().resume_offsets, [0, 0]);
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_snapshot_is_not_retried() {
    for refusal in [
        SnapshotRefusal::Unwanted("it has a newer state".to_owned()),
        SnapshotRefusal::Storage("no space left on device".to_owned()),
    ] {
        let two = Recorder::new();
        two.mock.snapshots.state().refusal = Some(refusal.clone());
        let server = TestServer::start(config(), &two).await;
        let (peers, _one) = start_peers(config(), &server.address);
        let sent = peers.send_snapshot(NODE_2, transfer(MemorySource::new(test_data(SNAPSHOT_BYTES)))).await;
        assert!(matches!(&sent, Err(SnapshotSendError::Refused(found)) if *found == refusal), "{sent:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn read_error_fails_the_transfer() {
    let mut two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let mut source = MemorySource::new(test_data(SNAPSHOT_BYTES));
    source.fail_at = Some(3 * CHUNK_BYTES as u64);
    let sent = peers.send_snapshot(NODE_2, transfer(source)).await;
    assert!(matches!(sent, Err(SnapshotSendError::Source(_))), "{sent:?}");
    assert_eq!(two.mock.snapshots.state().stored.len(), 0);
    assert_eq!(two.drain(), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transfer_to_unreachable_node_fails_after_retries() {
    let address = unreachable_address();
    let (peers, _one) = start_peers(config(), &address);
    let sent = with_timeout(
        "the transfer fails",
        peers.send_snapshot(NODE_2, transfer(MemorySource::new(test_data(10)))),
    )
    .await;
    assert!(matches!(sent, Err(SnapshotSendError::Call(CallError::Connect { .. }))), "{sent:?}");
    let sent = peers.send_snapshot(NodeId(9), transfer(MemorySource::new(test_data(10)))).await;
    assert!(matches!(sent, Err(SnapshotSendError::Call(CallError::UnknownNode { .. }))), "{sent:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_reads_ahead_only_within_its_window() {
    const WINDOW_CHUNKS: u64 = 3;
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let config = PeersConfig { snapshot_chunks_in_flight_max: 3, ..config() };
    let (peers, _one) = start_peers(config, &server.address);
    let written = Arc::new(AtomicU64::new(0));
    let furthest_ahead = Arc::new(AtomicU64::new(0));
    let now_written = written.clone();
    two.mock.snapshots.state().on_write = Some(Box::new(move |end| now_written.store(end, Ordering::SeqCst)));
    let mut source = MemorySource::new(test_data(SNAPSHOT_BYTES));
    let furthest = furthest_ahead.clone();
    source.on_read = Some(Box::new(move |offset| {
        let ahead = offset.saturating_sub(written.load(Ordering::SeqCst));
        furthest.fetch_max(ahead, Ordering::SeqCst);
    }));
    peers.send_snapshot(NODE_2, transfer(source)).await.expect("stored");
    let furthest_ahead = furthest_ahead.load(Ordering::SeqCst);
    assert!(furthest_ahead < WINDOW_CHUNKS * CHUNK_BYTES as u64, "{furthest_ahead}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn per_node_limit_serializes_transfers() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let config = PeersConfig { snapshot_sends_per_node_max: 1, ..config() };
    let (peers, _one) = start_peers(config, &server.address);
    let (concurrent, concurrent_max) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
    let sends = (0..4).map(|replica| {
        let mut source = MemorySource::new(test_data(SNAPSHOT_BYTES));
        let (concurrent, concurrent_max) = (concurrent.clone(), concurrent_max.clone());
        let last = SNAPSHOT_BYTES as u64 / CHUNK_BYTES as u64 * CHUNK_BYTES as u64;
        source.on_read = Some(Box::new(move |offset| {
            if offset == 0 {
                concurrent_max.fetch_max(concurrent.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
            } else if offset == last {
                concurrent.fetch_sub(1, Ordering::SeqCst);
            }
        }));
        let transfer = SnapshotTransfer { to: ReplicaId(replica), ..transfer(source) };
        peers.send_snapshot(NODE_2, transfer)
    });
    for sent in futures::future::join_all(sends).await {
        sent.expect("stored");
    }
    assert_eq!(concurrent_max.load(Ordering::SeqCst), 1);
    assert_eq!(two.mock.snapshots.state().stored.len(), 4);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn per_node_rate_limit_reduces_chunk_size() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let config = PeersConfig {
        snapshot_bytes_per_second_max: 4 * 20_000,
        snapshot_chunk_bytes: 1024 * 1024,
        ..config()
    };
    assert_eq!(chunk_ends(&two, config, &server.address).await, [20_000, 40_000, 50_000]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn total_rate_limit_reduces_chunk_size() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let config = PeersConfig {
        snapshot_bytes_per_second_max: 4 * 40_000,
        snapshot_total_bytes_per_second_max: 4 * 20_000,
        snapshot_chunk_bytes: 1024 * 1024,
        ..config()
    };
    assert_eq!(chunk_ends(&two, config, &server.address).await, [20_000, 40_000, 50_000]);
}

/// Sends a snapshot of 50,000 bytes, and returns the end offset of each chunk.
async fn chunk_ends(two: &Recorder, config: PeersConfig, address: &str) -> Vec<u64> {
    let (peers, _one) = start_peers(config, address);
    let (sender, mut written) = mpsc::unbounded_channel();
    two.mock.snapshots.state().on_write = Some(Box::new(move |end| {
        let _ = sender.send(end);
    }));
    peers.send_snapshot(NODE_2, transfer(MemorySource::new(test_data(50_000)))).await.expect("stored");
    std::iter::from_fn(|| written.try_recv().ok()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sender_shutdown_cancels_its_transfers() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let (sender, mut reading) = mpsc::unbounded_channel();
    let (release, wait) = std::sync::mpsc::channel::<()>();
    let mut source = MemorySource::new(test_data(SNAPSHOT_BYTES));
    source.on_read = Some(Box::new(move |_| {
        let _ = sender.send(());
        let _ = wait.recv();
    }));
    let shutdown = async {
        reading.recv().await.expect("open");
        peers.shutdown().await;
        drop(release);
    };
    let send = peers.send_snapshot(NODE_2, transfer(source));
    let (sent, ()) = with_timeout("ended", async { tokio::join!(send, shutdown) }).await;
    assert!(matches!(sent, Err(SnapshotSendError::Call(CallError::Closed))), "{sent:?}");
}
