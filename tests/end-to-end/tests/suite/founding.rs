//! Tests of nodes that bootstrap a cluster together, join a cluster, or refuse a foreign cluster.

use quorate_end_to_end::{Cluster, Settings, plain_http, quorate, wait};
use serde_json::Value;
use std::{fs, io::Write};

/// Returns the JSON output of `node list`, as served by `node`.
fn listed(cluster: &Cluster, node: u64) -> Result<Value, String> {
    let output = quorate(cluster.node(node).address(), &["node", "list", "--output", "json"], "");
    if output.code == 0 { Ok(output.json()) } else { Err(format!("{output:?}")) }
}

/// Waits until `node` reports that the cluster has not bootstrapped because it is waiting for the node
/// `missing`.
async fn waits_for(cluster: &Cluster, node: u64, missing: u64) {
    wait::until(&format!("node {node} waits for node {missing}"), || async {
        let list = listed(cluster, node)?;
        let failure = &list["nodes"][0]["failure"];
        let message = failure["message"].as_str().unwrap_or_default();
        let is_it = failure["reason"] == "NOT_FOUNDED" && message.contains(cluster.node(missing).address());
        if is_it { Ok(()) } else { Err(list.to_string()) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_found_a_cluster_in_whatever_order_they_start() {
    for order in [[1, 2, 3], [1, 3, 2], [2, 1, 3], [2, 3, 1], [3, 1, 2], [3, 2, 1]] {
        let mut cluster = Cluster::prepare(&Settings::default());
        order.iter().for_each(|node| cluster.node_mut(*node).start());
        cluster.ready().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_cluster_is_founded_before_all_are_there_and_each_node_says_for_whom_it_waits() {
    let mut cluster = Cluster::prepare(&Settings::default());
    cluster.node_mut(3).start();
    cluster.node_mut(1).start();
    for node in [1, 3] {
        waits_for(&cluster, node, 2).await;
    }
    wait::until("listing groups reports that the cluster has not bootstrapped", async || {
        let refused = quorate(cluster.node(1).address(), &["group", "list", "--timeout", "1s"], "");
        assert_eq!(refused.code, 1, "{refused:?}");
        if refused.stderr.contains("NOT_FOUNDED") { Ok(()) } else { Err(format!("{refused:?}")) }
    })
    .await;
    let probed = async |probe: &str| plain_http::send_request(cluster.node(1).address(), probe, "", b"").await.status;
    assert_eq!((probed("GET /healthz").await, probed("GET /readyz").await), (200, 503));

    cluster.node_mut(3).kill();
    cluster.node_mut(2).start();
    waits_for(&cluster, 2, 3).await;
    cluster.node_mut(3).start();
    cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_of_one_grows_to_three_that_all_vote() {
    let settings = Settings { nodes: 3, initial_nodes: Some(1), ..Settings::default() };
    let mut cluster = Cluster::start_with(settings).await;
    cluster.upload("counter").await;
    cluster.create("alone", "counter").await;
    assert_eq!(cluster.submit_reply("alone", "add 1").await, "1");
    assert!(cluster.node_mut(1).terminate().success());
    let addresses = cluster.addresses();
    for node in cluster.nodes() {
        let mut file = fs::File::options().append(true).open(node.config_file()).expect("the configuration opens");
        for (id, address) in (1..).zip(&addresses).skip(1) {
            write!(file, "\n[[nodes]]\nid = {id}\naddress = {address:?}\n").expect("the configuration is writable");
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
async fn nodes_of_two_clusters_of_one_name_keep_apart_and_both_say_so() {
    let one = |nodes| Cluster::start_with(Settings { nodes, ..Settings::default() });
    let (there, mut here) = (one(1).await, one(2).await);
    (1..=2).for_each(|node| here.node_mut(node).kill());
    here.node(2).reconfigure(here.node(1).address(), there.node(1).address());
    here.node_mut(2).start();
    here.wait_for_log(2, "not to this node's cluster; correct").await;
    there.wait_for_log(1, "it belongs to another cluster of the same name").await;

    here.node_mut(1).start();
    here.ready().await;
    here.upload("counter").await;
    here.create_on("group", "counter", &[1, 2]).await;
}
