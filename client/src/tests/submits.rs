//! Tests of `Client::submit`: outcomes, retries and deadlines.

use super::support::{
    FakeNode, GROUP, applied, client, client_with, config, connected_client, few_attempts_config, node_error,
    wait_for,
};
use crate::{ClientConfig, Outcome, TrapKind, reason};
use bytes::Bytes;
use quorate_proto::v1::{self, SubmitResponse, Trapped, outcome};
use std::time::Duration;
use tonic::Code;

#[tokio::test]
async fn submit_returns_reply_and_log_position_and_fuel_used() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|(request, _)| {
        assert_eq!(request.group, GROUP);
        Ok(applied(42, request.command))
    });
    let submitted = client([&node]).submit(GROUP, "add 3").await.expect("applied");
    assert_eq!(submitted.position.index, 42);
    assert_eq!(submitted.outcome, Outcome::Reply(Bytes::from_static(b"add 3")));
    assert_eq!(submitted.fuel, 7);
}

#[tokio::test]
async fn rejections_and_traps_are_outcomes_not_errors() {
    let node = FakeNode::start().await;
    let mut results = vec![
        outcome::Result::Trapped(Trapped { kind: TrapKind::OutOfFuel.into(), message: "fuel".to_owned() }),
        outcome::Result::Rejection(Bytes::from_static(b"no")),
    ];
    node.submit.respond_with(move |_| {
        let outcome = Some(v1::Outcome { result: results.pop(), fuel: 1 });
        Ok(SubmitResponse { outcome, ..applied(1, "") })
    });
    let client = client([&node]);
    let rejected = client.submit(GROUP, "x").await.expect("an answer").outcome;
    assert_eq!(rejected, Outcome::Rejection(Bytes::from_static(b"no")));
    let trapped = client.submit(GROUP, "x").await.expect("an answer").outcome;
    assert_eq!(trapped, Outcome::Trapped { kind: TrapKind::OutOfFuel, message: "fuel".to_owned() });
}

#[tokio::test]
async fn permanent_error_is_returned_with_details_and_not_retried() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|_| Err(node_error(Code::NotFound, reason::GROUP_NOT_FOUND, &[("group", "9")])));
    let error = client([&node]).submit(GROUP, "x").await.expect_err("refused");
    assert_eq!((error.code, error.reason.as_str()), (Code::NotFound, reason::GROUP_NOT_FOUND));
    assert_eq!(error.message, "it happened: GROUP_NOT_FOUND");
    assert_eq!((error.cause.as_str(), error.cure.as_str()), ("the cause", "the cure"));
    assert_eq!(error.metadata.get("group").map(String::as_str), Some("9"));
    assert!(!error.outcome_unknown());
    assert_eq!(node.submit.call_count(), 1);
}

#[tokio::test]
async fn command_is_retried_after_transient_refusal() {
    for reason in [reason::GROUP_NOT_READY, reason::OVERLOADED, reason::SHUTTING_DOWN, reason::NO_QUORUM] {
        let node = FakeNode::start().await;
        let mut remaining = 5;
        node.submit.respond_with(move |_| {
            remaining -= 1;
            if remaining > 0 {
                Err(node_error(Code::Unavailable, reason, &[]))
            } else {
                Ok(applied(1, "done"))
            }
        });
        wait_for("applied", client([&node]).submit(GROUP, "x")).await.expect(reason);
        assert_eq!(node.submit.call_count(), 5, "{reason}");
    }
}

#[tokio::test]
async fn overload_is_retried_on_same_node() {
    let (busy, other) = (FakeNode::start().await, FakeNode::start().await);
    let mut remaining = 3;
    busy.submit.respond_with(move |_| {
        remaining -= 1;
        if remaining > 0 {
            Err(node_error(Code::ResourceExhausted, reason::OVERLOADED, &[]))
        } else {
            Ok(applied(1, ""))
        }
    });
    client([&busy, &other]).submit(GROUP, "x").await.expect("applied");
    assert_eq!((busy.submit.call_count(), other.submit.call_count()), (3, 0));
}

#[tokio::test]
async fn command_fails_over_when_node_is_not_ready() {
    let (starting, ready) = (FakeNode::start().await, FakeNode::start().await);
    starting.submit.respond_with(|_| Err(node_error(Code::Unavailable, reason::GROUP_NOT_READY, &[])));
    ready.submit.respond_with(|_| Ok(applied(1, "")));
    client([&starting, &ready]).submit(GROUP, "x").await.expect("applied");
    assert_eq!((starting.submit.call_count(), ready.submit.call_count()), (1, 1));
}

#[tokio::test]
async fn command_is_tried_once_on_each_node_after_replica_failed_error() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    for node in [&one, &two] {
        node.submit.respond_with(|_| Err(node_error(Code::Internal, reason::REPLICA_FAILED, &[])));
    }
    let error =
        wait_for("the call fails", client([&one, &two]).submit(GROUP, "x")).await.expect_err("failed");
    assert_eq!(error.reason, reason::REPLICA_FAILED);
    assert_eq!((one.submit.call_count(), two.submit.call_count()), (1, 1));
}

#[tokio::test]
async fn no_attempt_starts_near_the_deadline() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|_| Ok(applied(1, "")));
    let min_time = Duration::from_secs(5);
    let short = ClientConfig { attempt_time_min: min_time, deadline: min_time / 2, ..config() };
    let error = client_with([&node], short).submit(GROUP, "x").await.expect_err("deadline exceeded");
    assert_eq!((error.code, error.reason.as_str()), (Code::DeadlineExceeded, reason::DEADLINE_EXCEEDED));
    assert!(!error.outcome_unknown());
    assert_eq!(node.submit.call_count(), 0);
    client([&node]).with_deadline(Duration::ZERO).submit(GROUP, "x").await.expect_err("deadline exceeded");
    assert_eq!(node.submit.call_count(), 0);
}

#[tokio::test]
async fn expired_deadline_returns_last_error() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|_| Err(node_error(Code::Unavailable, reason::GROUP_NOT_READY, &[])));
    let client = connected_client([&node]).await.with_config(few_attempts_config());
    let error = wait_for("the call fails", client.submit(GROUP, "x")).await.expect_err("never ready");
    assert_eq!(error.reason, reason::GROUP_NOT_READY);
    assert!(!error.outcome_unknown());
}

#[tokio::test]
async fn command_reports_earlier_no_quorum_error_instead_of_final_timeout() {
    let node = FakeNode::start().await;
    let mut first = true;
    node.submit.respond_with(move |_| {
        let (code, error_reason) = if std::mem::take(&mut first) {
            (Code::Unavailable, reason::NO_QUORUM)
        } else {
            (Code::DeadlineExceeded, reason::DEADLINE_EXCEEDED)
        };
        Err(node_error(code, error_reason, &[]))
    });
    let error = wait_for("the call fails", client([&node]).submit(GROUP, "x")).await.expect_err("no quorum");
    assert_eq!((error.reason.as_str(), node.submit.call_count()), (reason::NO_QUORUM, 2));
}

#[tokio::test]
async fn request_carries_remaining_time() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|(_, timeout)| Ok(applied(1, timeout.unwrap_or_default())));
    let submitted = client([&node]).submit(GROUP, "x").await.expect("applied");
    let Outcome::Reply(timeout) = submitted.outcome else { panic!("no reply") };
    let text = String::from_utf8(timeout.to_vec()).expect("text");
    let micros: u64 = text.strip_suffix('u').expect("microseconds").parse().expect("a number");
    assert!(micros > 0 && micros <= 60_000_000, "{text}");
}
