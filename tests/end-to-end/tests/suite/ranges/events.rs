//! Tests of watches and consumers on a group that is sharded, split and merged under load.

use super::*;
use quorate_client::{Event, EventStream, GroupHandle, WatchItem, WatchOptions, WatchStart};
use quorate_end_to_end::wait::WAIT_TIMEOUT;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::time::timeout;

const KEYS: [&str; 4] = ["a", "h", "p", "x"];
/// The key of the final event, at which `read` stops.
pub(super) const LAST_KEY: &str = "last";

/// The log index and time of each key's commands, in order.
type Histories = BTreeMap<String, Vec<(u64, u64)>>;

/// Writes to the keys until `is_done` is set. Uses HTTP, so that the nodes have to route each key to its
/// current range.
async fn write(addresses: Vec<String>, is_done: Arc<AtomicBool>) -> Histories {
    let mut histories = Histories::new();
    for (key, address) in KEYS.iter().cycle().zip(addresses.iter().cycle()) {
        let request = format!("POST /v1/groups/test/feed/commands?key={key}");
        let response =
            plain_http::send_request(address, &request, "", format!("put {key} v").as_bytes()).await;
        let number = |name| {
            response.header(name).and_then(|text| text.parse().ok()).unwrap_or_else(|| panic!("{response:?}"))
        };
        histories
            .entry((*key).to_owned())
            .or_default()
            .push((number("quorate-index"), number("quorate-time-ms")));
        if is_done.load(Ordering::Relaxed) {
            break;
        }
    }
    histories
}

pub(super) async fn watch(group: &GroupHandle, start: WatchStart) -> EventStream {
    group.watch(WatchOptions::default().start(start)).await.expect("a watch")
}

pub(super) async fn read(mut stream: EventStream) -> Vec<Event> {
    let mut events = Vec::new();
    loop {
        match timeout(WAIT_TIMEOUT, stream.next()).await {
            Ok(Some(Ok(WatchItem::Event(event)))) if event.payload == LAST_KEY => return events,
            Ok(Some(Ok(WatchItem::Event(event)))) => events.push(event),
            other => panic!("after {} events: {other:?}", events.len()),
        }
    }
}

pub(super) fn histories(events: &[Event]) -> Histories {
    let mut histories = Histories::new();
    for event in events {
        let (key, position) = (String::from_utf8_lossy(&event.payload), event.position.expect("a position"));
        histories.entry(key.into_owned()).or_default().push((position.index, position.time_ms));
    }
    histories
}

pub(super) async fn watches_and_consumers_receive_every_event_in_order(cluster: &Cluster) {
    // With one replica per range, most ranges are remote for any node.
    create_kv(cluster, "feed", "--replicas 1 --limit event_retention_ms=3600000");
    pad(cluster, "feed", &KEYS).await;
    let group = handle(cluster, "feed");
    group.create_consumer("billing", false).await.expect("created");
    let watcher = tokio::spawn(read(watch(&group, WatchStart::Now).await));
    let is_done = Arc::new(AtomicBool::new(false));
    let writer = tokio::spawn(write(cluster.addresses(), is_done.clone()));
    for step in ["shard", "split --at m", "split --at e", "merge --at m", "merge --at e"] {
        json(cluster, &format!("group {step} test/feed"));
    }
    is_done.store(true, Ordering::Relaxed);
    let written = writer.await.expect("every command succeeds");
    group.for_key(LAST_KEY).submit(format!("put {LAST_KEY} v")).await.expect("applied");

    assert_eq!(histories(&watcher.await.expect("no gap")), written);
    let consumer = || WatchStart::Consumer("billing".to_owned());
    let events = read(watch(&group, consumer()).await).await;
    assert_eq!(histories(&events), written);
    assert!(events.iter().map(|event| event.range).collect::<BTreeSet<_>>().len() > 1);

    let (done, pending) = events.split_at(events.len() / 2);
    let cursor = &done.last().expect("events").cursor;
    group.acknowledge("billing", cursor).await.expect("acknowledged");
    for start in [consumer(), WatchStart::After(cursor.clone())] {
        assert_eq!(histories(&read(watch(&group, start).await).await), histories(pending));
    }
    let listed = group.list_consumers().await.expect("consumers");
    assert_eq!(listed.consumers[0].pending_events, pending.len() as u64 + 1);
    assert_fails(&run(cluster, &format!("watch test/ttl --after {cursor}")), reason::CURSOR_UNKNOWN);
    assert!(group.delete_consumer("billing").await.expect("deleted"));
    assert_fails(&run(cluster, "watch test/feed --consumer billing"), reason::CONSUMER_NOT_FOUND);

    json(cluster, "group keep-events test/feed --off");
    json(cluster, "group split test/feed --at m");
    let live = watch(&group, WatchStart::Now).await;
    group.for_key("a").submit("put a v").await.expect("applied");
    json(cluster, "group merge test/feed --at m");
    group.for_key(LAST_KEY).submit(format!("put {LAST_KEY} v")).await.expect("applied");
    assert!(!live.is_retained());
    assert_eq!(read(live).await.len(), 1);
}

/// A node without a quorum cannot tell that `feed` is still unsharded, just as one whose catalog lags.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_calls_a_sharded_cursor_invalid_only_once_its_catalog_is_current() {
    let mut cluster = cluster(3).await;
    create_kv(&cluster, "feed", "--limit event_retention_ms=3600000");
    create_kv(&cluster, "sharded", "--ordered --split-at m --limit event_retention_ms=3600000");
    let sharded = handle(&cluster, "sharded");
    for key in ["a", LAST_KEY] {
        sharded.for_key(key).submit(format!("put {key} v")).await.expect("applied");
    }
    let cursor = read(watch(&sharded, WatchStart::Oldest).await).await.remove(0).cursor;
    let address = cluster.node(3).address().to_owned();
    let acknowledge = |timeout| {
        let arguments = ["consumer", "ack", "test/feed", "billing", &cursor, "--timeout", timeout];
        quorate_end_to_end::quorate(&address, &arguments, "")
    };
    // This also makes sure that node 3 knows the group.
    assert_fails(&acknowledge("1min"), reason::INVALID_ARGUMENT);

    (1..=2).for_each(|node| cluster.node_mut(node).kill());
    let output = acknowledge("2s");
    assert!(output.code != 0 && !output.stderr.contains(reason::INVALID_ARGUMENT), "{output:?}");
}
