//! Rolling upgrades of real clusters from earlier releases, under load.

#![expect(clippy::print_stdout, reason = "the output is the demo")]
mod application;
mod demo;
mod features;
mod from_0_2;
mod from_0_3;
mod full_tenant;
mod moving_to_disk;
mod procedure;
mod typed_states;

use quorate_client::{Client, ClientConfig, Outcome};
use quorate_end_to_end::{Cluster, Settings, run_in, wait};
use serde_json::Value;
use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

const NODES: [u64; 3] = [1, 2, 3];
/// A memory machine and a store machine: the plugin, a command that replies with the next number, and the query for it.
const MACHINES: [(&str, &str, &str); 2] =
    [("counter", "add 1", "get"), ("kv", "allocate ids 1", "sequence ids")];
/// Commands that each client completes between two steps.
const COMMANDS_BETWEEN_STEPS: u64 = 10;
/// The delay between a client's commands, which keeps the clients from using all of the CPU.
const COMMAND_INTERVAL: Duration = Duration::from_millis(50);
/// The deadline of a command and the timeout of a session: long enough for the slowest machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The progress of a client that runs during the whole upgrade.
#[derive(Default)]
struct Progress {
    acknowledged: AtomicU64,
    longest_pause_ms: AtomicU64,
    stop: AtomicBool,
}

impl Progress {
    /// Submits `command` in a session until stopped. Panics on any error, and on any reply but the next
    /// number, which would indicate a lost or repeated command.
    async fn count(self: Arc<Self>, client: Client, group: String, command: &'static str) {
        let session = client.open_session(&group, TIMEOUT).await.unwrap();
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
            tokio::time::sleep(COMMAND_INTERVAL).await;
        }
    }
}

struct Upgrade {
    cluster: Cluster,
    /// Begins with the clients of [`MACHINES`].
    progress: Vec<Arc<Progress>>,
    clients: JoinSet<()>,
}

impl Upgrade {
    async fn start(previous: &Path) -> Self {
        // Frequent snapshots, also of the catalog, so that each release reads those of the other.
        let configuration = "[snapshots]\nentries = 50\n".to_owned();
        let mut cluster = Cluster::prepare(&Settings { configuration, ..Settings::default() });
        for node in NODES {
            cluster.node_mut(node).set_binary(previous);
            cluster.node_mut(node).start();
        }
        cluster.ready().await;
        let client = cluster.client(ClientConfig { deadline: TIMEOUT, ..ClientConfig::default() }).unwrap();
        let progress = MACHINES.map(|_| Arc::default()).into();
        let mut upgrade = Self { cluster, progress, clients: JoinSet::new() };
        for ((plugin, command, _), progress) in MACHINES.into_iter().zip(upgrade.progress.clone()) {
            // Use the previous release's own plugins, because the current ones may import interfaces that its
            // nodes lack.
            let (file, name) = (format!("{plugin}.wasm"), format!("test/{plugin}@1"));
            upgrade.run_program(previous, &["plugin", "example", plugin, "--out", &file]);
            upgrade.run_program(previous, &["plugin", "upload", &name, &file, "--timeout=2min"]);
            upgrade.cluster.create(plugin, plugin).await;
            upgrade.cluster.assert_replicas_converge(plugin).await;
            upgrade.clients.spawn(progress.count(client.clone(), format!("test/{plugin}"), command));
        }
        upgrade
    }

    /// Runs a command of any release that must succeed, in the cluster's directory, and returns its output.
    fn run_program(&self, program: &Path, arguments: &[&str]) -> String {
        let output =
            run_in(program, self.cluster.directory(), &self.cluster.addresses().join(","), arguments, "");
        assert_eq!(output.code, 0, "{} {arguments:?}: {output:?}", program.display());
        output.stdout
    }

    /// Waits until the catalog and the groups whose names start with `prefix` are idle, and checks that their replicas have
    /// equal digests. None may have been replaced because it failed or diverged.
    async fn assert_replicas_agree(&self, prefix: &str) {
        let groups = wait::until("the replicas of each group have applied the same entries", async || {
            let (status, mut groups) = (self.json("node status"), BTreeMap::<String, Vec<Value>>::new());
            for replica in status["nodes"]
                .as_array()
                .unwrap()
                .iter()
                .flat_map(|node| node["replicas"].as_array().unwrap())
            {
                assert!(replica["evidence"].is_null(), "a replica was replaced: {replica:#}");
                if replica["group"] == 0
                    || replica["group_name"].as_str().is_some_and(|name| name.starts_with(prefix))
                {
                    groups.entry(replica["group"].to_string()).or_default().push(replica.clone());
                }
            }
            let is_behind = |all: &&Vec<Value>| {
                all.iter()
                    .any(|member| member["state"] != "running" || member["applied"] != all[0]["applied"])
            };
            groups.values().find(is_behind).map_or(Ok(groups.clone()), |behind| Err(format!("{behind:?}")))
        })
        .await;
        assert!(groups.len() > 1, "{groups:?}");
        for all in groups.values() {
            assert!(
                all.iter().all(|member| member["digest"].is_string() && member["digest"] == all[0]["digest"]),
                "{all:#?}"
            );
        }
    }

    /// Runs a command that must succeed, and prints it with its output.
    fn run(&self, command: &str) {
        let output = self.cluster.quorate(&command.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, 0, "{command}: {output:?}");
        println!("$ quorate {command}\n{}", output.stdout.trim_end());
    }

    /// Runs a command that must be refused with this reason, and returns the error output.
    fn assert_refused(&self, command: &str, reason: &str) -> String {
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

    async fn wait_for_client_progress(&mut self) {
        let before: Vec<u64> =
            self.progress.iter().map(|progress| progress.acknowledged.load(Relaxed)).collect();
        let continued = wait::until("the clients make progress", async || {
            let mut all = self.progress.iter().zip(&before);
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
        self.wait_for_client_progress().await;
    }

    async fn restart_with(&mut self, node: u64, binary: &Path) {
        assert!(self.cluster.node_mut(node).terminate().success());
        self.start_with(node, binary).await;
    }

    /// Ends a phase, and prints the highest command latency during it.
    async fn end_phase(&mut self) {
        self.wait_for_client_progress().await;
        let longest = self.progress.iter().map(|progress| progress.longest_pause_ms.swap(0, Relaxed)).max();
        println!("longest pause for a client: {} ms", longest.unwrap());
    }
}
