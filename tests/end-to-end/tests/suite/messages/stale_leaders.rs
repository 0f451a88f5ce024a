//! Tests that a leader with an outdated outbox sends nothing.

use super::outbox::{expect_backlog, outbox_when};
use crate::{api::retained_events::json, load::long_deadline_client};
use futures::FutureExt;
use quorate_client::{CallOutcome, ClientConfig, EndpointWorker, ReceivedCall};
use quorate_end_to_end::{
    Cluster, Settings,
    careless::{call, counter, steps_for},
    quorate,
    wait::{self, WAIT_TIMEOUT},
};
use serde_json::json;
use std::time::Duration;

const CALLS: u64 = 10;
/// Enough that no call waits for the worker.
const CONCURRENCY: u32 = 100;
/// The interval between syncs or snapshots, which is more than any test logs after the first.
const SYNC_ENTRIES: u64 = 150;
const DROP: &str = "group outbox test/from --drop endpoint:pay --accept-loss";

async fn start(nodes: u64, plugin: &str) -> Cluster {
    let configuration = format!("[snapshots]\nlocal = 'never'\nentries = {SYNC_ENTRIES}\n");
    let cluster = Cluster::start_with(Settings { nodes, configuration, ..Settings::default() }).await;
    cluster.upload(plugin).await;
    cluster.create("from", plugin).await;
    cluster
}

async fn pay(cluster: &Cluster, path: &str) {
    cluster.submit_reply("from", &call("pay", &json!({"count": CALLS, "path": path}))).await;
}

/// After its first sync, a store bypasses the write-ahead log, so a crash makes it replay all later entries.
async fn reach_first_sync(cluster: &Cluster) {
    for _ in 0..SYNC_ENTRIES {
        cluster.submit_reply("from", &call("burn", &json!({"steps": 0}))).await;
    }
    wait::until("the state is synced", async || {
        let replica = cluster.replica(1, "from").await?;
        if replica.snapshot_index > 0 { Ok(()) } else { Err(format!("{replica:?}")) }
    })
    .await;
}

/// Logs slow commands, so that a replay spends some time with the current outbox.
async fn prolong_replay(cluster: &Cluster) {
    let burn = call("burn", &json!({"steps": steps_for(cluster, "from", 190_000_000).await}));
    for _ in 0..20 {
        cluster.submit_reply("from", &burn).await;
    }
}

/// Asserts that the next calls are those of one `pay`. Errors of unavailable nodes are skipped.
async fn receive(worker: &mut EndpointWorker, path: &str) -> Vec<ReceivedCall> {
    let mut calls = Vec::new();
    for _ in 0..CALLS {
        let call = wait::until(path, async || worker.next().await.map_err(|error| error.to_string())).await;
        let command = String::from_utf8_lossy(&call.request().command);
        assert!(command.contains(path), "expected a call to {path}: {command}");
        calls.push(call);
    }
    calls
}

async fn wait_for_empty_outbox(cluster: &Cluster) {
    outbox_when(cluster, "the outbox is empty", |outbox| outbox["backlogs"] == json!([])).await;
}

