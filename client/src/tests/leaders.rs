//! Tests of leader discovery, redirects and the leader cache.

use super::support::{
    FakeNode, GROUP, TEST_TIMEOUT, applied, client, client_with, config, connected_client,
    few_attempts_config, node_error, not_leader, unreachable_address, wait_for,
};
use crate::{Client, ClientConfig, reason};
use std::time::Duration;
use tonic::Code;

#[tokio::test]
async fn client_follows_redirect_and_caches_leader() {
    let (follower, leader) = (FakeNode::start().await, FakeNode::start().await);
    let address = leader.address.clone();
    follower.submit.respond_with(move |_| Err(not_leader(Some(&address))));
    leader.submit.respond_with(|_| Ok(applied(1, "")));
    // The leader is not among the client's configured addresses.
    let client = client([&follower]);
    for _ in 0..3 {
        client.submit(GROUP, "x").await.expect("applied");
    }
    assert_eq!((follower.submit.call_count(), leader.submit.call_count()), (1, 3));
    client.clone().submit(GROUP, "x").await.expect("applied");
    assert_eq!(follower.submit.call_count(), 1, "clones share the leader cache");
}

#[tokio::test]
async fn leaders_are_cached_per_group() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    for (node, own, other) in [(&one, "a/one", &two), (&two, "a/two", &one)] {
        let address = other.address.clone();
        node.submit.respond_with(move |(request, _)| {
            if request.group == own { Ok(applied(1, "")) } else { Err(not_leader(Some(&address))) }
        });
    }
    let client = client([&one, &two]);
    for _ in 0..5 {
        client.submit("a/one", "x").await.expect("applied");
        client.submit("a/two", "x").await.expect("applied");
    }
    assert_eq!((one.submit.call_count(), two.submit.call_count()), (6, 5), "one redirect in total");
}

#[tokio::test]
async fn not_leader_without_hint_tries_other_nodes() {
    let nodes = [FakeNode::start().await, FakeNode::start().await, FakeNode::start().await];
    nodes[0].submit.respond_with(|_| Err(not_leader(None)));
    nodes[1].submit.respond_with(|_| Err(not_leader(None)));
    nodes[2].submit.respond_with(|_| Ok(applied(1, "")));
    let client = client(&nodes);
    client.submit(GROUP, "x").await.expect("applied");
    client.submit(GROUP, "x").await.expect("applied");
    assert_eq!(nodes.each_ref().map(|node| node.submit.call_count()), [1, 1, 2]);
}

#[tokio::test]
async fn client_follows_leader_change() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.submit.respond_with(|_| Ok(applied(1, "")));
    let client = client([&one, &two]);
    client.submit(GROUP, "x").await.expect("applied");
    let address = two.address.clone();
    one.submit.respond_with(move |_| Err(not_leader(Some(&address))));
    two.submit.respond_with(|_| Ok(applied(2, "")));
    for _ in 0..2 {
        assert_eq!(client.submit(GROUP, "x").await.expect("applied").position.index, 2);
    }
    assert_eq!((one.submit.call_count(), two.submit.call_count()), (2, 2));
}

#[tokio::test]
async fn client_tries_other_nodes_when_redirected_to_unreachable_leader() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let dead_address = unreachable_address().await;
    let mut first = true;
    one.submit.respond_with(move |_| {
        // The node learns only after the first call that the leader is down.
        if std::mem::take(&mut first) { Err(not_leader(Some(&dead_address))) } else { Err(not_leader(None)) }
    });
    two.submit.respond_with(|_| Ok(applied(1, "")));
    wait_for("applied", client([&one, &two]).submit(GROUP, "x")).await.expect("applied");
    assert_eq!(two.submit.call_count(), 1);
}

#[tokio::test]
async fn redirect_to_same_node_is_ignored() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    let own = one.address.clone();
    one.submit.respond_with(move |_| Err(not_leader(Some(&own))));
    two.submit.respond_with(|_| Ok(applied(1, "")));
    client([&one, &two]).submit(GROUP, "x").await.expect("applied");
    assert_eq!((one.submit.call_count(), two.submit.call_count()), (1, 1));
}

#[tokio::test]
async fn malformed_leader_hint_is_ignored() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    one.submit.respond_with(|_| Err(not_leader(Some("not an address"))));
    two.submit.respond_with(|_| Ok(applied(1, "")));
    client([&one, &two]).submit(GROUP, "x").await.expect("applied");
    assert_eq!((one.submit.call_count(), two.submit.call_count()), (1, 1));
}

