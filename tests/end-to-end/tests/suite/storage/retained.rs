//! Tests of retained events and idempotency keys that a store machine has only on disk.

use crate::api::retained_events::{cluster, crash, handle, json, run};
use quorate_end_to_end::Cluster;
use serde_json::Value;

/// The number of events, of 1 kB each. A replica holds only the newest 1 MiB of them in memory.
const EVENTS: usize = 3_000;

/// Returns the payloads of the events that a watch prints, and the whole first event.
#[track_caller]
fn watch(cluster: &Cluster, options: &str, count: usize) -> (Vec<Value>, Value) {
    let output = run(cluster, &format!("watch test/kv {options} --count {count} --for 2min --output json"));
    assert_eq!(output.code, 0, "{}", output.stderr);
    let events: Vec<Value> = output.stdout.lines().map(|line| line.parse().expect("JSON")).collect();
    assert_eq!(events.len(), count);
    (events.iter().map(|event| event["payload"].clone()).collect(), events[0].clone())
}

async fn is_repeated(cluster: &Cluster, key: &str, command: &'static str) -> bool {
    handle(cluster, "kv").submit_with_key(key, command).await.expect("applied").repeated
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watcher_catches_up_from_disk_on_a_replica_that_joined_by_snapshot_and_after_a_crash() {
    let mut cluster = cluster(3).await;
    json(&cluster, "group keep-events test/kv --for 1h");
    let joining = if cluster.leader("kv").await == 1 { 2 } else { 1 };
    let last_index = cluster.replica(joining, "kv").await.expect("a replica").log_last;
    cluster.node_mut(joining).kill();

    assert!(!is_repeated(&cluster, "once", "allocate n 1").await);
    let lines: Vec<_> = (0..EVENTS).map(|number| format!("put {number:01000} x")).collect();
    let submit = ["submit", "test/kv", "--lines", "-", "--timeout", "2min"];
    let submitted = cluster.quorate_with_input(&submit, &lines.join("\n"));
    assert_eq!(submitted.code, 0, "{}", submitted.stderr);
    let (expected, first) = watch(&cluster, "--from-oldest", EVENTS);
    let mut keys: Vec<_> = expected.iter().map(|payload| payload.as_str().expect("text")).collect();
    keys.sort_unstable();
    assert!(keys.into_iter().eq((0..EVENTS).map(|number| format!("{number:01000}"))));

    // The snapshot must hold all events, so that the joining replica applies none of them.
    let after_events = cluster.submit("kv", "allocate m 1").await.position.expect("a position").index;
    cluster.submit_until_compacted("kv", after_events, |_| "allocate m 1".to_owned()).await;
    cluster.node_mut(joining).start();
    cluster.ready().await;
    cluster.assert_replicas_converge("kv").await;
    let joined = cluster.replica(joining, "kv").await.expect("a replica");
    assert!(joined.log_first > last_index + 1, "the entries were sent, not a snapshot: {joined:?}");

    cluster.transfer_leadership("kv", joining).await;
    let server = format!("--server {}", cluster.node(joining).address());
    assert!(watch(&cluster, &format!("--from-oldest {server}"), EVENTS).0 == expected);
    assert!(is_repeated(&cluster, "once", "allocate n 1").await);

    crash(&mut cluster).await;
    handle(&cluster, "kv").submit("put last x").await.expect("applied");
    let cursor = first["cursor"].as_str().expect("a cursor");
    for address in cluster.addresses() {
        let (mut payloads, _) = watch(&cluster, &format!("--after {cursor} --server {address}"), EVENTS);
        assert_eq!(payloads.pop(), Some("last".into()));
        assert!(payloads == expected[1..]);
    }
    assert!(is_repeated(&cluster, "once", "allocate n 1").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unbounded_scans_and_range_deletions_leave_out_the_events_and_keys() {
    let mut cluster = cluster(1).await;
    json(&cluster, "group keep-events test/kv --for 1h");
    let commands = ["put a 1", "put b 2", r#"delete-range a """#];
    for command in &commands[..2] {
        assert!(!is_repeated(&cluster, command, command).await);
    }
    for (query, expected) in [(r#"scan """#, ["a 1", "b 2"]), (r#"reverse-scan """#, ["b 2", "a 1"])] {
        assert_eq!(cluster.query_reply("kv", query).await.lines().collect::<Vec<_>>(), expected);
    }
    assert!(!is_repeated(&cluster, commands[2], commands[2]).await);

    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    cluster.ready().await;
    for command in commands {
        assert!(is_repeated(&cluster, command, command).await, "{command}");
    }
    assert_eq!(cluster.query_reply("kv", r#"scan """#).await, "");
    assert_eq!(watch(&cluster, "--from-oldest", 3).0[..2], ["a", "b"]);
}
