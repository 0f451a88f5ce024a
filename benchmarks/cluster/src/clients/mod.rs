//! Benchmarks the throughput of the client libraries, and the overhead of retained events and lagging
//! watchers.

mod drivers;
mod retention;
mod throughput;
mod watchers;

use crate::figures::{order, ratios};
use clap::{Args, ValueEnum, value_parser};
use quorate_client::ClientConfig;
use quorate_end_to_end::Cluster;
use quorate_proto::v1::RetainedEvents;
use std::time::Duration;

/// The number of concurrent callers for which the goals are set.
const CALLERS: u32 = 256;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Run only these parts
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
    /// Number of rounds, in which the variants alternate
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u16).range(1..=1_000))]
    rounds: u16,
    /// Duration of the load on each variant per round, in seconds
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u16).range(1..=30))]
    seconds: u16,
    /// Retention time in the part `retention`, in seconds. Each workload warms up for longer than this
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u16).range(1..=3_600))]
    retention_seconds: u16,
    /// Commands per second in the part `watchers`
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Number of events by which a watcher starts behind
    #[arg(long, default_value_t = 500_000, value_parser = value_parser!(u64).range(1..=1_000_000))]
    backlog: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Each installed library's throughput, relative to the Rust client
    Throughput,
    /// The nodes' CPU time per command, with and without retained events
    Retention,
    /// Command latency, with and without a watcher that is far behind
    Watchers,
}

impl Arguments {
    fn duration(&self) -> Duration {
        Duration::from_secs(self.seconds.into())
    }
}

pub(crate) async fn run(arguments: &Arguments) {
    let selected = |part| arguments.only.is_empty() || arguments.only.contains(&part);
    if selected(Part::Throughput) {
        throughput::run(arguments).await;
    }
    if selected(Part::Retention) {
        retention::run(arguments).await;
    }
    if selected(Part::Watchers) {
        watchers::run(arguments).await;
    }
}

async fn retained(cluster: &Cluster, group: &str) -> RetainedEvents {
    let client = cluster.client(ClientConfig::default()).expect("the addresses are valid");
    let replica = client.describe_group(group).await.expect("the group exists").replica;
    replica.and_then(|replica| replica.retained_events).expect("the group retains events")
}
