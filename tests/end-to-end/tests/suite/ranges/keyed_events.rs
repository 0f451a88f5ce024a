//! The IDs and routing keys of events.

use super::*;
use quorate_client::{WatchItem, WatchOptions};
use std::collections::BTreeSet;

/// The ID and the routing key of the first `count` retained events.
fn retained(cluster: &Cluster, options: &str, count: usize) -> BTreeSet<(String, String)> {
    let output =
        run(cluster, &format!("watch test/rooms --count {count} --for 1min --output json {options}"));
    assert_eq!(output.code, 0, "{output:?}");
    let events = output.stdout.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    events.map(|event| (text(&event["id"]).to_owned(), event["key"].to_string())).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ids_survive_splits_and_restarts_and_a_watch_selects_one_key() {
    const KEYS: [&str; 3] = ["ada", "bob", "zoe"];
    let mut cluster = cluster(1).await;
    create_kv(&cluster, "rooms", "--ordered --split-at m");
    let group = handle(&cluster, "rooms");
    let mut live = group.watch(WatchOptions::default().key("bob")).await.expect("it starts");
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
    let of_bob: BTreeSet<_> = first.into_iter().filter(|(_, key)| key.contains("bob")).collect();
    assert_eq!(retained(&cluster, "--from-oldest --key bob", 4), of_bob);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_watch_of_a_deleted_group_says_that_it_is_gone() {
    let cluster = cluster(1).await;
    for (name, options) in [("plain", "--replicas 1"), ("sharded", "--hashed 2")] {
        create_kv(&cluster, name, options);
        let request = quorate_proto::v1::WatchRequest { group: format!("test/{name}"), ..Default::default() };
        let mut commands = quorate_proto::v1::commands_client::CommandsClient::new(cluster.channel(1).await);
        let mut watch = commands.watch(request).await.expect("it starts").into_inner();
        watch.message().await.expect("it has started");
        json(&cluster, &format!("group delete test/{name}"));
        let ended = watch.message().await.expect_err("it ends");
        assert_eq!(quorate_end_to_end::ask::reason_of(&ended), reason::GROUP_NOT_FOUND, "{name}: {ended:?}");
    }
}
