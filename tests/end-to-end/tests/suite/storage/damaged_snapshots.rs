//! Tests of snapshots whose files are damaged or missing.

use quorate_end_to_end::{Cluster, Settings, damage, wait};
use quorate_proto::v1::Consistency;
use std::{fs, path::PathBuf};

const VICTIM: u64 = 3;
const COMMANDS: u64 = 60;

/// Starts a counter group whose log is compacted after snapshots on all nodes, and stops the victim.
async fn cluster_with_snapshots() -> Cluster {
    let configuration = "[snapshots]\nentries = 20\nlog_margin_entries = 5\n".to_owned();
    let mut cluster = Cluster::start_with(Settings { configuration, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    for _ in 0..COMMANDS {
        cluster.submit_reply("count", "add 1").await;
    }
    wait::until("every log is compacted", || async {
        for node in [1, 2, 3] {
            let replica = cluster.replica(node, "count").await?;
            if replica.log_first <= 1 || replica.snapshot_index == 0 {
                return Err(format!("{replica:?}"));
            }
        }
        Ok(())
    })
    .await;
    cluster.assert_replicas_converge("count").await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    cluster
}

/// Returns the paths of the files named `file` in the victim's snapshots of the counter.
fn snapshot_files(cluster: &Cluster, file: &str) -> Vec<PathBuf> {
    let mut found = damage::files(&cluster.node(VICTIM).data_directory().join("snapshots"), file);
    found.retain(|path| !path.to_string_lossy().contains("snapshots/0/"));
    assert!(!found.is_empty(), "no snapshots");
    found
}

/// Starts the victim on its damaged files. Asserts that its replica never returns a wrong value and recovers
/// by itself, either from the remaining files or by being replaced.
async fn assert_recovers(cluster: &mut Cluster) {
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    cluster.submit_reply("count", "add 1").await;
    let expected = (COMMANDS + 1).to_string();
    wait::until("the replica serves the correct value", || async {
        let response = cluster.query_at(VICTIM, "count", "get", Consistency::Linearizable).await;
        let response = response.map_err(|status| format!("{status:?}"))?;
        assert_eq!(quorate_end_to_end::requests::reply(response.outcome.as_ref()), expected);
        Ok(())
    })
    .await;
    cluster.assert_replicas_converge("count").await;
    let response = cluster.query_at(VICTIM, "count", "get", Consistency::Local).await.expect("it runs");
    assert_eq!(quorate_end_to_end::requests::reply(response.outcome.as_ref()), expected);
}

#[tokio::test]
async fn replica_recovers_from_corrupt_snapshot_data() {
    let mut cluster = cluster_with_snapshots().await;
    snapshot_files(&cluster, "data").iter().for_each(|file| damage::flip_middle_byte(file));
    assert_recovers(&mut cluster).await;
}

#[tokio::test]
async fn replica_recovers_from_corrupt_snapshot_manifest() {
    let mut cluster = cluster_with_snapshots().await;
    snapshot_files(&cluster, "manifest").iter().for_each(|file| damage::flip_middle_byte(file));
    assert_recovers(&mut cluster).await;
}

#[tokio::test]
async fn replica_recovers_from_missing_snapshots() {
    let mut cluster = cluster_with_snapshots().await;
    for file in snapshot_files(&cluster, "manifest") {
        fs::remove_dir_all(file.parent().expect("the snapshot's directory"))
            .expect("the directory is removed");
    }
    assert_recovers(&mut cluster).await;
}

#[tokio::test]
async fn lagging_replica_never_installs_damaged_leader_snapshot() {
    let mut cluster = cluster_with_snapshots().await;
    let last_index = cluster.replica(1, "count").await.expect("a replica").log_last;
    // Advance the other nodes' logs until they have compacted the entries that the victim needs.
    let mut count =
        COMMANDS + cluster.submit_until_compacted("count", last_index, |_| "add 1".to_owned()).await;
    let leader = cluster.leader("count").await;
    for file in damage::files(&cluster.node(leader).data_directory().join("snapshots"), "data") {
        if !file.to_string_lossy().contains("snapshots/0/") {
            damage::flip_middle_byte(&file);
        }
    }
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    // The growing log triggers a newer snapshot, from which the victim catches up.
    for _ in 0..60 {
        cluster.submit_reply("count", "add 1").await;
        count += 1;
    }
    cluster.assert_replicas_converge("count").await;
    let response = cluster.query_at(VICTIM, "count", "get", Consistency::Local).await.expect("it runs");
    assert_eq!(quorate_end_to_end::requests::reply(response.outcome.as_ref()), count.to_string());
}
