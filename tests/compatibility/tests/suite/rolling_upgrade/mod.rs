//! A rolling upgrade from the previous release under load, as docs/operate/upgrade.md describes it: forward, back, forward
//! again, finalize, and move all groups to execution version 2. `cargo xtask demo upgrade` runs it and shows its output.

#![expect(clippy::print_stdout, reason = "the output is the demo")]
#![expect(clippy::unwrap_used, reason = "the helpers are part of the test")]

use crate::released_nodes::released;
use quorate_client::{Client, ClientConfig, FollowItem, Outcome};
use quorate_end_to_end::{Cluster, Settings, binary, component, wait};
use serde_json::{Value, json};
use std::{
    path::Path,
    process::Command,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::timeout};

/// Names the `quorate` of the previous release.
const VARIABLE: &str = "QUORATE_PREVIOUS_RELEASE";
const NODES: [u64; 3] = [1, 2, 3];
/// A memory machine and a store machine: the plugin, a command that replies with the next number, and the query for it.
const MACHINES: [(&str, &str, &str); 2] =
    [("counter", "add 1", "get"), ("kv", "allocate ids 1", "sequence ids")];
/// Commands that each client completes between two steps.
const COMMANDS_BETWEEN_STEPS: u64 = 20;
/// The deadline of a command and the timeout of a session: long enough for the slowest machine.
const PATIENCE: Duration = Duration::from_secs(120);

/// The `kv` plugin of the previous release, whose nodes lack the interfaces that the current one imports.
fn released_kv() -> Vec<u8> {
    let output =
        Command::new("git").args(["show", "68d249b4:tests/demo/components/kv.wasm"]).output().unwrap();
    assert!(output.status.success(), "fetch the full git history: {output:?}");
    output.stdout
}

/// The progress of a client that counts in a session.
#[derive(Default)]
struct Progress {
    acknowledged: AtomicU64,
    longest_pause_ms: AtomicU64,
    stop: AtomicBool,
}

impl Progress {
    /// Panics on any error, and on any reply but the next number: a lost or repeated command would give another.
    async fn count(self: Arc<Self>, client: Client, group: String, command: &'static str) {
        let session = client.open_session(&group, PATIENCE).await.unwrap();
        while !self.stop.load(Relaxed) {
            let started = Instant::now();
            let outcome =
                session.submit(command).await.unwrap_or_else(|error| panic!("{group}: {error:?}")).outcome;
            self.longest_pause_ms.fetch_max(started.elapsed().as_millis().try_into().unwrap(), Relaxed);
            let Outcome::Reply(reply) = &outcome else { panic!("{group}: {outcome:?}") };
            let expected = self.acknowledged.fetch_add(1, Relaxed) + 1;
            assert_eq!(
                String::from_utf8_lossy(reply).split(' ').next(),
                Some(&*expected.to_string()),
                "{group}"
            );
        }
    }
}

struct Upgrade {
    cluster: Cluster,
    progress: [Arc<Progress>; 2],
    clients: JoinSet<()>,
}

impl Upgrade {
    async fn start(previous: &Path) -> Self {
        let mut cluster = Cluster::prepare(&Settings::default());
        for node in NODES {
            cluster.node_mut(node).set_binary(previous);
            cluster.node_mut(node).start();
        }
        cluster.ready().await;
        let client = cluster.client(ClientConfig { deadline: PATIENCE, ..ClientConfig::default() }).unwrap();
        let (progress, mut clients) = (<[Arc<Progress>; 2]>::default(), JoinSet::new());
        cluster.upload("counter").await;
        let kv = released_kv();
        wait::until("kv is published", async || {
            cluster.upload_bytes(1, "test/kv@1", &kv).await.map_err(|status| status.to_string())
        })
        .await;
        for (plugin, ..) in MACHINES {
            cluster.create(plugin, plugin).await;
            cluster.replicas_are_equal(plugin).await;
        }
        for ((plugin, command, _), progress) in MACHINES.into_iter().zip(&progress) {
            clients.spawn(progress.clone().count(client.clone(), format!("test/{plugin}"), command));
        }
        Self { cluster, progress, clients }
    }

    /// Runs a command that must succeed, and shows it.
    fn run(&self, command: &str) {
        let output = self.cluster.quorate(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, 0, "{command}: {output:?}");
        println!("$ quorate {command}\n{}", output.stdout.trim_end());
    }

    /// Runs a command that must be refused with this reason, and returns the error output.
    fn refused(&self, command: &str, reason: &str) -> String {
        let output = self.cluster.quorate(&command.split(' ').collect::<Vec<_>>());
        assert!(output.code != 0 && output.stderr.contains(reason), "{command}: {output:?}");
        println!("$ quorate {command}\n{}", output.stderr.trim_end());
        output.stderr
    }

    fn json(&self, command: &str) -> Value {
        self.cluster.quorate(&command.split(' ').chain(["--output", "json"]).collect::<Vec<_>>()).json()
    }