async fn assert_restart_makes_no_old_call(plugin: &str, stop: impl FnOnce(&mut Cluster)) {
    let mut cluster = start(1, plugin).await;
    reach_first_sync(&cluster).await;
    let serve =
        |cluster: &Cluster| long_deadline_client(cluster.addresses()).serve_endpoint("test/pay", CONCURRENCY);
    pay(&cluster, "/finished").await;
    prolong_replay(&cluster).await;
    let mut worker = serve(&cluster);
    for call in receive(&mut worker, "/finished").await {
        call.finish(CallOutcome::Reply("".into())).expect("it is short");
    }
    wait_for_empty_outbox(&cluster).await;
    worker.close().await;
    pay(&cluster, "/dropped").await;
    prolong_replay(&cluster).await;
    json(&cluster, DROP);
    wait_for_empty_outbox(&cluster).await;
    pay(&cluster, "/held").await;
    prolong_replay(&cluster).await;
    json(&cluster, "group outbox test/from --hold");

    stop(&mut cluster);
    cluster.node_mut(1).start();
    cluster.ready().await;
    let mut worker = serve(&cluster);
    expect_backlog(&cluster, CALLS, "held").await;
    json(&cluster, DROP);
    json(&cluster, "group outbox test/from --release");
    pay(&cluster, "/new").await;
    receive(&mut worker, "/new").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_memory_machine_makes_no_finished_dropped_or_held_call() {
    assert_restart_makes_no_old_call("careless-memory", |cluster| {
        assert!(cluster.node_mut(1).terminate().success());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_typed_group_makes_no_finished_dropped_or_held_call() {
    assert_restart_makes_no_old_call("careless", |cluster| cluster.node_mut(1).kill()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_typed_group_repeats_no_message_to_a_recreated_receiver() {
    let mut cluster = start(1, "careless").await;
    reach_first_sync(&cluster).await;
    let send = |name| call("send", &json!({"to": "to", "name": name}));
    cluster.submit_reply("from", &send("old")).await;
    prolong_replay(&cluster).await;
    cluster.create("to", "careless").await;
    wait_for_empty_outbox(&cluster).await;
    assert_eq!(counter(&cluster, "to", "old").await, 1);
    json(&cluster, "group delete test/to --purge");
    cluster.create("to", "careless").await;

    cluster.node_mut(1).kill();
    cluster.node_mut(1).start();
    cluster.ready().await;
    assert_eq!(counter(&cluster, "from", "rows").await, 0, "the log is replayed");
    cluster.submit_reply("from", &send("new")).await;
    wait_for_empty_outbox(&cluster).await;
    assert_eq!([counter(&cluster, "to", "old").await, counter(&cluster, "to", "new").await], [0, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumed_leader_makes_no_call_that_its_successor_has_dropped() {
    let mut cluster = start(3, "careless").await;
    // The worker's stream must outlast the suspension.
    let config = ClientConfig { keep_alive_timeout: WAIT_TIMEOUT, ..ClientConfig::default() };
    let mut worker = cluster.client(config).expect("valid addresses").serve_endpoint("test/pay", CONCURRENCY);
    pay(&cluster, "/dropped").await;
    let unfinished = receive(&mut worker, "/dropped").await;
    let leader = cluster.leader("from").await;
    let others: Vec<u64> = (1..=3).filter(|node| *node != leader).collect();
    cluster.node(leader).pause();
    // On the old connections, news of the election would be waiting for the leader when it resumes.
    others.iter().for_each(|node| cluster.node_mut(*node).kill());
    others.iter().for_each(|node| cluster.node_mut(*node).start());
    let arguments: Vec<_> = DROP.split(' ').collect();
    wait::until("the successor has dropped the calls", async || {
        let output = quorate(cluster.node(others[0]).address(), &arguments, "");
        if output.code == 0 { Ok(()) } else { Err(output.stderr) }
    })
    .await;
    others.iter().for_each(|node| cluster.node_mut(*node).kill());
    // The successor may have repeated the calls before it dropped them.
    while tokio::task::unconstrained(worker.next()).now_or_never().is_some() {}
    for call in unfinished {
        call.finish(CallOutcome::RetryAfter(Duration::ZERO)).expect("it has no payload");
    }

    cluster.node(leader).resume();
    let query = ["query", "test/from", &call("get", &json!({"name": "rows"})), "--timeout", "2s"];
    assert_ne!(quorate(cluster.node(leader).address(), &query, "").code, 0, "the node has no quorum");
    others.iter().for_each(|node| cluster.node_mut(*node).start());
    cluster.ready().await;
    pay(&cluster, "/new").await;
    receive(&mut worker, "/new").await;
}
