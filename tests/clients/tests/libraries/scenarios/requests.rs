//! Payloads and options reach the node unchanged.

use crate::runner::{Context, Runs::*, Scenario, scenarios};
use quorate_client_conformance::scripted::{Action::*, INDEX, Method};
use quorate_proto::{
    reason::*,
    v1::{Consistency, outcome},
};
use serde_json::json;

pub(super) fn all() -> Vec<Scenario> {
    scenarios![
        payloads_are_arbitrary_bytes: PerTransport,
        a_reply_can_have_16_mib: PerTransport,
        a_traceparent_applies_to_every_attempt_of_one_command: PerTransport,
        consistency_levels_are_passed_on: PerTransport,
        idempotency_keys_are_passed_on_verbatim: PerTransport,
        a_node_that_ignores_keys_gets_no_keyed_command: PerTransport,
        an_empty_key_never_disables_deduplication: Once,
        a_lost_acknowledgement_is_retried: Once,
        a_lost_group_creation_is_not_retried: Once,
    ]
}

async fn payloads_are_arbitrary_bytes(context: &Context) {
    let client = context.client().await;
    for payload in [Vec::new(), (0..=u8::MAX).collect(), "\u{feff}é\r\n".into()] {
        assert_eq!(client.submit(&payload).await.is("reply").has("index", INDEX).payload(), payload);
        assert_eq!(context.nodes.last(Method::Submit).payload, payload);
        assert_eq!(
            client.query_with(&payload, json!({})).await.is("reply").has("index", INDEX).payload(),
            payload
        );
    }
    context.nodes.script(Method::Submit, [Outcome(outcome::Result::Rejection("".into()), 1)]);
    client.submit("a").await.is("rejection");
}

async fn a_reply_can_have_16_mib(context: &Context) {
    const BYTES: usize = 16 << 20;
    context.nodes.script(Method::Query, [Outcome(outcome::Result::Reply(vec![0; BYTES].into()), 1)]);
    context.client().await.query("a").await.is("reply").has("size", BYTES);
}

async fn a_traceparent_applies_to_every_attempt_of_one_command(context: &Context) {
    const TRACEPARENT: &str = "00-0123456789abcdef0123456789abcdef-0123456789abcdef-01";
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.script(Method::Submit, [Fail(NOT_LEADER), Succeed]);
    client.submit_with("a", json!({"traceparent": TRACEPARENT})).await.is("reply a");
    client.submit("b").await.is("reply b");
    let sent: Vec<_> = nodes.calls(Method::Submit).into_iter().map(|call| call.traceparent).collect();
    assert_eq!(sent, [TRACEPARENT, TRACEPARENT, ""]);
}

async fn consistency_levels_are_passed_on(context: &Context) {
    let client = context.client().await;
    for (options, expected) in [
        (json!({}), (Consistency::Linearizable, 0)),
        (json!({"consistency": "linearizable"}), (Consistency::Linearizable, 0)),
        (json!({"consistency": "lease"}), (Consistency::Lease, 0)),
        (json!({"consistency": "local"}), (Consistency::Local, 0)),
        (json!({"consistency": "bounded", "max_staleness_ms": 1_500}), (Consistency::Bounded, 1_500)),
    ] {
        client.query_with("a", options).await.is("reply a");
        let call = context.nodes.last(Method::Query);
        let level = if call.consistency == Consistency::Unspecified {
            Consistency::Linearizable
        } else {
            call.consistency
        };
        assert_eq!((level, call.max_staleness_ms), expected);
    }
}

async fn idempotency_keys_are_passed_on_verbatim(context: &Context) {
    let client = context.client().await;
    for key in ["order-17", " padded ", "\"quoted\"", "a\\b,c;d=%20", &"k".repeat(255)] {
        client.submit_with("a", json!({"idempotency_key": key})).await.is("reply a");
        assert_eq!(context.nodes.last(Method::Submit).key, key);
    }
}

async fn a_node_that_ignores_keys_gets_no_keyed_command(context: &Context) {
    let (nodes, client) = (&context.nodes, context.client().await);
    nodes.set_key_support(false);
    client.submit("a").await.is("reply a");
    client.submit_with("b", json!({"idempotency_key": "k"})).await.is("error NOT_FINALIZED");
    assert!(nodes.calls(Method::Submit).iter().all(|call| call.key.is_empty()));

    nodes.set_key_support(true);
    client.submit_with("b", json!({"idempotency_key": "k"})).await.is("reply b");
}

/// On the wire, an empty key means none. A library must refuse it or use its session.
async fn an_empty_key_never_disables_deduplication(context: &Context) {
    let response = context.client().await.submit_with("a", json!({"idempotency_key": ""})).await;
    let calls = context.nodes.calls(Method::Submit);
    response.is(if calls.is_empty() { "error" } else { "reply a" });
    assert!(calls.iter().all(|call| call.ticket.is_some()), "a command had neither a key nor a ticket");
}

async fn a_lost_acknowledgement_is_retried(context: &Context) {
    context.nodes.script(Method::Acknowledge, [Disconnect, Fail(OUTCOME_UNKNOWN), Succeed]);
    context.client().await.call("acknowledge", json!({"name": "mailer", "cursor": "c"})).await.is("ok");
    let cursors: Vec<_> =
        context.nodes.calls(Method::Acknowledge).into_iter().map(|call| call.payload).collect();
    assert_eq!(cursors, ["c"; 3]);
}

async fn a_lost_group_creation_is_not_retried(context: &Context) {
    context.nodes.script(Method::CreateGroup, [Disconnect, Fail(NAME_TAKEN)]);
    context.client().await.call("create-group", json!({"plugin": "acme/orders@1"})).await.is("unknown");
    assert_eq!(context.nodes.calls(Method::CreateGroup).len(), 1);
}
