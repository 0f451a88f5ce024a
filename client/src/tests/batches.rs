//! Tests of batching the commands and queries of concurrent callers on one stream.

use super::support::{FakeNode, GROUP, applied, client, config, connected_client, node_error, wait_for};
use crate::{Client, ClientConfig, Consistency, Outcome, batch::REQUEST_BYTES_MAX, reason};
use futures::{FutureExt, future::join_all};
use quorate_proto::v1::{OpenSessionResponse, QueryResponse, SessionId};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::sync::mpsc;
use tonic::Code;

/// Returns the number of requests in each batch that the node has received.
fn batch_sizes(node: &FakeNode) -> Vec<usize> {
    node.batch_sizes.lock().expect("no panic").clone()
}

#[tokio::test]
async fn concurrent_requests_share_a_batch_and_get_own_responses() {
    const CALLERS: usize = 20;
    let node = FakeNode::start().await;
    node.submit.respond_with(|(request, _)| match &request.command[..] {
        b"3" => Err(node_error(Code::NotFound, reason::GROUP_NOT_FOUND, &[])),
        _ => Ok(applied(1, format!("{} {:?}", request.group, request.command))),
    });
    node.query.respond_with(|request| {
        Ok(QueryResponse { applied: 9, range: None, outcome: applied(1, request.request).outcome })
    });
    let client = connected_client([&node]).await;
    let submit = async |caller: usize| {
        let group = format!("acme/{}", caller % 3);
        (group.clone(), client.submit(&group, caller.to_string()).await)
    };
    let query = client.query(GROUP, "value", Consistency::Local);
    let all = async { tokio::join!(join_all((0..CALLERS).map(submit)), query) };
    let (submitted, queried) = wait_for("answers", all).await;
    assert_eq!(batch_sizes(&node), [CALLERS + 1]);
    assert_eq!(queried.expect("an answer").outcome, Outcome::Reply("value".into()));
    for (caller, (group, answer)) in submitted.into_iter().enumerate() {
        if caller == 3 {
            assert_eq!(answer.expect_err("refused").reason, reason::GROUP_NOT_FOUND);
        } else {
            let expected = format!("{group} {:?}", bytes::Bytes::from(caller.to_string()));
            assert_eq!(answer.expect("applied").outcome, Outcome::Reply(expected.into()));
        }
    }
    wait_for("applied", client.submit(GROUP, "alone")).await.expect("applied");
    assert_eq!(batch_sizes(&node), [CALLERS + 1, 1]);
}

#[tokio::test]
async fn after_stream_breaks_only_commands_in_a_session_are_retried() {
    const CALLERS: usize = 5;
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let (call_tx, mut calls) = mpsc::unbounded_channel();
    one.submit.set_handler(Box::new(move |_| {
        let _ = call_tx.send(());
        std::future::pending().boxed()
    }));
    one.open_session.respond_with(|_| {
        let session = Some(SessionId { term: 1, number: 1 });
        Ok(OpenSessionResponse { session, timeout_ms: 60_000, commands_max: 8 })
    });
    two.submit.respond_with(|(request, _)| {
        assert!(request.ticket.is_some(), "a command without a ticket could be applied twice");
        Ok(applied(1, ""))
    });
    let client = connected_client([&one, &two]).await;
    let session = client.open_session(GROUP, Duration::from_secs(60)).await.expect("open");
    let sessionless = join_all((0..CALLERS).map(|_| client.submit(GROUP, "x")));
    let in_session = join_all((0..CALLERS).map(|_| session.submit("x")));
    let cut = async {
        for _ in 0..2 * CALLERS {
            calls.recv().await.expect("open");
        }
        one.cut_connections();
    };
    let (sessionless, in_session, ()) =
        wait_for("answers", async { tokio::join!(sessionless, in_session, cut) }).await;
    for error in sessionless.into_iter().map(|answer| answer.expect_err("lost")) {
        assert!(error.outcome_unknown(), "{error:?}");
    }
    assert!(in_session.iter().all(Result::is_ok), "{in_session:?}");
    assert_eq!((one.submit.call_count(), two.submit.call_count()), (2 * CALLERS, CALLERS));
}

#[tokio::test]
async fn node_without_batch_support_gets_unary_calls() {
    let node = FakeNode::start().await;
    node.lacks_batches.store(true, Ordering::SeqCst);
    node.submit.respond_with(|(request, _)| Ok(applied(1, request.command)));
    let client = connected_client([&node]).await;
    for _ in 0..2 {
        let all = join_all((0..5).map(|_| client.submit(GROUP, "x")));
        assert!(wait_for("answers", all).await.iter().all(Result::is_ok));
    }
    assert_eq!((batch_sizes(&node), node.submit.call_count()), (vec![0], 10), "batching is tried only once");
    // A new connection tries batching again, because the node may have been upgraded meanwhile.
    node.lacks_batches.store(false, Ordering::SeqCst);
    let new_client = Client::lazy([&node.address], config()).expect("an address");
    wait_for("applied", new_client.submit(GROUP, "x")).await.expect("applied");
    assert_eq!(batch_sizes(&node), [0, 1]);
}

#[tokio::test]
async fn large_commands_and_disabled_batching_use_unary_calls() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|_| Ok(applied(1, "")));
    let client = client([&node]);
    client.submit(GROUP, vec![7; REQUEST_BYTES_MAX + 1]).await.expect("applied");
    let unbatched = client.with_config(ClientConfig { batches: false, ..config() });
    unbatched.submit(GROUP, "x").await.expect("applied");
    assert_eq!((batch_sizes(&node), node.submit.call_count()), (vec![], 2));
    client.submit(GROUP, vec![7; REQUEST_BYTES_MAX]).await.expect("applied");
    assert_eq!(batch_sizes(&node), [1]);
}

#[tokio::test]
async fn cancelled_request_is_not_sent() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|(request, _)| Ok(applied(1, request.command)));
    let client = connected_client([&node]).await;
    let mut cancelled = Box::pin(client.submit(GROUP, "gone"));
    assert!(futures::poll!(&mut cancelled).is_pending());
    drop(cancelled);
    let submitted = wait_for("applied", client.submit(GROUP, "here")).await.expect("applied");
    assert_eq!(submitted.outcome, Outcome::Reply("here".into()));
    assert_eq!((batch_sizes(&node), node.submit.call_count()), (vec![1], 1));
}

#[tokio::test]
async fn oversized_response_fails_only_its_own_caller() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|(request, _)| Ok(applied(1, request.command)));
    let client =
        connected_client([&node]).await.with_config(ClientConfig { answer_bytes_max: 10, ..config() });
    let both =
        async { tokio::join!(client.submit(GROUP, "eleven bytes"), client.submit(GROUP, "ten bytes")) };
    let (large, small) = wait_for("answers", both).await;
    assert!(large.expect_err("too large").outcome_unknown());
    small.expect("applied");
}
