//! Records the operations of concurrent clients while ranges split, merge and move and nodes are killed, and
//! checks the history for linearizability with Porcupine.

use super::*;
use quorate_client::{Consistency, GroupHandle, Outcome, WatchStart};
use quorate_end_to_end::report_skipped;
use serde_json::json as object;
use std::{
    env,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    path::{Path, PathBuf},
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

const KEYS: [&str; 12] = ["a", "c", "e", "g", "i", "k", "m", "o", "q", "s", "u", "w"];
const CLIENTS: u64 = 6;
const NODES: u64 = 4;
/// The delay between a client's operations, which keeps the history small on a fast machine.
const THINK_TIME: Duration = Duration::from_millis(2);

/// Builds the checker. Returns the reason if Go or the module is not available.
fn checker() -> Result<PathBuf, String> {
    let go = |arguments: &[&str]| {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("programs/linearizability");
        let output = Command::new("go")
            .args(arguments)
            .current_dir(source)
            .output()
            .map_err(|error| error.to_string())?;
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    };
    go(&["mod", "download"])?;
    let binary = concat!(env!("CARGO_TARGET_TMPDIR"), "/linearizability");
    go(&["vet"]).and_then(|()| go(&["build", "-buildvcs=false", "-o", binary])).expect("the checker builds");
    Ok(binary.into())
}

fn verdict(checker: &Path, file: &Path, history: &[Value]) -> String {
    fs::write(file, serde_json::to_vec(history).expect("JSON")).expect("the history is written");
    let output = Command::new(checker).arg(file).output().expect("the checker runs");
    assert!(output.status.success(), "{output:?}");
    String::from_utf8_lossy(&output.stdout).trim().to_owned()
}

/// Runs one operation. Clients use sessions, idempotency keys or neither, depending on their ID.
async fn run_operation(
    group: &GroupHandle,
    client: u64,
    kind: &str,
    key: &'static str,
    value: &str,
    epoch: Instant,
) -> Value {
    let (group, call) = (group.for_key(key), epoch.elapsed());
    let command = format!("{kind} {key} {value}{}", if kind == "merge" { r#" """# } else { "" });
    let result = match (kind, client % 3) {
        ("get", _) => {
            group.query(format!("get {key}"), Consistency::Linearizable).await.map(|read| read.outcome)
        }
        (_, 0) => group.submit(command).await.map(|applied| applied.outcome),
        (_, 1) => group.submit_with_key(value, command).await.map(|applied| applied.outcome),
        _ => group.submit_at_most_once(command).await.map(|applied| applied.outcome),
    };
    let output = match result {
        Ok(Outcome::Reply(reply)) => Some(String::from_utf8_lossy(&reply).into_owned()),
        Ok(Outcome::Rejection(_)) if kind == "get" => Some(String::new()),
        Err(error) if error.outcome_unknown() && client % 3 == 2 => None,
        other => panic!("client {client}, {kind} {key}: {other:?}"),
    };
    let (call, end) = (call.as_nanos(), epoch.elapsed().as_nanos());
    object!({ "kind": kind, "key": key, "value": value, "output": output, "call": call, "return": end })
}

async fn run_client(group: GroupHandle, client: u64, epoch: Instant, is_done: Arc<AtomicBool>) -> Vec<Value> {
    let mut history = Vec::new();
    while !is_done.load(Ordering::Relaxed) {
        let [kind, key, ..] =
            BuildHasherDefault::<DefaultHasher>::new().hash_one((client, history.len())).to_le_bytes();
        let (kind, key) =
            (["get", "swap", "merge"][usize::from(kind) % 3], KEYS[usize::from(key) % KEYS.len()]);
        history.push(
            run_operation(&group, client, kind, key, &format!("c{client}n{}", history.len()), epoch).await,
        );
        tokio::time::sleep(THINK_TIME).await;
    }
    history
}

/// Starts a resharding, and kills the leader of its `source` or `target` once that has applied a slice.
async fn reshard_and_kill(cluster: &mut Cluster, step: &str, side: &str) {
    let started = json(cluster, &format!("group {step} test/history --no-wait"));
    let client = cluster.client(Default::default()).expect("valid addresses");
    let list = async || client.list_ranges("test/history", true).await.map_err(|error| error.message);
    let victim = wait::until("a slice has moved", async || {
        let listed = list().await?;
        let has_moved = listed.reshardings.iter().all(|resharding| resharding.moved_bytes > 0);
        let range = listed.ranges.iter().find(|range| started[side] == range.name && range.leader_node != 0);
        range.filter(|_| has_moved).map(|range| range.leader_node).ok_or_else(|| format!("{listed:?}"))
    })
    .await;
    cluster.node_mut(victim).kill();
    let finished = wait::until("the resharding ends", async || {
        let mut listed = list().await?;
        let last = listed.finished.pop();
        let last = last
            .filter(|last| last.resharding.as_ref().is_some_and(|ended| started["number"] == ended.number));
        last.ok_or_else(|| format!("{:?}", listed.reshardings))
    })
    .await;
    assert_eq!(finished.failure, "", "{step}");
    cluster.node_mut(victim).start();
    cluster.ready().await;
}

/// Moves one replica of the key's range to the node that has none.
fn move_range(cluster: &Cluster, key: &str) {
    let range = range_of(cluster, "history", key);
    let voters: Vec<_> =
        (1..=NODES).filter(|node| range["nodes"][0] != *node).map(|node| node.to_string()).collect();
    json(cluster, &format!("group members set {} --voters {}", text(&range["name"]), voters.join(",")));
}

/// Set `QUORATE_HISTORY_ROUNDS` for a longer run.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn histories_are_linearizable() {
    let checker = match checker() {
        Ok(checker) => checker,
        Err(skip_reason) => return report_skipped("Porcupine", &skip_reason),
    };
    let rounds: usize =
        env::var("QUORATE_HISTORY_ROUNDS").map_or(1, |rounds| rounds.parse().expect("a number"));
    let mut cluster = cluster(NODES).await;
    create_kv(&cluster, "history", "--ordered --fixed --limit event_retention_ms=3600000");
    pad(&cluster, "history", &KEYS).await;
    let group = handle(&cluster, "history");
    let watcher = tokio::spawn(events::read(events::watch(&group, WatchStart::Oldest).await));
    let (epoch, is_done) = (Instant::now(), Arc::new(AtomicBool::new(false)));
    let spawn =
        |client| tokio::spawn(run_client(handle(&cluster, "history"), client, epoch, is_done.clone()));
    let clients: Vec<_> = (0..CLIENTS).map(spawn).collect();
    for [first, second] in [["source", "target"], ["target", "source"]].into_iter().cycle().take(rounds) {
        reshard_and_kill(&mut cluster, "split --at d", first).await;
        json(&cluster, "group split test/history --at t");
        move_range(&cluster, "m");
        json(&cluster, "group merge test/history --at d");
        reshard_and_kill(&mut cluster, "merge --at t", second).await;
    }
    is_done.store(true, Ordering::Relaxed);
    let mut history = Vec::new();
    for client in clients {
        history.extend(client.await.expect("no operation fails"));
    }
    group.for_key(events::LAST_KEY).submit(format!("put {} v", events::LAST_KEY)).await.expect("applied");
    let watched = events::histories(&watcher.await.expect("the watch survives"));
    assert!(watched.values().all(|events| events.is_sorted_by_key(|(_, time_ms)| time_ms)));
    assert_eq!(
        watched,
        events::histories(&events::read(events::watch(&group, WatchStart::Oldest).await).await)
    );
    for key in KEYS {
        history.push(run_operation(&group, 0, "get", key, "", epoch).await);
    }
    for (kind, value) in [("swap", "old"), ("swap", "new"), ("get", "")] {
        history.push(run_operation(&group, 0, kind, KEYS[0], value, epoch).await);
    }
    let file = cluster.directory().join("history.json");
    assert!(history.len() > 100, "only {} operations", history.len());
    assert_eq!(verdict(&checker, &file, &history), "Ok", "see {}", file.display());

    // The checker must notice a single stale read.
    history.last_mut().expect("the last read")["output"] = "old".into();
    assert_eq!(verdict(&checker, &file, &history), format!("Illegal {}", KEYS[0]));
}
