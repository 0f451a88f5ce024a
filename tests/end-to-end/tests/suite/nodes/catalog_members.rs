//! Tests of membership changes of the catalog group, in which joining nodes replace permanently lost nodes.

use quorate_end_to_end::{Cluster, Output, Settings, wait};
use serde_json::Value;
use std::fs;

fn run_members_command(cluster: &Cluster, arguments: &[&str]) -> Output {
    let mut all = vec!["group", "members"];
    all.extend(arguments);
    all.extend(["--timeout", "60s", "--output", "json"]);
    cluster.quorate(&all)
}

/// Returns the IDs of the nodes that have `role` in a `group members` report.
fn nodes_with_role(report: &Value, role: &str) -> Vec<u64> {
    let members = report["members"].as_array().expect("members").iter();
    members
        .filter(|member| member["role"] == role)
        .map(|member| member["node"].as_u64().expect("a node"))
        .collect()
}

/// Starts three initial nodes, and prepares a fourth that can join later.
async fn cluster_with_spare_node() -> Cluster {
    let settings = Settings { nodes: 4, initial_nodes: Some(3), ..Settings::default() };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload("counter").await;
    cluster
}

#[tokio::test]
async fn new_node_replaces_node_that_lost_its_disk() {
    let mut cluster = cluster_with_spare_node().await;
    cluster.create_on("group", "counter", &[1, 2, 3]).await;
    assert_eq!(cluster.submit_reply("group", "add 1").await, "1");
    cluster.node_mut(1).kill();
    fs::remove_dir_all(cluster.node(1).data_directory()).expect("the data directory is removed");

    cluster.node_mut(4).start();
    cluster.ready().await;
    let report = run_members_command(&cluster, &["set", "quorate/catalog", "--voters", "2,3,4"]).json();
    assert_eq!(
        (nodes_with_role(&report, "voter"), nodes_with_role(&report, "learner")),
        (vec![2, 3, 4], vec![1]),
        "{report}"
    );
    assert_eq!(report["change"], Value::Null, "{report}");
    let report = run_members_command(&cluster, &["set", "test/group", "--voters", "2,3,4"]).json();
    assert_eq!(nodes_with_role(&report, "voter"), [2, 3, 4], "{report}");

    // After a second node fails, the catalog still accepts changes.
    cluster.node_mut(3).kill();
    let create = ["group", "create", "test/later", "--plugin", "test/counter@1", "--nodes", "2,4"];
    wait::until("a group is created", async || {
        // The killed node may have led the catalog, so the outcome of the first attempts may be unknown.
        let output = cluster.quorate(&create);
        if output.code == 0 { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
    assert_eq!(cluster.submit_reply("later", "add 7").await, "7");
    assert_eq!(cluster.submit_reply("group", "add 1").await, "2");

    // The configured node list is only a hint: after a full restart, the nodes find the actual members.
    for node in [2, 4] {
        cluster.node_mut(node).kill();
    }
    for node in [4, 3, 2] {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    let report = run_members_command(&cluster, &["list", "quorate/catalog"]).json();
    assert_eq!(nodes_with_role(&report, "voter"), [2, 3, 4], "{report}");
    assert_eq!(cluster.submit_reply("group", "add 1").await, "3");
}

#[tokio::test]
async fn catalog_refuses_change_that_would_lose_quorum() {
    let mut cluster = cluster_with_spare_node().await;
    let assert_refused = |cluster: &Cluster, arguments: &[&str], reason: &str| {
        let output = run_members_command(cluster, arguments);
        assert_eq!(output.code, 1, "{output:?}");
        assert!(output.stderr.contains(reason), "{output:?}");
    };
    // Node 4 has not joined.
    assert_refused(&cluster, &["add", "quorate/catalog", "--node", "4"], "NODE_NOT_FOUND");
    assert_refused(&cluster, &["add", "quorate/catalog", "--node", "2", "--learner"], "INVALID_ARGUMENT");
    assert_refused(&cluster, &["remove", "quorate/catalog", "--node", "1,2,3"], "INVALID_ARGUMENT");
    cluster.node_mut(4).start();
    cluster.ready().await;
    let report = run_members_command(&cluster, &["list", "quorate/catalog"]).json();
    let (voters, learners) = (nodes_with_role(&report, "voter"), nodes_with_role(&report, "learner"));
    assert_eq!((voters, learners), (vec![1, 2, 3], vec![4]), "{report}");
    // Node 4 is promoted to a voter, and then demoted to a learner again.
    let report = run_members_command(&cluster, &["add", "quorate/catalog", "--node", "4"]).json();
    assert_eq!(nodes_with_role(&report, "voter"), [1, 2, 3, 4], "{report}");
    let report = run_members_command(&cluster, &["remove", "quorate/catalog", "--node", "4"]).json();
    let (voters, learners) = (nodes_with_role(&report, "voter"), nodes_with_role(&report, "learner"));
    assert_eq!((voters, learners), (vec![1, 2, 3], vec![4]), "{report}");
    cluster.node_mut(3).kill();
    cluster.node_mut(4).kill();
    wait_until_unreachable(&cluster).await;
    assert_refused(&cluster, &["set", "quorate/catalog", "--voters", "3,4"], "NOT_ENOUGH_NODES");
}

/// Waits until the other nodes report nodes 3 and 4 as unreachable.
async fn wait_until_unreachable(cluster: &Cluster) {
    wait::until("nodes 3 and 4 are unreachable", || async {
        let nodes = cluster.quorate(&["node", "list", "--output", "json"]).json();
        let unreachable_nodes =
            nodes["nodes"].as_array().expect("nodes").iter().filter(|node| node["reachable"] == false);
        if unreachable_nodes.count() == 2 { Ok(()) } else { Err(nodes.to_string()) }
    })
    .await;
}
