//! Tests that published plugins outlive the nodes that received their upload.

use crate::api::retained_events::json;
use quorate_end_to_end::{Cluster, Settings};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_node_fetches_unused_plugins() {
    let mut cluster =
        Cluster::start_with(Settings { nodes: 2, initial_nodes: Some(1), ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.node_mut(2).start();
    cluster.wait_for_log(2, "plugin fetched").await;
    for line in ["node wait 2", "node drain 1"] {
        json(&cluster, line);
    }
    cluster.node_mut(1).kill();
    json(&cluster, "group create test/count --plugin test/counter@1 --nodes 2");
}
