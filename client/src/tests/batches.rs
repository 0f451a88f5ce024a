//! Tests of batching the commands and queries of concurrent callers on one stream.

use super::support::{FakeNode, GROUP, applied, client, config, connected, soon, told};
use crate::{Client, ClientConfig, Consistency, Outcome, batch::REQUEST_BYTES_MAX, reason};
use futures::{FutureExt, future::join_all};
use quorate_proto::v1::{OpenSessionResponse, QueryResponse, SessionId};
use std::{sync::atomic::Ordering, time::Duration};
use tokio::sync::mpsc;
use tonic::Code;

/// Returns the number of requests in each batch that the node has received.
fn messages(node: &FakeNode) -> Vec<usize> {
    node.batches.lock().expect("no panic").clone()
}

#[tokio::test]
async fn callers_that_are_ready_travel_in_one_message_and_each_has_its_answer() {
    const CALLERS: usize = 20;
    let node = FakeNode::start().await;
    node.submit.answers(|(request, _)| match &request.command[..] {
        b"3" => Err(told(Code::NotFound, reason::GROUP_NOT_FOUND, &[])),
        _ => Ok(applied(1, format!("{} {:?}", request.group, request.command))),
    });
    node.query.answers(|request| {
        Ok(QueryResponse { applied: 9, range: None, outcome: applied(1, request.request).outcome })
    });
    let client = connected([&node]).await;
    let submit = async |caller: usize| {
        let group = format!("acme/{}", caller % 3);
        (group.clone(), client.submit(&group, caller.to_string()).await)
    };
    let query = client.query(GROUP, "value", Consistency::Local);
    let all = async { tokio::join!(join_all((0..CALLERS).map(submit)), query) };
    let (submitted, queried) = soon("answers", all).await;
    assert_eq!(messages(&node), [CALLERS + 1]);
    assert_eq!(queried.expect("an answer").outcome, Outcome::Reply("value".into()));
    for (caller, (group, answer)) in submitted.into_iter().enumerate() {
        if caller == 3 {
            assert_eq!(answer.expect_err("refused").reason, reason::GROUP_NOT_FOUND);
        } else {
            let expected = format!("{group} {:?}", bytes::Bytes::from(caller.to_string()));
            assert_eq!(answer.expect("applied").outcome, Outcome::Reply(expected.into()));
        }
    }
    soon("applied", client.submit(GROUP, "alone")).await.expect("applied");
    assert_eq!(messages(&node), [CALLERS + 1, 1]);
}

#[tokio::test]
async fn when_the_stream_breaks_all_that_was_sent_is_unknown_and_sessions_ask_again() {
    const CALLERS: usize = 5;
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let (came, mut calls) = mpsc::unbounded_channel();
    one.submit.set(Box::new(move |_| {
        let _ = came.send(());
        std::future::pending().boxed()
    }));
    one.open_session.answers(|_| {
        let session = Some(SessionId { term: 1, number: 1 });
        Ok(OpenSessionResponse { session, timeout_ms: 60_000, commands_max: 8 })
    });
    two.submit.answers(|(request, _)| {
        assert!(request.ticket.is_some(), "a command without a ticket could be applied twice");
        Ok(applied(1, ""))
    });
    let client = connected([&one, &two]).await;
    let session = client.open_session(GROUP, Duration::from_secs(60)).await.expect("open");
    let plain = join_all((0..CALLERS).map(|_| client.submit(GROUP, "x")));
    let once = join_all((0..CALLERS).map(|_| session.submit("x")));
    let cut = async {
        for _ in 0..2 * CALLERS {
            calls.recv().await.expect("open");
        }
        one.cut();
    };
    let (plain, once, ()) = soon("answers", async { tokio::join!(plain, once, cut) }).await;
    for error in plain.into_iter().map(|answer| answer.expect_err("lost")) {
        assert!(error.outcome_unknown(), "{error:?}");
    }
    assert!(once.iter().all(Result::is_ok), "{once:?}");
    assert_eq!((one.submit.calls(), two.submit.calls()), (2 * CALLERS, CALLERS));
}

#[tokio::test]
async fn a_node_of_an_older_release_is_asked_call_by_call() {
    let node = FakeNode::start().await;
    node.lacks_batches.store(true, Ordering::SeqCst);
    node.submit.answers(|(request, _)| Ok(applied(1, request.command)));
    let client = connected([&node]).await;
    for _ in 0..2 {
        let all = join_all((0..5).map(|_| client.submit(GROUP, "x")));
        assert!(soon("answers", all).await.iter().all(Result::is_ok));
    }
    assert_eq!((messages(&node), node.submit.calls()), (vec![0], 10), "batching is tried only once");
    // The node may have been upgraded by the time of the next connection.
    node.lacks_batches.store(false, Ordering::SeqCst);
    let anew = Client::lazy([&node.address], config()).expect("an address");
    soon("applied", anew.submit(GROUP, "x")).await.expect("applied");
    assert_eq!(messages(&node), [0, 1]);
}

#[tokio::test]
async fn large_commands_and_those_of_clients_that_want_it_are_calls_of_their_own() {
    let node = FakeNode::start().await;
    node.submit.answers(|_| Ok(applied(1, "")));
    let client = client([&node]);
    client.submit(GROUP, vec![7; REQUEST_BYTES_MAX + 1]).await.expect("applied");
    let alone = client.with_config(ClientConfig { batches: false, ..config() });
    alone.submit(GROUP, "x").await.expect("applied");
    assert_eq!((messages(&node), node.submit.calls()), (vec![], 2));
    client.submit(GROUP, vec![7; REQUEST_BYTES_MAX]).await.expect("applied");
    assert_eq!(messages(&node), [1]);
}

#[tokio::test]
async fn what_a_caller_asked_that_has_gone_is_not_sent() {
    let node = FakeNode::start().await;
    node.submit.answers(|(request, _)| Ok(applied(1, request.command)));
    let client = connected([&node]).await;
    let mut gone = Box::pin(client.submit(GROUP, "gone"));
    assert!(futures::poll!(&mut gone).is_pending());
    drop(gone);
    let submitted = soon("applied", client.submit(GROUP, "here")).await.expect("applied");
    assert_eq!(submitted.outcome, Outcome::Reply("here".into()));
    assert_eq!((messages(&node), node.submit.calls()), (vec![1], 1));
}

#[tokio::test]
async fn an_answer_that_is_too_large_is_lost_to_its_caller_alone() {
    let node = FakeNode::start().await;
    node.submit.answers(|(request, _)| Ok(applied(1, request.command)));
    let client = connected([&node]).await.with_config(ClientConfig { answer_bytes_max: 10, ..config() });
    let both =
        async { tokio::join!(client.submit(GROUP, "eleven bytes"), client.submit(GROUP, "ten bytes")) };
    let (large, small) = soon("answers", both).await;
    assert!(large.expect_err("too large").outcome_unknown());
    small.expect("applied");
}
