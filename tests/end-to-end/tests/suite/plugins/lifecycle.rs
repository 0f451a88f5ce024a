//! Tests of the lifecycle callbacks that notify plugins of leadership and membership changes.

use quorate_end_to_end::{Cluster, Settings, damage, wait};
use quorate_proto::v1::Consistency;

/// Returns the terms for which the plugin has recorded a new leader.
async fn recorded_terms(cluster: &Cluster, group: &str) -> Vec<String> {
    let recorded = cluster.query_reply(group, "leaders").await;
    recorded.lines().map(|line| line.split(" at ").next().unwrap_or_default().to_owned()).collect()
}

async fn check_leader_change_callback(plugin: &str) {
    let mut cluster = Cluster::start().await;
    cluster.upload(plugin).await;
    cluster.create("group", plugin).await;
    wait::until("the plugin is notified of its first leader", || async {
        let recorded = recorded_terms(&cluster, "group").await;
        if recorded.is_empty() { Err("no leader is recorded yet".to_owned()) } else { Ok(()) }
    })
    .await;
    let before = recorded_terms(&cluster, "group").await;
    let leader = cluster.leader("group").await;
    cluster.node_mut(leader).kill();
    wait::until("the plugin is notified of a new leader", || async {
        let recorded = recorded_terms(&cluster, "group").await;
        if recorded.len() > before.len() { Ok(()) } else { Err(format!("{recorded:?}")) }
    })
    .await;
    let after = recorded_terms(&cluster, "group").await;
    assert_eq!(after[..before.len()], before, "earlier records are unchanged");
    cluster.node_mut(leader).start();
    cluster.ready().await;
    cluster.assert_replicas_converge("group").await;
}

#[tokio::test]
async fn memory_machine_is_notified_of_leader_change() {
    check_leader_change_callback("counter").await;
}

#[tokio::test]
async fn store_machine_is_notified_of_leader_change() {
    check_leader_change_callback("kv").await;
}

/// Waits until the node's log shows that the plugin's `callback` was called.
async fn wait_for_callback(cluster: &Cluster, node: u64, callback: &str) {
    cluster.wait_for_log(node, &format!("lifecycle: {callback}")).await;
}

#[tokio::test]
async fn plugin_receives_every_lifecycle_callback() {
    let mut cluster = Cluster::start_with(Settings { nodes: 4, ..Settings::default() }).await;
    cluster.upload("faulty").await;
    cluster.create_on("group", "faulty", &[1, 2, 3]).await;
    cluster.submit_reply("group", "set text").await;
    let leader = cluster.leader("group").await;
    let follower = if leader == 1 { 2 } else { 1 };
    wait_for_callback(&cluster, leader, "leader-start").await;
    wait_for_callback(&cluster, follower, "start-following").await;
    // The command that the plugin proposed from its callback is applied through the log.
    wait::until("the proposal is applied", || async {
        let recorded = cluster.query_reply("group", "noted").await;
        if recorded.contains("leader-start") { Ok(()) } else { Err(recorded) }
    })
    .await;

    cluster.transfer_leadership("group", follower).await;
    wait_for_callback(&cluster, leader, "leader-stop").await;
    wait_for_callback(&cluster, leader, "start-following").await;
    wait_for_callback(&cluster, follower, "stop-following").await;
    wait_for_callback(&cluster, follower, "leader-start").await;

    let added =
        cluster.quorate(&["group", "members", "add", "test/group", "--node", "4", "--timeout", "60s"]);
    assert_eq!(added.code, 0, "{added:?}");
    wait_for_callback(&cluster, follower, "configuration-committed").await;
    wait_for_callback(&cluster, leader, "configuration-committed").await;

    // With a damaged snapshot, the replica cannot be rebuilt after a trap, so it stops. The error callback
    // runs on the separate plugin instance for queries and callbacks, which has already caught up.
    let output = cluster.quorate(&["group", "snapshot", "test/group"]);
    assert_eq!(output.code, 0, "{output:?}");
    cluster.assert_replicas_converge_on("group", &[1, 2, 3, 4]).await;
    cluster.query_at(leader, "group", "get", Consistency::Local).await.expect("the replica is running");
    let mut files = damage::files(&cluster.node(leader).data_directory().join("snapshots"), "data");
    files.retain(|path| !path.to_string_lossy().contains("snapshots/0/"));
    files.iter().for_each(|file| damage::flip_middle_byte(file));
    let trapped = cluster.submit("group", "panic").await;
    assert!(trapped.outcome.is_some_and(|outcome| outcome.result.is_some()));
    cluster.submit_reply("group", "set again").await;
    wait_for_callback(&cluster, leader, "error ").await;

    assert!(cluster.node_mut(follower).terminate().success());
    wait_for_callback(&cluster, follower, "shutdown").await;
}
