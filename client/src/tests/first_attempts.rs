//! Tests of the fast path to a known leader, and of its fallback when the first attempt does not succeed
//! promptly.

use super::support::{FakeNode, GROUP, GUARD, applied, client, config, connected, not_leader, soon};
use crate::{Client, ClientConfig, Consistency, Outcome, batch::REQUEST_BYTES_MAX, reason};
use bytes::Bytes;
use futures::{FutureExt, future::join_all};
use quorate_proto::v1::QueryResponse;
use std::{sync::Arc, time::Duration};
use tokio::{sync::Notify, time::Instant};

/// Returns a client of two nodes, which has submitted one command to the first node and cached it as the
/// leader.
async fn knowing_its_leader() -> (Client, FakeNode, FakeNode) {
    let (leader, other) = (FakeNode::start().await, FakeNode::start().await);
    leader.submit.answers(|_| Ok(applied(1, "first")));
    let client = connected([&leader, &other]).await;
    soon("applied", client.submit(GROUP, "x")).await.expect("applied");
    (client, leader, other)
}

/// Returns a clone of the client that considers a node unresponsive after 1 ms.
fn impatient(client: &Client) -> Client {
    client.with_config(ClientConfig { connect_timeout: Duration::from_millis(1), ..config() })
}

#[tokio::test]
async fn a_command_whose_answer_is_slow_is_sent_once_and_answered() {
    let (client, leader, other) = knowing_its_leader().await;
    let go = Arc::new(Notify::new());
    let awaited = go.clone();
    leader.submit.set(Box::new(move |_| {
        let awaited = awaited.clone();
        async move { awaited.notified().map(|()| Ok(applied(2, "slow"))).await }.boxed()
    }));
    let answer_once_silent = async {
        while client.leaders().of(GROUP).is_some() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        go.notify_one();
    };
    let impatient = impatient(&client);
    let (answer, ()) =
        soon("an answer", async { tokio::join!(impatient.submit(GROUP, "x"), answer_once_silent) }).await;
    assert_eq!(answer.expect("applied").outcome, Outcome::Reply("slow".into()));
    assert_eq!((leader.submit.calls(), other.submit.calls()), (2, 0));
}

#[tokio::test]
async fn a_command_that_the_known_leader_refuses_goes_where_it_is_sent() {
    let (client, leader, other) = knowing_its_leader().await;
    let address = other.address.clone();
    leader.submit.answers(move |_| Err(not_leader(Some(&address))));
    other.submit.answers(|_| Ok(applied(2, "other")));
    let answer = soon("an answer", client.submit(GROUP, "x")).await;
    assert_eq!(answer.expect("applied").outcome, Outcome::Reply("other".into()));
    assert_eq!((leader.submit.calls(), other.submit.calls()), (2, 1));
    assert_eq!(client.leaders().of(GROUP), Some(other.address.clone()));
}

#[tokio::test]
async fn a_command_that_the_known_leader_never_answers_ends_with_its_deadline_as_unknown() {
    let (client, leader, other) = knowing_its_leader().await;
    leader.submit.hangs();
    let hurried = client.with_deadline(Duration::from_millis(100));
    let error = soon("the call times out", hurried.submit(GROUP, "x")).await.expect_err("no answer");
    assert_eq!(error.reason, reason::OUTCOME_UNKNOWN);
    assert_eq!(other.submit.calls(), 0);
}

#[tokio::test]
async fn commands_that_a_frozen_leader_has_no_room_for_end_with_their_deadline() {
    let (client, leader, _other) = knowing_its_leader().await;
    leader.freeze();
    let hurried = client.with_deadline(Duration::from_millis(100));
    // Far more data than the HTTP/2 and socket buffers hold.
    let command = Bytes::from(vec![0; REQUEST_BYTES_MAX]);
    let ends = soon("all calls time out", join_all((0..1_000).map(|_| hurried.submit(GROUP, command.clone())))).await;
    assert!(ends.iter().all(Result::is_err));
}

#[tokio::test]
async fn a_node_that_answers_in_a_stream_is_heard() {
    let (client, leader, _other) = knowing_its_leader().await;
    let before = Instant::now();
    soon("applied", client.submit(GROUP, "x")).await.expect("applied");
    let strict = ClientConfig { keep_alive_interval: Duration::from_nanos(1), ..config() };
    assert!(client.connections().speaking(&leader.address, &strict, before).is_some());
}

#[tokio::test]
async fn an_answer_of_the_known_leader_that_is_too_large_is_lost() {
    let (client, leader, _other) = knowing_its_leader().await;
    let modest = client.with_config(ClientConfig { answer_bytes_max: "first".len() - 1, ..config() });
    let error = soon("an answer", modest.submit(GROUP, "x")).await.expect_err("too large");
    assert!(error.outcome_unknown() && error.message.contains("5 bytes"), "{error:?}");
    assert_eq!(leader.submit.calls(), 2);
}

#[tokio::test]
async fn a_query_that_the_known_leader_never_answers_is_asked_of_another_node() {
    let (client, leader, other) = knowing_its_leader().await;
    leader.query.hangs();
    other
        .query
        .answers(|_| Ok(QueryResponse { applied: 9, range: None, outcome: applied(1, "other").outcome }));
    let patience = ClientConfig { connect_timeout: Duration::from_millis(50), deadline: GUARD, ..config() };
    let impatient = client.with_config(patience);
    let answer = soon("an answer", impatient.query(GROUP, "x", Consistency::Local)).await;
    assert_eq!(answer.expect("answered").outcome, Outcome::Reply("other".into()));
}

#[tokio::test]
async fn the_futures_of_commands_and_queries_are_small() {
    const FUTURE_BYTES_MAX: usize = 768;
    let node = FakeNode::start().await;
    let client = client([&node]);
    let bytes =
        [size_of_val(&client.submit(GROUP, "x")), size_of_val(&client.query(GROUP, "x", Consistency::Local))];
    assert!(bytes.iter().all(|bytes| *bytes <= FUTURE_BYTES_MAX), "{bytes:?}");
}
