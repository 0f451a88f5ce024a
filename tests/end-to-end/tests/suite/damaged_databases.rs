//! Tests that corrupt or missing database files are detected and reported, and that their data is never
//! served.

use crate::broken_states::Report;
use quorate_end_to_end::{Cluster, Settings, damage, wait};
use quorate_proto::v1::{Consistency, ReplicaState};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The node whose files are damaged.
const VICTIM: u64 = 3;
const PAIRS: u64 = 40;
/// The length of a value in 64-bit words, large enough that the group's entries fill blocks of their own.
const VALUE_WORDS: u64 = 400;
const CORRUPT_STATE: Report =
    Report { group: "", kind: "node_alarm", words: "restart the node", alert: "QuorateStateDamaged" };
const FAILED_REPLICA: Report = Report {
    group: "pairs",
    kind: "replica_failed",
    words: "replace the replica",
    alert: "QuorateReplicasFailed",
};

/// Returns an incompressible value that is unique to `key`.
fn value(key: u64) -> String {
    let mut number = key.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut text = marker(key);
    for _ in 0..VALUE_WORDS {
        number ^= number << 13;
        number ^= number >> 7;
        number ^= number << 17;
        text.push_str(&format!("{number:016x}"));
    }
    text
}

/// Returns the unique prefix of the value of `key`.
fn marker(key: u64) -> String {
    format!("<{:016X}>", key.wrapping_mul(0xD6E8_FEB8_6659_FD93))
}

async fn put(cluster: &Cluster, keys: std::ops::Range<u64>) {
    for key in keys {
        assert_eq!(cluster.reply("pairs", &format!("put key-{key} {}", value(key))).await, "ok");
    }
}

/// Starts three nodes that do not rebuild broken replicas automatically, with key-value pairs in every node's
/// log.
async fn with_pairs() -> Cluster {
    with_pairs_and("[replicas]\nrebuild = false\n").await
}

async fn with_pairs_and(configuration: &str) -> Cluster {
    let settings = Settings { configuration: configuration.to_owned(), ..Settings::default() };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload("kv").await;
    cluster.upload("counter").await;
    cluster.create("pairs", "kv").await;
    cluster.create("count", "counter").await;
    put(&cluster, 0..PAIRS).await;
    cluster.reply("count", "add 1").await;
    cluster.replicas_are_equal("pairs").await;
    cluster
}

/// Like `cluster_with_pairs`, but stops the victim after its states have been flushed to table files.
async fn with_tables() -> Cluster {
    let mut cluster = with_pairs().await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    cluster.replicas_are_equal("pairs").await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    cluster
}

fn raft(cluster: &Cluster) -> PathBuf {
    cluster.node(VICTIM).data_directory().join("raft")
}

/// Returns the path of the only segment of the victim's log.
fn segment(cluster: &Cluster) -> PathBuf {
    let [segment] = &damage::files(&raft(cluster), ".segment")[..] else { panic!("the log has exactly one segment") };
    segment.clone()
}

/// Corrupts a log entry of the group `pairs` on the victim.
fn flip_entry(cluster: &Cluster) {
    damage::flip(&segment(cluster), marker(PAIRS / 2).as_bytes());
}

fn state(cluster: &Cluster) -> PathBuf {
    cluster.node(VICTIM).data_directory().join("state")
}

/// Asserts that a local read on `node` returns the correct value of every key.
async fn pairs_are_right_at(cluster: &Cluster, node: u64, pairs: u64) {
    for key in 0..pairs {
        let answered = cluster.query_at(node, "pairs", &format!("get key-{key}"), Consistency::Local).await;
        let answered = answered.unwrap_or_else(|status| panic!("node {node}, key {key}: {status:?}"));
        assert_eq!(quorate_end_to_end::ask::reply(answered.outcome.as_ref()), value(key), "node {node}");
    }
}

/// Asserts that the victim returns either an error or the correct value for every key. Returns the number of
/// errors.
async fn nothing_wrong_is_served(cluster: &Cluster, pairs: u64) -> u64 {
    let mut refused = 0;
    for key in 0..pairs {
        match cluster.query_at(VICTIM, "pairs", &format!("get key-{key}"), Consistency::Local).await {
            Err(_) => refused += 1,
            Ok(answered) => {
                assert_eq!(quorate_end_to_end::ask::reply(answered.outcome.as_ref()), value(key), "{key}");
            }
        }
    }
    refused
}

