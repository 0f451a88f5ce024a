//! Tests of a disk that hangs without returning errors, and of a failed sync.

use crate::monitoring::broken_states::ExpectedReport;
use quorate_end_to_end::{Cluster, Settings, plain_http, report_skipped, wait};
use quorate_proto::reason;
use quorate_volatile_disk::{SyncFault, VolatileDisk};

const VICTIM: u64 = 3;

/// Returns the victim's failure reason as another node reports it, or an empty string if there is none.
async fn victim_failure_reason(cluster: &Cluster) -> String {
    let (_, client) = &cluster.node_clients()[0];
    let nodes = client.list_nodes().await.map_or_default(|listed| listed.nodes);
    let victim = nodes.into_iter().find(|node| node.id == VICTIM);
    victim.and_then(|node| node.failure).map_or_default(|failure| failure.reason)
}

async fn readiness(cluster: &Cluster) -> u16 {
    plain_http::send_request(cluster.node(VICTIM).address(), "GET /readyz", "", b"").await.status
}

#[tokio::test]
async fn leader_with_stalled_disk_transfers_leadership_and_recovers() {
    let disk = match VolatileDisk::mount() {
        Ok(disk) => disk,
        Err(error) => return report_skipped("a disk that stalls", &error.to_string()),
    };
    let mut cluster = Cluster::prepare(&Settings::default());
    let node = cluster.node(VICTIM);
    let data = disk.path().join("data");
    node.reconfigure(&format!("folder = {:?}", node.data_directory()), &format!("folder = {data:?}"));
    for node in [1, 2, VICTIM] {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    cluster.upload("counter").await;
    for group in ["busy", "idle"] {
        cluster.create(group, "counter").await;
        assert_eq!(cluster.submit_reply(group, "add 1").await, "1");
    }
    for group in ["busy", "idle"] {
        cluster.transfer_leadership(group, VICTIM).await;
    }

    let frozen = disk.freeze();
    // The followers commit this command, but the client gets no reply.
    let lost = cluster.submit_to(VICTIM, "busy", "add 1").await;
    assert!(lost.is_err(), "{lost:?}");
    wait::until("other nodes lead both groups", async || {
        let leaders = [cluster.leader("busy").await, cluster.leader("idle").await];
        if leaders.contains(&VICTIM) { Err(format!("nodes {leaders:?} lead")) } else { Ok(()) }
    })
    .await;
    assert_eq!(cluster.submit_reply("busy", "add 1").await, "3", "the unacknowledged command was applied");
    assert_eq!(cluster.submit_reply("idle", "add 1").await, "2");
    wait::until("the cluster reports the stall", async || match victim_failure_reason(&cluster).await {
        reason if reason == reason::STORAGE_STALLED => Ok(()),
        reason => Err(format!("the reported reason is {reason:?}")),
    })
    .await;
    assert_eq!(readiness(&cluster).await, 503);
    // Send more requests than the node has threads to serve them, to show that none blocks on the disk.
    for _ in 0..8 {
        wait::until("the node describes its replica", async || cluster.replica(VICTIM, "busy").await).await;
    }
    ExpectedReport::node_failed("disk").wait(&cluster, true).await;

    drop(frozen);
    ExpectedReport::node_failed("disk").wait(&cluster, false).await;
    wait::until("the node is ready again", async || match readiness(&cluster).await {
        200 => Ok(()),
        status => Err(format!("the node is not ready: {status}")),
    })
    .await;
    cluster.assert_replicas_converge("busy").await;
    cluster.assert_replicas_converge("idle").await;
    assert_eq!(cluster.query_reply("busy", "get").await, "3");
}

#[tokio::test]
async fn failed_fsync_of_state_database_reports_that_restart_is_needed_and_loses_nothing() {
    let disk = match VolatileDisk::mount() {
        Ok(disk) => disk,
        Err(error) => return report_skipped("a sync that fails", &error.to_string()),
    };
    let mut cluster = Cluster::prepare(&Settings { nodes: 1, ..Settings::default() });
    let (node, data) = (cluster.node(1), disk.path().join("data"));
    node.reconfigure(&format!("folder = {:?}", node.data_directory()), &format!("folder = {data:?}"));
    cluster.node_mut(1).start();
    cluster.ready().await;
    cluster.upload("kv").await;
    cluster.create("pairs", "kv").await;
    cluster.submit_reply("pairs", "put before 1").await;

    disk.fail_next_sync("data/state".as_ref(), "log", SyncFault::Error).expect("the node has a state");
    assert_ne!(cluster.quorate(&["group", "snapshot", "test/pairs"]).code, 0);
    wait::until("a problem advises a restart", async || {
        let _ = cluster.submit_to(1, "pairs", "put after 2").await;
        let problems = cluster.quorate(&["cluster", "problems"]).stdout;
        if problems.contains("restart the node") { Ok(()) } else { Err(problems) }
    })
    .await;
    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    assert_eq!(cluster.query_reply("pairs", "get before").await, "1");
    cluster.submit_reply("pairs", "put after 3").await;
    assert_eq!(cluster.quorate(&["group", "snapshot", "test/pairs"]).code, 0);
}
