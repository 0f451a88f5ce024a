//! Tests of nodes that accept connections but never respond.

use super::support::{FakeNode, GROUP, applied, applied_in_stream, client_with, config, connected, soon};
use crate::{Client, ClientConfig, Consistency, NodeUse};
use quorate_proto::v1::QueryResponse;
use std::time::Duration;

/// Returns a configuration with a short connect timeout and a long deadline.
fn impatient() -> ClientConfig {
    ClientConfig { connect_timeout: Duration::from_millis(200), ..config() }
}

#[tokio::test]
async fn nothing_is_sent_to_a_node_that_is_frozen() {
    let (frozen, node) = (FakeNode::start().await, FakeNode::start().await);
    frozen.freeze();
    node.submit.answers(|_| Ok(applied(1, "")));
    let client = client_with([&frozen, &node], impatient());
    soon("applied", client.submit(GROUP, "x")).await.expect("applied");

    let addresses = [&frozen.address, &node.address];
    let client = soon("connected", Client::connect_with(addresses, impatient())).await.expect("connected");
    let mut streams = node.streams();
    let submission = client.pipeline(GROUP).submit("x").await.expect("enqueued");
    soon("a stream", streams.recv()).await.expect("open").answer(applied_in_stream(0, ""));
    soon("applied", submission).await.expect("applied");
}

#[tokio::test]
async fn a_query_is_asked_of_the_next_node_while_the_first_says_nothing() {
    let (hanging, node) = (FakeNode::start().await, FakeNode::start().await);
    hanging.query.hangs();
    let outcome = applied(1, "5").outcome;
    node.query.answers(move |_| Ok(QueryResponse { applied: 9, range: None, outcome: outcome.clone() }));
    let client = connected([&hanging, &node]).await.with_config(impatient());
    let queried = soon("an answer", client.query(GROUP, "x", Consistency::Local)).await.expect("answered");
    assert_eq!((queried.applied, hanging.query.calls()), (9, 1));
}

#[tokio::test]
async fn what_may_be_done_twice_leaves_a_node_that_froze_meanwhile() {
    let (frozen, node) = (FakeNode::start().await, FakeNode::start().await);
    let client = connected([&frozen, &node]).await.with_config(impatient());
    frozen.freeze();
    node.set_use.answers(|_| Ok(Default::default()));
    soon("done", client.set_node_use(1, NodeUse::Active)).await.expect("done");
}

#[tokio::test]
async fn a_command_that_a_silent_node_has_keeps_its_time_and_the_next_goes_elsewhere() {
    let (hanging, node) = (FakeNode::start().await, FakeNode::start().await);
    hanging.submit.hangs();
    node.submit.answers(|_| Ok(applied(1, "")));
    let client = connected([&hanging, &node]).await;
    let short = client.with_deadline(Duration::from_millis(500));
    let error = soon("the call fails", short.submit(GROUP, "x")).await.expect_err("no answer");
    assert!(error.outcome_unknown(), "{error:?}");
    soon("applied", client.submit(GROUP, "x")).await.expect("applied");
    assert_eq!((hanging.submit.calls(), node.submit.calls()), (1, 1));
}
