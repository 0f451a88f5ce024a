//! Tests of groups with a witness: a member that votes but stores no commands or state.

use quorate_end_to_end::{Cluster, Settings, damage, wait};
use quorate_proto::v1::{NodeStatusRequest, ReplicaRole, nodes_client::NodesClient};
use serde_json::Value;
use std::fs;

/// A command whose content must never reach a witness's disk.
const SECRET_COMMAND: &str = "put where-the-treasure-is under-the-old-oak";

/// Returns the nodes of the members with this role in a `group members` report.
fn nodes_with_role(report: &Value, role: &str) -> Vec<u64> {
    let members = report["members"].as_array().expect("members").iter();
    members
        .filter(|member| member["role"] == role)
        .map(|member| member["node"].as_u64().expect("a node"))
        .collect()
}

fn members(cluster: &Cluster, arguments: &[&str]) -> Value {
    let mut command = vec!["group", "members"];
    command.extend(arguments);
    command.extend(["--timeout", "60s", "--output", "json"]);
    cluster.quorate(&command).json()
}

fn create(cluster: &Cluster, plugin: &str, arguments: &[&str]) -> quorate_end_to_end::Output {
    let plugin = format!("test/{plugin}@1");
    let mut command = vec!["group", "create", "test/group", "--plugin", &plugin];
    command.extend(arguments);
    cluster.quorate(&command)
}

/// Creates a group with data replicas on nodes 1 and 2, and a witness on node 3.
async fn create_with_witness(cluster: &Cluster) {
    cluster.upload("kv").await;
    let output = create(cluster, "kv", &["--nodes", "1,2", "--witness-nodes", "3"]);
    assert_eq!(output.code, 0, "{output:?}");
    cluster.submit("group", "put before 1").await;
}

/// Returns the files in a node's data directory that contain `needle`.
fn files_containing(cluster: &Cluster, node: u64, needle: &str) -> Vec<String> {
    let files = damage::files(&cluster.node(node).data_directory(), "");
    let contains_needle = |path: &std::path::PathBuf| {
        let content = fs::read(path).unwrap_or_default();
        content.windows(needle.len()).any(|window| window == needle.as_bytes())
    };
    files.into_iter().filter(contains_needle).map(|path| path.display().to_string()).collect()
}

/// Waits until the witness on `node` has stored and committed as many entries as the longest log.
async fn wait_for_witness_catch_up(cluster: &Cluster, node: u64) {
    wait::until("the witness has all entries", || async {
        let mut longest = 0;
        for peer in cluster.nodes().iter().filter(|peer| peer.is_running()) {
            let replica = cluster.replica(peer.id(), "group").await;
            longest = longest.max(replica.map_or(0, |replica| replica.log_last));
        }
        let witness = cluster.replica(node, "group").await?;
        let is_caught_up = witness.log_last == longest && witness.committed == longest;
        if is_caught_up { Ok(()) } else { Err(format!("{} of {longest}", witness.log_last)) }
    })
    .await;
}

#[tokio::test]
async fn witness_stores_no_commands_and_group_survives_data_node_loss() {
    let mut cluster = Cluster::start().await;
    create_with_witness(&cluster).await;
    cluster.submit("group", SECRET_COMMAND).await;
    wait_for_witness_catch_up(&cluster, 3).await;
    let needle = "under-the-old-oak";
    assert_eq!(files_containing(&cluster, 3, needle), Vec::<String>::new());
    cluster.assert_replicas_converge_on("group", &[1, 2]).await;
    assert_ne!(
        files_containing(&cluster, 1, needle),
        Vec::<String>::new(),
        "the search finds the command on a data replica"
    );

    let witness = cluster.replica(3, "group").await.expect("a witness");
    assert_eq!((witness.role(), witness.applied, witness.snapshot_bytes), (ReplicaRole::Witness, 0, 0));
    let report = members(&cluster, &["list", "test/group"]);
    assert_eq!(
        (nodes_with_role(&report, "voter"), nodes_with_role(&report, "witness")),
        (vec![1, 2], vec![3])
    );

    // Kill each data node, but only after the other has caught up. Before that, an acknowledged command may
    // be on a single disk.
    for victim in [1, 2] {
        cluster.assert_replicas_converge_on("group", &[1, 2]).await;
        cluster.node_mut(victim).kill();
        cluster.submit("group", &format!("put without-{victim} 1")).await;
        assert_eq!(cluster.query_reply("group", "get where-the-treasure-is").await, "under-the-old-oak");
        cluster.node_mut(victim).start();
        cluster.ready().await;
        cluster.assert_replicas_converge_on("group", &[1, 2]).await;
        cluster.submit("group", "put both 1").await;
        cluster.assert_replicas_converge_on("group", &[1, 2]).await;
    }
    assert_eq!(files_containing(&cluster, 3, needle), Vec::<String>::new());
}

