//! Tests of the IDs and routing keys of events.

use super::*;
use quorate_client::{Event, EventStream, Outcome, WatchItem, WatchOptions};
use quorate_end_to_end::{precompile, skip_if_unbuildable};
use std::collections::BTreeSet;

/// Returns the IDs and routing keys of the first `count` retained events.
fn retained(cluster: &Cluster, options: &str, count: usize) -> BTreeSet<(String, String)> {
    let output =
        run(cluster, &format!("watch test/rooms --count {count} --for 1min --output json {options}"));
    assert_eq!(output.code, 0, "{output:?}");
    let events = output.stdout.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    events.map(|event| (text(&event["id"]).to_owned(), event["key"].to_string())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn event_ids_survive_splits_and_restarts_and_watch_filters_by_key() {
    const KEYS: [&str; 3] = ["ada", "bob", "zoe"];
    let mut cluster = cluster(1).await;
    create_kv(&cluster, "rooms", "--ordered --split-at m");
    let group = handle(&cluster, "rooms");
    let mut live = group.watch(WatchOptions::default().key("bob")).await.expect("the watch starts");
    for key in KEYS {
        group.for_key(key).submit(format!("put {key} 0")).await.expect("applied");
    }
    let Some(Ok(WatchItem::Event(event))) = live.next().await else { panic!("expected an event") };
    assert!(event.key == Some("bob".into()) && !event.id.is_empty(), "{event:?}");
    drop(live);

    json(&cluster, "group keep-events test/rooms --for 1h");
    json(&cluster, "consumer create test/rooms billing");
    for (round, key) in (0..12).zip(KEYS.into_iter().cycle()) {
        group.for_key(key).submit(format!("put {key} {round}")).await.expect("applied");
    }
    let first = retained(&cluster, "--consumer billing", 12);
    assert!(first.len() == 12 && first.iter().all(|(id, _)| id.len() <= 100), "{first:?}");
    json(&cluster, "group split test/rooms --at b");
    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    cluster.ready().await;
    assert_eq!(retained(&cluster, "--consumer billing", 12), first);
    let bob_events: BTreeSet<_> = first.into_iter().filter(|(_, key)| key.contains("bob")).collect();
    assert_eq!(retained(&cluster, "--from-oldest --key bob", 4), bob_events);
}

async fn next_event(watch: &mut EventStream) -> Event {
    match tokio::time::timeout(wait::WAIT_TIMEOUT, watch.next()).await {
        Ok(Some(Ok(WatchItem::Event(event)))) => event,
        other => panic!("expected an event: {other:?}"),
    }
}

async fn assert_events_of_scheduled_calls_carry_routing_key(toolchain: &str, probe: &str) {
    if skip_if_unbuildable(toolchain) {
        return;
    }
    let (reference, file) = (format!("test/{probe}@1"), component(probe).display().to_string());
    precompile(&component(probe));
    let cluster = cluster(1).await;
    let uploaded = cluster.quorate(&["plugin", "upload", &reference, &file]);
    assert_eq!(uploaded.code, 0, "{uploaded:?}");
    // In a hashed group, a key differs from the position under which its calls are stored.
    json(&cluster, &format!("group create test/{probe} --plugin {reference} --hashed 1"));
    let group = handle(&cluster, probe);
    let mut all = group.watch(WatchOptions::default()).await.expect("the watch starts");
    let mut zoe_watch = group.watch(WatchOptions::default().key("zoë")).await.expect("the watch starts");
    for key in ["ada", "zoë"] {
        let args = serde_json::json!({ "route": key, "id": "a", "at": "2020-01-01T00:00:00.000Z" });
        let plan = serde_json::json!({ "method": "plan", "args": args }).to_string();
        let answer = group.for_key(key).submit(plan).await.expect("applied");
        assert!(matches!(answer.outcome, Outcome::Reply(_)), "{probe}: {answer:?}");
        assert_eq!(next_event(&mut all).await.key, Some(key.into()), "{probe}");
    }
    assert_eq!(next_event(&mut zoe_watch).await.key, Some("zoë".into()), "{probe}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_scheduled_calls_carry_routing_key_in_rust() {
    assert_events_of_scheduled_calls_carry_routing_key("rust", "probe-rust").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_scheduled_calls_carry_routing_key_in_go() {
    assert_events_of_scheduled_calls_carry_routing_key("go", "probe-go").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_scheduled_calls_carry_routing_key_in_typescript() {
    assert_events_of_scheduled_calls_carry_routing_key("js", "probe-typescript").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_of_scheduled_calls_carry_routing_key_in_python() {
    assert_events_of_scheduled_calls_carry_routing_key("python", "probe-python").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_of_deleted_group_ends_with_not_found() {
    let cluster = cluster(1).await;
    for (name, options) in [("plain", "--replicas 1"), ("sharded", "--hashed 2")] {
        create_kv(&cluster, name, options);
        let request = quorate_proto::v1::WatchRequest { group: format!("test/{name}"), ..Default::default() };
        let mut commands = quorate_proto::v1::commands_client::CommandsClient::new(cluster.channel(1).await);
        let mut watch = commands.watch(request).await.expect("the watch starts").into_inner();
        watch.message().await.expect("the first message arrives");
        json(&cluster, &format!("group delete test/{name}"));
        let ended = watch.message().await.expect_err("the watch ends");
        assert_eq!(
            quorate_end_to_end::requests::reason_of(&ended),
            reason::GROUP_NOT_FOUND,
            "{name}: {ended:?}"
        );
    }
}
