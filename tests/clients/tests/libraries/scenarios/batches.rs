//! The `Batch` stream.

use super::sessions::submit_concurrently;
use crate::runner::{Context, GROUP, Runs::*, Scenario, scenarios};
use futures::future::join_all;
use quorate_client_conformance::scripted::{Action::*, Method};
use quorate_proto::batch::MESSAGE_BYTES_MAX;
use serde_json::json;

pub(super) fn all() -> Vec<Scenario> {
    scenarios![
        callers_and_groups_share_one_stream: With("batch"),
        a_broken_stream_retries_only_unanswered_commands_with_tickets: With("batch"),
        messages_stay_small_and_large_commands_use_submit: With("batch"),
        a_node_without_batch_gets_unary_calls: With("batch"),
        an_end_user_falls_back_to_unary_calls: With("batch"),
    ]
}

async fn callers_and_groups_share_one_stream(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client_of(0).await);
    let other = client.group("acme/other");
    tokio::join!(submit_concurrently(&client, 20), submit_concurrently(&other, 10));
    let calls = nodes.calls(Method::Submit);
    assert!(calls.iter().all(|call| call.batch == Some(1)));
    assert_eq!(calls.iter().filter(|call| call.group == GROUP).count(), 20);
}

async fn a_broken_stream_retries_only_unanswered_commands_with_tickets(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client_of(0).await);
    let other = client.group("acme/other");
    // With the sessions and the stream open, the ignored commands wait for only one round trip.
    tokio::join!(submit_concurrently(&client, 1), submit_concurrently(&other, 1));
    let earlier = nodes.calls(Method::Submit).len();
    nodes.script(Method::Submit, [Ignore, Ignore, Succeed]);
    let answer_one_and_break = async {
        nodes.received(Method::Submit, earlier + 2).await;
        client.submit("answered").await.is("reply answered");
        nodes.disconnect();
    };
    let (ticketed, bare, ()) = tokio::join!(
        other.submit("ticketed"),
        client.submit_with("bare", json!({"session": false})),
        answer_one_and_break
    );
    ticketed.is("reply ticketed");
    bare.is("unknown");
    let calls = nodes.calls(Method::Submit);
    let groups = |payload: &str| -> Vec<_> {
        calls.iter().filter(|call| call.payload == payload).map(|call| call.group.clone()).collect()
    };
    assert_eq!(groups("ticketed"), ["acme/other"; 2], "a new stream defines its own aliases");
    assert_eq!([groups("bare"), groups("answered")], [[GROUP]; 2]);
}

async fn messages_stay_small_and_large_commands_use_submit(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client_of(0).await);
    // The commands queue up behind the session, and become ready together.
    nodes.script(Method::OpenSession, [Delay(std::time::Duration::from_millis(500))]);
    let sizes = [MESSAGE_BYTES_MAX / 5 + 1; 10].into_iter().chain([MESSAGE_BYTES_MAX + 1]);
    for response in join_all(sizes.map(|size| client.submit(vec![b'x'; size]))).await {
        response.is("reply");
    }
    let largest = nodes.statistics().batch_message_bytes_max;
    assert!((1..=MESSAGE_BYTES_MAX).contains(&largest), "the largest message has {largest} bytes");
}

async fn an_end_user_falls_back_to_unary_calls(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client_with(json!({"token": "eyJ0.e30.c2ln"})).await);
    client.submit_with("a", json!({"session": false})).await.is("reply a");
    client.submit("b").await.is("reply b");
    client.query("c").await.is("reply c");
    assert_eq!(nodes.statistics().batch_streams, 1);
    assert!(nodes.calls(Method::OpenSession).is_empty(), "the client remembers that it is a user");
}

async fn a_node_without_batch_gets_unary_calls(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client_of(0).await);
    nodes.disable_batch();
    client.submit_with("a", json!({"session": false})).await.is("reply a");
    submit_concurrently(&client, 4).await;
    client.query("b").await.is("reply b");
    assert_eq!(nodes.statistics().batch_streams, 1, "the client remembers that the node lacks Batch");
}
