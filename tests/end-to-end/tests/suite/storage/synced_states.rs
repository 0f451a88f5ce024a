//! Tests that large store machines compact their logs up to the synced state, and keep no local snapshots.

use quorate_client::reason;
use quorate_end_to_end::{Cluster, Settings, component, requests, snapshot_indexes, wait};
use quorate_proto::v1::{Consistency, ReplicaState, ReplicaStatus};
use serde_json::Value;
use std::fs;

/// With `local_bytes_max = 0`, every store counts as large and keeps no local snapshots.
const CONFIGURATION: &str = "[snapshots]\nentries = 20\nlog_margin_entries = 2\nlocal_bytes_max = 0\n";
const NODES: [u64; 3] = [1, 2, 3];
const GROUP: &str = "pairs";
/// The value of the key `first`, whose log entry is compacted.
const FIRST_VALUE: &str = "only-in-the-state";

/// Starts three nodes, on which the state database holds the only copy of the key `first`.
async fn cluster_without_snapshots() -> Cluster {
    let cluster =
        Cluster::start_with(Settings { configuration: CONFIGURATION.to_owned(), ..Settings::default() })
            .await;
    cluster.upload("kv").await;
    cluster.create(GROUP, "kv").await;
    cluster.submit_reply(GROUP, &format!("put first {FIRST_VALUE}")).await;
    compact(&cluster, &NODES).await;
    cluster
}

async fn running(cluster: &Cluster, node: u64) -> ReplicaStatus {
    wait::until("the replica runs", async || {
        let replica = cluster.replica(node, GROUP).await?;
        if replica.state() == ReplicaState::Running { Ok(replica) } else { Err(format!("{replica:?}")) }
    })
    .await
}

async fn snapshots(cluster: &Cluster, node: u64) -> Vec<u64> {
    snapshot_indexes(&cluster.node(node).data_directory(), running(cluster, node).await.group)
}

/// Writes until these nodes have compacted all entries so far, and have no snapshot.
async fn compact(cluster: &Cluster, nodes: &[u64]) {
    let last = cluster.assert_replicas_converge_on(GROUP, nodes).await;
    wait::until("the logs are compacted without a snapshot", async || {
        for _ in 0..5 {
            cluster.submit_reply(GROUP, "put filler x").await;
        }
        for &node in nodes {
            let (first, snapshots) = (running(cluster, node).await.log_first, snapshots(cluster, node).await);
            if first <= last + 1 || !snapshots.is_empty() {
                return Err(format!("node {node}: the log starts at {first}, with snapshots {snapshots:?}"));
            }
        }
        Ok(())
    })
    .await;
}

/// Reads a key from one node's own replica.
async fn value_at(cluster: &Cluster, node: u64, key: &str) -> String {
    wait::until("the replica answers", async || {
        let answer = cluster.query_at(node, GROUP, &format!("get {key}"), Consistency::Linearizable).await;
        answer.map(|answer| requests::reply(answer.outcome.as_ref())).map_err(|status| status.to_string())
    })
    .await
}

/// Restarts a node with a file missing from its state database.
async fn damage_state(cluster: &mut Cluster, node: u64) {
    cluster.node_mut(node).kill();
    fs::remove_file(cluster.node(node).data_directory().join("state/CURRENT")).expect("a file of the node");
    cluster.node_mut(node).start();
    cluster.ready().await;
    cluster.wait_for_log(node, "state database is damaged").await;
}

/// Runs a command that must succeed, in the cluster's directory.
#[track_caller]
fn run(cluster: &Cluster, line: &str) -> Value {
    let arguments: Vec<&str> = line.split(' ').chain(["--timeout=2min", "--output=json"]).collect();
    quorate_end_to_end::quorate_in(cluster.directory(), &cluster.addresses().join(","), &arguments, "").json()
}

#[tokio::test]
async fn replicas_without_snapshots_restart_catch_up_and_rebuild_from_peer() {
    let mut cluster = cluster_without_snapshots().await;
    let mut before = Vec::new();
    for node in NODES {
        before.push(running(&cluster, node).await);
        cluster.node_mut(node).kill();
    }
    cluster.node_mut(1).start();
    cluster.node_mut(2).start();
    for (node, before) in [1, 2].into_iter().zip(&before) {
        let after = running(&cluster, node).await;
        assert_eq!(after.replica, before.replica);
        assert!(after.snapshot_bytes > 0, "the size survives a restart: {after:?}");
        assert_eq!(value_at(&cluster, node, "first").await, FIRST_VALUE);
        assert_eq!(snapshots(&cluster, node).await, [0; 0], "a restart writes no snapshot");
    }

    // Node 3 misses entries that no log holds any more.
    cluster.submit_reply(GROUP, "put missed yes").await;
    compact(&cluster, &[1, 2]).await;
    cluster.node_mut(3).start();
    assert_eq!(value_at(&cluster, 3, "missed").await, "yes");
    assert_eq!(running(&cluster, 3).await.replica, before[2].replica);
    compact(&cluster, &NODES).await;

    damage_state(&mut cluster, 3).await;
    assert_eq!(value_at(&cluster, 3, "first").await, FIRST_VALUE);
    assert_ne!(running(&cluster, 3).await.replica, before[2].replica);
    cluster.assert_replicas_converge(GROUP).await;
}

