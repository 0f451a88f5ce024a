//! Tests of the sessions that group handles share. The conformance suite in `tests/clients` covers the rules
//! that all client libraries follow.

use super::{
    sessions::record_tickets,
    support::{FakeNode, GROUP, applied, client, client_with, config, node_error, wait_for},
};
use crate::{ClientConfig, reason};
use futures::future::try_join_all;
use quorate_proto::v1::{CloseSessionResponse, OpenSessionResponse, SessionId};
use std::time::Duration;
use tonic::Code;

/// Starts a node whose sessions have the numbers 1, 2 and so on, and a window of four commands.
async fn node() -> FakeNode {
    let (node, mut number) = (FakeNode::start().await, 0);
    node.open_session.respond_with(move |_| {
        number += 1;
        Ok(OpenSessionResponse {
            session: Some(SessionId { term: 1, number }),
            timeout_ms: 60_000,
            commands_max: 4,
        })
    });
    node.close_session.respond_with(|_| Ok(CloseSessionResponse {}));
    node
}

#[tokio::test]
async fn all_group_handles_share_one_session_and_reopen_it_once_when_it_expires() {
    let node = node().await;
    node.submit.respond_with(|(request, _)| match request.ticket.and_then(|ticket| ticket.session) {
        Some(SessionId { number: 2, .. }) => Ok(applied(1, "")),
        _ => Err(node_error(Code::NotFound, reason::SESSION_EXPIRED, &[])),
    });
    let client = client([&node]);
    let submit = async |_| client.clone().group(GROUP).submit("x").await;
    wait_for("all replies", try_join_all((0..50).map(submit))).await.expect("applied");
    client.close().await;
    assert_eq!(submit(0).await.expect_err("closed").message, "the client is closed");
    assert_eq!((node.open_session.call_count(), node.close_session.call_count()), (2, 1));
}

#[tokio::test]
async fn oldest_command_refused_by_full_session_gets_new_sequence_number_unless_possibly_applied() {
    for (first, expected) in [(reason::OVERLOADED, [1, 1, 1, 1, 2]), (reason::OUTCOME_UNKNOWN, [1; 5])] {
        let node = node().await;
        let tickets = record_tickets(&node, move |call| match call {
            1 => Err(node_error(Code::Unavailable, first, &[])),
            2..=4 => Err(node_error(Code::ResourceExhausted, reason::SESSION_WINDOW_FULL, &[])),
            _ => Ok(applied(1, "")),
        });
        client([&node]).group(GROUP).submit("x").await.expect("applied");
        let tickets = tickets.lock().expect("no panic");
        let sent: Vec<_> = tickets.iter().map(|ticket| (ticket.sequence, ticket.answered_below)).collect();
        assert_eq!(sent, expected.map(|sequence| (sequence, sequence)), "{first}");
    }
}

#[tokio::test]
async fn command_of_an_end_user_is_not_retried_after_its_key_has_expired() {
    let node = node().await;
    let denied =
        node_error(Code::PermissionDenied, reason::PERMISSION_DENIED, &[(reason::metadata::JWT, "user")]);
    node.open_session.respond_with(move |_| Err(denied.clone()));
    node.submit.respond_with(|_| Ok(applied(1, "")));
    // An attempt starts only if the command still has five minutes left.
    let [deadline, attempt_time_min] = [3_600, 300].map(Duration::from_secs);
    let client = client_with([&node], ClientConfig { deadline, attempt_time_min, ..config() });
    let error = client.group(GROUP).submit("x").await.expect_err("no time");
    assert_eq!((&*error.reason, node.submit.call_count()), (reason::DEADLINE_EXCEEDED, 0));
    let error = client.group(GROUP).submit_with_key("k", "x").await.expect_err("no time");
    assert_eq!((&*error.reason, node.submit.call_count()), (reason::DEADLINE_EXCEEDED, 0));
}

#[tokio::test]
async fn command_with_empty_idempotency_key_or_malformed_token_is_not_sent() {
    let node = node().await;
    let client = client([&node]);
    let error = client.group(GROUP).submit_with_key("", "x").await.expect_err("no key");
    assert_eq!(error.reason, reason::INVALID_ARGUMENT);
    client.set_token_source(|| "two\nlines".to_owned());
    let error = client.group(GROUP).submit_at_most_once("x").await.expect_err("no token");
    assert_eq!((&*error.reason, &*error.message), (reason::INVALID_ARGUMENT, "the token is malformed"));
    assert_eq!(node.submit.call_count(), 0);
}
