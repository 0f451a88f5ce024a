//! Tests of retained events and consumers, through the command line and the Rust client.

use quorate_client::{ClientConfig, FollowItem, GroupHandle, Outcome};
use quorate_end_to_end::{
    BackgroundProcess, Cluster, Output, Settings, binary,
    wait::{self, WAIT_TIMEOUT},
};
use quorate_proto::reason;
use serde_json::Value;
use std::{io, ops::RangeInclusive, process::Command};
use tokio::time::timeout;

/// A memory machine and a store machine. Each group is named after its plugin.
const PLUGINS: [&str; 2] = ["counter", "kv"];

/// Starts a cluster that takes frequent snapshots, so that restarts load one.
pub(crate) async fn cluster(nodes: u64) -> Cluster {
    let configuration = "[snapshots]\nentries = 20\nlog_margin_entries = 5\n".to_owned();
    let cluster = Cluster::start_with(Settings { nodes, configuration, ..Settings::default() }).await;
    for plugin in PLUGINS {
        cluster.upload(plugin).await;
        cluster.create(plugin, plugin).await;
    }
    cluster
}

pub(crate) fn handle(cluster: &Cluster, plugin: &str) -> GroupHandle {
    let client = cluster.client(ClientConfig { deadline: WAIT_TIMEOUT, ..ClientConfig::default() });
    client.expect("valid addresses").group(&format!("test/{plugin}"))
}

pub(crate) fn run(cluster: &Cluster, line: &str) -> Output {
    cluster.quorate(&line.split(' ').chain(["--timeout", "1min"]).collect::<Vec<_>>())
}

pub(crate) fn json(cluster: &Cluster, line: &str) -> Value {
    run(cluster, &format!("{line} --output json")).json()
}

#[track_caller]
pub(crate) fn assert_fails(output: &Output, reason: &str) {
    assert!(output.code == 1 && output.stderr.contains(reason), "expected {reason}: {output:?}");
}

/// Kills all three nodes, and starts them again.
pub(crate) async fn crash(cluster: &mut Cluster) {
    (1..=3).for_each(|node| cluster.node_mut(node).kill());
    (1..=3).for_each(|node| cluster.node_mut(node).start());
    cluster.ready().await;
}

/// Returns the command that emits an event with the payload `number`, provided that numbers are used in
/// order.
fn command(plugin: &str, number: u64) -> String {
    if plugin == "kv" { format!("put {number} x") } else { "add 1".to_owned() }
}

async fn emit(cluster: &Cluster, plugin: &str, numbers: RangeInclusive<u64>) {
    let group = handle(cluster, plugin);
    for number in numbers {
        group.submit(command(plugin, number)).await.expect("applied");
    }
}

/// Checks that a watch printed exactly these events, and returns the last one.
#[track_caller]
fn assert_events(output: &Output, numbers: RangeInclusive<u64>) -> Value {
    assert_eq!(output.code, 0, "{output:?}");
    let mut events: Vec<Value> = output.stdout.lines().map(|line| line.parse().expect("JSON")).collect();
    let payloads: Vec<_> = events.iter().map(|event| event["payload"].clone()).collect();
    assert_eq!(payloads, numbers.map(|number| number.to_string()).collect::<Vec<_>>());
    events.pop().expect("an event")
}

#[track_caller]
fn read(cluster: &Cluster, plugin: &str, start: &str, numbers: RangeInclusive<u64>) -> Value {
    let count = numbers.clone().count();
    let line = format!("watch test/{plugin} {start} --count {count} --for 1min --output json");
    assert_events(&run(cluster, &line), numbers)
}

fn cursor(event: &Value) -> &str {
    event["cursor"].as_str().expect("a cursor")
}

fn watcher(cluster: &Cluster, arguments: &str) -> Command {
    let mut command = Command::new(binary());
    command.args(["watch", "--output", "json"]).args(arguments.split(' '));
    command.env("QUORATE_SERVER", cluster.addresses().join(","));
    command
}