/// Asserts that the other two nodes still accept commands and have all the data.
async fn the_others_go_on(cluster: &Cluster) {
    assert_eq!(cluster.reply("pairs", "put after damage").await, "ok");
    cluster.reply("count", "add 1").await;
    for node in [1, 2] {
        cluster.replicas_are_equal_on("pairs", &[1, 2]).await;
        pairs_are_right_at(cluster, node, PAIRS).await;
    }
}

/// Waits until the victim reports that its replica has failed, and returns the reason.
async fn failed_replica(cluster: &Cluster) -> String {
    wait::until("the replica has failed", || async {
        let replica = cluster.replica(VICTIM, "pairs").await?;
        match replica.state() {
            ReplicaState::Failed => Ok(replica.state_reason),
            other => Err(format!("{other:?} {}", replica.state_reason)),
        }
    })
    .await
}

/// Replaces the victim's replica with the commands that its error suggests, and checks the data.
async fn cured(cluster: &Cluster) {
    for change in ["remove", "add"] {
        let node = VICTIM.to_string();
        let arguments = ["group", "members", change, "test/pairs", "--node", &node, "--timeout", "60s"];
        let done = cluster.quorate(&arguments);
        let described = || cluster.quorate(&["group", "describe", "test/pairs", "--output", "json"]);
        assert_eq!(done.code, 0, "{done:?} {:?}", described());
    }
    cluster.replicas_are_equal("pairs").await;
    for node in [1, 2, VICTIM] {
        pairs_are_right_at(cluster, node, PAIRS).await;
    }
}

/// Starts the victim, and asserts that it exits with an error that names `file`.
fn refused(cluster: &mut Cluster, named: &Path) {
    let node = cluster.node_mut(VICTIM);
    node.start();
    let (status, log) = node.wait_for_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("FOLDER_UNUSABLE"), "{log}");
    let name = named.file_name().expect("a file").to_string_lossy().into_owned();
    assert!(log.contains(&name), "{name} is not named: {log}");
}

/// Starts the victim, and asserts that it catches up and serves the correct data.
async fn mended(cluster: &mut Cluster) {
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    cluster.replicas_are_equal("pairs").await;
    cluster.replicas_are_equal("count").await;
    pairs_are_right_at(cluster, VICTIM, PAIRS).await;
}

#[tokio::test]
async fn a_flipped_byte_of_an_entry_stops_its_replica_alone_until_a_new_one_is_placed() {
    let mut cluster = with_pairs().await;
    cluster.node_mut(VICTIM).kill();
    flip_entry(&cluster);
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;

    let why = failed_replica(&cluster).await;
    assert!(why.contains("checksum") && why.contains("quorate group members remove"), "{why}");
    assert_eq!(nothing_wrong_is_served(&cluster, PAIRS).await, PAIRS);
    the_others_go_on(&cluster).await;
    cluster.replicas_are_equal("count").await;
    FAILED_REPLICA.wait(&cluster, true).await;
    cured(&cluster).await;
    FAILED_REPLICA.wait(&cluster, false).await;
}

#[tokio::test]
async fn a_replica_with_a_damaged_log_is_replaced_by_a_new_one() {
    let mut cluster = with_pairs_and("").await;
    cluster.node_mut(VICTIM).kill();
    let before = cluster.replica(1, "pairs").await.expect("a replica").replica;
    flip_entry(&cluster);
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    wait::until("it is replaced", || async {
        let replica = cluster.replica(VICTIM, "pairs").await?;
        let described = cluster.quorate(&["group", "describe", "test/pairs", "--output", "json"]).json();
        let ended = described["alarms"][0]["ended_ms"].as_u64();
        match replica.state() {
            ReplicaState::Running if replica.replica > before + 2 && ended.is_some() => Ok(()),
            _ => Err(format!("{replica:?} {described}")),
        }
    })
    .await;
    cluster.replicas_are_equal("pairs").await;
    for node in [1, 2, VICTIM] {
        pairs_are_right_at(&cluster, node, PAIRS).await;
    }
    let described = cluster.quorate(&["group", "describe", "test/pairs"]);
    assert!(
        described.stdout.contains("checksum") && described.stdout.contains("(replaced "),
        "{described:?}"
    );
}

