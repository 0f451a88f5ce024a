//! Runs load from many callers against one `kv` group on three nodes, and measures latency and CPU time per
//! thread.

use crate::process::{self, ThreadUsage};
use futures::{StreamExt, stream::FuturesUnordered};
use quorate_client::{Client, ClientConfig, CreateGroupRequest};
use quorate_cluster::{Cluster, Node, Settings};
use quorate_end_to_end::component;
use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    time::{Duration, Instant},
};

const GROUP: &str = "bench/pairs";
const PLUGIN: &str = "bench/kv@1";
/// The name under which this program's own threads are reported.
const CLIENT_THREADS: &str = "(client)";
/// The number of distinct keys that the load writes.
const KEYS: usize = 10_000;
/// The client's deadline for one request, including retries.
const DEADLINE: Duration = Duration::from_secs(60);
/// The limit on a pipeline's bytes in flight. It is high enough that no load reaches it.
const PIPELINE_BYTES_MAX: usize = 256 << 20;

/// How commands are sent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Callers {
    /// This many callers, each of which waits for a reply before its next command.
    ClosedLoop(usize),
    /// One caller with this many commands in flight.
    Pipeline(usize),
}

/// A cluster with one `kv` group, and the client that puts load on it.
pub(crate) struct LoadedCluster {
    cluster: Cluster,
    client: Client,
    callers: Callers,
    value: String,
    /// The index of the last key that the pipeline wrote.
    key_index: usize,
}

/// The measurements of one run.
#[derive(Clone, Debug, Default)]
pub(crate) struct Measurement {
    pub(crate) elapsed: Duration,
    /// The latency of each command.
    pub(crate) latencies: Vec<Duration>,
    /// The number of log entries applied during the run.
    pub(crate) entries: u64,
    /// The resource usage of all nodes' threads, by thread name. This program's threads are under `(client)`.
    pub(crate) threads: BTreeMap<String, ThreadUsage>,
}

impl Measurement {
    pub(crate) fn per_second(&self) -> f64 {
        self.latencies.len() as f64 / self.elapsed.as_secs_f64().max(f64::MIN_POSITIVE)
    }

    /// Returns the nodes' CPU time per command, in microseconds.
    pub(crate) fn node_cpu_us_per_command(&self) -> f64 {
        let nodes = self.threads.iter().filter(|(name, _)| *name != CLIENT_THREADS);
        let usage: Duration = nodes.map(|(_, usage)| usage.cpu).sum();
        usage.as_secs_f64() * 1e6 / self.latencies.len().max(1) as f64
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.elapsed += other.elapsed;
        self.latencies.extend(other.latencies);
        self.entries += other.entries;
        for (name, usage) in other.threads {
            let sum = self.threads.entry(name).or_default();
            sum.cpu += usage.cpu;
            sum.switches += usage.switches;
        }
    }
}

impl LoadedCluster {
    pub(crate) async fn start(binary: &Path, callers: Callers, value_bytes: usize) -> Self {
        Self::start_with(&Settings::default(), binary, callers, value_bytes).await
    }

    pub(crate) async fn start_with(
        settings: &Settings,
        binary: &Path,
        callers: Callers,
        value_bytes: usize,
    ) -> Self {
        let mut cluster =
            Cluster::prepare("load", binary, settings).expect("the cluster's directories are created");
        cluster.start_initial_nodes().expect("the nodes start");
        cluster.ready().await.expect("the cluster becomes ready");
        let in_flight = match callers {
            Callers::ClosedLoop(callers) | Callers::Pipeline(callers) => callers,
        };
        let config = ClientConfig {
            deadline: DEADLINE,
            pipeline_commands_max: in_flight,
            pipeline_bytes_max: PIPELINE_BYTES_MAX,
            ..ClientConfig::default()
        };
        let client = Client::lazy(cluster.addresses(), config).expect("valid addresses");
        let bytes = fs::read(component("kv")).expect("the component can be read");
        client.upload_plugin(PLUGIN, bytes, |_| {}).await.expect("the plugin is published");
        let request = CreateGroupRequest {
            name: GROUP.to_owned(),
            plugin: PLUGIN.to_owned(),
            ..CreateGroupRequest::default()
        };
        client.create_group(request).await.expect("a group");
        Self { cluster, client, callers, value: "v".repeat(value_bytes), key_index: 0 }
    }