    /// The IDs of all replicas. A replica that was replaced would have a new one.
    async fn replicas(&self) -> Vec<u64> {
        let mut replicas = Vec::new();
        for (group, ..) in MACHINES {
            for node in NODES {
                replicas.push(self.cluster.replica(node, group).await.unwrap().replica);
            }
        }
        replicas
    }

    async fn clients_continue(&mut self) {
        let before = self.progress.each_ref().map(|progress| progress.acknowledged.load(Relaxed));
        let continued = wait::until("the clients make progress", async || {
            let mut all = self.progress.iter().zip(before);
            let is_done =
                all.all(|(now, before)| now.acknowledged.load(Relaxed) >= before + COMMANDS_BETWEEN_STEPS);
            if is_done { Ok(()) } else { Err(format!("they were at {before:?}")) }
        });
        tokio::select! {
            () = continued => {}
            ended = self.clients.join_next() => panic!("a client has failed: {ended:?}"),
        }
    }

    /// Starts a stopped node with this binary, and waits until the next node may be stopped.
    async fn start_with(&mut self, node: u64, binary: &Path) {
        self.cluster.node_mut(node).set_binary(binary);
        self.cluster.node_mut(node).start();
        self.run(&format!("node wait {node}"));
        self.clients_continue().await;
    }

    async fn restart_with(&mut self, node: u64, binary: &Path) {
        assert!(self.cluster.node_mut(node).terminate().success());
        self.start_with(node, binary).await;
    }