#[tokio::test]
async fn zeros_amid_the_writes_of_a_segment_stop_the_node() {
    let mut cluster = with_pairs().await;
    cluster.node_mut(VICTIM).kill();
    let file = segment(&cluster);
    let whole = fs::read(&file).expect("the file is readable");
    let mut damaged = whole.clone();
    damaged[..512].fill(0);
    fs::write(&file, damaged).expect("the file is writable");
    refused(&mut cluster, &file);
    the_others_go_on(&cluster).await;
    fs::write(&file, whole).expect("the file is writable");
    mended(&mut cluster).await;
}

#[tokio::test]
async fn a_segment_whose_last_write_is_torn_is_healed_by_the_others() {
    let mut cluster = with_pairs().await;
    put(&cluster, PAIRS - 1..PAIRS).await;
    cluster.replicas_are_equal("pairs").await;
    cluster.node_mut(VICTIM).kill();
    damage::cut(&segment(&cluster), 7);
    the_others_go_on(&cluster).await;
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    // A leader from before the crash knows that the replica had acknowledged more entries, so the replica is
    // stopped. Any other leader sends it the missing entries.
    let failed = wait::until("the replica runs or has failed", || async {
        let replica = cluster.replica(VICTIM, "pairs").await?;
        match replica.state() {
            ReplicaState::Failed => Ok(Some(replica.state_reason)),
            ReplicaState::Running if replica.applied == cluster.replica(1, "pairs").await?.applied => {
                Ok(None)
            }
            other => Err(format!("{other:?} {}", replica.state_reason)),
        }
    })
    .await;
    if let Some(why) = failed {
        assert!(why.contains("quorate group members remove"), "{why}");
        cured(&cluster).await;
    }
    pairs_are_right_at(&cluster, VICTIM, PAIRS).await;
}

#[tokio::test]
async fn a_missing_segment_or_table_file_of_the_log_stops_the_node() {
    let mut cluster = with_tables().await;
    for file in [segment(&cluster), damage::files(&raft(&cluster), ".sst").remove(0)] {
        let whole = fs::read(&file).expect("the file is readable");
        fs::remove_file(&file).expect("the file is removed");
        refused(&mut cluster, &file);
        the_others_go_on(&cluster).await;
        fs::write(&file, whole).expect("the file is writable");
    }
    mended(&mut cluster).await;
}

#[tokio::test]
async fn a_flipped_byte_of_a_value_in_a_state_is_never_served_and_healed_by_a_restart() {
    let mut cluster = with_tables().await;
    let needle = marker(PAIRS / 2);
    damage::flip(&damage::file_with(&state(&cluster), ".sst", needle.as_bytes()), needle.as_bytes());
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    wait::until("a read hits the damaged value", || async {
        let damaged = format!("get key-{}", PAIRS / 2);
        match cluster.query_at(VICTIM, "pairs", &damaged, Consistency::Local).await {
            Err(status) if status.message().contains("to rebuild it from snapshots and logs") => Ok(()),
            Err(status) => Err(format!("it is not read yet: {status:?}")),
            Ok(answered) => {
                let reply = quorate_end_to_end::ask::reply(answered.outcome.as_ref());
                assert_eq!(reply, value(PAIRS / 2), "the damaged value was served");
                Err("the value was not read from the damaged file".to_owned())
            }
        }
    })
    .await;
    assert!(nothing_wrong_is_served(&cluster, PAIRS).await > 0);
    CORRUPT_STATE.wait(&cluster, true).await;
    the_others_go_on(&cluster).await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    mended(&mut cluster).await;
    cluster.has_logged(VICTIM, "rebuilding it from snapshots and logs").await;
    cluster.has_logged(VICTIM, "state.damaged").await;
    CORRUPT_STATE.wait(&cluster, false).await;
}

#[tokio::test]
async fn states_with_a_missing_table_file_are_made_anew() {
    let mut cluster = with_tables().await;
    let needle = marker(PAIRS / 2);
    fs::remove_file(damage::file_with(&state(&cluster), ".sst", needle.as_bytes()))
        .expect("the file is removed");
    the_others_go_on(&cluster).await;
    mended(&mut cluster).await;
    cluster.has_logged(VICTIM, "rebuilding it from snapshots and logs").await;
}

#[tokio::test]
async fn a_missing_identity_stops_the_node() {
    let mut cluster = with_pairs().await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    let file = cluster.node(VICTIM).data_directory().join("identity");
    let whole = fs::read(&file).expect("the file is readable");
    fs::remove_file(&file).expect("the file is removed");
    refused(&mut cluster, &file);
    the_others_go_on(&cluster).await;
    fs::write(&file, whole).expect("the file is writable");
    mended(&mut cluster).await;
}
