//! Tests of repairs: which failures trigger them, their order, and how they are recorded.

use super::{Fixture, has_note, is_settled_at, list, node, numbers, settings, texts};
use quorate_end_to_end::{Proxy, Settings, plain_http, wait};
use serde_json::json;

#[tokio::test]
async fn repair_waits_while_paused_then_fixes_least_replicated_group_first_despite_zone_constraint() {
    let mut fixture = Fixture::start(Settings { zones: vec!["a", "b", "c"], ..settings(4) }, 4).await;
    fixture.create("three-copies", "--nodes 1,2,3 --spread zone --lead zone=c").await;
    fixture.create("two-copies", "--nodes 1,3").await;
    fixture.run_ok("group members add test/two-copies --node 2 --witness").await;
    for group in ["three-copies", "two-copies"] {
        fixture.cluster.submit(group, "add 7").await;
        fixture.cluster.assert_replicas_converge_on(group, &[1, 3]).await;
    }
    fixture.run_ok("placement pause --for 1h").await;
    fixture.run_ok("placement set --dead-after 3s --moves-max 1 --moves-per-node-max 1").await;

    fixture.cluster.node_mut(3).kill();
    let plan = fixture
        .wait_for_plan("a repair is due", |plan| {
            texts(&plan["decisions"], "group").contains(&"test/two-copies")
        })
        .await;
    assert!(has_note(&plan["waits"], "paused") && plan["groups"]["under_replicated"] == 2, "{plan}");
    assert!(fixture.run_ok("node list").await.stdout.contains("placement is paused"));
    assert!(has_note(&fixture.json("placement explain test/three-copies").await["problems"], "dead-member"));
    assert_eq!(fixture.history("move").await, json!([]));

    // The shorter pause replaces the first one, and expires without a command.
    fixture.run_ok("placement pause --for 1s").await;
    fixture
        .wait_for_plan("the groups are repaired", |plan| is_settled_at(plan, "replicas", &[2, 2, 0, 2]))
        .await;
    fixture.wait_for_voters("quorate/catalog", &[1, 2, 4]).await;
    let moves = fixture.history("move").await;
    assert_eq!(texts(&moves, "group"), ["test/two-copies", "test/three-copies"]);
    assert_eq!(texts(&moves, "rule"), ["repair"; 2]);
    let reason = "node 3 is dead; 2 of 3 voters are live";
    assert_eq!(texts(&moves, "reason"), [reason; 2]);
    let explained = fixture.json("placement explain test/three-copies").await;
    assert!(
        ["shared-domain", "no-preferred-node"].iter().all(|name| has_note(&explained["problems"], name)),
        "{explained}"
    );

    let audit = fixture.json("audit list --count 0").await;
    for group in texts(&moves, "group") {
        let is_repair = |change: &&str| [group, "repair", reason].iter().all(|part| change.contains(part));
        assert_eq!(texts(&audit["records"], "change").into_iter().filter(is_repair).count(), 1, "{audit}");
    }
    wait::until("the metrics count the repairs", async || {
        let count = metric_sum(&fixture, "quorate_placement_decisions_total", "rule=\"repair\"").await;
        if count >= 2.0 { Ok(()) } else { Err(count.to_string()) }
    })
    .await;

    fixture.join([3]).await;
    wait::until("the returned node deletes its replaced replicas", async || {
        let replicas = fixture.cluster.status(3).await?.replicas;
        if replicas.iter().all(|replica| replica.group == 0) { Ok(()) } else { Err(format!("{replicas:?}")) }
    })
    .await;
    for group in ["three-copies", "two-copies"] {
        assert_eq!(fixture.cluster.submit_reply(group, "add 1").await, "8");
        fixture.cluster.assert_replicas_converge_on(group, &[1, 4]).await;
    }
}

/// Returns the sum of a metric's series with this label, over all running nodes.
async fn metric_sum(fixture: &Fixture, name: &str, label: &str) -> f64 {
    let mut sum = 0.0;
    for node in fixture.cluster.nodes().iter().filter(|node| node.is_running()) {
        let page = plain_http::send_request(node.address(), "GET /metrics", "", b"").await.body;
        let series = page.lines().filter(|line| line.starts_with(name) && line.contains(label));
        sum += series.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum::<f64>();
    }
    sum
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_way_partition_moves_no_replica() {
    let mut fixture = Fixture::start(settings(5), 3).await;
    fixture.run_ok("group placement quorate/catalog --pin").await;
    let address = fixture.cluster.node(4).address();
    let proxy = Proxy::start(address).await;
    let behind_proxy = format!("listen = {address:?}\nadvertise = {:?}", proxy.address());
    fixture.cluster.node(4).reconfigure(&format!("advertise = {address:?}"), &behind_proxy);
    fixture.join([4, 5]).await;
    fixture.create("partitioned", "--nodes 1,2,4").await;
    fixture.create("control", "--nodes 1,2,5").await;
    fixture.run_ok("placement set --dead-after 4s").await;

    // Node 4 can still connect to the others. Node 5 fails later, so its repair shows that enough time has passed.
    proxy.close();
    fixture.wait_for_plan("node 4 is silent", |plan| node(plan, 4)["health"] == "silent").await;
    fixture.cluster.node_mut(5).kill();
    fixture.wait_for_voters("test/control", &[1, 2, 3]).await;
    let plan = fixture.json("placement plan").await;
    assert!(node(&plan, 4)["health"] == "silent" && list(&plan["moves"]).is_empty(), "{plan}");
    assert_eq!(numbers(&fixture.history("move").await, "from_node"), [5]);
}
