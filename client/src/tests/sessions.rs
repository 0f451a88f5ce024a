//! Tests of explicit sessions: sequence numbers, retries, the limit on pending commands, and the session's
//! lifecycle.

use super::support::{FakeNode, GROUP, applied, client, connected_client, node_error, wait_for};
use crate::{Client, Session, reason};
use futures::FutureExt;
use quorate_proto::v1::{OpenSessionResponse, SessionId, SubmitRequest, SubmitResponse, Ticket};
use std::{
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::mpsc;
use tonic::{Code, Status};

const ID: SessionId = SessionId { term: 3, number: 8 };

fn accept_sessions(node: &FakeNode, commands_max: u64) {
    node.open_session.respond_with(move |request| {
        Ok(OpenSessionResponse { session: Some(ID), timeout_ms: request.timeout_ms, commands_max })
    });
}

async fn open(client: &Client) -> Session {
    client.open_session(GROUP, Duration::from_secs(60)).await.expect("open")
}

fn ticket(request: &SubmitRequest) -> Ticket {
    request.ticket.expect("a session command has a ticket")
}

/// Makes the node answer commands with `answer`, which receives the call's number, starting at 1. Returns a
/// list that records each command's ticket (its session ID and sequence number).
pub(super) fn record_tickets(
    node: &FakeNode,
    mut answer: impl FnMut(usize) -> Result<SubmitResponse, Status> + Send + 'static,
) -> Arc<Mutex<Vec<Ticket>>> {
    let tickets = Arc::<Mutex<Vec<Ticket>>>::default();
    let recorded = tickets.clone();
    node.submit.respond_with(move |(request, _)| {
        let mut recorded = recorded.lock().expect("no panic");
        recorded.push(ticket(&request));
        answer(recorded.len())
    });
    tickets
}

#[tokio::test]
async fn session_commands_carry_own_sequence_number_and_lowest_unanswered_one() {
    let node = FakeNode::start().await;
    accept_sessions(&node, 8);
    let tickets = record_tickets(&node, |_| Ok(applied(1, "")));
    let session = open(&client([&node])).await;
    assert_eq!((session.id(), session.timeout()), ((3, 8), Duration::from_secs(60)));
    for _ in 0..3 {
        session.submit("x").await.expect("applied");
    }
    let fields = |ticket: &Ticket| (ticket.session, ticket.sequence, ticket.answered_below);
    let tickets: Vec<_> = tickets.lock().expect("no panic").iter().map(fields).collect();
    assert_eq!(tickets, [(Some(ID), 1, 1), (Some(ID), 2, 2), (Some(ID), 3, 3)]);
}

#[tokio::test]
async fn command_with_lost_response_is_retried_with_same_session_and_sequence_number() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    accept_sessions(&one, 8);
    let (call_tx, mut calls) = mpsc::unbounded_channel();
    one.submit.set_handler(Box::new(move |(request, _)| {
        let _ = call_tx.send(ticket(&request));
        std::future::pending().boxed()
    }));
    let retried_tickets = record_tickets(&two, |_| Ok(SubmitResponse { repeated: true, ..applied(7, "") }));
    let session = open(&client([&one, &two])).await;
    let cut = async {
        let first = calls.recv().await.expect("open");
        one.cut_connections();
        first
    };
    let (submitted, first) = wait_for("an answer", async { tokio::join!(session.submit("x"), cut) }).await;
    let submitted = submitted.expect("known");
    assert!(submitted.repeated && submitted.position.index == 7);
    assert_eq!(*retried_tickets.lock().expect("no panic"), [first]);
}

#[tokio::test]
async fn session_command_fails_over_from_unresponsive_node_before_deadline() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    for node in [&one, &two] {
        accept_sessions(node, 8);
    }
    one.submit.hang();
    two.submit.respond_with(|_| Ok(applied(1, "")));
    let session = open(&connected_client([&one, &two]).await.with_deadline(Duration::from_secs(8))).await;
    wait_for("an answer", session.submit("x")).await.expect("applied");
}

