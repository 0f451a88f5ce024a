//! Tests of how sharded groups interact with changed limits, quotas, replica counts and other group settings.

use super::*;
use quorate_client::{Consistency, Outcome};

fn ranges(cluster: &Cluster, group: &str) -> Vec<Value> {
    serde_json::from_value(json(cluster, &format!("group ranges test/{group}"))["ranges"].take())
        .expect("a list")
}

async fn cluster_with_active_driver(nodes: u64) -> Cluster {
    let cluster = Cluster::start_with(Settings { nodes, placement_acts: true, ..Settings::default() }).await;
    cluster.upload("kv").await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn group_whose_state_exceeds_lowered_limits_can_still_be_split_and_forked() {
    let cluster = cluster(1).await;
    json(&cluster, "tenant create test");
    create_kv(&cluster, "large", "--ordered");
    pad(&cluster, "large", &["x"]).await;
    json(&cluster, "group set test/large --limit value_bytes_max=1000");
    json(&cluster, "group fork test/large test/copy");
    json(&cluster, "tenant quota test --limit fuel_per_command=100000");
    json(&cluster, "group split test/large --at m");
    for group in ["large", "copy"] {
        let answer =
            handle(&cluster, group).for_key("x-pad").query("get x-pad", Consistency::Linearizable).await;
        assert_eq!(answer.expect("answered").outcome, Outcome::Reply("x".repeat(5_000).into()), "{group}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lowered_timer_limit_prevents_neither_a_split_nor_a_merge() {
    let cluster = cluster(1).await;
    create_kv(&cluster, "timed", "--ordered");
    for key in ["a", "x"] {
        let group = handle(&cluster, "timed").for_key(key);
        let put = group.submit(format!("put-expiring {key} 1 86400000")).await;
        assert_eq!(put.expect("applied").outcome, Outcome::Reply("ok".into()));
    }
    json(&cluster, "group set test/timed --limit timers_max=0");
    json(&cluster, "group split test/timed --at m");
    json(&cluster, "group merge test/timed --at m");
    for key in ["a", "x"] {
        let group = handle(&cluster, "timed").for_key(key);
        let answer = group.query(format!("get {key}"), Consistency::Linearizable).await;
        assert_eq!(answer.expect("answered").outcome, Outcome::Reply("1".into()));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_command_changes_replica_count_of_all_ranges() {
    let cluster = cluster_with_active_driver(3).await;
    create_kv(&cluster, "grown", "--ordered --split-at m --replicas 1");
    for replicas in [3, 2] {
        json(&cluster, &format!("group placement test/grown --replicas {replicas}"));
        wait::until(&format!("each range has {replicas} replicas"), async || {
            let all = ranges(&cluster, "grown");
            let has_replica_count =
                |range: &Value| range["nodes"].as_array().is_some_and(|nodes| nodes.len() == replicas);
            if all.iter().all(has_replica_count) { Ok(()) } else { Err(format!("{all:?}")) }
        })
        .await;
    }
    assert_fails(&run(&cluster, "group placement test/grown --replicas 0"), "at least one voter");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_range_inherits_settings_and_stays_pinned_to_the_same_nodes() {
    let mut cluster = cluster(4).await;
    create_kv(&cluster, "heir", "--nodes 1,2");
    for step in
        ["members add test/heir --node 3 --learner", "shard test/heir", "poison test/heir --freeze-after 7"]
    {
        json(&cluster, &format!("group {step}"));
    }
    json(&cluster, "group priority test/heir --node 2 --priority 200");
    json(&cluster, "group split test/heir --at m");
    let new = text(&range_of(&cluster, "heir", "x")["name"]).to_owned();
    wait::until("the new range has the settings", async || {
        let described = json(&cluster, &format!("group describe {new}"));
        let has = |part: &str| described.to_string().contains(part);
        let has_inherited = described["leader_node"] == 2
            && has("\"learner\"")
            && has("\"freeze_after_traps\":7")
            && has(":200");
        if has_inherited { Ok(()) } else { Err(described.to_string()) }
    })
    .await;

    cluster.node_mut(1).kill();
    wait::until("the split is refused", async || {
        let is_down = json(&cluster, "node list")["nodes"][0]["reachable"] == false;
        let output = is_down
            .then(|| run(&cluster, "group split test/heir --at t --no-wait"))
            .ok_or("node 1 is reachable")?;
        assert_ne!(output.code, 0, "{output:?}");
        if output.stderr.contains("pinned") { Ok(()) } else { Err(output.stderr) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_are_throttled_when_range_reaches_twice_its_split_threshold() {
    const SPLIT_BYTES: usize = 2 << 20;
    const VALUE_BYTES: usize = 80_000;
    let cluster = cluster_with_active_driver(1).await;
    json(&cluster, "tenant create test");
    // The quota blocks the split, so the range is certain to reach the limit.
    json(&cluster, "tenant quota test --groups 1");
    create_kv(&cluster, "flood", &format!("--ordered --split-size {SPLIT_BYTES}B"));
    let value = "x".repeat(VALUE_BYTES);
    for count in 0..4 * SPLIT_BYTES / VALUE_BYTES {
        let response =
            post(&cluster, 1, "test/flood/commands", "", &format!("put key-{count} {value}")).await;
        if response.status != 200 {
            assert_refused(&response, 429, reason::OVERLOADED);
            assert!(
                response.body.contains("throttled") && count >= 2 * SPLIT_BYTES / VALUE_BYTES,
                "{count}: {response:?}"
            );
            return;
        }
    }
    panic!("the range has reached four times its threshold");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn typed_http_request_keeps_idempotency_key_across_merge() {
    let cluster = cluster(1).await;
    cluster.upload("probe-rust").await;
    json(&cluster, "group create test/typed --plugin test/probe-rust@1 --ordered --split-at m");
    let send = async |number: u32| {
        let body = format!(r#"{{"method":"remove","args":{{"route":"a","name":"n","number":{number}}}}}"#);
        post(&cluster, 1, "test/typed/commands", "idempotency-key: once\r\n", &body).await
    };
    assert_eq!(send(1).await.status, 200);
    json(&cluster, "group merge test/typed --at m");
    assert_eq!(send(1).await.header("quorate-repeated"), Some("true"));
    assert_refused(&send(2).await, 409, reason::IDEMPOTENCY_KEY_REUSED);

    create_kv(&cluster, "raw", "--replicas 1");
    for (path, command, status) in [("", "put a 1", 200), ("?key=a", "put a 2", 409)] {
        let response =
            post(&cluster, 1, &format!("test/raw/commands{path}"), "idempotency-key: k\r\n", command).await;
        assert_eq!(response.status, status, "{response:?}");
    }
    let range = text(&range_of(&cluster, "typed", "a")["name"]).to_owned();
    assert_fails(&run(&cluster, &format!("consumer delete {range} billing")), "all ranges");
}
