//! Starts a Quorate cluster that runs the `kv` plugin, a typed plugin template or a given component.

use super::{BenchConfig, Nodes, Proxy, RunningSystem, plugins, processes::NODES, tools};
use crate::load::{Protocol, group, submit_all, tpcb};
use anyhow::{Context, Result};
use clap::ValueEnum;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_client::{
    Client, ClientConfig, ClientError, Consistency, CreateGroupRequest, Partitioning, ShardingOptions,
};
use quorate_cluster::{
    Cluster, Node, Settings,
    wait::{self, WAIT_TIMEOUT},
};
use std::{env, fs, process::Command, time::Duration};

const PLUGIN: &str = "peers/plugin@1";
/// The deadline of a request, which is long because creating a thousand groups is slow.
const DEADLINE: Duration = Duration::from_secs(300);
/// The number of groups that are created concurrently.
const CREATES_IN_FLIGHT: usize = 32;

/// A running Quorate cluster with the benchmark's groups.
pub(crate) struct Quorate {
    pub(crate) cluster: Cluster,
    pub(crate) client: Client,
}

impl Quorate {
    pub(super) fn processes(&self) -> Vec<u32> {
        self.cluster.nodes().iter().filter_map(Node::process).collect()
    }

    /// Returns the PID of the node that leads the first group.
    pub(crate) async fn leader(&self) -> Result<u32> {
        let described = self.client.describe_group(&group(0)).await?;
        let leader = described.group.context("the response contains no group")?.leader_node;
        let node = self.cluster.nodes().iter().find(|node| node.id() == leader);
        node.and_then(Node::process).context("the group has no leader")
    }
}

pub(super) fn version() -> Result<String> {
    let binary = tools::path_from_env("QUORATE_BINARY")?;
    let version = tools::run(Command::new(&binary).arg("--version"), "run this with `cargo xtask`")?;
    Ok(version.trim_start_matches("quorate ").to_owned())
}

pub(super) async fn start(config: &BenchConfig) -> Result<RunningSystem> {
    let settings = Settings { nodes: config.setup.nodes.unwrap_or(NODES), ..Settings::default() };
    let binary = config.binary.clone().map_or_else(|| tools::path_from_env("QUORATE_BINARY"), Ok)?;
    let component = match &config.component {
        Some(file) => fs::read(file).with_context(|| format!("cannot read {}", file.display()))?,
        None => plugins::component(&binary, config.setup)?,
    };
    let mut cluster = Cluster::prepare("peers", &binary, &settings)?;
    for id in 1..=settings.nodes {
        cluster.node_mut(id).set_environment(config.settings.clone());
    }
    let proxies = config
        .setup
        .round_trip
        .map_or(Ok(Vec::new()), |round_trip| start_delay_proxies(&cluster, round_trip))?;
    cluster.start_initial_nodes()?;
    cluster.ready().await?;
    let client_config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), client_config)?;
    client.upload_plugin(PLUGIN, component, |_| {}).await?;
    let replicas = u32::try_from(settings.nodes)?;
    let creates =
        stream::iter(0..config.groups as usize).map(|number| create_group(&client, number, replicas, config));
    creates.buffer_unordered(CREATES_IN_FLIGHT).try_collect::<()>().await?;
    if config.setup.template.is_some() || config.component.is_some() {
        wait_until_compiled(&cluster).await?;
    }
    if config.setup.is_tpcb {
        tpcb::preload(&client).await?;
    }
    if config.setup.preload {
        let dataset = config.dataset();
        submit_all(&client, (0..dataset.key_count()).map(|key| dataset.put_command(key))).await?;
    }
    let addresses = cluster.addresses().join(",");
    let load = move |config: &BenchConfig| rust_generator_command(config.protocol, &addresses, config);
    Ok(RunningSystem { proxies, ..RunningSystem::new(Nodes::Quorate(Quorate { cluster, client }), load) })
}

/// Waits until every node runs the plugin. A group can have a leader while a follower is still compiling a
/// large plugin.
async fn wait_until_compiled(cluster: &Cluster) -> Result<()> {
    for (id, client) in cluster.node_clients() {
        // A rejection of the empty query also proves that the plugin runs.
        let query =
            async || client.query(&group(0), "", Consistency::Local).await.map_err(|error| error.message);
        wait::until(&format!("node {id} runs the plugin"), WAIT_TIMEOUT, query).await?;
    }
    Ok(())
}

/// Configures the nodes to know each other only by the addresses of delay proxies.
fn start_delay_proxies(cluster: &Cluster, round_trip: Duration) -> Result<Vec<Proxy>> {
    let mut proxies = Vec::new();
    for node in cluster.nodes() {
        let proxy = Proxy::start("127.0.0.1:0", node.address(), round_trip)?;
        let (direct, delayed) = (node.address(), proxy.address());
        for other in cluster.nodes() {
            other.reconfigure(&format!("address = \"{direct}\""), &format!("address = \"{delayed}\""));
        }
        node.reconfigure("\nnode = ", &format!("\nlisten = \"{direct}\"\nnode = "));
        proxies.push(proxy);
    }
    Ok(proxies)
}

async fn create_group(
    client: &Client,
    number: usize,
    replicas: u32,
    config: &BenchConfig,
) -> Result<(), ClientError> {
    let (name, plugin) = (group(number), PLUGIN.to_owned());
    let sharding = config.dataset().split_keys().map(|split_keys| ShardingOptions {
        partitioning: Partitioning::Ordered.into(),
        split_at: split_keys.into_iter().map(Into::into).collect(),
        ..ShardingOptions::default()
    });
    client
        .create_group(CreateGroupRequest {
            name,
            plugin,
            replicas,
            sharding,
            ..CreateGroupRequest::default()
        })
        .await
        .map(|_| ())
}

/// Returns the command that runs this program as a load generator.
pub(super) fn rust_generator_command(
    protocol: Protocol,
    addresses: &str,
    config: &BenchConfig,
) -> Result<Command> {
    let mut load = Command::new(env::current_exe().context("cannot locate this executable")?);
    load.args(["load", "--connections", &config.connections.to_string()]);
    load.args(["--groups", &config.groups.to_string(), "--seed", &config.seed.to_string()]);
    load.args(config.setup.random_keys.map(|keys| format!("--random-keys={keys}")));
    load.args(config.setup.ranges.map(|ranges| format!("--ranges={ranges}")));
    load.args(config.setup.has_idempotency_keys.then_some("--idempotency-keys"));
    let workload = config.workload.and_then(|workload| workload.to_possible_value());
    load.args(workload.map(|workload| format!("--workload={}", workload.get_name())));
    let page = config.tpcb.and_then(|page| page.to_possible_value());
    load.args(page.map(|page| format!("--tpcb={}", page.get_name())));
    let protocol = protocol.to_possible_value().context("the protocol has no name")?;
    load.args([protocol.get_name(), addresses, &config.value_bytes.to_string()]);
    Ok(load)
}
