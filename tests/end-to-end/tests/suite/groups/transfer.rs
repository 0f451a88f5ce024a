//! Tests of leadership transfers and leader priorities.

use quorate_end_to_end::{Cluster, wait};

#[tokio::test]
async fn scenarios_without_faults() {
    let cluster = Cluster::start().await;
    cluster.run(leadership_transfer_to_named_node_loses_no_command).await;
    cluster.run(leadership_transfer_without_target_picks_another_node).await;
}

async fn leadership_transfer_to_named_node_loses_no_command(cluster: &Cluster) {
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    let mut count = 0;
    // Make every node the leader several times.
    for _ in 0..3 {
        for node in [1, 2, 3] {
            count += 1;
            assert_eq!(cluster.submit_reply("count", "add 1").await, count.to_string());
            // The node that reports the leader may learn of the transfer later than the previous leader.
            wait::until("the other nodes know the new leader", || async {
                cluster.transfer_leadership("count", node).await;
                match cluster.leader("count").await {
                    leader if leader == node => Ok(()),
                    leader => Err(format!("node {leader} leads")),
                }
            })
            .await;
        }
    }
    assert_eq!(cluster.submit_reply("count", "add 1").await, "10");
    cluster.assert_replicas_converge("count").await;
}

async fn leadership_transfer_without_target_picks_another_node(cluster: &Cluster) {
    cluster.upload("kv").await;
    cluster.create("pairs", "kv").await;
    let leader = wait::until("another node leads", || async {
        let before = cluster.leader("pairs").await;
        let moved = cluster.run_transfer(&["test/pairs"]).await;
        assert_ne!(moved["leader_node"], moved["from_node"], "{moved}");
        // An election may have happened between the lookup and the transfer.
        if moved["from_node"] == before {
            Ok(moved["leader_node"].to_string())
        } else {
            Err(moved.to_string())
        }
    })
    .await;
    // If another node has taken over meanwhile, the first attempt transfers the leadership back.
    wait::until("the target is already the leader", || async {
        let output = cluster.quorate(&["group", "transfer", "test/pairs", "--to", &leader]);
        if output.stdout.contains("already") { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
}

#[tokio::test]
async fn highest_priority_node_leads_whenever_it_is_up() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 1").await;
    let target = 1 + cluster.leader("count").await % 3;
    let node = target.to_string();
    let arguments =
        ["group", "priority", "test/count", "--node", &node, "--priority", "200", "--output", "json"];
    assert_eq!(cluster.quorate(&arguments).json()["priority"], 200);
    let wait_for_preferred_leader = async |cluster: &Cluster| {
        wait::until("the preferred node leads", || async {
            match cluster.leader("count").await {
                leader if leader == target => Ok(()),
                leader => Err(format!("node {leader} leads")),
            }
        })
        .await;
    };
    wait_for_preferred_leader(&cluster).await;
    let described = cluster.quorate(&["group", "describe", "test/count", "--output", "json"]).json();
    let members = described["membership"]["members"].as_array().expect("members");
    let priority = |member: &serde_json::Value| (member["node"].as_u64(), member["priority"].as_u64());
    assert!(members.iter().map(priority).any(|entry| entry == (Some(target), Some(200))), "{described}");

    cluster.node_mut(target).kill();
    assert_eq!(
        cluster.submit_reply("count", "add 1").await,
        "2",
        "another node leads while the preferred node is down"
    );
    cluster.node_mut(target).start();
    wait_for_preferred_leader(&cluster).await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "3");

    let unknown_member = ["group", "priority", "test/count", "--node", "9", "--priority", "1"];
    let output = cluster.quorate(&unknown_member);
    assert!(output.code == 1 && output.stderr.contains("MEMBER_NOT_FOUND"), "{output:?}");
}

#[tokio::test]
async fn catalog_leadership_moves_on_request_and_to_highest_priority_node() {
    let cluster = Cluster::start().await;
    let target = 1 + cluster.catalog_leader().await % 3;
    let moved = cluster.run_transfer(&["quorate/catalog", "--to", &target.to_string()]).await;
    assert_eq!(moved["leader_node"], target, "{moved}");
    let preferred = 1 + target % 3;
    let node = preferred.to_string();
    let arguments = ["group", "priority", "quorate/catalog", "--node", &node, "--priority", "200"];
    assert_eq!(cluster.quorate(&arguments).code, 0);
    wait::until("the preferred node leads", || async {
        match cluster.catalog_leader().await {
            leader if leader == preferred => Ok(()),
            leader => Err(format!("node {leader} leads")),
        }
    })
    .await;
    let described = cluster.quorate(&["group", "describe", "quorate/catalog", "--output", "json"]).json();
    let members = described["membership"]["members"].as_array().expect("members");
    let priority = |member: &serde_json::Value| (member["node"].as_u64(), member["priority"].as_u64());
    assert!(members.iter().map(priority).any(|entry| entry == (Some(preferred), Some(200))), "{described}");
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "1");
}

#[tokio::test]
async fn failed_leadership_transfer_leaves_group_available() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    cluster.submit_reply("count", "add 1").await;
    let refusal_reason = |to: u64, cluster: &Cluster| {
        let output = cluster.quorate(&[
            "group",
            "transfer",
            "test/count",
            "--to",
            &to.to_string(),
            "--output",
            "json",
        ]);
        assert_eq!(output.code, 1, "{output:?}");
        let error: serde_json::Value = serde_json::from_str(&output.stderr).expect("JSON");
        error["error"]["reason"].as_str().expect("a reason").to_owned()
    };
    assert_eq!(refusal_reason(9, &cluster), "MEMBER_NOT_FOUND");
    let leader = cluster.leader("count").await;
    let dead_node = if leader == 3 { 2 } else { 3 };
    cluster.node_mut(dead_node).kill();
    // While the dead node still counts as live, the transfer is attempted and then abandoned.
    assert_eq!(refusal_reason(dead_node, &cluster), "TRANSFER_FAILED");
    assert_eq!(cluster.submit_reply("count", "add 1").await, "2");
}
