//! Tests of draining nodes and returning them to service.

use quorate_end_to_end::{Cluster, Output, Settings, wait};
use serde_json::Value;

fn drain(cluster: &Cluster, arguments: &[&str]) -> Output {
    let mut all = vec!["node", "drain"];
    all.extend(arguments);
    all.extend(["--wait", "60s", "--timeout", "30s", "--output", "json"]);
    cluster.quorate(&all)
}

/// Returns each group in a drain report, with the node that its replica moved to, if any.
fn moves(report: &Value) -> Vec<(String, Option<u64>)> {
    let moves = report["moves"].as_array().expect("moves").iter();
    moves.map(|row| (row["group"].as_str().expect("a group").to_owned(), row["to_node"].as_u64())).collect()
}

fn error_reason(output: &Output) -> String {
    assert_eq!(output.code, 1, "{output:?}");
    let error: Value = serde_json::from_str(&output.stderr).expect("JSON");
    error["error"]["reason"].as_str().expect("a reason").to_owned()
}

/// Returns a node's row in `node list`.
fn node_row(cluster: &Cluster, node: u64) -> Value {
    let list = cluster.quorate(&["node", "list", "--output", "json"]).json();
    let nodes = list["nodes"].as_array().expect("nodes");
    nodes.iter().find(|row| row["id"] == node).expect("the node").clone()
}

#[tokio::test]
async fn drained_node_can_be_stopped_permanently() {
    let settings = Settings { nodes: 4, initial_nodes: Some(3), ..Settings::default() };
    let mut cluster = Cluster::start_with(settings).await;
    cluster.node_mut(4).start();
    cluster.ready().await;
    cluster.upload("counter").await;
    cluster.create_on("one", "counter", &[1, 2, 3]).await;
    cluster.create_on("two", "counter", &[2, 3]).await;
    cluster.create_on("elsewhere", "counter", &[1, 2]).await;
    for group in ["one", "two"] {
        assert_eq!(cluster.submit_reply(group, "add 3").await, "3");
    }

    let planned = drain(&cluster, &["3", "--dry-run"]).json();
    assert_eq!(node_row(&cluster, 3)["draining"], false, "a dry run changes nothing");
    let report = drain(&cluster, &["3"]).json();
    let groups: Vec<String> = moves(&report).into_iter().map(|(group, _)| group).collect();
    assert_eq!(groups, ["test/one", "test/two", "quorate/catalog"], "{report}");
    assert_eq!(moves(&report)[0].1, Some(4), "node 4 is the only free node: {report}");
    assert_eq!(moves(&report)[2].1, Some(4), "node 4 takes over the catalog vote: {report}");
    assert_eq!(moves(&planned), moves(&report), "the drain matches its dry run");

    let row = node_row(&cluster, 3);
    assert_eq!((&row["draining"], row["replicas"].as_u64()), (&Value::Bool(true), Some(0)), "{row}");
    let refused = cluster.quorate(&[
        "group",
        "create",
        "test/more",
        "--plugin",
        "test/counter@1",
        "--nodes",
        "1,3",
        "--output",
        "json",
    ]);
    assert_eq!(error_reason(&refused), "NODE_DRAINING");
    wait::until("the drained node's data is removed", || async {
        let replicas = cluster.status(3).await?.replicas;
        if replicas.len() == 1 { Ok(()) } else { Err(format!("{replicas:?}")) }
    })
    .await;
    cluster.node_mut(3).kill();
    for group in ["one", "two"] {
        assert_eq!(cluster.submit_reply(group, "add 1").await, "4", "nothing is missing");
    }
    cluster.create_on("later", "counter", &[1, 2, 4]).await;
    assert_eq!(cluster.submit_reply("later", "add 1").await, "1");
}

#[tokio::test]
async fn unmovable_replica_stays_without_blocking_other_moves() {
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create_on("everywhere", "counter", &[1, 2, 3]).await;
    cluster.create_on("pair", "counter", &[1, 3]).await;
    let output = drain(&cluster, &["3"]);
    assert_eq!(error_reason(&output), "NOT_ENOUGH_NODES");
    let report: Value = serde_json::from_str(&output.stdout).expect("JSON");
    let expected = [("test/everywhere", None), ("test/pair", Some(2)), ("quorate/catalog", None)];
    let moved = moves(&report);
    assert_eq!(moved.iter().map(|(group, to)| (group.as_str(), *to)).collect::<Vec<_>>(), expected);
    assert_eq!(cluster.submit_reply("everywhere", "add 1").await, "1", "the group still has three replicas");
    assert_eq!(cluster.submit_reply("pair", "add 1").await, "1");
    assert_eq!(node_row(&cluster, 3)["replicas"], 1);

    // Automatic placement avoids the draining node until the node is activated again.
    let create = |name: &str, replicas: &str| {
        let name = format!("test/{name}");
        let plugin = ["--plugin", "test/counter@1", "--replicas", replicas, "--output", "json"];
        cluster.quorate(&[&["group", "create", name.as_str()], plugin.as_slice()].concat())
    };
    assert_eq!(error_reason(&create("three", "3")), "NOT_ENOUGH_NODES");
    assert_eq!(create("two", "2").code, 0);
    assert_eq!(cluster.quorate(&["node", "activate", "3"]).code, 0);
    assert_eq!(create("three", "3").code, 0);
    assert_eq!(error_reason(&cluster.quorate(&["node", "drain", "9", "--output", "json"])), "NODE_NOT_FOUND");
}

#[tokio::test]
async fn repeated_drain_reports_unfinished_moves() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create_on("pair", "counter", &[1, 3]).await;
    // Without node 3, the group has no majority to commit the removal of that replica.
    cluster.node_mut(3).kill();
    for _ in 0..2 {
        // The node may have led the catalog, which must then elect another leader first.
        let arguments = ["node", "drain", "3", "--wait", "1s", "--timeout", "60s", "--output", "json"];
        let output = cluster.quorate(&arguments);
        let report: Value = serde_json::from_str(&output.stdout).expect("JSON");
        let mut moves = report["moves"].as_array().expect("moves").iter();
        let pair = moves.find(|row| row["group"] == "test/pair").expect("the report lists the replica");
        assert_eq!(pair["error"]["reason"], "MEMBERS_CHANGING", "{report}");
        assert_eq!(output.code, 1, "{output:?}");
    }
}
