//! Tests of permanently removed nodes, and of machines that rejoin under a new node ID.

use quorate_end_to_end::{Cluster, Output, Settings, quorate, wait};
use std::fs;

fn node_command(cluster: &Cluster, arguments: &[&str]) -> Output {
    cluster.quorate(&[&["node"], arguments].concat())
}

/// Waits until the node itself reports that it was removed.
async fn wait_until_removed(cluster: &Cluster, id: u64) {
    wait::until("the node learns that it was removed", || async {
        let listed = quorate(cluster.node(id).address(), &["node", "list"], "");
        if listed.stdout.contains("NODE_REMOVED") { Ok(()) } else { Err(format!("{listed:?}")) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_node_can_rejoin_only_under_new_id() {
    let mut cluster =
        Cluster::start_with(Settings { nodes: 4, initial_nodes: Some(3), ..Settings::default() }).await;
    cluster.node_mut(4).start();
    cluster.ready().await;
    cluster.upload("counter").await;
    cluster.create_on("group", "counter", &[2, 3, 4]).await;

    for (id, blocking_group) in [("1", "quorate/catalog"), ("4", "test/group")] {
        let refused = node_command(&cluster, &["remove", id]);
        let text = &refused.stderr;
        assert!(
            refused.code == 1 && text.contains("NODE_IN_USE") && text.contains(blocking_group),
            "{refused:?}"
        );
        assert!(text.contains(&format!("quorate node drain {id}")), "{refused:?}");
    }
    let drained = node_command(&cluster, &["drain", "4"]);
    assert_eq!(drained.code, 0, "{drained:?}");
    for _ in 0..2 {
        let removed = node_command(&cluster, &["remove", "4"]);
        assert_eq!(removed.code, 0, "{removed:?}");
    }
    wait_until_removed(&cluster, 4).await;

    cluster.node_mut(4).kill();
    wait::until("the removed node is not reported as missing", || async {
        let status = quorate(cluster.node(1).address(), &["node", "status"], "");
        if status.code == 0 { Ok(()) } else { Err(format!("{status:?}")) }
    })
    .await;

    // The node cannot rejoin with an empty disk either.
    fs::remove_dir_all(cluster.node(4).data_directory()).expect("the data directory exists");
    cluster.node_mut(4).start();
    wait_until_removed(&cluster, 4).await;

    // Rejoin at the same address, as node 5.
    cluster.node_mut(4).kill();
    fs::remove_dir_all(cluster.node(4).data_directory()).expect("the data directory exists");
    cluster.node(4).reconfigure("node = 4\n", "node = 5\n");
    cluster.node_mut(4).start();
    cluster.ready().await;
    let set = ["group", "members", "set", "test/group", "--voters", "2,3,5", "--timeout", "60s"];
    let moved = cluster.quorate(&set);
    assert_eq!(moved.code, 0, "{moved:?}");
    assert_eq!(cluster.submit_reply("group", "add 1").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_created_on_joined_node_have_three_replicas() {
    let mut cluster =
        Cluster::start_with(Settings { nodes: 3, initial_nodes: Some(1), ..Settings::default() }).await;
    (2..=3).for_each(|id| cluster.node_mut(id).start());
    cluster.ready().await;
    cluster.upload("counter").await;
    let create = |cluster: &Cluster, name: &str| {
        let arguments = ["group", "create", name, "--plugin", "test/counter@1"];
        quorate(cluster.node(3).address(), &arguments, "")
    };
    let created = create(&cluster, "test/group");
    assert!(created.stdout.contains("on nodes "), "{created:?}");
    assert_eq!(
        created.stdout.matches(',').count(),
        3,
        "expected three nodes, plus one comma in the sentence: {created:?}"
    );

    cluster.node_mut(2).kill();
    let clients = cluster.node_clients();
    let (_, client) = clients.iter().find(|(node, _)| *node == 3).expect("node 3 has a client");
    wait::until("node 3 reports node 2 as unreachable", async || {
        let nodes = client.list_nodes().await.map_err(|error| error.message)?.nodes;
        let is_unreachable = nodes.iter().any(|node| node.id == 2 && !node.reachable);
        if is_unreachable { Ok(()) } else { Err(format!("{nodes:?}")) }
    })
    .await;
    let refused = create(&cluster, "test/other");
    let (code, text) = (refused.code, &refused.stderr);
    assert!(code == 1 && text.contains("node 2 cannot be reached"), "{refused:?}");
    let command = "quorate group create test/other --plugin test/counter@1 --replicas 2";
    assert!(text.contains(command), "{refused:?}");
}
