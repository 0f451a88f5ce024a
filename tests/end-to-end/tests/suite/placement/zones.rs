//! Tests of node labels, spreading replicas over failure domains, and leader preferences.

use super::{Fixture, has_note, is_settled_at, node, settings, texts, voters};
use quorate_end_to_end::{Settings, plain_http};
use serde_json::json;

#[tokio::test]
async fn replicas_are_spread_across_zones_at_creation_and_move_when_node_labels_change() {
    let mut fixture = Fixture::start(Settings { zones: vec!["a", "b", "c"], ..settings(4) }, 4).await;
    for number in 1..=4 {
        fixture.create(&format!("group-{number}"), "").await;
    }
    // Nodes 1 and 4 share zone a. Without zones, each node would have three replicas.
    fixture
        .wait_for_plan("each zone has every group", |plan| is_settled_at(plan, "replicas", &[2, 4, 4, 2]))
        .await;
    assert_eq!(fixture.history("move").await, json!([]));

    // Now only nodes 2 and 3 share a rack.
    for (id, rack) in [(1, 1), (2, 2), (3, 2), (4, 3)] {
        fixture.run_ok(&format!("node label {id} zone=d rack={rack}")).await;
    }
    fixture.cluster.node_mut(4).terminate();
    fixture.join([4]).await;
    fixture.run_ok("placement set --settle 0s --cooldown 0s").await;
    let plan = fixture
        .wait_for_plan("each rack has every group", |plan| is_settled_at(plan, "replicas", &[4, 2, 2, 4]))
        .await;
    assert_eq!(node(&plan, 4)["labels"], json!({ "zone": "d", "rack": "3" }), "a restart keeps the labels");
    assert_eq!(texts(&fixture.history("move").await, "rule")[..4], ["spread"; 4]);
    let catalog = "group members list quorate/catalog";
    fixture
        .poll_until("the catalog is spread", catalog, |group| matches!(voters(group)[..], [1, _, 4]))
        .await;
    assert_eq!(fixture.json("node label 4 --remove zone").await["labels"]["zone"], "a");
}

#[tokio::test]
async fn placement_preferences_are_best_effort() {
    let mut fixture = Fixture::start(Settings { zones: vec!["a", "a", "b", "c"], ..settings(4) }, 3).await;
    let created = fixture.create("orders", "--spread zone --lead zone=c").await;
    let explain = "placement explain test/orders";
    let explained = fixture.json(explain).await;
    for missing in ["too-few-domains", "no-preferred-node"] {
        assert!(has_note(&created["warnings"], missing), "{created}");
        assert!(has_note(&explained["problems"], missing), "{explained}");
    }
    assert_eq!(fixture.cluster.submit_reply("orders", "add 1").await, "1");

    fixture.run_ok("placement set --settle 0s").await;
    fixture.join([4]).await;
    let explained = fixture.poll_until("zone c leads", explain, |group| group["leader_node"] == 4).await;
    assert!(!has_note(&explained["problems"], "too-few-domains"), "{explained}");
    assert_eq!(fixture.json("group placement test/orders --lead zone=b").await["warnings"], json!([]));
    let explained = fixture.poll_until("zone b leads", explain, |group| group["leader_node"] == 3).await;
    assert_eq!(texts(&explained["history"], "rule").last(), Some(&"leader-preference"));

    fixture.run_ok("group priority test/orders --node 4 --priority 200").await;
    fixture
        .poll_until("the priority wins", explain, |group| {
            group["leader_node"] == 4 && has_note(&group["problems"], "priorities")
        })
        .await;

    // Only one of the nodes runs the driver.
    for address in fixture.cluster.addresses() {
        fixture.run_ok(&format!("{explain} --server {address}")).await;
        let json = "content-type: application/json\r\n";
        let response =
            plain_http::send_request(&address, "POST /quorate.v1.Placement/Plan", json, b"{}").await;
        assert!(response.status == 200 && response.body.contains("driverNode"), "{}", response.body);
    }
}

#[tokio::test]
async fn invalid_input_is_refused_and_unknown_label_only_warns() {
    let fixture = Fixture::start(Settings { initial_nodes: None, ..settings(1) }, 1).await;
    fixture.create("orders", "").await;
    let before = fixture.json("placement set").await;
    assert_eq!(before["mode"], "act", "a new cluster acts");
    for (line, text) in [
        ("placement set --mode advise --moves-max 0", "INVALID_ARGUMENT"),
        ("placement set --dead-after 0s", "INVALID_ARGUMENT"),
        ("placement set --disk-fill-percent 95", "evict"),
        ("placement pause --for 100years", "INVALID_ARGUMENT"),
        ("placement explain test/missing", "GROUP_NOT_FOUND"),
        ("node label 9 zone=a", "NODE_NOT_FOUND"),
        ("node label 1 zone", "zone"),
        ("node label 1 zone=a zone=b", "zone"),
        ("group placement test/orders --lead zone", "zone"),
        ("group placement test/orders --spread zone,zone", "zone"),
    ] {
        fixture.assert_refused(line, text);
    }
    assert_eq!(fixture.json("placement set").await, before);

    let warned = fixture.run_ok("group placement test/orders --spread znoe").await;
    assert!(warned.stderr.contains("warning:") && warned.stderr.contains("znoe"), "{warned:?}");
    assert!(has_note(&fixture.json("placement explain test/orders").await["problems"], "unknown-label"));
}
