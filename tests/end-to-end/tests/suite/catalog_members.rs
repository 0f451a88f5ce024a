//! Tests of membership changes of the catalog group, in which joining nodes replace permanently lost nodes.

use quorate_end_to_end::{Cluster, Output, Settings, wait};
use serde_json::Value;
use std::fs;

fn members(cluster: &Cluster, arguments: &[&str]) -> Output {
    let mut all = vec!["group", "members"];
    all.extend(arguments);
    all.extend(["--timeout", "60s", "--output", "json"]);
    cluster.quorate(&all)
}

/// Returns the IDs of the nodes that have `role` in a `group members` report.
fn nodes_of(report: &Value, role: &str) -> Vec<u64> {
    let members = report["members"].as_array().expect("members").iter();
    members.filter(|one| one["role"] == role).map(|one| one["node"].as_u64().expect("a node")).collect()
}

/// Starts three initial nodes, and prepares a fourth that can join later.
async fn three_and_one() -> Cluster {
    let settings = Settings { nodes: 4, initial_nodes: Some(3), ..Settings::default() };
    let cluster = Cluster::start_with(settings).await;
    cluster.upload("counter").await;
    cluster
}

#[tokio::test]
async fn a_node_takes_the_place_of_one_that_lost_its_disk() {
    let mut cluster = three_and_one().await;
    cluster.create_on("group", "counter", &[1, 2, 3]).await;
    assert_eq!(cluster.reply("group", "add 1").await, "1");
    cluster.node_mut(1).kill();
    fs::remove_dir_all(cluster.node(1).data_directory()).expect("the data directory is removed");

    cluster.node_mut(4).start();
    cluster.ready().await;
    let report = members(&cluster, &["set", "quorate/catalog", "--voters", "2,3,4"]).json();
    assert_eq!(
        (nodes_of(&report, "voter"), nodes_of(&report, "learner")),
        (vec![2, 3, 4], vec![1]),
        "{report}"
    );
    assert_eq!(report["change"], Value::Null, "{report}");
    let report = members(&cluster, &["set", "test/group", "--voters", "2,3,4"]).json();
    assert_eq!(nodes_of(&report, "voter"), [2, 3, 4], "{report}");

    // After a second node fails, the catalog still accepts changes.
    cluster.node_mut(3).kill();
    let create = ["group", "create", "test/later", "--plugin", "test/counter@1", "--nodes", "2,4"];
    wait::until("a group is created", async || {
        // The killed node may have led the catalog, so the outcome of the first attempts may be unknown.
        let output = cluster.quorate(&create);
        if output.code == 0 { Ok(()) } else { Err(format!("{output:?}")) }
    })
    .await;
    assert_eq!(cluster.reply("later", "add 7").await, "7");
    assert_eq!(cluster.reply("group", "add 1").await, "2");

    // The configured node list is only a hint: after a full restart, the nodes find the actual members.
    for node in [2, 4] {
        cluster.node_mut(node).kill();
    }
    for node in [4, 3, 2] {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    let report = members(&cluster, &["list", "quorate/catalog"]).json();
    assert_eq!(nodes_of(&report, "voter"), [2, 3, 4], "{report}");
    assert_eq!(cluster.reply("group", "add 1").await, "3");
}

#[tokio::test]
async fn a_change_that_the_catalog_would_not_survive_is_refused() {
    let mut cluster = three_and_one().await;
    let refused = |cluster: &Cluster, arguments: &[&str], reason: &str| {
        let output = members(cluster, arguments);
        assert_eq!(output.code, 1, "{output:?}");
        assert!(output.stderr.contains(reason), "{output:?}");
    };
    // Node 4 has not joined.
    refused(&cluster, &["add", "quorate/catalog", "--node", "4"], "NODE_NOT_FOUND");
    refused(&cluster, &["add", "quorate/catalog", "--node", "2", "--learner"], "INVALID_ARGUMENT");
    refused(&cluster, &["remove", "quorate/catalog", "--node", "1,2,3"], "INVALID_ARGUMENT");
    cluster.node_mut(4).start();
    cluster.ready().await;
    let report = members(&cluster, &["list", "quorate/catalog"]).json();
    let (voters, learners) = (nodes_of(&report, "voter"), nodes_of(&report, "learner"));
    assert_eq!((voters, learners), (vec![1, 2, 3], vec![4]), "{report}");
    // Node 4 is promoted to a voter, and then demoted to a learner again.
    let report = members(&cluster, &["add", "quorate/catalog", "--node", "4"]).json();
    assert_eq!(nodes_of(&report, "voter"), [1, 2, 3, 4], "{report}");
    let report = members(&cluster, &["remove", "quorate/catalog", "--node", "4"]).json();
    let (voters, learners) = (nodes_of(&report, "voter"), nodes_of(&report, "learner"));
    assert_eq!((voters, learners), (vec![1, 2, 3], vec![4]), "{report}");
    cluster.node_mut(3).kill();
    cluster.node_mut(4).kill();
    wait_until_gone(&cluster).await;
    refused(&cluster, &["set", "quorate/catalog", "--voters", "3,4"], "NOT_ENOUGH_NODES");
}

/// Waits until the other nodes report nodes 3 and 4 as unreachable.
async fn wait_until_gone(cluster: &Cluster) {
    wait::until("nodes 3 and 4 are unreachable", || async {
        let nodes = cluster.quorate(&["node", "list", "--output", "json"]).json();
        let gone = nodes["nodes"].as_array().expect("nodes").iter().filter(|node| node["reachable"] == false);
        if gone.count() == 2 { Ok(()) } else { Err(nodes.to_string()) }
    })
    .await;
}
