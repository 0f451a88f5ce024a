//! Tests of balancing, and of how restarts and disk limits restrict it.

use super::{
    Fixture, LARGE_DISK, SMALL_DISK, has_note, is_idle, is_settled_at, node, numbers, settings, texts,
};
use quorate_end_to_end::Settings;
use serde_json::json;

#[tokio::test]
async fn restarts_move_only_leaders_and_balancing_uses_fewest_moves() {
    let mut fixture = Fixture::start(settings(4), 3).await;
    fixture.create("pinned", "--nodes 1,2,3").await;
    for number in 1..12 {
        fixture.create(&format!("free-{number}"), "").await;
    }
    // The empty node is a target for any move that the restarts might cause.
    fixture.join([4]).await;
    for id in [1, 2] {
        assert!(fixture.cluster.node_mut(id).terminate().success());
        fixture.join([id]).await;
        fixture.run_ok(&format!("node wait {id}")).await;
    }
    fixture.cluster.node_mut(3).kill();
    fixture.wait_for_plan("the outage is noticed", |plan| node(plan, 3)["health"] == "silent").await;
    fixture.join([3]).await;
    let plan = fixture
        .wait_for_plan("the leaders are balanced", |plan| is_settled_at(plan, "leaders", &[4, 4, 4, 0]))
        .await;
    assert!(has_note(&plan["waits"], "unsettled-nodes"), "{plan}");
    assert_eq!(fixture.history("move").await, json!([]));

    fixture.run_ok("placement set --settle 0s").await;
    fixture
        .wait_for_plan("replicas and leaders are balanced", |plan| {
            is_settled_at(plan, "replicas", &[9; 4]) && is_settled_at(plan, "leaders", &[3; 4])
        })
        .await;
    let moves = fixture.history("move").await;
    assert_eq!(numbers(&moves, "to_node"), [4; 9], "{moves}");
    assert_eq!(texts(&moves, "rule"), ["balance-replicas"; 9]);
    assert!(!texts(&moves, "group").contains(&"test/pinned"), "{moves}");

    let chosen = fixture.cluster.leader("pinned").await % 3 + 1;
    fixture.cluster.transfer_leadership("pinned", chosen).await;
    let explain = "placement explain test/pinned";
    fixture
        .poll_until("the manual transfer is respected", explain, |group| {
            has_note(&group["problems"], "held-leader")
        })
        .await;
}

#[tokio::test]
async fn replicas_leave_full_disk_and_return_when_space_is_free() {
    let configuration = format!("[placement]\n{LARGE_DISK}\n");
    let fixture = Fixture::start(Settings { configuration, ..settings(3) }, 3).await;
    fixture.cluster.upload("kv").await;
    let value = "x".repeat(70_000);
    for name in ["a", "b", "c"] {
        fixture.run_ok(&format!("group create test/{name} --plugin test/kv@1 --replicas 2")).await;
        fixture.cluster.submit(name, &format!("put key {value}")).await;
    }
    fixture.run_ok("placement set --settle 0s --cooldown 0s").await;

    fixture.cluster.node(3).reconfigure(LARGE_DISK, SMALL_DISK);
    fixture.run_ok("node reload 3").await;
    fixture.wait_for_plan("node 3 is empty", |plan| is_settled_at(plan, "replicas", &[3, 3, 0])).await;
    assert_eq!(texts(&fixture.history("move").await, "rule"), ["disk"; 2]);
    let explained = fixture.json("placement explain test/a").await;
    assert_eq!(explained["nodes"][2]["obstacle"]["name"], "no-room", "{explained}");
    fixture.create("new", "--replicas 2").await;
    let plan = fixture.wait_for_plan("the driver is idle", is_idle).await;
    assert!(has_note(&plan["waits"], "full-disks") && node(&plan, 3)["replicas"] == 0, "{plan}");

    fixture.cluster.node(3).reconfigure(SMALL_DISK, LARGE_DISK);
    fixture.run_ok("node reload 3").await;
    fixture.wait_for_plan("node 3 has its share", |plan| is_settled_at(plan, "replicas", &[3, 3, 2])).await;
    for name in ["a", "b", "c"] {
        assert!(fixture.cluster.query_reply(name, "get key").await == value, "{name} lost its value");
    }
}
