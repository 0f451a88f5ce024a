//! Tests of which calls are retried after a lost response, and which report an unknown outcome.

use super::support::{FakeNode, GROUP, applied, client, config, connected_client, node_error, wait_for};
use crate::{Client, ClientError, Consistency, CreateGroupRequest, attempt_error::AttemptError, reason};
use futures::FutureExt;
use quorate_proto::v1::{Group, QueryResponse, SubmitResponse};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::sync::mpsc;
use tonic::{Code, ConnectError, Status};

/// Returns a handler that signals each call on `call_tx`, and never responds.
fn hanging_handler<Req: Send + 'static, Resp: Send + 'static>(
    call_tx: mpsc::UnboundedSender<()>,
) -> Box<dyn FnMut(Req) -> futures::future::BoxFuture<'static, Result<Resp, Status>> + Send> {
    Box::new(move |_| {
        let _ = call_tx.send(());
        std::future::pending().boxed()
    })
}

fn assert_outcome_unknown(error: &ClientError) {
    assert_eq!(error.reason, reason::OUTCOME_UNKNOWN, "{error:?}");
    assert!(error.outcome_unknown());
    assert_eq!(error.code, Code::Aborted, "the status code must not invite a retry");
    assert!(!error.cause.is_empty() && !error.cure.is_empty());
}

#[tokio::test]
async fn command_is_not_retried_after_broken_connection() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let (call_tx, mut calls) = mpsc::unbounded_channel();
    one.submit.set_handler(hanging_handler(call_tx));
    two.submit.respond_with(|_| Ok(applied(1, "")));
    let cut = async {
        calls.recv().await.expect("open");
        one.cut_connections();
    };
    let client = client([&one, &two]);
    let (submitted, ()) = wait_for("an error", async { tokio::join!(client.submit(GROUP, "x"), cut) }).await;
    assert_outcome_unknown(&submitted.expect_err("lost"));
    assert_eq!((one.submit.call_count(), two.submit.call_count()), (1, 0));
}

#[tokio::test]
async fn query_is_retried_after_broken_connection() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let (call_tx, mut calls) = mpsc::unbounded_channel();
    one.query.set_handler(hanging_handler(call_tx));
    let outcome = applied(1, "5").outcome;
    two.query.respond_with(move |_| Ok(QueryResponse { applied: 9, range: None, outcome: outcome.clone() }));
    let cut = async {
        calls.recv().await.expect("open");
        one.cut_connections();
    };
    let client = client([&one, &two]);
    let query = client.query(GROUP, "value", Consistency::Local);
    let (queried, ()) = wait_for("an answer", async { tokio::join!(query, cut) }).await;
    assert_eq!(queried.expect("answered").applied, 9);
    assert_eq!((one.query.call_count(), two.query.call_count()), (1, 1));
}

#[tokio::test]
async fn command_is_not_retried_after_outcome_unknown() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    for node in [&one, &two] {
        node.submit.respond_with(|_| Err(node_error(Code::Aborted, reason::OUTCOME_UNKNOWN, &[])));
    }
    let error = client([&one, &two]).submit(GROUP, "x").await.expect_err("unknown");
    assert_outcome_unknown(&error);
    assert_eq!(error.cause, "the cause", "the node's cause is preserved");
    assert_eq!(one.submit.call_count() + two.submit.call_count(), 1);
}

#[tokio::test]
async fn grpc_error_without_reason_code_leaves_command_outcome_unknown() {
    for status in [
        Status::unavailable("a proxy says so"),
        Status::internal("?"),
        Status::cancelled("?"),
        Status::unknown("?"),
    ] {
        let node = FakeNode::start().await;
        let code = status.code();
        node.submit.respond_with(move |_| Err(Status::new(code, "?")));
        assert_outcome_unknown(&client([&node]).submit(GROUP, "x").await.expect_err("lost"));
        assert_eq!(node.submit.call_count(), 1, "{code:?}");
    }
}

#[tokio::test]
async fn empty_response_leaves_outcome_unknown() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|_| Ok(SubmitResponse::default()));
    assert_outcome_unknown(&client([&node]).submit(GROUP, "x").await.expect_err("lost"));
    assert_eq!(node.submit.call_count(), 1);
}

