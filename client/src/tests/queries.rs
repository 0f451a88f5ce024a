//! Tests of queries: their encoding, routing, retries and errors.

use super::support::{
    FakeNode, GROUP, applied, client, connected_client, few_attempts_config, node_error, not_leader, wait_for,
};
use crate::{Consistency, Outcome, reason};
use bytes::Bytes;
use quorate_proto::v1::{self, QueryResponse};
use std::{sync::mpsc, time::Duration};
use tonic::{Code, Status};

fn query_response(applied_index: u64, reply: &'static str) -> QueryResponse {
    QueryResponse { applied: applied_index, range: None, outcome: applied(1, reply).outcome }
}

#[tokio::test]
async fn query_sends_request_and_consistency_and_returns_reply() {
    let node = FakeNode::start().await;
    let (sender, received) = mpsc::channel();
    node.query.respond_with(move |request| {
        sender.send(request).expect("open");
        Ok(query_response(17, "five"))
    });
    let client = client([&node]);
    let bounded = Consistency::Bounded { max_staleness: Duration::from_millis(1_500) };
    for (consistency, on_the_wire, staleness_ms) in [
        (Consistency::Linearizable, v1::Consistency::Linearizable, 0),
        (Consistency::Lease, v1::Consistency::Lease, 0),
        (bounded, v1::Consistency::Bounded, 1_500),
        (Consistency::Local, v1::Consistency::Local, 0),
    ] {
        let queried = client.query(GROUP, "value", consistency).await.expect("answered");
        assert_eq!((queried.applied, queried.fuel), (17, 7));
        assert_eq!(queried.outcome, Outcome::Reply(Bytes::from_static(b"five")));
        let received = received.try_recv().expect("a request was received");
        assert_eq!((received.consistency(), received.group.as_str()), (on_the_wire, GROUP));
        assert_eq!((received.max_staleness_ms, &received.request[..]), (staleness_ms, &b"value"[..]));
    }
}

#[tokio::test]
async fn query_follows_redirect_to_replica() {
    let (without_replica, with_replica) = (FakeNode::start().await, FakeNode::start().await);
    let address = with_replica.address.clone();
    without_replica.query.respond_with(move |_| Err(not_leader(Some(&address))));
    with_replica.query.respond_with(|_| Ok(query_response(1, "")));
    let client = client([&without_replica]);
    for _ in 0..3 {
        client.query(GROUP, "x", Consistency::Linearizable).await.expect("answered");
    }
    assert_eq!((without_replica.query.call_count(), with_replica.query.call_count()), (1, 3));
}

#[tokio::test]
async fn query_reports_earlier_no_quorum_error_instead_of_later_timeouts() {
    let node = FakeNode::start().await;
    let mut first = true;
    node.query.respond_with(move |_| {
        let is_first = std::mem::take(&mut first);
        // The status with which gRPC reports a timeout.
        let timeout_status = || Status::cancelled("Timeout expired");
        Err(if is_first { node_error(Code::Unavailable, reason::NO_QUORUM, &[]) } else { timeout_status() })
    });
    let client = connected_client([&node]).await.with_config(few_attempts_config());
    let query = client.query(GROUP, "x", Consistency::Linearizable);
    let error = wait_for("the query fails", query).await.expect_err("no quorum");
    assert_eq!((error.reason.as_str(), error.cure.as_str()), (reason::NO_QUORUM, "the cure"), "{error}");
}

#[tokio::test]
async fn failing_query_is_tried_once_on_each_node() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.query.respond_with(|_| Err(node_error(Code::Internal, reason::QUERY_FAILED, &[])));
    two.query.respond_with(|_| Ok(query_response(1, "")));
    let client = client([&one, &two]);
    client.query(GROUP, "x", Consistency::Local).await.expect("answered");
    assert_eq!((one.query.call_count(), two.query.call_count()), (1, 1));
    two.query.respond_with(|_| Err(node_error(Code::Internal, reason::QUERY_FAILED, &[])));
    let error =
        wait_for("the query fails", client.query(GROUP, "x", Consistency::Local)).await.expect_err("failed");
    assert_eq!(error.reason, reason::QUERY_FAILED);
    assert_eq!(one.query.call_count() + two.query.call_count(), 4);
}

#[tokio::test]
async fn query_fails_over_when_node_is_removed_or_has_storage_failure() {
    for reason in [
        reason::STORAGE_FAILED,
        reason::STORAGE_FULL,
        reason::STORAGE_STALLED,
        reason::FOLDER_LOST,
        reason::FOLDER_RUNS_TWICE,
        reason::NODE_REMOVED,
    ] {
        let (one, two) = (FakeNode::start().await, FakeNode::start().await);
        one.query.respond_with(move |_| Err(node_error(Code::Unavailable, reason, &[])));
        two.query.respond_with(|_| Ok(query_response(1, "")));
        let result = client([&one, &two]).query(GROUP, "x", Consistency::Local).await;
        assert!(result.is_ok(), "{result:?}");
    }
}

#[tokio::test]
async fn empty_query_response_is_an_internal_error() {
    let node = FakeNode::start().await;
    node.query.respond_with(|_| Ok(QueryResponse::default()));
    let error = client([&node]).query(GROUP, "x", Consistency::Local).await.expect_err("nothing");
    assert_eq!(error.reason, reason::INTERNAL);
    assert!(!error.outcome_unknown());
}