fn pending(cluster: &Cluster, plugin: &str) -> Value {
    json(cluster, &format!("consumer list test/{plugin}"))["consumers"][0]["pending_events"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn events_and_consumers_survive_snapshot_transfer_and_full_crash() {
    let mut cluster = cluster(3).await;
    let mut watchers = Vec::new();
    for plugin in PLUGINS {
        json(&cluster, &format!("group keep-events test/{plugin} --for 1h"));
        assert_eq!(json(&cluster, &format!("consumer create test/{plugin} billing"))["created"], true);
        emit(&cluster, plugin, 1..=5).await;
        let third = read(&cluster, plugin, "--consumer billing --ack", 1..=3);
        let mut command =
            watcher(&cluster, &format!("test/{plugin} --from-oldest --count 70 --timeout 2min"));
        let running = BackgroundProcess::spawn(&mut command, cluster.directory());
        let has_read =
            async || if running.log().contains(r#""payload":"5""#) { Ok(()) } else { Err(running.log()) };
        wait::until("the watcher has caught up", has_read).await;
        watchers.push((plugin, third, running));
    }
    cluster.node_mut(1).kill();
    for plugin in PLUGINS {
        emit(&cluster, plugin, 6..=65).await;
    }
    crash(&mut cluster).await;
    for (plugin, third, running) in watchers {
        emit(&cluster, plugin, 66..=70).await;
        assert_events(&running.finish().await, 1..=70);
        for address in cluster.addresses() {
            read(&cluster, plugin, &format!("--after {} --server {address}", cursor(&third)), 4..=70);
        }
        read(&cluster, plugin, &format!("--after-index {}", third["index"]), 4..=70);
        let tenth = read(&cluster, plugin, "--consumer billing", 4..=10);
        assert_eq!(pending(&cluster, plugin), 67);
        for event in [&tenth, &third] {
            json(&cluster, &format!("consumer ack test/{plugin} billing {}", cursor(event)));
            assert_eq!(pending(&cluster, plugin), 60, "a consumer never moves back");
        }
        cluster.assert_replicas_converge(plugin).await;
        let described = run(&cluster, &format!("group describe test/{plugin}")).stdout;
        assert!(
            described.contains("events  70 retained") && described.contains("1 consumer,"),
            "{described}"
        );
    }
}

/// Emits events after `last` until the stream is full. Returns the number of the last accepted one.
async fn fill(cluster: &Cluster, plugin: &str, last: u64) -> u64 {
    let group = handle(cluster, plugin);
    for number in last + 1..last + 1_024 {
        if let Err(error) = group.submit(command(plugin, number)).await {
            assert_eq!(error.reason, reason::STREAM_FULL);
            assert!(number > last + 1, "the stream was still full");
            return number - 1;
        }
    }
    panic!("the stream has no limit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_event_storage_blocks_commands_until_slow_consumer_advances_or_is_deleted() {
    let cluster = cluster(1).await;
    for plugin in PLUGINS {
        json(&cluster, &format!("group keep-events test/{plugin} --bytes 1KiB"));
        json(&cluster, &format!("consumer create test/{plugin} slow"));
        let first = fill(&cluster, plugin, 0).await;
        let applied = match plugin {
            "kv" => cluster.query_reply(plugin, "scan \"\"").await.lines().count().to_string(),
            _ => cluster.query_reply(plugin, "get").await,
        };
        assert_eq!(applied, first.to_string(), "the refused command changed nothing");
        let old = read(&cluster, plugin, "--consumer slow --ack", 1..=first);
        let second = fill(&cluster, plugin, first).await;
        assert_eq!(
            json(&cluster, &format!("consumer skip test/{plugin} slow"))["skipped_events"],
            second - first
        );
        let third = fill(&cluster, plugin, second).await;
        let newest = read(&cluster, plugin, "--consumer slow", second + 1..=third);
        let off = format!("group keep-events test/{plugin} --off");
        assert_fails(&run(&cluster, &off), "quorate consumer delete");
        assert_eq!(json(&cluster, &format!("consumer delete test/{plugin} slow"))["deleted"], true);
        emit(&cluster, plugin, third + 1..=third + 2).await;
        read(&cluster, plugin, &format!("--after {}", cursor(&newest)), third + 1..=third + 2);
        let resume =
            |event| run(&cluster, &format!("watch test/{plugin} --for 5s --after {}", cursor(event)));
        assert_fails(&resume(&old), reason::EVENTS_GONE);
        json(&cluster, &off);
        assert_fails(&resume(&newest), reason::CURSOR_UNKNOWN);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starting_watch_outside_retained_events_is_an_error() {
    let cluster = cluster(1).await;
    let watch = |start: &str| run(&cluster, &format!("watch test/counter --for 5s {start}"));
    for start in ["--from-oldest", "--after-index 1", "--consumer billing"] {
        assert_fails(&watch(start), reason::EVENTS_NOT_RETAINED);
    }
    assert_fails(&run(&cluster, "consumer create test/counter billing"), reason::EVENTS_NOT_RETAINED);
    let mut foreign = Vec::new();
    for plugin in PLUGINS {
        json(&cluster, &format!("group keep-events test/{plugin} --for 1h"));
        emit(&cluster, plugin, 1..=2).await;
        foreign.push(read(&cluster, plugin, "--from-oldest", 1..=1));
    }
    assert_fails(&watch("--after nonsense"), reason::INVALID_ARGUMENT);
    assert_fails(&watch("--after="), reason::INVALID_ARGUMENT);
    assert_fails(&watch("--after-index 1"), reason::EVENTS_GONE);
    assert_fails(&watch("--after-index 1000000"), reason::CURSOR_UNKNOWN);
    assert_fails(&watch("--consumer nobody"), reason::CONSUMER_NOT_FOUND);
    assert_fails(&run(&cluster, "consumer skip test/counter nobody"), reason::CONSUMER_NOT_FOUND);

    // The new group has events with the same numbers as the old one.
    json(&cluster, "group delete test/counter");
    json(&cluster, "group create test/counter --plugin test/counter@1 --limit event_retention_ms=3600000");
    emit(&cluster, "counter", 1..=3).await;
    json(&cluster, "consumer create test/counter billing --from-oldest");
    for cursor in foreign.iter().map(cursor) {
        assert_fails(&watch(&format!("--after {cursor}")), reason::CURSOR_UNKNOWN);
        assert_fails(
            &run(&cluster, &format!("consumer ack test/counter billing {cursor}")),
            reason::CURSOR_UNKNOWN,
        );
    }
    assert_eq!(pending(&cluster, "counter"), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_acks_events_skipped_by_filter_but_not_events_it_failed_to_print() {
    let cluster = cluster(1).await;
    json(&cluster, "group keep-events test/kv --for 1h");
    json(&cluster, "consumer create test/kv billing");
    emit(&cluster, "kv", 1..=3).await;
    let (_, closed) = io::pipe().expect("a pipe");
    let status = watcher(&cluster, "test/kv --consumer billing --ack --for 1min").stdout(closed).status();
    assert!(status.expect("started").success());
    assert_eq!(pending(&cluster, "kv"), 3);

    let mut filtered = watcher(&cluster, "test/kv --consumer billing --ack --topic delete");
    let running = BackgroundProcess::spawn(&mut filtered, cluster.directory());
    let is_done = async || if pending(&cluster, "kv") == 0 { Ok(()) } else { Err(running.log()) };
    wait::until("the skipped events are acknowledged", is_done).await;
    assert_eq!(running.kill().stdout, "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn followed_query_returns_fresh_result_when_missed_events_are_no_longer_retained() {
    let mut cluster = cluster(1).await;
    json(&cluster, "group keep-events test/counter --bytes 1KiB");
    emit(&cluster, "counter", 1..=2).await;
    let mut follow = handle(&cluster, "counter").follow("get", ["changed"]).await.expect("started");
    let mut next = async || match timeout(WAIT_TIMEOUT, follow.next()).await {
        Ok(Some(Ok(FollowItem::Snapshot(answer)))) => ("snapshot", answer.outcome),
        Ok(Some(Ok(FollowItem::Event(event)))) => ("event", Outcome::Reply(event.payload)),
        other => panic!("{other:?}"),
    };
    assert_eq!(next().await, ("snapshot", Outcome::Reply("2".into())));
    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    emit(&cluster, "counter", 3..=150).await;
    assert_eq!(next().await, ("snapshot", Outcome::Reply("150".into())));
    emit(&cluster, "counter", 151..=151).await;
    assert_eq!(next().await, ("event", Outcome::Reply("151".into())));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_that_cannot_resume_exits_with_its_cursor() {
    let mut cluster = cluster(1).await;
    json(&cluster, "group keep-events test/counter --for 1h");
    emit(&cluster, "counter", 1..=1).await;
    let first = read(&cluster, "counter", "--from-oldest", 1..=1);
    let mut command = watcher(&cluster, "test/counter --from-oldest --count 2 --timeout 5s");
    let running = BackgroundProcess::spawn(&mut command, cluster.directory());
    let has_read = async || if running.log().contains(cursor(&first)) { Ok(()) } else { Err(running.log()) };
    wait::until("the watcher has caught up", has_read).await;
    cluster.node_mut(1).kill();
    assert_fails(&running.finish().await, &format!("--after {}", cursor(&first)));
}
