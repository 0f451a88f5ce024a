//! Tests of idempotency keys through the command line, HTTP and the Rust client.

use crate::api::retained_events::{assert_fails, cluster, crash, handle, json, run};
use futures::future::try_join_all;
use quorate_end_to_end::{Cluster, Output, plain_http, wait};
use quorate_proto::reason;
use serde_json::Value;

fn submit(cluster: &Cluster, plugin: &str, key: &str, command: &str) -> Output {
    let group = format!("test/{plugin}");
    cluster.quorate(&["submit", &group, command, "--idempotency-key", key, "--output=json", "--timeout=1min"])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_returns_first_outcome_after_all_nodes_crash() {
    // The plugin, a command that is also its own key, and the exit code. Each rejected command would succeed later.
    const COMMANDS: [(&str, &str, i32); 6] = [
        ("counter", "subtract 1", 3),
        ("counter", "add 5", 0),
        ("counter", "trap", 5),
        ("kv", "cas k old new", 3),
        ("kv", "create k old", 0),
        ("kv", "allocate n 1", 0),
    ];
    let submit_all = |cluster: &Cluster| {
        COMMANDS.map(|(plugin, command, code)| {
            let output = submit(cluster, plugin, command, command);
            assert_eq!(output.code, code, "{command}: {output:?}");
            output.stdout.parse::<Value>().expect("JSON")
        })
    };
    let mut cluster = cluster(3).await;
    let originals = submit_all(&cluster);
    json(&cluster, "group snapshot test/counter");
    crash(&mut cluster).await;
    for (original, repeat) in originals.iter().zip(submit_all(&cluster)) {
        assert_eq!(repeat["repeated"], true);
        for field in ["outcome", "reply", "rejection", "trap", "index", "ordinal", "time_ms"] {
            assert_eq!(repeat[field], original[field], "{original}");
        }
    }
    assert_fails(&submit(&cluster, "counter", "add 5", "add 6"), reason::IDEMPOTENCY_KEY_REUSED);
    assert_fails(&submit(&cluster, "kv", "create k old", "delete k"), reason::IDEMPOTENCY_KEY_REUSED);
    for (plugin, query, state) in [("counter", "get", "5"), ("kv", "get k", "old")] {
        assert_eq!(cluster.query_reply(plugin, query).await, state);
        cluster.assert_replicas_converge(plugin).await;
        let described = run(&cluster, &format!("group describe test/{plugin}")).stdout;
        assert!(described.contains("keys    3 idempotency keys"), "{described}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idempotency_key_deduplicates_across_clients_but_not_across_group_recreation() {
    let cluster = cluster(1).await;
    let group = handle(&cluster, "counter");
    let results =
        try_join_all((0..20).map(|_| group.submit_with_key("order-1", "add 1"))).await.expect("applied");
    assert!(results.iter().all(|result| result.position == results[0].position), "{results:?}");
    let (route, header) = ("POST /v1/groups/test/counter/commands", "Idempotency-Key: order-1\r\n");
    let response = plain_http::send_request(cluster.node(1).address(), route, header, b"add 1").await;
    assert_eq!((response.status, &*response.body), (200, "1"));

    json(&cluster, "group delete test/counter");
    cluster.create("counter", "counter").await;
    assert_eq!(submit(&cluster, "counter", "order-1", "add 7").json()["reply"], "7");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_table_refuses_new_keys_until_old_ones_expire() {
    let cluster = cluster(1).await;
    json(&cluster, "group set test/counter --limit idempotency_keys_max=1");
    let add = |key| submit(&cluster, "counter", key, "add 1");
    assert_eq!(add("first").json()["reply"], "1");
    assert_fails(&add("second"), reason::IDEMPOTENCY_KEYS_FULL);
    assert_eq!(add("first").json()["reply"], "1");

    json(&cluster, "group set test/kv --limit idempotency_keys_max=1 --limit idempotency_retention_ms=1000");
    let allocate = |key| submit(&cluster, "kv", key, "allocate n 1");
    let time_ms = |output: Output| output.json()["time_ms"].as_u64().expect("a time");
    let first_ms = time_ms(allocate("first"));
    let second_ms = wait::until("the first key expires", async || match allocate("second") {
        output if output.stderr.contains(reason::IDEMPOTENCY_KEYS_FULL) => Err(output.stderr),
        output => Ok(time_ms(output)),
    })
    .await;
    assert!(second_ms >= first_ms + 1_000, "the key was evicted early");
    assert_eq!(cluster.query_reply("kv", "sequence n").await, "2");
}
