//! Tests of nodes that stop or crash, and then restart.

use quorate_end_to_end::{Cluster, wait};

#[tokio::test]
async fn repeatedly_killed_follower_catches_up() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;
    for round in 1..=4 {
        let leader = cluster.leader("count").await;
        let follower = if leader == 3 { 2 } else { 3 };
        cluster.node_mut(follower).kill();
        for step in 1..=10 {
            cluster.submit("count", "add 1").await;
            cluster.submit("pairs", &format!("put key-{round}-{step} value")).await;
        }
        cluster.node_mut(follower).start();
        cluster.ready().await;
        cluster.assert_replicas_converge("count").await;
        cluster.assert_replicas_converge("pairs").await;
    }
    assert_eq!(cluster.query_reply("count", "get").await, "40");
}

#[tokio::test]
async fn killing_all_nodes_loses_nothing() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;
    cluster.submit_reply("count", "add 41").await;
    cluster.submit_reply("pairs", "put before kill").await;
    for node in [1, 2, 3] {
        cluster.node_mut(node).kill();
    }
    for node in [1, 2, 3] {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "42");
    assert_eq!(cluster.query_reply("pairs", "get before").await, "kill");
    cluster.assert_replicas_converge("count").await;
    cluster.assert_replicas_converge("pairs").await;
}

#[tokio::test]
async fn terminated_node_shuts_down_gracefully() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 1").await;
    let leader = cluster.leader("count").await;
    let status = cluster.node_mut(leader).terminate();
    assert!(status.success(), "{status}");
    assert_eq!(cluster.submit_reply("count", "add 1").await, "2");
    cluster.node_mut(leader).start();
    wait::until("the node is back", || cluster.status(leader)).await;
    cluster.assert_replicas_converge("count").await;
}
