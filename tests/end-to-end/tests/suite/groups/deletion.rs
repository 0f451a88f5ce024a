//! Tests that deleted groups are removed from all nodes and never reappear.

use quorate_end_to_end::{Cluster, requests::reason_of, wait};
use quorate_proto::{
    reason,
    v1::{DeleteGroupRequest, groups_client::GroupsClient},
};

/// Starts three nodes and two non-empty groups, each with a snapshot on its leader.
async fn cluster_with_groups() -> Cluster {
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.upload("kv").await;
    cluster.create("count", "counter").await;
    cluster.create("pairs", "kv").await;
    cluster.submit_reply("count", "add 7").await;
    cluster.submit_reply("pairs", "put before deletion").await;
    for group in ["test/count", "test/pairs"] {
        let output = cluster.quorate(&["group", "snapshot", group]);
        assert_eq!(output.code, 0, "{output:?}");
    }
    cluster
}

/// Deletes and purges a group through a node that has a replica of it, and returns the group's ID.
async fn delete(cluster: &Cluster, node: u64, group: &str) -> u64 {
    let group_id = cluster.replica(node, group).await.expect("a replica").group;
    let request = DeleteGroupRequest { name: format!("test/{group}"), purge: true };
    let mut may_have_succeeded = false;
    wait::until(&format!("{group} is deleted"), async || {
        let mut client = GroupsClient::new(cluster.channel(node).await);
        let status = match client.delete(request.clone()).await {
            Ok(deleted) => {
                assert_eq!(deleted.into_inner().id, group_id);
                return Ok(());
            }
            Err(status) => status,
        };
        match reason_of(&status).as_str() {
            reason::GROUP_NOT_FOUND if may_have_succeeded => return Ok(()),
            // The catalog's leader may have just been killed.
            reason::OUTCOME_UNKNOWN => may_have_succeeded = true,
            reason::NO_QUORUM => {}
            _ => panic!("{status:?}"),
        }
        Err(status.to_string())
    })
    .await;
    group_id
}

/// Waits until a node has neither a replica nor snapshots of a group.
async fn wait_until_removed(cluster: &Cluster, node: u64, group: u64) {
    wait::until(&format!("node {node} has no data of group {group}"), || async {
        let status = cluster.status(node).await?;
        if status.replicas.iter().any(|replica| replica.group == group) {
            return Err("the node still has a replica".to_owned());
        }
        let snapshots = cluster.node(node).data_directory().join("snapshots").join(group.to_string());
        if snapshots.exists() { Err("the snapshots still exist".to_owned()) } else { Ok(()) }
    })
    .await;
}

/// Waits until every running node knows that a group is deleted, and asserts that no node accepts a command
/// for it.
async fn wait_until_not_found(cluster: &Cluster, group: &str) {
    for node in cluster.nodes().iter().filter(|node| node.is_running()) {
        wait::until(&format!("node {} no longer knows {group}", node.id()), async || {
            let refused =
                cluster.submit_to(node.id(), group, "add 1").await.expect_err("the group is deleted");
            if reason_of(&refused) == reason::GROUP_NOT_FOUND { Ok(()) } else { Err(refused.to_string()) }
        })
        .await;
    }
}

#[tokio::test]
async fn deleted_group_stays_removed_after_restart() {
    let mut cluster = cluster_with_groups().await;
    for group in ["count", "pairs"] {
        let id = delete(&cluster, 1, group).await;
        for node in [1, 2, 3] {
            wait_until_removed(&cluster, node, id).await;
        }
        wait_until_not_found(&cluster, group).await;
        for node in [1, 2, 3] {
            cluster.node_mut(node).kill();
        }
        for node in [1, 2, 3] {
            cluster.node_mut(node).start();
        }
        cluster.ready().await;
        wait_until_not_found(&cluster, group).await;
        for node in [1, 2, 3] {
            wait_until_removed(&cluster, node, id).await;
        }
    }
}

#[tokio::test]
async fn deletion_survives_immediate_crash_of_all_nodes() {
    let mut cluster = cluster_with_groups().await;
    let id = delete(&cluster, 2, "count").await;
    for node in [1, 2, 3] {
        cluster.node_mut(node).kill();
    }
    for node in [1, 2, 3] {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    for node in [1, 2, 3] {
        wait_until_removed(&cluster, node, id).await;
    }
    wait_until_not_found(&cluster, "count").await;
    assert_eq!(cluster.query_reply("pairs", "get before").await, "deletion", "the other group is intact");
}

#[tokio::test]
async fn restarted_node_removes_groups_deleted_while_down() {
    let mut cluster = cluster_with_groups().await;
    for down in [1, 2, 3] {
        let group = format!("group-{down}");
        cluster.create(&group, "counter").await;
        cluster.submit_reply(&group, "add 1").await;
        cluster.assert_replicas_converge(&group).await;
        cluster.node_mut(down).kill();
        let other = if down == 1 { 2 } else { 1 };
        let id = delete(&cluster, other, &group).await;
        cluster.node_mut(down).start();
        cluster.ready().await;
        wait_until_removed(&cluster, down, id).await;
        wait_until_not_found(&cluster, &group).await;
    }
    cluster.assert_replicas_converge("count").await;
}

#[tokio::test]
async fn node_that_was_down_from_group_creation_to_deletion_creates_no_replica() {
    let mut cluster = cluster_with_groups().await;
    cluster.node_mut(3).kill();
    cluster.create_on("brief", "counter", &[1, 2]).await;
    let output = cluster.quorate(&["group", "members", "add", "test/brief", "--node", "3", "--no-wait"]);
    assert_eq!(output.code, 0, "{output:?}");
    let id = delete(&cluster, 1, "brief").await;
    cluster.node_mut(3).start();
    cluster.ready().await;
    wait_until_removed(&cluster, 3, id).await;
    // The node's log would show a replica that existed even briefly.
    assert!(!cluster.node(3).log().contains("replica created"), "{}", cluster.node(3).log());
}

#[tokio::test]
async fn recreated_group_inherits_nothing() {
    let cluster = cluster_with_groups().await;
    let before = delete(&cluster, 1, "count").await;
    cluster.create("count", "counter").await;
    assert_eq!(cluster.query_reply("count", "get").await, "0");
    let after = cluster.replica(1, "count").await.expect("a replica").group;
    assert!(after > before, "{after} and {before}");
    assert_eq!(cluster.submit_reply("count", "add 1").await, "1");
    cluster.assert_replicas_converge("count").await;
    for node in [1, 2, 3] {
        wait_until_removed(&cluster, node, before).await;
    }
}
