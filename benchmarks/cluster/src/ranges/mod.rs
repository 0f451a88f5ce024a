//! Benchmarks sharded groups: a split under load, the cost of routing, and scaling. `README.md` describes the
//! method.

mod routing;
mod scaling;
mod split;
mod split_load;

use crate::goals::Goals;
use bytes::Bytes;
use clap::{Args, ValueEnum, value_parser};
use quorate_client::{
    Client, ClientConfig, CreateGroupRequest, GroupHandle, Outcome, Partitioning, PlacementSettings,
    ShardingOptions, ShardingPolicy,
};
use quorate_end_to_end::{Cluster, Node, Settings};
use std::{process::ExitCode, time::Duration};

const DEADLINE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, ValueEnum)]
enum Part {
    /// Split a large range under load
    Split,
    /// Compare the CPU time of routed and unrouted commands
    Routing,
    /// Compare the busiest node's CPU time in clusters of 3, 6 and 9 nodes
    Scaling,
}

#[derive(Args)]
pub(crate) struct Arguments {
    /// Parts to run, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_value = "split,routing,scaling")]
    parts: Vec<Part>,
    /// Size of the range to split
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u64).range(1..=65_536))]
    mebibytes: u64,
    /// Measured time for each variant, in seconds. The split's baseline is nine times as long
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Concurrent callers in the split and routing parts
    #[arg(long, default_value_t = 64, value_parser = value_parser!(u64).range(1..=1_024))]
    callers: u64,
    /// Commands per second in the scaling part
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(100..=100_000))]
    rate: u32,
    /// How long to wait for the split, in seconds
    #[arg(long, default_value_t = 180, value_parser = value_parser!(u64).range(1..=86_400))]
    timeout: u64,
    /// Set a configuration key of the nodes. Can be repeated
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE", value_parser = parse_setting)]
    variables: Vec<(String, String)>,
}

/// Converts a setting to its environment variable.
fn parse_setting(setting: &str) -> Result<(String, String), &'static str> {
    let (key, value) =
        setting.split_once('=').filter(|(key, _)| key.contains('.')).ok_or("expected SECTION.KEY=VALUE")?;
    Ok((format!("QUORATE_CONFIG_{}", key.replace('.', "__").to_uppercase()), value.to_owned()))
}

/// Runs the selected parts. Fails if a goal is missed.
pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let mut goals = Goals::default();
    for part in &arguments.parts {
        match part {
            Part::Split => split::run(arguments, &mut goals).await,
            Part::Routing => routing::run(arguments, &mut goals).await,
            Part::Scaling => scaling::run(arguments, &mut goals).await,
        }
    }
    goals.finish()
}

/// A cluster with the `kv` plugin. Dropping it stops the nodes and removes their data.
struct Nodes {
    cluster: Cluster,
    client: Client,
}

impl Nodes {
    async fn start(arguments: &Arguments, nodes: u64, placement_acts: bool) -> Self {
        let mut cluster = Cluster::prepare(&Settings {
            nodes,
            initial_nodes: Some(3),
            placement_acts,
            ..Settings::default()
        });
        for id in 1..=nodes {
            let node = cluster.node_mut(id);
            arguments.variables.iter().for_each(|(name, value)| node.set_variable_for_binary(name, value));
            node.start();
        }
        cluster.ready().await;
        cluster.upload("kv").await;
        let client = cluster
            .client(ClientConfig { deadline: DEADLINE, ..ClientConfig::default() })
            .expect("addresses");
        let settings = PlacementSettings {
            warm_up_ms: Some(0),
            // The nodes share a disk with everything else on this machine.
            disk_fill_percent: Some(98),
            disk_evict_percent: Some(99),
            ..PlacementSettings::default()
        };
        client.set_placement(settings).await.expect("valid settings");
        Self { cluster, client }
    }

    async fn create(&self, name: &str, sharding: Option<ShardingOptions>) -> GroupHandle {
        let name = format!("test/{name}");
        let request = CreateGroupRequest {
            name: name.clone(),
            plugin: "test/kv@1".into(),
            replicas: 3,
            sharding,
            ..CreateGroupRequest::default()
        };
        self.client.create_group(request).await.expect("the group is created");
        self.client.group(&name)
    }

    fn processes(&self) -> Vec<u32> {
        self.cluster.nodes().iter().filter_map(Node::process).collect()
    }
}

/// Returns sharding options with borders at these key numbers. The placement driver neither splits nor merges
/// the ranges.
fn fixed_sharding(
    partitioning: Partitioning,
    borders: impl IntoIterator<Item = u64>,
) -> Option<ShardingOptions> {
    Some(ShardingOptions {
        partitioning: partitioning.into(),
        split_at: borders.into_iter().map(key).collect(),
        policy: Some(ShardingPolicy { fixed: Some(true), ..ShardingPolicy::default() }),
        ..ShardingOptions::default()
    })
}

/// Returns a key of 16 bytes. Keys sort in the order of their numbers.
fn key(number: u64) -> Bytes {
    format!("key-{number:012}").into()
}

/// Writes a 16-byte value without a session: the cheapest command, in which overheads show most.
async fn put(group: &GroupHandle, number: u64, is_routed: bool) {
    let key = key(number);
    let command = [b"put ", &key[..], b" 0123456789abcdef"].concat();
    let routed = is_routed.then(|| group.for_key(key));
    let submitted = routed.as_ref().unwrap_or(group).submit_at_most_once(command).await;
    let outcome = submitted.expect("the put is acknowledged").outcome;
    assert!(matches!(outcome, Outcome::Reply(_)), "{outcome:?}");
}