#[tokio::test]
async fn refusal_after_lost_response_leaves_outcome_unknown() {
    for reason in [reason::SESSION_EXPIRED, reason::GROUP_NOT_FOUND, reason::GROUP_FROZEN] {
        let node = FakeNode::start().await;
        accept_sessions(&node, 8);
        let tickets = record_tickets(&node, move |call| match call {
            1 => Err(node_error(Code::Aborted, reason::OUTCOME_UNKNOWN, &[])),
            _ => Err(node_error(Code::NotFound, reason, &[])),
        });
        let session = open(&client([&node])).await;
        let mut command = session.command("x").await;
        let error = command.submit().await.expect_err("refused");
        assert!(error.outcome_unknown() && error.message.contains(reason), "{error:?}");
        let error = command.submit().await.expect_err("refused");
        assert!(error.outcome_unknown(), "the outcome stays unknown after a resubmission: {error:?}");
        assert_eq!(tickets.lock().expect("no panic").len(), 3);
        // A command that is refused on its first attempt was certainly not applied.
        let error = session.submit("y").await.expect_err("refused");
        assert_eq!(error.reason, reason);
    }
}

#[tokio::test]
async fn refused_retry_after_canceled_attempt_leaves_command_outcome_unknown() {
    let node = FakeNode::start().await;
    accept_sessions(&node, 8);
    let (call, mut calls) = mpsc::unbounded_channel();
    node.submit.set_handler(Box::new(move |(request, _)| {
        let _ = call.send(ticket(&request));
        std::future::pending().boxed()
    }));
    let session = open(&client([&node])).await;
    let mut command = session.command("x").await;
    let dropped = async {
        tokio::select! {
            result = command.submit() => panic!("expected no response: {result:?}"),
            call = calls.recv() => call.expect("open"),
        }
    };
    wait_for("the command arrives", dropped).await;
    record_tickets(&node, |_| Err(node_error(Code::NotFound, reason::SESSION_EXPIRED, &[])));
    let error = command.submit().await.expect_err("refused");
    assert!(error.outcome_unknown(), "{error:?}");
}

#[tokio::test]
async fn dropping_unfinished_command_frees_its_slot_in_session_window() {
    let node = FakeNode::start().await;
    accept_sessions(&node, 2);
    let tickets = record_tickets(&node, |call| match call {
        1 => Err(node_error(Code::NotFound, reason::GROUP_NOT_FOUND, &[])),
        _ => Ok(applied(1, "")),
    });
    let session = open(&client([&node])).await;
    let mut first = session.command("x").await;
    first.submit().await.expect_err("refused");
    session.submit("y").await.expect("applied");
    // The session allows two pending commands, so the third waits until the first is dropped.
    let third = session.submit("z");
    let drop_first = async { drop(first) };
    let (third, ()) = wait_for("room", async { tokio::join!(third, drop_first) }).await;
    third.expect("applied");
    let fields = |ticket: &Ticket| (ticket.sequence, ticket.answered_below);
    let tickets: Vec<_> = tickets.lock().expect("no panic").iter().map(fields).collect();
    assert_eq!(tickets, [(1, 1), (2, 1), (3, 3)]);
}

#[tokio::test]
async fn command_is_retried_after_session_window_full_error() {
    let node = FakeNode::start().await;
    accept_sessions(&node, 8);
    let tickets = record_tickets(&node, |call| match call {
        1..3 => Err(node_error(Code::ResourceExhausted, reason::SESSION_WINDOW_FULL, &[])),
        _ => Ok(applied(1, "")),
    });
    let session = open(&client([&node])).await;
    session.submit("x").await.expect("applied");
    assert_eq!(tickets.lock().expect("no panic").len(), 3);
}

#[tokio::test]
async fn keep_alive_and_close_send_session_id() {
    let node = FakeNode::start().await;
    accept_sessions(&node, 8);
    node.submit.respond_with(|_| Ok(applied(1, "")));
    node.keep_session.respond_with(|request| {
        assert_eq!((request.session, request.answered_below), (Some(ID), 2));
        Ok(Default::default())
    });
    node.close_session.respond_with(|request| {
        assert_eq!((request.group.as_str(), request.session), (GROUP, Some(ID)));
        Ok(Default::default())
    });
    let session = open(&client([&node])).await;
    session.submit("x").await.expect("applied");
    session.keep_alive().await.expect("kept alive");
    session.close().await.expect("closed");
    assert_eq!((node.keep_session.call_count(), node.close_session.call_count()), (1, 1));
}

#[tokio::test]
async fn sessions_full_error_is_not_retried() {
    let node = FakeNode::start().await;
    node.open_session.respond_with(|_| Err(node_error(Code::ResourceExhausted, reason::SESSIONS_FULL, &[])));
    let error = client([&node]).open_session(GROUP, Duration::from_secs(1)).await.expect_err("full");
    assert_eq!((error.reason.as_str(), node.open_session.call_count()), (reason::SESSIONS_FULL, 1));
}
