//! Tests of snapshots whose files are damaged or missing.

use quorate_end_to_end::{Cluster, Settings, damage, wait};
use quorate_proto::v1::Consistency;
use std::{fs, path::PathBuf};

const VICTIM: u64 = 3;
const COMMANDS: u64 = 60;

/// Starts a counter group whose log is compacted after snapshots on all nodes, and stops the victim.
async fn with_snapshots() -> Cluster {
    let configuration = "[snapshots]\nentries = 20\nlog_margin_entries = 5\n".to_owned();
    let mut cluster = Cluster::start_with(Settings { configuration, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    for _ in 0..COMMANDS {
        cluster.reply("count", "add 1").await;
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
    cluster.replicas_are_equal("count").await;
    assert!(cluster.node_mut(VICTIM).terminate().success());
    cluster
}

/// Returns the paths of the files named `file` in the victim's snapshots of the counter.
fn snapshots(cluster: &Cluster, file: &str) -> Vec<PathBuf> {
    let mut found = damage::files(&cluster.node(VICTIM).data_directory().join("snapshots"), file);
    found.retain(|path| !path.to_string_lossy().contains("snapshots/0/"));
    assert!(!found.is_empty(), "no snapshots");
    found
}

/// Starts the victim on its damaged files. Asserts that its replica never returns a wrong value and recovers
/// by itself, either from the remaining files or by being replaced.
async fn comes_back(cluster: &mut Cluster) {
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    cluster.reply("count", "add 1").await;
    let right = (COMMANDS + 1).to_string();
    wait::until("the replica serves the correct value", || async {
        let answered = cluster.query_at(VICTIM, "count", "get", Consistency::Linearizable).await;
        let answered = answered.map_err(|status| format!("{status:?}"))?;
        assert_eq!(quorate_end_to_end::ask::reply(answered.outcome.as_ref()), right);
        Ok(())
    })
    .await;
    cluster.replicas_are_equal("count").await;
    let answered = cluster.query_at(VICTIM, "count", "get", Consistency::Local).await.expect("it runs");
    assert_eq!(quorate_end_to_end::ask::reply(answered.outcome.as_ref()), right);
}

#[tokio::test]
async fn a_replica_whose_snapshots_have_a_flipped_byte_of_content_comes_back() {
    let mut cluster = with_snapshots().await;
    snapshots(&cluster, "data").iter().for_each(|file| damage::flip_middle(file));
    comes_back(&mut cluster).await;
}

#[tokio::test]
async fn a_replica_whose_snapshots_have_a_flipped_byte_of_a_manifest_comes_back() {
    let mut cluster = with_snapshots().await;
    snapshots(&cluster, "manifest").iter().for_each(|file| damage::flip_middle(file));
    comes_back(&mut cluster).await;
}

#[tokio::test]
async fn a_replica_whose_snapshots_are_gone_comes_back() {
    let mut cluster = with_snapshots().await;
    for file in snapshots(&cluster, "manifest") {
        fs::remove_dir_all(file.parent().expect("the snapshot's directory")).expect("the directory is removed");
    }
    comes_back(&mut cluster).await;
}

#[tokio::test]
async fn a_damaged_snapshot_of_the_leader_is_not_what_a_replica_that_lags_gets() {
    let mut cluster = with_snapshots().await;
    let behind = cluster.replica(1, "count").await.expect("a replica").log_last;
    // Advance the other nodes' logs until they have compacted the entries that the victim needs.
    let mut count = COMMANDS + cluster.outgrow_log("count", behind, |_| "add 1".to_owned()).await;
    let leader = cluster.leader("count").await;
    for file in damage::files(&cluster.node(leader).data_directory().join("snapshots"), "data") {
        if !file.to_string_lossy().contains("snapshots/0/") {
            damage::flip_middle(&file);
        }
    }
    cluster.node_mut(VICTIM).start();
    cluster.ready().await;
    // The growing log triggers a newer snapshot, from which the victim catches up.
    for _ in 0..60 {
        cluster.reply("count", "add 1").await;
        count += 1;
    }
    cluster.replicas_are_equal("count").await;
    let answered = cluster.query_at(VICTIM, "count", "get", Consistency::Local).await.expect("it runs");
    assert_eq!(quorate_end_to_end::ask::reply(answered.outcome.as_ref()), count.to_string());
}
