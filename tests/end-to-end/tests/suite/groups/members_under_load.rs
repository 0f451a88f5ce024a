//! Tests of membership changes and node kills while clients submit commands.

use quorate_client::{Client, ClientConfig};
use quorate_end_to_end::{Cluster, Settings, wait};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

const CLIENTS: usize = 3;
/// The number of commands that must be acknowledged between two membership changes.
const COMMANDS_PER_PHASE: u64 = 50;
/// The successive voter sets of the group. They include changes of several voters at a time, and a single
/// voter.
const VOTER_SETS: [&str; 6] = ["2,3,4", "1,4", "1,2,3,4", "2", "1,3,4", "1,2,3"];

#[derive(Default)]
struct OutcomeCounts {
    applied: AtomicU64,
    unknown: AtomicU64,
}

/// Increments the counter until `stop` is set, and counts the outcomes.
async fn increment(client: Client, counts: Arc<OutcomeCounts>, stop: Arc<AtomicBool>) {
    while !stop.load(Ordering::Relaxed) {
        match client.submit("test/count", "add 1").await {
            Ok(_) => counts.applied.fetch_add(1, Ordering::Relaxed),
            Err(error) if error.outcome_unknown() => counts.unknown.fetch_add(1, Ordering::Relaxed),
            Err(_) => 0,
        };
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_changes_and_leader_kills_lose_no_command() {
    let mut cluster = Cluster::start_with(Settings { nodes: 4, ..Settings::default() }).await;
    cluster.upload("counter").await;
    cluster.create_on("count", "counter", &[1, 2, 3]).await;

    let (counts, stop) = (Arc::new(OutcomeCounts::default()), Arc::new(AtomicBool::new(false)));
    let config = ClientConfig { deadline: Duration::from_secs(30), ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config).expect("addresses");
    let clients: Vec<_> =
        (0..CLIENTS).map(|_| tokio::spawn(increment(client.clone(), counts.clone(), stop.clone()))).collect();
    let progress = async || {
        let count = counts.applied.load(Ordering::Relaxed) + COMMANDS_PER_PHASE;
        wait::until("clients make progress", || async {
            let applied = counts.applied.load(Ordering::Relaxed);
            if applied >= count { Ok(()) } else { Err(format!("{applied} of {count}")) }
        })
        .await;
    };

    for voters in VOTER_SETS {
        progress().await;
        wait::until(&format!("the change to the members {voters} is accepted"), || async {
            let set = ["group", "members", "set", "test/count", "--voters", voters, "--no-wait"];
            let output = cluster.quorate(&set);
            // The node that was killed last may not be back yet.
            let is_too_early = output.stderr.contains("NOT_ENOUGH_NODES");
            assert!(output.code == 0 || is_too_early, "{output:?}");
            if is_too_early { Err(output.stderr) } else { Ok(()) }
        })
        .await;
        // Kill the leader at an arbitrary point of the change.
        let leader = cluster.leader("count").await;
        cluster.node_mut(leader).kill();
        cluster.node_mut(leader).start();
        wait::until(&format!("the members are {voters}"), || async {
            let listed = cluster.quorate(&["group", "members", "list", "test/count", "--output", "json"]);
            if listed.code != 0 {
                return Err(listed.stderr);
            }
            let report = listed.json();
            let members = report["members"].as_array().cloned().unwrap_or_default();
            let nodes: Vec<String> = members.iter().map(|member| member["node"].to_string()).collect();
            let done = report["change"].is_null() && nodes.join(",") == voters;
            if done { Ok(()) } else { Err(report.to_string()) }
        })
        .await;
        progress().await;
    }
    stop.store(true, Ordering::Relaxed);
    for client in clients {
        client.await.expect("a client does not panic");
    }

    cluster.ready().await;
    cluster.assert_replicas_converge_on("count", &[1, 2, 3]).await;
    let value: u64 = cluster.query_reply("count", "get").await.parse().expect("a number");
    let (applied, unknown) = (counts.applied.load(Ordering::Relaxed), counts.unknown.load(Ordering::Relaxed));
    assert!(value >= applied, "{applied} increments were acknowledged, but the counter is {value}");
    assert!(
        value <= applied + unknown,
        "the counter is {value}, but only {applied} increments were acknowledged and {unknown} are \
         unknown"
    );
}

async fn check_join_despite_kills(plugin: &str) {
    let configuration = "[snapshots]\nentries = 20\nlog_margin_entries = 5\n".to_owned();
    let mut cluster = Cluster::start_with(Settings { nodes: 4, configuration, ..Settings::default() }).await;
    cluster.upload(plugin).await;
    cluster.create_on("group", plugin, &[1, 2, 3]).await;
    let command = |number: u32| match plugin {
        "kv" => format!("put key-{number} {number}"),
        _ => "add 1".to_owned(),
    };
    let mut number = 0;
    for _ in 0..4 {
        let add = ["group", "members", "add", "test/group", "--node", "4", "--no-wait"];
        let output = cluster.quorate(&add);
        assert_eq!(output.code, 0, "{output:?}");
        // Each kill hits a different stage of the join, because the commands in between take a varying time.
        for _ in 0..3 {
            cluster.node_mut(4).kill();
            cluster.node_mut(4).start();
            for _ in 0..15 {
                number += 1;
                cluster.submit("group", &command(number)).await;
            }
        }
        let done =
            cluster.quorate(&["group", "members", "add", "test/group", "--node", "4", "--timeout", "60s"]);
        assert_eq!(done.code, 0, "{done:?}");
        cluster.ready().await;
        cluster.assert_replicas_converge("group").await;
        let removed =
            cluster.quorate(&["group", "members", "remove", "test/group", "--node", "4", "--timeout", "60s"]);
        assert_eq!(removed.code, 0, "{removed:?}");
    }
    let request = if plugin == "kv" { format!("get key-{number}") } else { "get".to_owned() };
    assert_eq!(cluster.query_reply("group", &request).await, number.to_string());
}

#[tokio::test]
async fn node_joins_group_running_memory_machine_despite_being_killed_repeatedly() {
    check_join_despite_kills("counter").await;
}

#[tokio::test]
async fn node_joins_group_running_store_machine_despite_being_killed_repeatedly() {
    check_join_despite_kills("kv").await;
}
