//! Tests that the samples and the timeline explain an incident afterwards.

use crate::api::retained_events::{handle, json};
use quorate_end_to_end::{Cluster, Settings, plain_http::send_request, wait};
use serde_json::{Value, json};

async fn monitor(cluster: &Cluster, method: &str, body: &Value) -> Value {
    let (line, headers) =
        (format!("POST /quorate.v1.Monitor/{method}"), "content-type: application/json\r\n");
    let response = send_request(cluster.node(1).address(), &line, headers, body.to_string().as_bytes()).await;
    serde_json::from_str(&response.body).expect("JSON")
}

/// Reads a 64-bit integer, which JSON omits if it is 0.
fn number(value: &Value) -> u64 {
    value.as_str().map_or(0, |text| text.parse().expect("a number"))
}

async fn events(cluster: &Cluster, request: &Value, kind: &str) -> Vec<Value> {
    let response = monitor(cluster, "Timeline", request).await;
    let events = response["events"].as_array().into_iter().flatten();
    events.filter(|event| event["kind"] == format!("TIMELINE_KIND_{kind}")).cloned().collect()
}

/// Waits for a matching event, and returns the newest.
pub(crate) async fn recorded(cluster: &Cluster, kind: &str, matches: impl Fn(&Value) -> bool) -> Value {
    wait::until(&format!("the timeline has the expected {kind}"), async || {
        let events = events(cluster, &json!({}), kind).await;
        events.iter().rfind(|event| matches(event)).cloned().ok_or(format!("{events:?}"))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn frozen_majority_is_recorded_as_failures_quorum_loss_and_pauses() {
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    for node in [2, 3] {
        recorded(&cluster, "NODE_STARTED", |event| number(&event["node"]) == node).await;
    }
    (2..=3).for_each(|node| cluster.node(node).pause());
    let lost = recorded(&cluster, "QUORUM_LOST", |event| event["observers"] == json!(["1"])).await;
    wait::until("the refused commands are in a sample", async || {
        assert!(cluster.submit_to(1, "count", "add 1").await.is_err());
        let history = monitor(&cluster, "History", &json!({"node": 1, "periodMs": 60_000})).await;
        let mut samples = history["nodes"][0]["samples"].as_array().into_iter().flatten();
        let has_errors = samples
            .any(|one| number(&one["timeMs"]) >= number(&lost["timeMs"]) && number(&one["errors"]) > 0);
        if has_errors { Ok(()) } else { Err(history.to_string()) }
    })
    .await;
    (2..=3).for_each(|node| cluster.node(node).resume());
    recorded(&cluster, "QUORUM_RESTORED", |event| number(&event["timeMs"]) > number(&lost["timeMs"])).await;
    for node in [2, 3] {
        recorded(&cluster, "NODE_PAUSED", |event| number(&event["node"]) == node).await;
        let blamed = events(&cluster, &json!({"node": node}), "NODE_LOST").await;
        assert!(blamed.is_empty(), "{blamed:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_inside_batch_streams_are_counted() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    let group = handle(&cluster, "count");
    group.submit("add 1").await.expect("it is applied");
    json(&cluster, "group pause test/count");
    for result in futures::future::join_all((0..20).map(|_| group.submit("add 1"))).await {
        assert_eq!(result.expect_err("the group is paused").reason, "PAUSED");
    }
    let page = send_request(cluster.node(1).address(), "GET /metrics", "", b"").await.body;
    let count = page.lines().find_map(|line| line.strip_prefix("quorate_refusals_total{reason=\"PAUSED\"} "));
    assert_eq!(count, Some("20"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn problems_of_a_full_tenant_and_its_group_are_recorded_until_they_end() {
    let mut cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("kv").await;
    json(&cluster, "tenant create test");
    json(&cluster, "group create test/keys --plugin test/kv@1 --limit idempotency_keys_max=1");
    let output =
        cluster.quorate(&["submit", "test/keys", "put a b", "--idempotency-key", "a", "--timeout", "1min"]);
    assert_eq!(output.code, 0, "{output:?}");
    cluster.create("large", "kv").await;
    cluster.submit_reply("large", &format!("put key {}", "x".repeat(50_000))).await;
    json(&cluster, "tenant quota test --stored-bytes 20000");

    let is_full = |event: &Value| event["after"] == "stored_bytes" && event["problem"]["critical"] == true;
    let began = recorded(&cluster, "PROBLEM", |event| is_full(event) && event["ongoing"] == true).await;
    assert_eq!((&began["tenant"], &began["groups"]), (&json!("test"), &json!(["test/large", "test/keys"])));
    json(&cluster, "tenant quota test --remove stored-bytes");
    let ended = recorded(&cluster, "PROBLEM", |event| is_full(event) && event["ongoing"] != true).await;
    assert_eq!(ended["timeMs"], began["timeMs"]);
    let limit = recorded(&cluster, "PROBLEM", |event| event["problem"]["kind"] == "group_limit").await;
    assert_eq!((&limit["groups"], &limit["ongoing"]), (&json!(["test/keys"]), &json!(true)));

    assert!(cluster.node_mut(1).terminate().success());
    cluster.node_mut(1).start();
    cluster.ready().await;
    recorded(&cluster, "PROBLEM", |event| *event == ended).await;
    assert_eq!(events(&cluster, &json!({"group": "test/large"}), "PROBLEM").await, [ended]);
    assert!(events(&cluster, &json!({"tenant": "other"}), "PROBLEM").await.is_empty());
}
