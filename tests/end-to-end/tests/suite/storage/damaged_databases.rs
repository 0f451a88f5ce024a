//! Tests that corrupt or missing database files are detected and reported, and that their data is never
//! served.

use crate::monitoring::broken_states::ExpectedReport;
use quorate_end_to_end::{Cluster, Settings, damage, wait};
use quorate_proto::v1::{Consistency, ReplicaState};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The node whose files are damaged.
const VICTIM: u64 = 3;
const PAIR_COUNT: u64 = 40;
/// The length of a value in 64-bit words, large enough that the group's entries fill blocks of their own.
const VALUE_WORDS: u64 = 400;
const CORRUPT_STATE: ExpectedReport =
    ExpectedReport { group: "", kind: "node_alarm", words: "restart the node", alert: "QuorateStateDamaged" };
const FAILED_REPLICA: ExpectedReport = ExpectedReport {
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

async fn put_pairs(cluster: &Cluster, keys: std::ops::Range<u64>) {
    for key in keys {
        assert_eq!(cluster.submit_reply("pairs", &format!("put key-{key} {}", value(key))).await, "ok");
    }
}

/// Starts three nodes that do not rebuild broken replicas automatically, with key-value pairs in every node's
/// log.
async fn cluster_with_pairs() -> Cluster {
    cluster_with_pairs_and_config("[replicas]\nrebuild = false\n").await
}

async fn cluster_with_pairs_and_config(configuration: &str) -> Cluster {
    let settings = Settings { configuration: configuration.to_owned(), ..Settings::default() };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload("kv").await;
    cluster.upload("counter").await;
    cluster.create("pairs", "kv").await;
    cluster.create("count", "counter").await;
    put_pairs(&cluster, 0..PAIR_COUNT).await;
    cluster.submit_reply("count", "add 1").await;
    cluster.assert_replicas_converge("pairs").await;
    cluster
}

/// Like `cluster_with_pairs`, but stops the victim node after its state database has been flushed to table
/// files.
async fn cluster_with_table_files() -> Cluster {
    let mut cluster = cluster_with_pairs().await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    cluster.assert_replicas_converge("pairs").await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    cluster
}

fn raft_directory(cluster: &Cluster) -> PathBuf {
    cluster.node(VICTIM).data_directory().join("raft")
}

/// Returns the path of the only segment of the victim's log.
fn segment(cluster: &Cluster) -> PathBuf {
    let [segment] = &damage::files(&raft_directory(cluster), ".segment")[..] else {
        panic!("the log has exactly one segment")
    };
    segment.clone()
}

/// Corrupts a log entry of the group `pairs` on the victim.
fn corrupt_entry(cluster: &Cluster) {
    damage::flip_byte(&segment(cluster), marker(PAIR_COUNT / 2).as_bytes());
}

fn state_directory(cluster: &Cluster) -> PathBuf {
    cluster.node(VICTIM).data_directory().join("state")
}

/// Asserts that a local read on `node` returns the correct value of every key.
async fn assert_pairs_at(cluster: &Cluster, node: u64, pairs: u64) {
    for key in 0..pairs {
        let response = cluster.query_at(node, "pairs", &format!("get key-{key}"), Consistency::Local).await;
        let response = response.unwrap_or_else(|status| panic!("node {node}, key {key}: {status:?}"));
        assert_eq!(quorate_end_to_end::requests::reply(response.outcome.as_ref()), value(key), "node {node}");
    }
}

/// Asserts that the victim returns either an error or the correct value for every key. Returns the number of
/// errors.
async fn assert_no_wrong_value(cluster: &Cluster, pairs: u64) -> u64 {
    let mut errors = 0;
    for key in 0..pairs {
        match cluster.query_at(VICTIM, "pairs", &format!("get key-{key}"), Consistency::Local).await {
            Err(_) => errors += 1,
            Ok(response) => {
                assert_eq!(
                    quorate_end_to_end::requests::reply(response.outcome.as_ref()),
                    value(key),
                    "{key}"
                );
            }
        }
    }
    errors
}

/// Asserts that the other two nodes still accept commands and have all the data.
async fn assert_others_continue(cluster: &Cluster) {
    assert_eq!(cluster.submit_reply("pairs", "put after damage").await, "ok");
    cluster.submit_reply("count", "add 1").await;
    for node in [1, 2] {
        cluster.assert_replicas_converge_on("pairs", &[1, 2]).await;
        assert_pairs_at(cluster, node, PAIR_COUNT).await;
    }
}

/// Waits until the victim reports that its replica has failed, and returns the reason.
async fn wait_for_replica_failure(cluster: &Cluster) -> String {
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
async fn apply_remedy(cluster: &Cluster) {
    for change in ["remove", "add"] {
        let node = VICTIM.to_string();
        let arguments = ["group", "members", change, "test/pairs", "--node", &node, "--timeout", "60s"];
        let done = cluster.quorate(&arguments);
        let described = || cluster.quorate(&["group", "describe", "test/pairs", "--output", "json"]);
        assert_eq!(done.code, 0, "{done:?} {:?}", described());
    }
    cluster.assert_replicas_converge("pairs").await;
    for node in [1, 2, VICTIM] {
        assert_pairs_at(cluster, node, PAIR_COUNT).await;
    }
}

/// Starts the victim, and asserts that it exits with an error that names `file`.
fn assert_start_fails(cluster: &mut Cluster, file: &Path) {
    let node = cluster.node_mut(VICTIM);
    node.start();
    let (status, log) = node.wait_for_exit();
    assert_eq!(status.code(), Some(1), "{log}");
    assert!(log.contains("FOLDER_UNUSABLE"), "{log}");
    let name = file.file_name().expect("a file").to_string_lossy().into_owned();
    assert!(log.contains(&name), "{name} is not named: {log}");
}

/// Starts the victim, and asserts that it catches up and serves the correct data.
async fn restart_and_verify(cluster: &mut Cluster) {
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    cluster.assert_replicas_converge("pairs").await;
    cluster.assert_replicas_converge("count").await;
    assert_pairs_at(cluster, VICTIM, PAIR_COUNT).await;
}

#[tokio::test]
async fn corrupt_log_entry_stops_only_affected_replica_until_that_replica_is_replaced() {
    let mut cluster = cluster_with_pairs().await;
    cluster.node_mut(VICTIM).kill();
    corrupt_entry(&cluster);
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;

    let reason = wait_for_replica_failure(&cluster).await;
    assert!(reason.contains("checksum") && reason.contains("quorate group members remove"), "{reason}");
    assert_eq!(assert_no_wrong_value(&cluster, PAIR_COUNT).await, PAIR_COUNT);
    assert_others_continue(&cluster).await;
    cluster.assert_replicas_converge("count").await;
    FAILED_REPLICA.wait(&cluster, true).await;
    apply_remedy(&cluster).await;
    FAILED_REPLICA.wait(&cluster, false).await;
}

#[tokio::test]
async fn replica_with_damaged_log_is_replaced_automatically() {
    let mut cluster = cluster_with_pairs_and_config("").await;
    cluster.node_mut(VICTIM).kill();
    let before = cluster.replica(1, "pairs").await.expect("a replica").replica;
    corrupt_entry(&cluster);
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    wait::until("the replica is replaced", || async {
        let replica = cluster.replica(VICTIM, "pairs").await?;
        let described = cluster.quorate(&["group", "describe", "test/pairs", "--output", "json"]).json();
        let ended = described["alarms"][0]["ended_ms"].as_u64();
        match replica.state() {
            ReplicaState::Running if replica.replica > before + 2 && ended.is_some() => Ok(()),
            _ => Err(format!("{replica:?} {described}")),
        }
    })
    .await;
    cluster.assert_replicas_converge("pairs").await;
    for node in [1, 2, VICTIM] {
        assert_pairs_at(&cluster, node, PAIR_COUNT).await;
    }
    let described = cluster.quorate(&["group", "describe", "test/pairs"]);
    assert!(
        described.stdout.contains("checksum") && described.stdout.contains("(replaced "),
        "{described:?}"
    );
}

#[tokio::test]
async fn zeroed_block_in_segment_stops_node() {
    let mut cluster = cluster_with_pairs().await;
    cluster.node_mut(VICTIM).kill();
    let file = segment(&cluster);
    let original = fs::read(&file).expect("the file is readable");
    let mut damaged = original.clone();
    damaged[..512].fill(0);
    fs::write(&file, damaged).expect("the file is writable");
    assert_start_fails(&mut cluster, &file);
    assert_others_continue(&cluster).await;
    fs::write(&file, original).expect("the file is writable");
    restart_and_verify(&mut cluster).await;
}

#[tokio::test]
async fn torn_last_write_is_repaired_from_other_replicas() {
    let mut cluster = cluster_with_pairs().await;
    put_pairs(&cluster, PAIR_COUNT - 1..PAIR_COUNT).await;
    cluster.assert_replicas_converge("pairs").await;
    cluster.node_mut(VICTIM).kill();
    damage::truncate(&segment(&cluster), 7);
    assert_others_continue(&cluster).await;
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
    if let Some(reason) = failed {
        assert!(reason.contains("quorate group members remove"), "{reason}");
        apply_remedy(&cluster).await;
    }
    assert_pairs_at(&cluster, VICTIM, PAIR_COUNT).await;
}

#[tokio::test]
async fn missing_log_segment_or_table_file_stops_node() {
    let mut cluster = cluster_with_table_files().await;
    for file in [segment(&cluster), damage::files(&raft_directory(&cluster), ".sst").remove(0)] {
        let original = fs::read(&file).expect("the file is readable");
        fs::remove_file(&file).expect("the file is removed");
        assert_start_fails(&mut cluster, &file);
        assert_others_continue(&cluster).await;
        fs::write(&file, original).expect("the file is writable");
    }
    restart_and_verify(&mut cluster).await;
}

#[tokio::test]
async fn corrupt_state_value_is_never_served_and_restart_repairs_it() {
    let mut cluster = cluster_with_table_files().await;
    let needle = marker(PAIR_COUNT / 2);
    damage::flip_byte(
        &damage::file_containing(&state_directory(&cluster), ".sst", needle.as_bytes()),
        needle.as_bytes(),
    );
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    wait::until("a read hits the damaged value", || async {
        let damaged = format!("get key-{}", PAIR_COUNT / 2);
        match cluster.query_at(VICTIM, "pairs", &damaged, Consistency::Local).await {
            Err(status) if status.message().contains("to rebuild it from snapshots and logs") => Ok(()),
            Err(status) => Err(format!("the damaged value has not been read yet: {status:?}")),
            Ok(response) => {
                let reply = quorate_end_to_end::requests::reply(response.outcome.as_ref());
                assert_eq!(reply, value(PAIR_COUNT / 2), "the damaged value was served");
                Err("the value was not read from the damaged file".to_owned())
            }
        }
    })
    .await;
    assert!(assert_no_wrong_value(&cluster, PAIR_COUNT).await > 0);
    CORRUPT_STATE.wait(&cluster, true).await;
    assert_others_continue(&cluster).await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    restart_and_verify(&mut cluster).await;
    cluster.wait_for_log(VICTIM, "rebuilding it from snapshots and logs").await;
    cluster.wait_for_log(VICTIM, "state.damaged").await;
    CORRUPT_STATE.wait(&cluster, false).await;
}

#[tokio::test]
async fn state_with_missing_table_file_is_rebuilt() {
    let mut cluster = cluster_with_table_files().await;
    let needle = marker(PAIR_COUNT / 2);
    fs::remove_file(damage::file_containing(&state_directory(&cluster), ".sst", needle.as_bytes()))
        .expect("the file is removed");
    assert_others_continue(&cluster).await;
    restart_and_verify(&mut cluster).await;
    cluster.wait_for_log(VICTIM, "rebuilding it from snapshots and logs").await;
}

#[tokio::test]
async fn missing_identity_file_stops_node() {
    let mut cluster = cluster_with_pairs().await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    let file = cluster.node(VICTIM).data_directory().join("identity");
    let original = fs::read(&file).expect("the file is readable");
    fs::remove_file(&file).expect("the file is removed");
    assert_start_fails(&mut cluster, &file);
    assert_others_continue(&cluster).await;
    fs::write(&file, original).expect("the file is writable");
    restart_and_verify(&mut cluster).await;
}
