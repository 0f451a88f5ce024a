//! Tests of the fast path to a known leader, and of its fallback when the first attempt does not succeed
//! promptly.

use super::support::{
    FakeNode, GROUP, TEST_TIMEOUT, applied, client, config, connected_client, not_leader, wait_for,
};
use crate::{Client, ClientConfig, Consistency, Outcome, batch::REQUEST_BYTES_MAX, reason};
use bytes::Bytes;
use futures::{FutureExt, future::join_all};
use quorate_proto::v1::QueryResponse;
use std::{sync::Arc, time::Duration};
use tokio::{sync::Notify, time::Instant};

/// Returns a client of two nodes, which has submitted one command to the first node and cached it as the
/// leader.
async fn client_with_cached_leader() -> (Client, FakeNode, FakeNode) {
    let (leader, other) = (FakeNode::start().await, FakeNode::start().await);
    leader.submit.respond_with(|_| Ok(applied(1, "first")));
    let client = connected_client([&leader, &other]).await;
    wait_for("applied", client.submit(GROUP, "x")).await.expect("applied");
    (client, leader, other)
}

/// Returns a clone of the client that considers a node unresponsive after 1 ms.
fn with_short_timeout(client: &Client) -> Client {
    client.with_config(ClientConfig { connect_timeout: Duration::from_millis(1), ..config() })
}

#[tokio::test]
async fn slow_command_is_sent_once_and_answered() {
    let (client, leader, other) = client_with_cached_leader().await;
    let release = Arc::new(Notify::new());
    let released = release.clone();
    leader.submit.set_handler(Box::new(move |_| {
        let released = released.clone();
        async move { released.notified().map(|()| Ok(applied(2, "slow"))).await }.boxed()
    }));
    let release_after_leader_eviction = async {
        while client.leaders().get(GROUP).is_some() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        release.notify_one();
    };
    let short_timeout_client = with_short_timeout(&client);
    let (answer, ()) = wait_for("an answer", async {
        tokio::join!(short_timeout_client.submit(GROUP, "x"), release_after_leader_eviction)
    })
    .await;
    assert_eq!(answer.expect("applied").outcome, Outcome::Reply("slow".into()));
    assert_eq!((leader.submit.call_count(), other.submit.call_count()), (2, 0));
}

#[tokio::test]
async fn redirect_from_cached_leader_is_followed() {
    let (client, leader, other) = client_with_cached_leader().await;
    let address = other.address.clone();
    leader.submit.respond_with(move |_| Err(not_leader(Some(&address))));
    other.submit.respond_with(|_| Ok(applied(2, "other")));
    let answer = wait_for("an answer", client.submit(GROUP, "x")).await;
    assert_eq!(answer.expect("applied").outcome, Outcome::Reply("other".into()));
    assert_eq!((leader.submit.call_count(), other.submit.call_count()), (2, 1));
    assert_eq!(client.leaders().get(GROUP), Some(other.address.clone()));
}

#[tokio::test]
async fn unanswered_command_times_out_with_unknown_outcome() {
    let (client, leader, other) = client_with_cached_leader().await;
    leader.submit.hang();
    let short_deadline_client = client.with_deadline(Duration::from_millis(100));
    let error = wait_for("the call times out", short_deadline_client.submit(GROUP, "x"))
        .await
        .expect_err("no answer");
    assert_eq!(error.reason, reason::OUTCOME_UNKNOWN);
    assert_eq!(other.submit.call_count(), 0);
}

#[tokio::test]
async fn commands_blocked_by_unresponsive_leader_time_out() {
    let (client, leader, _other) = client_with_cached_leader().await;
    leader.freeze();
    let short_deadline_client = client.with_deadline(Duration::from_millis(100));
    // Far more data than the HTTP/2 and socket buffers hold.
    let command = Bytes::from(vec![0; REQUEST_BYTES_MAX]);
    let results = wait_for(
        "all calls time out",
        join_all((0..1_000).map(|_| short_deadline_client.submit(GROUP, command.clone()))),
    )
    .await;
    assert!(results.iter().all(Result::is_err));
}

#[tokio::test]
async fn batch_response_marks_connection_as_recently_active() {
    let (client, leader, _other) = client_with_cached_leader().await;
    let before = Instant::now();
    wait_for("applied", client.submit(GROUP, "x")).await.expect("applied");
    let strict_config = ClientConfig { keep_alive_interval: Duration::from_nanos(1), ..config() };
    assert!(client.connections().recently_active(&leader.address, &strict_config, before).is_some());
}

#[tokio::test]
async fn oversized_response_leaves_outcome_unknown() {
    let (client, leader, _other) = client_with_cached_leader().await;
    let size_limited_client =
        client.with_config(ClientConfig { answer_bytes_max: "first".len() - 1, ..config() });
    let error = wait_for("an answer", size_limited_client.submit(GROUP, "x")).await.expect_err("too large");
    assert!(error.outcome_unknown() && error.message.contains("5 bytes"), "{error:?}");
    assert_eq!(leader.submit.call_count(), 2);
}

#[tokio::test]
async fn query_is_hedged_when_cached_leader_hangs() {
    let (client, leader, other) = client_with_cached_leader().await;
    leader.query.hang();
    other.query.respond_with(|_| {
        Ok(QueryResponse { applied: 9, range: None, outcome: applied(1, "other").outcome })
    });
    let short_timeout_config =
        ClientConfig { connect_timeout: Duration::from_millis(50), deadline: TEST_TIMEOUT, ..config() };
    let short_timeout_client = client.with_config(short_timeout_config);
    let answer = wait_for("an answer", short_timeout_client.query(GROUP, "x", Consistency::Local)).await;
    assert_eq!(answer.expect("answered").outcome, Outcome::Reply("other".into()));
}

#[tokio::test]
async fn command_and_query_futures_are_small() {
    const FUTURE_BYTES_MAX: usize = 768;
    let node = FakeNode::start().await;
    let client = client([&node]);
    let bytes =
        [size_of_val(&client.submit(GROUP, "x")), size_of_val(&client.query(GROUP, "x", Consistency::Local))];
    assert!(bytes.iter().all(|bytes| *bytes <= FUTURE_BYTES_MAX), "{bytes:?}");
}
