//! Tests of snapshot transfers of states that are too large for one message.

use quorate_end_to_end::{Cluster, Settings, wait};
use std::{fs, path::PathBuf};

/// The node that receives a new replica.
const NEW_NODE: u64 = 4;
const VALUES: u64 = 24;
const VALUE_BYTES: usize = 256 * 1024;
/// The total size of the values. At `BYTES_PER_SECOND`, their transfer takes three seconds.
const STATE_BYTES: u64 = VALUES * VALUE_BYTES as u64;
const BYTES_PER_SECOND: u64 = STATE_BYTES / 3;

fn value(number: u64) -> String {
    char::from(b'a' + u8::try_from(number % 26).expect("a letter")).to_string().repeat(VALUE_BYTES)
}

/// Returns the files named `name` in the new node's snapshots, except the catalog's. Directories may appear
/// and disappear during the scan.
fn snapshot_files(cluster: &Cluster, name: &str) -> Vec<PathBuf> {
    let directories = |directory: PathBuf| {
        let entries = fs::read_dir(directory).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect::<Vec<_>>()
    };
    let groups = directories(cluster.node(NEW_NODE).data_directory().join("snapshots"));
    let snapshots = groups.into_iter().filter(|group| !group.ends_with("0")).flat_map(directories);
    snapshots.map(|snapshot| snapshot.join(name)).filter(|file| file.exists()).collect()
}

#[tokio::test]
async fn large_snapshot_transfer_survives_receiver_crash() {
    let configuration = format!("[snapshots]\nbytes_per_second_max = {BYTES_PER_SECOND}\n");
    let mut cluster =
        Cluster::start_with(Settings { nodes: NEW_NODE, configuration, ..Settings::default() }).await;
    cluster.upload("kv").await;
    cluster.create_on("pairs", "kv", &[1, 2, 3]).await;
    for number in 0..VALUES {
        cluster.submit("pairs", &format!("put key-{number:03} {}", value(number))).await;
    }
    let node = NEW_NODE.to_string();
    let added = cluster.quorate(&["group", "members", "add", "test/pairs", "--node", &node, "--no-wait"]);
    assert_eq!(added.code, 0, "{added:?}");
    wait::until("the snapshot transfer is in progress", || async {
        let table_files = snapshot_files(&cluster, "0.sst");
        if table_files.iter().any(|path| path.to_string_lossy().contains("incoming-")) {
            Ok(())
        } else {
            Err("no data has arrived".to_owned())
        }
    })
    .await;
    cluster.node_mut(NEW_NODE).kill();
    // The transfer may restart with a snapshot that includes this command, so the command must not shrink the
    // state.
    cluster.submit("pairs", "put later other").await;
    cluster.node_mut(NEW_NODE).start();
    cluster.ready().await;
    wait::until("the new replica has the state", || async {
        let replica = cluster.replica(NEW_NODE, "pairs").await?;
        if replica.snapshot_bytes > STATE_BYTES { Ok(()) } else { Err(format!("{replica:?}")) }
    })
    .await;
    cluster.assert_replicas_converge("pairs").await;
    assert_eq!(cluster.query_reply("pairs", "get later").await, "other");
    assert!(snapshot_files(&cluster, "data").is_empty(), "the snapshot was written only once");

    // Remove the state database. The replica must rebuild it from the snapshot that it received, as it would
    // from one that it took itself.
    assert!(cluster.node_mut(NEW_NODE).terminate().success());
    fs::remove_dir_all(cluster.node(NEW_NODE).data_directory().join("state"))
        .expect("the state directory exists");
    cluster.submit("pairs", "put key-001 other").await;
    cluster.node_mut(NEW_NODE).start();
    cluster.ready().await;
    cluster.assert_replicas_converge("pairs").await;
    cluster.wait_for_log(NEW_NODE, "state database is damaged; rebuilding it").await;
    assert!(snapshot_files(&cluster, "0.sst").len() == 1, "the snapshot still exists");
}

#[tokio::test]
async fn slow_snapshot_transfer_survives_leader_changes() {
    const VALUES: u64 = 4;
    let configuration = format!("[snapshots]\nbytes_per_second_max = {VALUE_BYTES}\n");
    let cluster =
        Cluster::start_with(Settings { nodes: NEW_NODE, configuration, ..Settings::default() }).await;
    cluster.upload("kv").await;
    cluster.create_on("pairs", "kv", &[1, 2]).await;
    for number in 0..VALUES {
        cluster.submit("pairs", &format!("put key-{number} {}", value(number))).await;
    }
    cluster.transfer_leadership("pairs", 1).await;
    let node = NEW_NODE.to_string();
    let added = cluster.quorate(&["group", "members", "add", "test/pairs", "--node", &node, "--no-wait"]);
    assert_eq!(added.code, 0, "{added:?}");
    let has_begun = async || snapshot_files(&cluster, "0.sst").pop().ok_or_else(|| "no data yet".to_owned());
    wait::until("the transfer has begun", has_begun).await;
    cluster.transfer_leadership("pairs", 2).await;
    cluster.transfer_leadership("pairs", 1).await;
    cluster.assert_replicas_converge_on("pairs", &[1, 2, NEW_NODE]).await;
}
