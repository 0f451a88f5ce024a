//! Tests of `quorate group set`, `quorate plugin remove`, `quorate node wait` and `quorate cluster version`
//! on a new cluster.

use quorate_end_to_end::{Cluster, Output, Settings, component, plain_http, wait};
use quorate_proto::v1::{ReplicaState, outcome};
use serde_json::{Value, json};
use std::fs;

fn run(cluster: &Cluster, command: &str) -> Output {
    cluster.quorate(&command.split(' ').collect::<Vec<_>>())
}

fn run_json(cluster: &Cluster, command: &str) -> Value {
    run(cluster, &format!("{command} --output json")).json()
}

#[track_caller]
fn assert_refused(cluster: &Cluster, command: &str, text: &str) {
    let output = run(cluster, command);
    assert!(output.code != 0 && output.stderr.contains(text), "{command}: {output:?}");
}

async fn traps(cluster: &Cluster, command: &str) -> bool {
    matches!(
        cluster.submit("group", command).await.outcome.expect("an outcome").result,
        Some(outcome::Result::Trapped(_))
    )
}

async fn executions(cluster: &Cluster) -> Vec<u32> {
    cluster.assert_replicas_converge("group").await;
    let mut executions = Vec::new();
    for node in 1..=3 {
        executions.push(cluster.replica(node, "group").await.expect("a replica").execution);
    }
    executions
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn settings_change_on_all_replicas_and_survive_crashes() {
    let mut cluster = Cluster::start().await;
    cluster.upload("faulty").await;
    cluster.create("group", "faulty").await;
    cluster.submit("group", "set kept").await;
    assert_eq!(executions(&cluster).await, [2, 2, 2], "a new cluster starts groups on the newest version");

    // Node 3 misses both changes, and must replay each command under the settings that were in effect at its
    // index.
    cluster.node_mut(3).kill();
    assert!(!traps(&cluster, "huge-reply 2000").await);
    let set = run_json(&cluster, "group set test/group --execution 1 --limit reply_bytes_max=1024");
    assert_eq!(
        set["groups"][0]["reconfiguration"]["settings"],
        json!({ "execution": 1, "reply_bytes_max": 1024 })
    );
    assert!(traps(&cluster, "huge-reply 2000").await);
    assert!(traps(&cluster, "recurse").await);
    cluster.node_mut(3).start();
    assert_eq!(run(&cluster, "node wait 3").code, 0);
    assert_eq!(executions(&cluster).await, [1, 1, 1]);

    assert_eq!(run(&cluster, "group set --all --execution 2").stdout.trim(), "test/group: set execution=2");
    assert!(traps(&cluster, "recurse").await);
    for node in 1..=3 {
        cluster.node_mut(node).kill();
    }
    for node in 1..=3 {
        cluster.node_mut(node).start();
    }
    cluster.ready().await;
    assert!(traps(&cluster, "huge-reply 2000").await, "the limit stays");
    assert_eq!(executions(&cluster).await, [2, 2, 2]);
    assert_eq!(cluster.query_reply("group", "get").await, "kept");
    assert!(run(&cluster, "group set --all --execution 2").stdout.contains("already has these settings"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_settings_are_refused_and_change_nothing() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("faulty").await;
    cluster.create("group", "faulty").await;
    cluster.submit("group", "set kept").await;
    let settings = || {
        let group = run_json(&cluster, "group describe test/group");
        assert!(group["limits"].is_object(), "{group}");
        (group["execution"].clone(), group["limits"].clone())
    };
    let before = settings();
    for (arguments, text) in [
        ("test/group --limit fuel_per_command=1", "fuel_per_command is 1, and must be from"),
        ("test/group --limit fuel=1", "fuel"),
        ("test/group --limit timers_max=1 --limit timers_max=2", "given twice"),
        ("test/group --execution 3", "execution version 3"),
        ("test/group", "--execution"),
        ("test/missing --execution 1", "GROUP_NOT_FOUND"),
        ("quorate/catalog --execution 1", "quorate/catalog"),
        // In range, but the plugin does not start in so little memory.
        ("test/group --execution 1 --limit memory_bytes_max=65536", "RECONFIGURATION_FAILED"),
    ] {
        assert_refused(&cluster, &format!("group set {arguments}"), text);
    }
    assert_eq!(settings(), before);
    assert_eq!(cluster.query_reply("group", "get").await, "kept");
    assert_eq!(cluster.submit_reply("group", "set more").await, "ok");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_unused_plugin_version_can_be_removed() {
    let cluster = Cluster::start_with(Settings { nodes: 1, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create("group", "counter").await;
    let second = fs::read(component("second-counter")).unwrap();
    cluster.upload_bytes(1, "test/counter@2", &second).await.unwrap();
    assert_refused(&cluster, "plugin remove test/counter@1", "PLUGIN_IN_USE");
    assert_eq!(run(&cluster, "group upgrade test/group test/counter@2 --timeout 2min").code, 0);
    assert_refused(&cluster, "plugin remove test/counter@1", "test/group");

    assert_eq!(run(&cluster, "group delete test/group").code, 0);
    assert_eq!(run(&cluster, "plugin remove test/counter@1").code, 0);
    let listed = run(&cluster, "plugin list").stdout;
    assert!(listed.contains("test/counter@2") && !listed.contains("test/counter@1"), "{listed}");
    assert_refused(&cluster, "plugin remove test/counter@1", "PLUGIN_NOT_FOUND");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_is_caught_up_after_applying_missed_entries() {
    let mut cluster = Cluster::start().await;
    cluster.upload("counter").await;
    cluster.create("group", "counter").await;
    cluster.assert_replicas_converge("group").await;
    let version = run_json(&cluster, "cluster finalize --timeout 2min");
    assert_eq!(
        (&version["finalized"], &version["nodes"][2]["data_format"]),
        (&json!(true), &json!(13)),
        "{version}"
    );

    cluster.node_mut(3).kill();
    assert_refused(&cluster, "node wait 3 --timeout 200ms", "NODE_NOT_READY");
    let start = std::time::Instant::now();
    assert_refused(&cluster, "node wait 9 --timeout 2s", "NODE_NOT_FOUND");
    assert!(start.elapsed().as_secs() >= 2, "a new node has time to register");
    let mut missed = 0;
    for _ in 0..50 {
        missed = cluster.submit("group", "add 1").await.position.unwrap().index;
    }
    cluster.node_mut(3).start();
    cluster.channel(3).await;
    wait::until("node 3 reports that it has caught up", async || {
        let answer =
            plain_http::send_request(cluster.node(3).address(), "GET /readyz?caught-up", "", b"").await;
        if answer.status == 200 { Ok(()) } else { Err(format!("{answer:?}")) }
    })
    .await;
    let replica = cluster.replica(3, "group").await.unwrap();
    assert!(
        replica.state() == ReplicaState::Running && replica.applied >= missed,
        "{replica:?}, missed {missed}"
    );
    assert_eq!(run_json(&cluster, "node wait 3")["unreachable_nodes"], json!([]));
}