#[tokio::test]
async fn timeout_leaves_outcome_unknown_only_for_commands() {
    let node = FakeNode::start().await;
    node.submit.hang();
    node.query.hang();
    let client = connected_client([&node]).await.with_deadline(Duration::from_millis(500));
    let error = wait_for("the call fails", client.submit(GROUP, "x")).await.expect_err("no answer");
    assert_outcome_unknown(&error);
    let error = wait_for("the call fails", client.query(GROUP, "x", Consistency::Local))
        .await
        .expect_err("no answer");
    assert!(!error.outcome_unknown(), "a query changes nothing: {error:?}");
    assert!(node.submit.call_count() <= 1 && node.query.call_count() <= 1);
}

#[tokio::test]
async fn grpc_unimplemented_or_auth_error_means_command_was_definitely_not_applied() {
    for code in [Code::Unimplemented, Code::Unauthenticated, Code::PermissionDenied] {
        let node = FakeNode::start().await;
        node.lacks_batches.store(true, Ordering::SeqCst);
        node.submit.respond_with(move |_| Err(Status::new(code, "?")));
        let error = client([&node]).submit(GROUP, "x").await.expect_err("refused");
        assert!(!error.outcome_unknown(), "{error:?}");
        assert_eq!(node.submit.call_count(), 1, "{code:?}");
    }
}

#[tokio::test]
async fn create_group_is_not_retried_after_lost_response() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let (call_tx, mut calls) = mpsc::unbounded_channel();
    one.create.set_handler(hanging_handler(call_tx));
    two.create.respond_with(|_| Ok(Default::default()));
    let cut = async {
        calls.recv().await.expect("open");
        one.cut_connections();
    };
    let client = client([&one, &two]);
    let create = client.create_group(CreateGroupRequest { name: GROUP.to_owned(), ..Default::default() });
    let (created, ()) = wait_for("an error", async { tokio::join!(create, cut) }).await;
    assert_outcome_unknown(&created.expect_err("lost"));
    assert_eq!(two.create.call_count(), 0);
}

#[tokio::test]
async fn create_group_is_retried_after_definite_refusal() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.create.respond_with(|_| Err(node_error(Code::Unavailable, reason::NO_QUORUM, &[])));
    two.create.respond_with(|request| {
        let group = Group { name: request.name, id: 3, ..Group::default() };
        Ok(quorate_proto::v1::CreateGroupResponse { group: Some(group), warnings: Vec::new() })
    });
    let request = CreateGroupRequest { name: GROUP.to_owned(), ..Default::default() };
    let group = client([&one, &two]).create_group(request).await.expect("created");
    assert_eq!((group.name.as_str(), group.id), (GROUP, 3));
}

#[tokio::test]
async fn failed_connect_is_distinguished_from_broken_connection() {
    let refused = Box::new(ConnectError(Box::new(std::io::Error::other("connection refused"))));
    let unsent = AttemptError::from_status("a:1", &Status::from_error(refused));
    assert!(
        matches!(&unsent, AttemptError::Unsent(error) if error.message.contains("connection refused")),
        "{unsent:?}"
    );
    let broken = Box::new(std::io::Error::other("connection reset"));
    let lost = AttemptError::from_status("a:1", &Status::from_error(broken));
    assert!(matches!(lost, AttemptError::Lost(_)), "{lost:?}");
}

#[tokio::test]
async fn error_reason_from_another_grpc_error_domain_is_ignored() {
    use tonic_types::{ErrorDetails, StatusExt};
    let details = ErrorDetails::with_error_info(
        reason::NOT_LEADER,
        "another.example",
        [("a".to_owned(), "b".to_owned())],
    );
    let status = Status::with_error_details(Code::Unavailable, "?", details);
    assert!(matches!(AttemptError::from_status("a:1", &status), AttemptError::Lost(_)));
}

#[tokio::test]
async fn client_reconnects_after_cut_connection() {
    let node = FakeNode::start().await;
    node.status.respond_with(|_| Ok(Default::default()));
    let client = Client::lazy([&node.address], config()).expect("an address");
    for calls in 1..4 {
        wait_for("answered", client.node_status()).await.expect("answered");
        assert_eq!(node.status.call_count(), calls);
        node.cut_connections();
    }
}
