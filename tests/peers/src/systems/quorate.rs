//! Three nodes of Quorate that run the plugin `kv`.

use super::{Nodes, Shape, Started, processes::NODES, tools};
use crate::load::group;
use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_client::{Client, ClientConfig, ClientError, CreateGroupRequest};
use quorate_cluster::{Cluster, Node, Settings};
use std::{env, fs, process::Command, time::Duration};

const PLUGIN: &str = "peers/kv@1";
/// How long a client tries one request: a thousand groups take a while.
const DEADLINE: Duration = Duration::from_secs(300);
/// Groups that are being created at a time.
const CREATES_IN_FLIGHT: usize = 32;

/// Nodes with their groups.
pub(crate) struct Quorate {
    cluster: Cluster,
    client: Client,
}

impl Quorate {
    pub(super) fn processes(&self) -> Vec<u32> {
        self.cluster.nodes().iter().filter_map(Node::process).collect()
    }

    /// The process of the node that leads the first group.
    pub(crate) async fn leader(&self) -> Result<u32> {
        let described = self.client.describe_group(&group(0)).await?;
        let leader = described.group.context("the group is described")?.leader_node;
        let node = self.cluster.nodes().iter().find(|node| node.id() == leader);
        node.and_then(Node::process).context("the group has no leader")
    }
}

pub(super) fn version() -> Result<String> {
    let binary = tools::variable("QUORATE_BINARY")?;
    let version = tools::run(Command::new(&binary).arg("--version"), "run this with `cargo xtask`")?;
    Ok(format!("{version} ({})", binary.display()))
}

pub(super) async fn start(shape: &Shape) -> Result<Started> {
    let settings = Settings { nodes: NODES, ..Settings::default() };
    let mut cluster = Cluster::prepare("peers", &tools::variable("QUORATE_BINARY")?, &settings)?;
    cluster.start_founders()?;
    cluster.ready().await?;
    let config = ClientConfig { deadline: DEADLINE, ..ClientConfig::default() };
    let client = Client::lazy(cluster.addresses(), config)?;
    let component = tools::variable("QUORATE_PLUGINS")?.join("kv.wasm");
    let component = fs::read(&component).with_context(|| format!("cannot read {}", component.display()))?;
    client.upload_plugin(PLUGIN, component, |_| {}).await?;
    let creates = stream::iter(0..shape.groups as usize).map(|number| create(&client, number));
    creates.buffer_unordered(CREATES_IN_FLIGHT).try_collect::<()>().await?;
    let load = load_in_rust("quorate", &cluster.addresses().join(","), shape)?;
    Ok(Started::new(Nodes::Quorate(Quorate { cluster, client }), load))
}

async fn create(client: &Client, number: usize) -> Result<(), ClientError> {
    let (name, plugin) = (group(number), PLUGIN.to_owned());
    client
        .create_group(CreateGroupRequest { name, plugin, ..CreateGroupRequest::default() })
        .await
        .map(|_| ())
}

/// This program as a load generator.
pub(super) fn load_in_rust(system: &str, addresses: &str, shape: &Shape) -> Result<Command> {
    let mut load = Command::new(env::current_exe().context("cannot locate this executable")?);
    load.args(["load", "--connections", &shape.connections.to_string()]);
    load.args(["--groups", &shape.groups.to_string(), system, addresses, &shape.value_bytes.to_string()]);
    Ok(load)
}