#[tokio::test]
async fn group_shrunk_to_one_replica_keeps_snapshots_and_rebuilds_itself() {
    let mut cluster = cluster_without_snapshots().await;
    run(&cluster, "group members remove test/pairs --node 3");
    run(&cluster, "group members remove test/pairs --node 2");
    wait::until("the idle replica has a snapshot", async || {
        snapshots(&cluster, 1).await.pop().ok_or_else(|| "the replica has no snapshot".to_owned())
    })
    .await;
    let before = running(&cluster, 1).await;
    cluster.submit_reply(GROUP, "put alone yes").await;
    wait::until("the log is compacted again", async || {
        cluster.submit_reply(GROUP, "put filler x").await;
        let replica = running(&cluster, 1).await;
        if replica.log_first > before.log_last + 2 { Ok(()) } else { Err(format!("{replica:?}")) }
    })
    .await;

    damage_state(&mut cluster, 1).await;
    assert_eq!(value_at(&cluster, 1, "first").await, FIRST_VALUE);
    assert_eq!(value_at(&cluster, 1, "alone").await, "yes");
    assert_eq!(running(&cluster, 1).await.replica, before.replica);
}

#[tokio::test]
async fn state_databases_quarantined_on_all_nodes_can_be_restored() {
    let mut cluster = cluster_without_snapshots().await;
    let kill_all = |cluster: &mut Cluster| NODES.into_iter().for_each(|node| cluster.node_mut(node).kill());
    kill_all(&mut cluster);
    for node in NODES {
        // A node writes this marker when it reads a damaged block of any group.
        fs::write(cluster.node(node).data_directory().join("state/DAMAGED"), "")
            .expect("a writable directory");
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    wait::until("all replicas are reported as broken", async || {
        let alarms = run(&cluster, "group describe test/pairs")["alarms"].clone();
        if alarms.as_array().map(Vec::len) >= Some(NODES.len()) { Ok(()) } else { Err(alarms.to_string()) }
    })
    .await;

    kill_all(&mut cluster);
    for node in NODES {
        let state = cluster.node(node).data_directory().join("state");
        fs::remove_dir_all(&state).expect("the empty database");
        fs::rename(state.with_extension("damaged"), &state).expect("the quarantined database");
        fs::remove_file(state.join("DAMAGED")).expect("the marker");
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    cluster.submit_reply(GROUP, "put after yes").await;
    for node in NODES {
        assert_eq!(value_at(&cluster, node, "first").await, FIRST_VALUE);
    }
}

#[tokio::test]
async fn backup_and_on_demand_snapshot_and_upgrade_verification_work_without_periodic_snapshots() {
    let cluster = cluster_without_snapshots().await;
    let key = cluster.directory().join("key").display().to_string();
    assert_eq!(cluster.quorate(&["backup", "key", "create", &key]).code, 0);
    run(&cluster, "backup create archive --key-file key test/pairs");
    cluster.submit_reply(GROUP, "put first overwritten").await;
    run(&cluster, "backup restore archive --key-file key test/pairs --as test/restored");
    assert_eq!(cluster.query_reply("restored", "get first").await, FIRST_VALUE);

    // The next sync would delete the requested snapshot.
    for node in NODES {
        cluster.node(node).reconfigure("\nentries = 20", "\nentries = 10000");
        run(&cluster, &format!("node reload {node}"));
    }
    let next = fs::read(component("second-kv")).expect("the component can be read");
    cluster.upload_bytes(1, "test/next@1", &next).await.expect("a valid plugin");
    let verify = || {
        cluster.quorate(&[
            "group",
            "upgrade",
            "test/pairs",
            "test/next@1",
            "--verify-only",
            "--timeout=2min",
            "--output=json",
        ])
    };
    let without_snapshot = verify();
    assert_eq!(without_snapshot.code, 0, "the leader takes one: {without_snapshot:?}");
    // Only the leader takes the snapshot, and the leadership may move.
    let (taken, report) = wait::until("the upgrade is verified", async || {
        let taken = run(&cluster, "group snapshot test/pairs");
        cluster.submit_reply(GROUP, "swap first again").await;
        let verified = verify();
        if verified.code == 0 { Ok((taken, verified.json())) } else { Err(verified.stderr) }
    })
    .await;
    assert!(report["differing"] == 0 && report["commands"].as_u64() >= Some(1), "{report}");
    let mut on_disk = Vec::new();
    for node in NODES {
        on_disk.extend(snapshots(&cluster, node).await);
    }
    assert!(on_disk.iter().any(|index| taken["index"] == *index), "{taken} is not among {on_disk:?}");
}

#[tokio::test]
async fn storage_quota_is_enforced_for_group_that_takes_no_snapshots() {
    const QUOTA_BYTES: usize = 10_000;
    let cluster = cluster_without_snapshots().await;
    // From here on, only the quota causes the state's size to be measured, and no sync deletes a snapshot.
    for node in NODES {
        cluster.node(node).reconfigure("\nentries = 20", "\nentries = 10000");
        run(&cluster, &format!("node reload {node}"));
    }
    cluster.submit_reply(GROUP, &format!("put large {}", "x".repeat(2 * QUOTA_BYTES))).await;
    run(&cluster, "tenant create test");
    run(&cluster, &format!("tenant quota test --stored-bytes {QUOTA_BYTES}"));
    let mut key = 0;
    wait::until("the store may not grow", async || {
        key += 1;
        match cluster.submit_to(cluster.leader(GROUP).await, GROUP, &format!("put key-{key} x")).await {
            Err(status) if requests::reason_of(&status) == reason::QUOTA_EXCEEDED => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await;
    for node in NODES {
        assert_eq!(snapshots(&cluster, node).await, [0; 0], "measuring writes no snapshot");
    }
}
