//! Tests of nodes that accept connections but never respond.

use super::support::{
    FakeNode, GROUP, applied, applied_in_stream, client_with, config, connected_client, wait_for,
};
use crate::{Client, ClientConfig, Consistency, NodeUse};
use quorate_proto::v1::QueryResponse;
use std::time::Duration;

/// Returns a configuration with a short connect timeout and a long deadline.
fn short_timeout_config() -> ClientConfig {
    ClientConfig { connect_timeout: Duration::from_millis(200), ..config() }
}

#[tokio::test]
async fn no_command_is_sent_to_frozen_node() {
    let (frozen, node) = (FakeNode::start().await, FakeNode::start().await);
    frozen.freeze();
    node.submit.respond_with(|_| Ok(applied(1, "")));
    let client = client_with([&frozen, &node], short_timeout_config());
    wait_for("applied", client.submit(GROUP, "x")).await.expect("applied");

    let addresses = [&frozen.address, &node.address];
    let client = wait_for("connected", Client::connect_with(addresses, short_timeout_config()))
        .await
        .expect("connected");
    let mut streams = node.accept_streams();
    let submission = client.pipeline(GROUP).submit("x").await.expect("enqueued");
    wait_for("a stream", streams.recv()).await.expect("open").respond(applied_in_stream(0, ""));
    wait_for("applied", submission).await.expect("applied");
}

#[tokio::test]
async fn query_is_hedged_when_first_node_hangs() {
    let (hanging, node) = (FakeNode::start().await, FakeNode::start().await);
    hanging.query.hang();
    let outcome = applied(1, "5").outcome;
    node.query.respond_with(move |_| Ok(QueryResponse { applied: 9, range: None, outcome: outcome.clone() }));
    let client = connected_client([&hanging, &node]).await.with_config(short_timeout_config());
    let queried =
        wait_for("an answer", client.query(GROUP, "x", Consistency::Local)).await.expect("answered");
    assert_eq!((queried.applied, hanging.query.call_count()), (9, 1));
}

#[tokio::test]
async fn idempotent_call_fails_over_from_frozen_node() {
    let (frozen, node) = (FakeNode::start().await, FakeNode::start().await);
    let client = connected_client([&frozen, &node]).await.with_config(short_timeout_config());
    frozen.freeze();
    node.set_use.respond_with(|_| Ok(Default::default()));
    wait_for("done", client.set_node_use(1, NodeUse::Active)).await.expect("done");
}

#[tokio::test]
async fn hung_command_times_out_and_next_command_goes_to_another_node() {
    let (hanging, node) = (FakeNode::start().await, FakeNode::start().await);
    hanging.submit.hang();
    node.submit.respond_with(|_| Ok(applied(1, "")));
    let client = connected_client([&hanging, &node]).await;
    let short_deadline_client = client.with_deadline(Duration::from_millis(500));
    let error =
        wait_for("the call fails", short_deadline_client.submit(GROUP, "x")).await.expect_err("no answer");
    assert!(error.outcome_unknown(), "{error:?}");
    wait_for("applied", client.submit(GROUP, "x")).await.expect("applied");
    assert_eq!((hanging.submit.call_count(), node.submit.call_count()), (1, 1));
}