#[tokio::test]
async fn group_survives_witness_crash_and_restart() {
    let mut cluster = Cluster::start().await;
    create_with_witness(&cluster).await;
    cluster.node_mut(3).kill();
    cluster.submit("group", "put without-the-witness 1").await;
    cluster.node_mut(3).start();
    cluster.ready().await;
    wait_for_witness_catch_up(&cluster, 3).await;
    cluster.assert_replicas_converge_on("group", &[1, 2]).await;
    // The restarted witness counts towards the quorum again.
    cluster.node_mut(2).kill();
    cluster.submit("group", "put with-the-witness 1").await;
    assert_eq!(cluster.query_reply("group", "get with-the-witness").await, "1");
}

#[tokio::test]
async fn scenarios_without_faults() {
    let cluster = Cluster::start().await;
    cluster.run(witness_redirects_to_leader_and_never_leads).await;
    cluster.run(cluster_places_witnesses_automatically).await;
}

async fn witness_redirects_to_leader_and_never_leads(cluster: &Cluster) {
    create_with_witness(cluster).await;
    // A client that contacts only the witness is redirected to the leader.
    let witness = cluster.node(3).address().to_owned();
    for arguments in [["submit", "test/group", "put asked 3"], ["query", "test/group", "get before"]] {
        let output = quorate_end_to_end::quorate(&witness, &arguments, "");
        assert_eq!(output.code, 0, "{output:?}");
    }
    let output = cluster.quorate(&["group", "transfer", "test/group", "--to", "3", "--output", "json"]);
    assert_eq!(output.code, 1);
    assert!(output.stderr.contains("TRANSFER_FAILED") && output.stderr.contains("witness"), "{output:?}");
    let output = cluster.quorate(&[
        "group",
        "priority",
        "test/group",
        "--node",
        "3",
        "--priority",
        "9",
        "--output",
        "json",
    ]);
    assert!(output.stderr.contains("never leads"), "{output:?}");
    let mut client = NodesClient::new(cluster.channel(3).await);
    let status = client.status(NodeStatusRequest::default()).await.expect("the node's status").into_inner();
    assert!(status.replicas.iter().any(|replica| replica.role() == ReplicaRole::Witness));
}

#[tokio::test]
async fn witness_is_added_and_removed() {
    let mut cluster = Cluster::start_with(Settings { nodes: 4, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create_on("group", "counter", &[1, 2]).await;
    for _ in 0..3 {
        cluster.submit("group", "add 1").await;
    }
    let report = members(&cluster, &["add", "test/group", "--node", "3", "--witness"]);
    assert_eq!(
        (nodes_with_role(&report, "voter"), nodes_with_role(&report, "witness")),
        (vec![1, 2], vec![3])
    );
    // A second witness is refused, and so is promoting a witness.
    for arguments in [["add", "--witness"], ["promote", ""]] {
        let node = if arguments[0] == "add" { "4" } else { "3" };
        let command = ["group", "members", arguments[0], "test/group", "--node", node, arguments[1]];
        let command: Vec<&str> = command.into_iter().filter(|argument| !argument.is_empty()).collect();
        let output = cluster.quorate(&command);
        assert_eq!(output.code, 1, "{output:?}");
    }
    wait_for_witness_catch_up(&cluster, 3).await;
    cluster.assert_replicas_converge_on("group", &[1, 2]).await;
    cluster.node_mut(1).kill();
    assert_eq!(cluster.submit_reply("group", "add 1").await, "4");
    cluster.node_mut(1).start();
    cluster.ready().await;
    // A single membership change adds a witness on node 4, and a voter that stores data on the former
    // witness's node.
    members(&cluster, &["remove", "test/group", "--node", "3"]);
    let report = members(&cluster, &["set", "test/group", "--voters", "1,2,3", "--witnesses", "4"]);
    assert_eq!(
        (nodes_with_role(&report, "voter"), nodes_with_role(&report, "witness")),
        (vec![1, 2, 3], vec![4])
    );
    cluster.assert_replicas_converge_on("group", &[1, 2, 3]).await;
    assert_eq!(cluster.submit_reply("group", "add 1").await, "5");
}

async fn cluster_places_witnesses_automatically(cluster: &Cluster) {
    cluster.upload("counter").await;
    let output = create(cluster, "counter", &["--witnesses", "1"]);
    assert_eq!(output.code, 0, "{output:?}");
    let report = members(cluster, &["list", "test/group"]);
    assert_eq!((nodes_with_role(&report, "voter").len(), nodes_with_role(&report, "witness").len()), (2, 1));
    assert_eq!(cluster.submit_reply("group", "add 1").await, "1");
    let output = create(cluster, "counter", &["--replicas", "2", "--witnesses", "2"]);
    assert_eq!(output.code, 1, "{output:?}");
}
