//! Tests of nodes whose addresses change. A node is identified by its ID and data directory, so the others
//! find it at any address.

use quorate_end_to_end::{Cluster, wait};
use serde_json::Value;

/// Starts three nodes with a counter group whose value is 1.
async fn cluster_with_counter() -> Cluster {
    let cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("count", "counter").await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, "1");
    cluster
}

/// Waits until every running node lists all nodes at their current addresses, and asserts that the next
/// increment returns `expected`.
async fn assert_reconnected(cluster: &Cluster, expected: &str) {
    cluster.ready().await;
    wait::until("every node knows all current addresses", || async {
        for node in cluster.nodes().iter().filter(|node| node.is_running()) {
            let listed =
                quorate_end_to_end::quorate(node.address(), &["node", "list", "--output", "json"], "");
            if listed.code != 0 {
                return Err(format!("{listed:?}"));
            }
            let listed = listed.json();
            let addresses: Vec<&str> =
                listed["nodes"].as_array().into_iter().flatten().filter_map(address).collect();
            if addresses != cluster.addresses() {
                return Err(format!("node {} knows {addresses:?}", node.id()));
            }
        }
        Ok(())
    })
    .await;
    assert_eq!(cluster.submit_reply("count", "add 1").await, expected);
}

fn address(node: &Value) -> Option<&str> {
    node["address"].as_str()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_with_new_address_is_found_without_reconfiguring_other_nodes() {
    let mut cluster = cluster_with_counter().await;
    for (node, slot, expected) in [(3, 4, "2"), (1, 5, "3")] {
        assert!(cluster.node_mut(node).terminate().success());
        cluster.move_node(node, slot);
        cluster.node_mut(node).start();
        assert_reconnected(&cluster, expected).await;
        cluster.assert_replicas_converge("count").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_node_finds_peers_that_moved_while_down() {
    let mut cluster = cluster_with_counter().await;
    cluster.node_mut(3).kill();
    for (node, slot) in [(1, 4), (2, 5)] {
        cluster.node_mut(node).kill();
        cluster.move_node(node, slot);
    }
    // Node 3 knows only the others' old addresses, but they find it at its unchanged address.
    for node in [3, 1, 2] {
        cluster.node_mut(node).start();
    }
    assert_reconnected(&cluster, "2").await;
    cluster.assert_replicas_converge("count").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cluster_reconnects_after_all_addresses_change_if_one_node_has_updated_config() {
    let mut cluster = cluster_with_counter().await;
    let before = cluster.addresses();
    for node in 1..=3 {
        cluster.node_mut(node).kill();
        cluster.move_node(node, node + 3);
    }
    for (old, new) in before.iter().zip(cluster.addresses()).skip(1) {
        cluster.node(1).reconfigure(old, &new);
    }
    for node in 1..=3 {
        cluster.node_mut(node).start();
    }
    assert_reconnected(&cluster, "2").await;
    cluster.assert_replicas_converge("count").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_that_swap_addresses_keep_their_identities() {
    let mut cluster = cluster_with_counter().await;
    for node in 1..=3 {
        cluster.node_mut(node).kill();
        cluster.move_node(node, node % 3 + 1);
    }
    (1..=3).for_each(|node| cluster.node_mut(node).start());
    assert_reconnected(&cluster, "2").await;
    cluster.assert_replicas_converge("count").await;
}
