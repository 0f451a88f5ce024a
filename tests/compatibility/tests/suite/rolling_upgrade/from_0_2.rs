//! Upgrades from 0.2.0, which skip releases.

use super::{NODES, TIMEOUT, Upgrade};
use crate::data::Release;
use quorate_client::{ClientConfig, FollowItem, Outcome};
use quorate_end_to_end::{binary, component};
use serde_json::json;
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `cargo xtask test --released`"]
async fn a_cluster_is_upgraded_rolled_back_and_finalized_under_load() {
    super::procedure::run_procedure(Release::V0_2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `cargo xtask test --released`"]
async fn event_retention_and_idempotency_keys_are_refused_until_the_upgrade_is_finalized() {
    const RETAIN: &str = "group keep-events test/orders --for 1h";
    const KEYED: [&str; 6] =
        ["submit", "test/orders", "add 1", "--idempotency-key=order-1", "--output=json", "--timeout=2min"];
    let Some(previous) = Release::V0_2.built_file("quorate") else { return };
    let mut upgrade = Upgrade::start(&previous).await;
    upgrade.cluster.create("orders", "counter").await;
    let client = upgrade.cluster.client(ClientConfig { deadline: TIMEOUT, ..ClientConfig::default() });
    let orders = client.unwrap().group("test/orders");
    let mut follow = orders.follow("get", ["changed"]).await.unwrap();
    let mut value = 0;
    // Whichever release serves the follower, it must arrive at each new value.
    let mut add_and_follow = async || {
        value += 1;
        let expected = Outcome::Reply(value.to_string().into());
        assert_eq!(orders.submit("add 1").await.unwrap().outcome, expected);
        loop {
            match timeout(TIMEOUT, follow.next()).await.unwrap().unwrap().unwrap() {
                FollowItem::Snapshot(answer) if answer.outcome == expected => break,
                FollowItem::Event(event) => break assert_eq!(Outcome::Reply(event.payload), expected),
                _ => {}
            }
        }
    };

    upgrade.assert_refused("watch test/orders --from-oldest --for 5s", "NOT_FINALIZED");
    for upgraded in [None, Some(1), Some(2), Some(3)] {
        if let Some(node) = upgraded {
            upgrade.restart_with(node, &binary()).await;
        }
        for address in upgrade.cluster.addresses() {
            upgrade.assert_refused(&format!("{RETAIN} --server {address}"), "NOT_FINALIZED");
            let output = upgrade.cluster.quorate(&[&KEYED[..], &["--server", &address]].concat());
            assert!(output.code == 1 && output.stderr.contains("NOT_FINALIZED"), "{output:?}");
        }
        add_and_follow().await;
    }
    upgrade.assert_refused(
        "group create test/new --plugin test/kv@1 --limit event_retention_ms=1000",
        "NOT_FINALIZED",
    );
    upgrade.assert_refused("consumer create test/orders billing", "NOT_FINALIZED");

    upgrade.run("cluster finalize --timeout 2min");
    upgrade.run(RETAIN);
    upgrade.run("consumer create test/orders billing --timeout 2min");
    add_and_follow().await;
    for _ in 0..2 {
        assert_eq!(upgrade.cluster.quorate(&KEYED).json()["reply"], "6");
    }
    for payload in ["5", "6"] {
        let event = upgrade.json("watch test/orders --consumer billing --ack --count 1 --for 2min");
        assert_eq!(event["payload"], payload);
    }
    upgrade.wait_for_client_progress().await;
    upgrade.cluster.assert_replicas_converge("orders").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by `cargo xtask test --released`"]
async fn plugins_can_use_new_interfaces_once_the_cluster_is_finalized() {
    let Some(previous) = Release::V0_2.built_file("quorate") else { return };
    let mut upgrade = Upgrade::start(&previous).await;
    let token = upgrade.cluster.directory().join("ada.token").display().to_string();
    upgrade.run(&format!("token create ada --role admin --out {token}"));
    let as_ada = format!("--token-file {token} --timeout 2min");
    for node in NODES {
        upgrade.restart_with(node, &binary()).await;
    }
    let upload = format!("plugin upload test/config@1 {} {as_ada}", component("config").display());
    upgrade.assert_refused(&upload, "NOT_FINALIZED");
    let sharding = ["create test/wide --plugin test/counter@1 --hashed 2", "shard test/kv", "ranges test/kv"];
    for command in sharding.iter().chain(&["delete test/kv:2"]) {
        upgrade.assert_refused(&format!("group {command}"), "NOT_FINALIZED");
    }
    let resharding = format!("plugin upload test/ledger@1 {} {as_ada}", component("ledger-memory").display());
    upgrade.assert_refused(&resharding, "NOT_FINALIZED");

    upgrade.run("cluster finalize --timeout 2min");
    upgrade.run(&resharding);
    upgrade.run(&upload);
    // The client of `test/kv` continues in the session that it opened on the previous release.
    sharding.iter().for_each(|command| upgrade.run(&format!("group {command} --timeout 2min")));
    upgrade.assert_refused("group split test/kv --at m --timeout 2min", "RESHARDING_REFUSED");
    upgrade.cluster.create("config", "config").await;
    let publish = json!({ "publish": { "config": { "data_id": "app" } } });
    upgrade.run(&format!("submit test/config {publish}\ncontent {as_ada}"));
    let history =
        upgrade.cluster.query_reply("config", r#"{"past":{"config":{"data_id":"app"},"limit":1}}"#).await;
    assert!(history.contains(r#""author":{"name":"ada","role":"admin"}"#), "{history}");
    upgrade.wait_for_client_progress().await;
    upgrade.cluster.assert_replicas_converge("config").await;
}