    /// Ends a phase, and shows the longest time that a command took in it.
    async fn end_phase(&mut self) {
        self.clients_continue().await;
        let longest = self.progress.iter().map(|progress| progress.longest_pause_ms.swap(0, Relaxed)).max();
        println!("longest pause for a client: {} ms", longest.unwrap());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_upgraded_rolled_back_and_finalized_under_load() {
    let Some(previous) = released(VARIABLE) else { return };
    let new = binary();
    println!("\n== Three nodes run the previous release; two clients count in sessions");
    let mut upgrade = Upgrade::start(&previous).await;
    let replicas = upgrade.replicas().await;
    upgrade.end_phase().await;

    println!("\n== Upgrade, one node at a time");
    upgrade.restart_with(1, &new).await;
    upgrade.restart_with(2, &new).await;
    upgrade.run("cluster version");
    assert!(
        upgrade.refused("cluster finalize", "FINALIZATION_BLOCKED").contains("node 3 runs an older release")
    );
    upgrade.restart_with(3, &new).await;
    upgrade.refused("group set test/counter --execution 2", "NOT_FINALIZED");
    upgrade.refused(
        "group create test/retries --plugin test/counter@1 --limit timer_retry_ms_max=1000",
        "NOT_FINALIZED",
    );
    // Everything that the new release writes now must be readable after the rollback.
    upgrade.run("group create test/later --plugin test/counter@1 --timeout 2min");
    upgrade.cluster.submit("later", "add 7").await;
    upgrade.run("group snapshot test/counter --timeout 2min");
    upgrade.run("group snapshot test/kv --timeout 2min");
    upgrade.end_phase().await;

    println!("\n== Roll back in a hurry: kill each node, and start the previous release");
    for node in NODES {
        upgrade.cluster.node_mut(node).kill();
        upgrade.start_with(node, &previous).await;
    }
    assert_eq!(upgrade.cluster.answer("later", "get").await, "7");
    upgrade.end_phase().await;

    println!("\n== Upgrade again, and finalize");
    upgrade.restart_with(3, &new).await;
    upgrade.restart_with(2, &new).await;
    assert!(upgrade.cluster.node_mut(1).terminate().success());
    assert!(upgrade.refused("cluster finalize", "FINALIZATION_BLOCKED").contains("node 1"));
    upgrade.start_with(1, &new).await;
    assert_eq!(upgrade.json("cluster version")["finalized"], false);
    upgrade.run("cluster finalize --timeout 2min");
    upgrade.end_phase().await;

    println!("\n== Move all groups to execution version 2");
    assert_eq!(upgrade.json("cluster version")["groups_by_execution"], json!({ "1": 3 }));
    upgrade.run("group set --all --execution 2");
    wait::until("all groups are on version 2", async || {
        let groups = upgrade.json("cluster version")["groups_by_execution"].clone();
        if groups == json!({ "2": 3 }) { Ok(()) } else { Err(groups.to_string()) }
    })
    .await;
    upgrade.end_phase().await;

    println!("\n== The previous release now refuses the data directory");
    let node = upgrade.cluster.node_mut(2);
    assert!(node.terminate().success());
    node.set_binary(&previous);
    node.start();
    let (status, log) = node.ended();
    assert!(!status.success() && log.contains("FOLDER_OF_OTHER_VERSION"), "{status}: {log}");
    println!("{}", log.trim_end());
    upgrade.start_with(2, &new).await;
    upgrade.end_phase().await;

    upgrade.progress.iter().for_each(|progress| progress.stop.store(true, Relaxed));
    while let Some(ended) = upgrade.clients.join_next().await {
        ended.unwrap();
    }
    println!();
    for ((group, _, query), progress) in MACHINES.into_iter().zip(&upgrade.progress) {
        let acknowledged = progress.acknowledged.load(Relaxed).to_string();
        assert_eq!(upgrade.cluster.answer(group, query).await, acknowledged);
        upgrade.cluster.replicas_are_equal(group).await;
        println!(
            "test/{group}: {acknowledged} commands acknowledged, each applied once; its three replicas are equal"
        );
    }
    assert_eq!(upgrade.replicas().await, replicas);
    println!("No replica was replaced, and no client saw an error.");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_and_keys_are_refused_until_the_cluster_is_finalized() {
    const RETAIN: &str = "group keep-events test/orders --for 1h";
    const KEYED: [&str; 6] =
        ["submit", "test/orders", "add 1", "--idempotency-key=order-1", "--output=json", "--timeout=2min"];
    let Some(previous) = released(VARIABLE) else { return };
    let mut upgrade = Upgrade::start(&previous).await;
    upgrade.cluster.create("orders", "counter").await;
    let client = upgrade.cluster.client(ClientConfig { deadline: PATIENCE, ..ClientConfig::default() });
    let orders = client.unwrap().group("test/orders");
    let mut follow = orders.follow("get", ["changed"]).await.unwrap();
    let mut value = 0;
    // Whichever release serves the follower, it must arrive at each new value.
    let mut add_and_follow = async || {
        value += 1;
        let expected = Outcome::Reply(value.to_string().into());
        assert_eq!(orders.submit("add 1").await.unwrap().outcome, expected);
        loop {
            match timeout(PATIENCE, follow.next()).await.unwrap().unwrap().unwrap() {
                FollowItem::Snapshot(answer) if answer.outcome == expected => break,
                FollowItem::Event(event) => break assert_eq!(Outcome::Reply(event.payload), expected),
                _ => {}
            }
        }
    };

    upgrade.refused("watch test/orders --from-oldest --for 5s", "NOT_FINALIZED");
    for upgraded in [None, Some(1), Some(2), Some(3)] {
        if let Some(node) = upgraded {
            upgrade.restart_with(node, &binary()).await;
        }
        for address in upgrade.cluster.addresses() {
            upgrade.refused(&format!("{RETAIN} --server {address}"), "NOT_FINALIZED");
            let output = upgrade.cluster.quorate(&[&KEYED[..], &["--server", &address]].concat());
            assert!(output.code == 1 && output.stderr.contains("NOT_FINALIZED"), "{output:?}");
        }
        add_and_follow().await;
    }
    upgrade
        .refused("group create test/new --plugin test/kv@1 --limit event_retention_ms=1000", "NOT_FINALIZED");
    upgrade.refused("consumer create test/orders billing", "NOT_FINALIZED");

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
    upgrade.clients_continue().await;
    upgrade.cluster.replicas_are_equal("orders").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plugins_can_use_new_interfaces_once_the_cluster_is_finalized() {
    let Some(previous) = released(VARIABLE) else { return };
    let mut upgrade = Upgrade::start(&previous).await;
    let token = upgrade.cluster.folder().join("ada.token").display().to_string();
    upgrade.run(&format!("token create ada --role admin --out {token}"));
    let as_ada = format!("--token-file {token} --timeout 2min");
    for node in NODES {
        upgrade.restart_with(node, &binary()).await;
    }
    let upload = format!("plugin upload test/config@1 {} {as_ada}", component("config").display());
    upgrade.refused(&upload, "NOT_FINALIZED");
    let sharding = ["create test/wide --plugin test/counter@1 --hashed 2", "shard test/kv", "ranges test/kv"];
    for command in sharding.iter().chain(&["delete test/kv:2"]) {
        upgrade.refused(&format!("group {command}"), "NOT_FINALIZED");
    }
    let resharding = format!("plugin upload test/ledger@1 {} {as_ada}", component("ledger-memory").display());
    upgrade.refused(&resharding, "NOT_FINALIZED");

    upgrade.run("cluster finalize --timeout 2min");
    upgrade.run(&resharding);
    upgrade.run(&upload);
    // The client of `test/kv` continues in the session that it opened on the previous release.
    sharding.iter().for_each(|command| upgrade.run(&format!("group {command} --timeout 2min")));
    upgrade.refused("group split test/kv --at m --timeout 2min", "RESHARDING_REFUSED");
    upgrade.cluster.create("config", "config").await;
    let publish = json!({ "publish": { "config": { "data_id": "app" } } });
    upgrade.run(&format!("submit test/config {publish}\ncontent {as_ada}"));
    let history =
        upgrade.cluster.answer("config", r#"{"past":{"config":{"data_id":"app"},"limit":1}}"#).await;
    assert!(history.contains(r#""author":{"name":"ada","role":"admin"}"#), "{history}");
    upgrade.clients_continue().await;
    upgrade.cluster.replicas_are_equal("config").await;
}