    /// Runs the load for `time`, and returns its measurements.
    pub(crate) async fn run(&mut self, time: Duration) -> Measurement {
        let (entries, before, start) = (self.applied_index().await, self.threads(), Instant::now());
        let latencies = match self.callers {
            Callers::ClosedLoop(callers) => self.run_closed_loop(callers, time).await,
            Callers::Pipeline(_) => self.run_pipeline(time).await,
        };
        let elapsed = start.elapsed();
        let mut threads = self.threads();
        for (name, usage) in &mut threads {
            let before = before.get(name).copied().unwrap_or_default();
            usage.cpu = usage.cpu.saturating_sub(before.cpu);
            usage.switches = usage.switches.saturating_sub(before.switches);
        }
        Measurement {
            elapsed,
            latencies,
            entries: self.applied_index().await.saturating_sub(entries),
            threads,
        }
    }

    fn next_command(&mut self) -> String {
        self.key_index = (self.key_index + 1) % KEYS;
        format!("put key-{} {}", self.key_index, self.value)
    }

    async fn run_closed_loop(&mut self, callers: usize, time: Duration) -> Vec<Duration> {
        let start = Instant::now();
        let callers = (0..callers).map(|caller| {
            let (client, value) = (self.client.clone(), self.value.clone());
            tokio::spawn(async move {
                let mut latencies = Vec::new();
                while start.elapsed() < time {
                    let command = format!("put key-{} {value}", (caller * 31 + latencies.len()) % KEYS);
                    let sent = Instant::now();
                    client.submit(GROUP, command).await.expect("a reply");
                    latencies.push(sent.elapsed());
                }
                latencies
            })
        });
        let mut all = Vec::new();
        for caller in callers.collect::<Vec<_>>() {
            all.extend(caller.await.expect("no caller panics"));
        }
        all
    }

    async fn run_pipeline(&mut self, time: Duration) -> Vec<Duration> {
        let mut pipeline = self.client.pipeline(GROUP);
        let (mut in_flight, mut latencies) = (FuturesUnordered::new(), Vec::new());
        let start = Instant::now();
        while start.elapsed() < time {
            let command = self.next_command();
            tokio::select! {
                biased;
                Some(latency) = in_flight.next(), if !in_flight.is_empty() => latencies.push(latency),
                pending = pipeline.submit(command) => {
                    let (sent, pending) = (Instant::now(), pending.expect("the pipeline accepts the command"));
                    in_flight.push(async move {
                        pending.await.expect("a reply");
                        sent.elapsed()
                    });
                }
            }
        }
        latencies.extend(in_flight.collect::<Vec<_>>().await);
        pipeline.finish().await;
        latencies
    }

    /// Returns the group's highest applied index on any node.
    async fn applied_index(&self) -> u64 {
        let mut applied = 0;
        for address in self.cluster.addresses() {
            let status = self.client.node_status_at(&address).await.expect("the node answers");
            let group = status.replicas.iter().filter(|replica| replica.group_name == GROUP);
            applied = group.map(|replica| replica.applied).max().unwrap_or(0).max(applied);
        }
        applied
    }

    fn threads(&self) -> BTreeMap<String, ThreadUsage> {
        let mut all = BTreeMap::<String, ThreadUsage>::new();
        let nodes = self.cluster.nodes().iter().filter_map(Node::process);
        let node_threads = nodes.flat_map(process::thread_usage);
        let own = process::thread_usage(std::process::id())
            .into_values()
            .map(|usage| (CLIENT_THREADS.to_owned(), usage));
        for (name, usage) in node_threads.chain(own) {
            let sum = all.entry(name).or_default();
            sum.cpu += usage.cpu;
            sum.switches += usage.switches;
        }
        all
    }
}
