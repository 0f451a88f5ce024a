//! Tests of nodes that bootstrap a cluster together, join a cluster, or refuse a foreign cluster.

use quorate_end_to_end::{Cluster, Settings, plain_http, quorate, wait};
use serde_json::Value;
use std::{fs, io::Write};

/// Returns the JSON output of `node list`, as served by `node`.
fn node_list(cluster: &Cluster, node: u64) -> Result<Value, String> {
    let output = quorate(cluster.node(node).address(), &["node", "list", "--output", "json"], "");
    if output.code == 0 { Ok(output.json()) } else { Err(format!("{output:?}")) }
}

/// Waits until `node` reports that the cluster has not bootstrapped because it is waiting for the node
/// `missing`.
async fn await_missing_node_report(cluster: &Cluster, node: u64, missing: u64) {
    wait::until(&format!("node {node} waits for node {missing}"), || async {
        let list = node_list(cluster, node)?;
        let failure = &list["nodes"][0]["failure"];
        let message = failure["message"].as_str().unwrap_or_default();
        let is_waiting =
            failure["reason"] == "NOT_FOUNDED" && message.contains(cluster.node(missing).address());
        if is_waiting { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_bootstraps_in_any_start_order() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        let mut cluster = Cluster::prepare(&Settings::default());
        order.iter().for_each(|node| cluster.node_mut(*node).start());
        cluster.ready().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_waits_for_all_nodes_and_names_missing_one() {
    let mut cluster = Cluster::prepare(&Settings::default());
    cluster.node_mut(3).start();
    cluster.node_mut(1).start();
    for node in [1, 3] {
        await_missing_node_report(&cluster, node, 2).await;
    }
    wait::until("listing groups reports that the cluster has not bootstrapped", async || {
        let refused = quorate(cluster.node(1).address(), &["group", "list", "--timeout", "1s"], "");
        assert_eq!(refused.code, 1, "{refused:?}");
        if refused.stderr.contains("NOT_FOUNDED") { Ok(()) } else { Err(format!("{refused:?}")) }
    })
    .await;
    let probe_status =
        async |probe: &str| plain_http::send_request(cluster.node(1).address(), probe, "", b"").await.status;
    assert_eq!((probe_status("GET /healthz").await, probe_status("GET /readyz").await), (200, 503));

    cluster.node_mut(3).kill();
    cluster.node_mut(2).start();
    await_missing_node_report(&cluster, 2, 3).await;
    cluster.node_mut(3).start();
    cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_cluster_grows_to_three_voters() {
    let settings = Settings { nodes: 3, initial_nodes: Some(1), ..Settings::default() };
    let mut cluster = Cluster::start_with(settings).await;
    cluster.upload("counter").await;
    cluster.create("alone", "counter").await;
    assert_eq!(cluster.submit_reply("alone", "add 1").await, "1");
    assert!(cluster.node_mut(1).terminate().success());
    let addresses = cluster.addresses();
    for node in cluster.nodes() {
        let mut file =
            fs::File::options().append(true).open(node.config_file()).expect("the configuration opens");
        for (id, address) in (1..).zip(&addresses).skip(1) {
            write!(file, "\n[[nodes]]\nid = {id}\naddress = {address:?}\n")
                .expect("the configuration is writable");
        }
    }
    (1..=3).for_each(|node| cluster.node_mut(node).start());
    cluster.ready().await;
    wait::until("all nodes vote in the catalog", || async {
        let output = cluster.quorate(&["group", "members", "list", "quorate/catalog", "--output", "json"]);
        let members = output.json()["members"].as_array().cloned().unwrap_or_default();
        let voters = members.iter().filter(|member| member["role"] == "voter").count();
        if voters == 3 { Ok(()) } else { Err(output.stdout) }
    })
    .await;
    assert_eq!(cluster.submit_reply("alone", "add 1").await, "2");
    // Two of the three nodes are now a quorum.
    cluster.node_mut(2).kill();
    cluster.create_on("later", "counter", &[1, 3]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clusters_with_same_name_refuse_each_other() {
    let start_cluster = |nodes| Cluster::start_with(Settings { nodes, ..Settings::default() });
    let (foreign, mut own) = (start_cluster(1).await, start_cluster(2).await);
    (1..=2).for_each(|node| own.node_mut(node).kill());
    own.node(2).reconfigure(own.node(1).address(), foreign.node(1).address());
    own.node_mut(2).start();
    own.wait_for_log(2, "not to this node's cluster; correct").await;
    foreign.wait_for_log(1, "it belongs to another cluster of the same name").await;

    own.node_mut(1).start();
    own.ready().await;
    own.upload("counter").await;
    own.create_on("group", "counter", &[1, 2]).await;
}
