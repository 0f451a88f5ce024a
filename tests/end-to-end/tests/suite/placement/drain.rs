//! Tests of draining a node. A drain is recorded in the catalog, so any placement driver can continue it.

use super::{Fixture, LARGE_DISK, SMALL_DISK, list, node, settings, texts};
use quorate_end_to_end::{BackgroundProcess, Settings, binary};
use serde_json::json;
use std::process::Command;

#[tokio::test]
async fn drain_survives_cli_exit_and_catalog_failover_with_automatic_placement_off() {
    let mut fixture = Fixture::start(Settings { placement_acts: false, ..settings(5) }, 5).await;
    for (name, nodes) in [("quick", "1,2,4"), ("blocked", "4,5")] {
        fixture.create(name, &format!("--nodes {nodes}")).await;
        fixture.cluster.submit(name, "add 7").await;
    }
    fixture.run_ok("placement pause").await;
    fixture.assert_refused("node drain 4", "PLACEMENT_PAUSED");
    fixture.run_ok("node activate 4").await;
    fixture.run_ok("placement resume").await;

    // One group lacks a quorum, so the drain cannot finish before node 5 returns.
    fixture.cluster.node_mut(5).kill();
    // Wake the group with a query. A hibernating leader would not step down, and the driver would start a
    // move that cannot proceed.
    let woken = fixture.cluster.quorate(&["query", "test/blocked", "get", "--timeout", "2s"]);
    assert_ne!(woken.code, 0, "{woken:?}");
    fixture.wait_for_plan("the quorum is lost", |plan| plan["groups"]["without_quorum"] == 1).await;
    assert_eq!(fixture.history("move").await, json!([]), "the first drain was paused, and then canceled");
    let mut command = Command::new(binary());
    command.args(["node", "drain", "4", "--server", fixture.cluster.node(4).address()]);
    let command = BackgroundProcess::spawn(&mut command, fixture.cluster.directory());
    fixture.wait_for_voters("test/quick", &[1, 2, 3]).await;
    let output = command.kill();
    assert_eq!(output.code, -1, "the command was still waiting: {output:?}");

    let driver = fixture.json("placement plan").await["driver_node"].as_u64().expect("a node");
    fixture.cluster.node_mut(driver).kill();
    let plan = fixture.wait_for_plan("another driver runs", |plan| plan["driver_node"] != driver).await;
    assert!(node(&plan, 4)["state"] == "draining" && node(&plan, 4)["replicas"] == 1, "{plan}");
    fixture.join([5]).await;
    fixture
        .wait_for_plan("node 4 is empty", |plan| {
            node(plan, 4)["replicas"] == 0 && list(&plan["moves"]).is_empty()
        })
        .await;
    let history = fixture.json("placement history").await;
    assert_eq!(texts(&history["decisions"], "rule"), ["drain"; 2], "{history}");
    fixture.cluster.node_mut(4).kill();
    for name in ["quick", "blocked"] {
        assert_eq!(fixture.cluster.submit_reply(name, "add 1").await, "8");
    }
}

#[tokio::test]
async fn full_disks_accept_new_groups_but_block_drain() {
    let configuration = format!("[placement]\n{SMALL_DISK}\n");
    let fixture = Fixture::start(Settings { configuration, initial_nodes: Some(1), ..settings(2) }, 2).await;
    fixture.cluster.upload("kv").await;
    fixture.run_ok("group create test/data --plugin test/kv@1 --nodes 2").await;
    fixture.cluster.submit("data", &format!("put key {}", "x".repeat(300_000))).await;
    fixture
        .wait_for_plan("the size is known", |plan| node(plan, 2)["state_bytes"].as_u64() > Some(300_000))
        .await;
    fixture.create("new", "--nodes 1").await;

    let refused = fixture.run("node drain 2 --wait 1h");
    for text in ["NOT_ENOUGH_NODES", "test/data", "over 80% full", "--disk-fill-percent"] {
        assert!(refused.code == 1 && refused.stderr.contains(text), "{text}: {refused:?}");
    }
    fixture.cluster.node(1).reconfigure(SMALL_DISK, LARGE_DISK);
    fixture.run_ok("node reload 1").await;
    fixture.wait_for_voters("test/data", &[1]).await;
}
