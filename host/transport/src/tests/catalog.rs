//! Tests of unary calls to peers: catalog changes, attestations (reports of replicas' state digests) and
//! problem reports.

use super::support::{
    NODE_1, NODE_2, Proxy, Recorder, ScriptedPeer, TEST_TIMEOUT, TestServer, config, start_peers,
    unreachable_address, with_timeout,
};
use crate::{CallError, CatalogResponse, NodeFailure, NodeProblems, SnapshotFailure};
use bytes::Bytes;
use quorate_proto::peer::v1::peer_server;
use quorate_types::{Attestation, GroupId, NodeId, ReplicaId};
use std::time::Duration;

const CHANGE: Bytes = Bytes::from_static(b"create a group");

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catalog_change_passes_caller_and_timeout_to_peer_and_returns_its_response() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    for response in [
        CatalogResponse::Changed(Bytes::from_static(b"created")),
        CatalogResponse::NotLeader { leader: Some((NodeId(3), "10.0.0.3:7400".to_owned())) },
        CatalogResponse::NotLeader { leader: None },
    ] {
        *two.mock.catalog_response.lock().expect("not poisoned") = Some(response.clone());
        assert_eq!(peers.change_catalog(NODE_2, CHANGE, TEST_TIMEOUT).await, Ok(response));
        let received = two.mock.catalog_changes.lock().expect("not poisoned").pop();
        assert_eq!(received, Some((NODE_1, CHANGE, TEST_TIMEOUT)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_digests_for_divergence_checks_arrive_unchanged() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let attestation = |replica| Attestation {
        group: GroupId(7),
        replica: ReplicaId(replica),
        index: 9,
        digest: [u8::try_from(replica).expect("fits in u8"); 32],
    };
    peers
        .send_attestations(NODE_2, &[attestation(1), attestation(2)], TEST_TIMEOUT)
        .await
        .expect("the peer is reachable");
    assert_eq!(
        *two.mock.attestations.lock().expect("not poisoned"),
        [(NODE_1, vec![attestation(1), attestation(2)])]
    );
    let error = peers.send_attestations(NodeId(9), &[], TEST_TIMEOUT).await.expect_err("unknown");
    assert_eq!(error, CallError::UnknownNode { node: NodeId(9) });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn problem_reports_arrive_unchanged() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let snapshot = SnapshotFailure {
        group: GroupId(7),
        replica: ReplicaId(8),
        cause: "it trapped".to_owned(),
        since_ms: 9,
    };
    let failures = [
        NodeFailure::DiskFull("full".to_owned()),
        NodeFailure::DiskFailed("broken".to_owned()),
        NodeFailure::DiskStalled,
    ];
    let mut sent = vec![NodeProblems::default()];
    sent.extend(
        failures.map(|failure| NodeProblems {
            failure: Some(failure),
            snapshot_failures: vec![snapshot.clone()],
        }),
    );
    for problems in &sent {
        peers.report_problems(NODE_2, problems, TEST_TIMEOUT).await.expect("the peer is reachable");
    }
    let expected: Vec<_> = sent.into_iter().map(|problems| (NODE_1, problems)).collect();
    assert_eq!(*two.mock.problems.lock().expect("not poisoned"), expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn catalog_change_to_unreachable_node_is_known_not_to_have_been_applied() {
    let address = unreachable_address();
    let (peers, _one) = start_peers(config(), &address);
    let error = peers.change_catalog(NODE_2, CHANGE, TEST_TIMEOUT).await.expect_err("nothing is listening");
    assert!(matches!(&error, CallError::Connect { node: NODE_2, .. }), "{error:?}");
    assert!(!error.outcome_unknown());
    assert!(error.to_string().contains(&address), "{error}");

    let error = peers.change_catalog(NodeId(9), CHANGE, TEST_TIMEOUT).await.expect_err("unknown");
    assert_eq!(error, CallError::UnknownNode { node: NodeId(9) });
    assert!(!error.outcome_unknown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_connection_leaves_the_outcome_unknown() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let proxy = Proxy::start(&server.address).await;
    let (peers, _one) = start_peers(config(), proxy.address());
    let cut = async {
        two.catalog_calls.acquire().await.expect("open").forget();
        proxy.cut();
    };
    let (response, ()) = with_timeout("the call returns", async {
        tokio::join!(peers.change_catalog(NODE_2, CHANGE, TEST_TIMEOUT), cut)
    })
    .await;
    let error = response.expect_err("cut");
    assert!(matches!(error, CallError::ConnectionLost { .. }), "{error:?}");
    assert!(error.outcome_unknown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn timeout_leaves_the_outcome_unknown() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let timeout = Duration::from_millis(20);
    let error = with_timeout("the call times out", peers.change_catalog(NODE_2, CHANGE, timeout))
        .await
        .expect_err("no response");
    assert_eq!(error, CallError::TimedOut { node: NODE_2, waited: timeout });
    assert!(error.outcome_unknown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_response_leaves_the_outcome_unknown() {
    let server =
        TestServer::serve("127.0.0.1:0", peer_server::PeerServer::new(ScriptedPeer::default())).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let error = peers.change_catalog(NODE_2, CHANGE, TEST_TIMEOUT).await.expect_err("an empty response");
    assert!(matches!(error, CallError::InvalidResponse { .. }), "{error:?}");
    assert!(error.outcome_unknown());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_change_is_not_sent() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let bytes_max = config().catalog_change_bytes_max;
    let large = Bytes::from(vec![0; bytes_max + 1]);
    let error = peers.change_catalog(NODE_2, large, TEST_TIMEOUT).await.expect_err("too large");
    assert_eq!(error, CallError::TooLarge { bytes: bytes_max + 1, bytes_max });
    assert_eq!(*two.mock.catalog_changes.lock().expect("not poisoned"), []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shutdown_cancels_pending_calls() {
    let two = Recorder::new();
    let server = TestServer::start(config(), &two).await;
    let (peers, _one) = start_peers(config(), &server.address);
    let shutdown = async {
        two.catalog_calls.acquire().await.expect("open").forget();
        peers.shutdown().await;
    };
    let (response, ()) = with_timeout("the call returns", async {
        tokio::join!(peers.change_catalog(NODE_2, CHANGE, TEST_TIMEOUT), shutdown)
    })
    .await;
    assert_eq!(response, Err(CallError::Closed));
    assert_eq!(peers.change_catalog(NODE_2, CHANGE, TEST_TIMEOUT).await, Err(CallError::Closed));
}