#[tokio::test]
async fn redirect_loop_backs_off_and_times_out() {
    let (one, two) = (FakeNode::start().await, FakeNode::start().await);
    for (node, other) in [(&one, &two), (&two, &one)] {
        let address = other.address.clone();
        node.submit.respond_with(move |_| Err(not_leader(Some(&address))));
    }
    let client = connected_client([&one, &two]).await.with_config(few_attempts_config());
    let error = wait_for("the call fails", client.submit(GROUP, "x")).await.expect_err("no leader");
    assert_eq!(error.reason, reason::NOT_LEADER);
    // After a few consecutive redirects the client backs off for at least 50 ms, and it starts no attempt
    // after 500 ms.
    let calls = one.submit.call_count() + two.submit.call_count();
    assert!(calls <= 4 * 11, "{calls}");
}

#[tokio::test]
async fn no_leader_until_deadline_reports_no_quorum() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|_| Err(not_leader(None)));
    let client = connected_client([&node]).await.with_config(few_attempts_config());
    let error = wait_for("the call fails", client.submit(GROUP, "x")).await.expect_err("no leader");
    assert_eq!(error.reason, reason::NO_QUORUM, "{error}");
    assert!(!error.outcome_unknown());
    assert!(error.message.contains(GROUP) && error.cure.contains("majority"), "{error:?}");

    // The result is the same if the last node tried is down.
    let addresses = [node.address.clone(), unreachable_address().await, unreachable_address().await];
    let client = Client::lazy(&addresses, config()).expect("addresses");
    client.node_status_at(&node.address).await.expect("connected");
    let client = client.with_config(few_attempts_config());
    let error = wait_for("the call fails", client.submit(GROUP, "x")).await.expect_err("no leader");
    assert_eq!(error.reason, reason::NO_QUORUM, "{error}");

    let mut pipeline = client.pipeline(GROUP);
    node.submit_stream.respond_with(|_| Err(not_leader(None)));
    let submission = pipeline.submit("x").await.expect("enqueued");
    let error = wait_for("the call fails", submission).await.expect_err("no leader");
    assert_eq!(error.reason, reason::NO_QUORUM, "{error}");
    assert!(!error.outcome_unknown());
}

#[tokio::test]
async fn leader_unreachable_from_client_reports_unreachable() {
    let (node, dead_address) = (FakeNode::start().await, unreachable_address().await);
    let leader_hint = dead_address.clone();
    node.submit.respond_with(move |_| Err(not_leader(Some(&leader_hint))));
    let client = connected_client([&node]).await.with_config(few_attempts_config());
    let error =
        wait_for("the call fails", client.submit(GROUP, "x")).await.expect_err("the leader is unreachable");
    assert_eq!(error.reason, reason::UNREACHABLE, "{error}");
    assert!(error.message.contains(&dead_address), "{error}");
}

#[tokio::test]
async fn leader_timeout_is_reported_instead_of_redirect() {
    let (follower, leader) = (FakeNode::start().await, FakeNode::start().await);
    let address = leader.address.clone();
    follower.submit.respond_with(move |_| Err(not_leader(Some(&address))));
    leader.submit.respond_with(|_| Err(node_error(Code::DeadlineExceeded, reason::DEADLINE_EXCEEDED, &[])));
    let error = wait_for("the call fails", client([&follower]).submit(GROUP, "x"))
        .await
        .expect_err("the deadline is exceeded");
    assert_eq!(error.reason, reason::DEADLINE_EXCEEDED, "{error}");
}

#[tokio::test]
async fn unreachable_nodes_are_skipped() {
    let node = FakeNode::start().await;
    node.submit.respond_with(|_| Ok(applied(1, "")));
    let addresses = [unreachable_address().await, unreachable_address().await, node.address.clone()];
    let client = Client::lazy(&addresses, config()).expect("addresses");
    for _ in 0..3 {
        client.submit(GROUP, "x").await.expect("applied");
    }
    assert_eq!(node.submit.call_count(), 3);
}

#[tokio::test]
async fn command_to_unreachable_cluster_fails_as_definitely_not_applied() {
    let addresses = [unreachable_address().await, unreachable_address().await];
    let client =
        Client::lazy(&addresses, config()).expect("addresses").with_deadline(Duration::from_millis(200));
    let error =
        wait_for("the call fails", client.submit(GROUP, "x")).await.expect_err("no node is reachable");
    assert_eq!(error.reason, reason::UNREACHABLE);
    assert!(!error.outcome_unknown());
}

#[tokio::test]
async fn backoff_stays_short_during_long_election() {
    const REFUSALS: u32 = 25;
    // After this many doublings, the backoff for an unreachable node would be hours.
    let config = ClientConfig {
        backoff_max: TEST_TIMEOUT * 60,
        leader_wait_max: Duration::from_millis(2),
        ..config()
    };
    let dead_address = unreachable_address().await;
    for leader_hint in [None, Some(dead_address)] {
        let node = FakeNode::start().await;
        let mut refusals = 0;
        node.submit.respond_with(move |_| {
            refusals += 1;
            if refusals <= REFUSALS { Err(not_leader(leader_hint.as_deref())) } else { Ok(applied(1, "")) }
        });
        wait_for("elected", client_with([&node], config).submit(GROUP, "x")).await.expect("applied");
    }
}
