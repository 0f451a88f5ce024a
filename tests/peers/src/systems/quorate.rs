//! Starts a Quorate cluster that runs `kv` or a typed template.

use super::{Nodes, Proxy, Shape, Started, plugins, processes::NODES, tools};
use crate::load::{Protocol, group, submit_all};
use anyhow::{Context, Result};
use clap::ValueEnum;
use futures::{StreamExt, TryStreamExt, stream};
use quorate_client::{
    Client, ClientConfig, ClientError, Consistency, CreateGroupRequest, GroupLimits, Partitioning,
    ShardingOptions,
};
use quorate_cluster::{
    Cluster, Node, Settings,
    wait::{self, WAIT_TIMEOUT},
};
use std::{env, process::Command, time::Duration};

const PLUGIN: &str = "peers/plugin@1";
/// The deadline of a request, which is long because creating a thousand groups is slow.
const DEADLINE: Duration = Duration::from_secs(300);
/// The number of groups that are created concurrently.
const CREATES_IN_FLIGHT: usize = 32;
/// The highest limits on idempotency keys that a group can have. The defaults would fill within seconds.
const IDEMPOTENCY_KEYS_MAX: u64 = 1_000_000;
const IDEMPOTENCY_BYTES_MAX: u64 = 256 << 20;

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
    let binary = tools::variable("QUORATE_BINARY")?;
    let version = tools::run(Command::new(&binary).arg("--version"), "run this with `cargo xtask`")?;
    Ok(version.trim_start_matches("quorate ").to_owned())
}

pub(super) async fn start(shape: &Shape) -> Result<Started> {
    let settings = Settings { nodes: shape.setup.nodes.unwrap_or(NODES), ..Settings::default() };
    let binary = shape.binary.clone().map_or_else(|| tools::variable("QUORATE_BINARY"), Ok)?;
    let component = plugins::component(&binary, shape.setup.template)?;
    let mut cluster = Cluster::prepare("peers", &binary, &settings)?;
    for id in 1..=settings.nodes {
        cluster.node_mut(id).set_environment(shape.settings.clone());
    }
    let proxies = shape.setup.round_trip.map_or(Ok(Vec::new()), |round_trip| delay(&cluster, round_trip))?;
    cluster.start_initial_nodes()?;
    cluster.ready().await?;
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config)?;
    client.upload_plugin(PLUGIN, component, |_| {}).await?;
    let replicas = u32::try_from(settings.nodes)?;
    let creates =
        stream::iter(0..shape.groups as usize).map(|number| create(&client, number, replicas, shape));
    creates.buffer_unordered(CREATES_IN_FLIGHT).try_collect::<()>().await?;
    if shape.setup.template.is_some() {
        until_compiled(&cluster).await?;
    }
    if shape.setup.preload {
        let dataset = shape.dataset();
        submit_all(&client, (0..dataset.keys()).map(|key| dataset.put_command(key))).await?;
    }
    let addresses = cluster.addresses().join(",");
    let load = move |shape: &Shape| load_in_rust(shape.protocol, &addresses, shape);
    Ok(Started { proxies, ..Started::new(Nodes::Quorate(Quorate { cluster, client }), load) })
}

/// Waits until every node runs the plugin. A group can have a leader while a follower is still compiling a
/// large plugin.
async fn until_compiled(cluster: &Cluster) -> Result<()> {
    for (id, client) in cluster.node_clients() {
        // A rejection of the empty query also proves that the plugin runs.
        let query =
            async || client.query(&group(0), "", Consistency::Local).await.map_err(|error| error.message);
        wait::until(&format!("node {id} runs the plugin"), WAIT_TIMEOUT, query).await?;
    }
    Ok(())
}

/// Configures the nodes to know each other only by the addresses of delay proxies.
fn delay(cluster: &Cluster, round_trip: Duration) -> Result<Vec<Proxy>> {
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

async fn create(client: &Client, number: usize, replicas: u32, shape: &Shape) -> Result<(), ClientError> {
    let (name, plugin) = (group(number), PLUGIN.to_owned());
    let sharding = shape.dataset().borders().map(|borders| ShardingOptions {
        partitioning: Partitioning::Ordered.into(),
        split_at: borders.into_iter().map(Into::into).collect(),
        ..ShardingOptions::default()
    });
    let limits = shape.setup.has_idempotency_keys.then(|| GroupLimits {
        idempotency_keys_max: Some(IDEMPOTENCY_KEYS_MAX),
        idempotency_bytes_max: Some(IDEMPOTENCY_BYTES_MAX),
        ..GroupLimits::default()
    });
    client
        .create_group(CreateGroupRequest {
            name,
            plugin,
            replicas,
            sharding,
            limits,
            ..CreateGroupRequest::default()
        })
        .await
        .map(|_| ())
}

/// Returns the command that runs this program as a load generator.
pub(super) fn load_in_rust(protocol: Protocol, addresses: &str, shape: &Shape) -> Result<Command> {
    let mut load = Command::new(env::current_exe().context("cannot locate this executable")?);
    load.args(["load", "--connections", &shape.connections.to_string()]);
    load.args(["--groups", &shape.groups.to_string(), "--seed", &shape.seed.to_string()]);
    load.args(shape.setup.random_keys.map(|keys| format!("--random-keys={keys}")));
    load.args(shape.setup.ranges.map(|ranges| format!("--ranges={ranges}")));
    load.args(shape.setup.has_idempotency_keys.then_some("--idempotency-keys"));
    let protocol = protocol.to_possible_value().context("the protocol has no name")?;
    load.args([protocol.get_name(), addresses, &shape.value_bytes.to_string()]);
    Ok(load)
}
