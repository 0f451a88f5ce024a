//! The load generator, which runs as a separate process. It writes every key once. Then it runs the workload
//! on each line of its standard input, and prints one line of results for each.
//!
//! `java/load/` and `go/dragonboat/` do the same for clients in those languages.

pub(crate) mod tpcb;

mod counters;
mod dataset;
mod direct;
mod etcd;
mod generator;
mod http;
mod quorate;
mod spec;
mod tally;
mod transfers;

pub(crate) use dataset::Dataset;
pub(crate) use etcd::preload as preload_etcd;
pub(crate) use http::Pool;
pub(crate) use quorate::{group, submit_all};
pub(crate) use spec::{Arrival, Load, Operation, TimedLoad};
pub(crate) use tally::LEAD_IN;
pub(crate) use transfers::Workload;

use anyhow::{Result, bail};
use clap::{Args, ValueEnum};

/// The number of keys or counters, unless a scenario draws random keys.
const KEYS: usize = 1_000;

/// How the Rust load generator sends operations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum Protocol {
    /// Quorate's Rust client, which batches concurrent operations
    #[default]
    Quorate,
    /// One gRPC call per operation, to Quorate's leader
    Unary,
    /// One HTTP/1.1 request per operation, to Quorate's leader
    Http,
    /// One gRPC call per operation, to etcd's leader
    Etcd,
    /// One HTTP/1.1 request per method call, to the leader of a Quorate group that runs a typed plugin
    /// template
    Typed,
    /// One HTTP/1.1 request per call of Restate's counter, to the nodes in rotation
    Restate,
    /// One HTTP/1.1 request per method call, to the Node.js backend
    Backend,
    /// pgbench's prepared statements, to PostgreSQL's primary
    Pgbench,
}

#[derive(Args)]
pub(crate) struct Arguments {
    #[arg(value_enum)]
    protocol: Protocol,
    #[arg(long)]
    random_keys: Option<usize>,
    #[arg(long)]
    ranges: Option<usize>,
    #[arg(long, default_value_t = 0)]
    seed: u64,
    #[arg(long, default_value_t = 1)]
    connections: usize,
    #[arg(long, default_value_t = 1)]
    groups: usize,
    #[arg(long)]
    idempotency_keys: bool,
    #[arg(long, value_enum)]
    workload: Option<Workload>,
    #[arg(long, value_enum)]
    tpcb: Option<tpcb::PageMethod>,
    /// Comma-separated node addresses
    addresses: String,
    value_bytes: usize,
}

pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    let addresses: Vec<&str> = arguments.addresses.split(',').collect();
    let Arguments { protocol, random_keys, seed, connections, groups, value_bytes, idempotency_keys, .. } =
        *arguments;
    if let Some(workload) = arguments.workload {
        return transfers::run(protocol, &addresses, workload, seed).await;
    }
    if let Some(page) = arguments.tpcb {
        return tpcb::run(protocol, &addresses, page, seed).await;
    }
    let dataset = Dataset { random_keys, ranges: arguments.ranges, value_bytes };
    match protocol {
        Protocol::Quorate => {
            let store = quorate::Store::new(&addresses, connections, groups, dataset)?;
            generator::run(seed, async || Ok(store.clone())).await
        }
        Protocol::Unary => {
            generator::run(seed, async || {
                direct::UnaryClient::connect(&addresses, connections, dataset).await
            })
            .await
        }
        Protocol::Http => {
            generator::run(seed, async || direct::HttpClient::connect(&addresses, dataset).await).await
        }
        Protocol::Etcd => {
            generator::run(seed, async || etcd::Store::connect(&addresses, connections, dataset).await).await
        }
        Protocol::Typed => {
            let connect = async || counters::Counters::typed(&addresses, groups, idempotency_keys).await;
            generator::run(seed, connect).await
        }
        Protocol::Restate => {
            generator::run(seed, async || Ok(counters::Counters::restate(&addresses, idempotency_keys))).await
        }
        Protocol::Backend | Protocol::Pgbench => bail!("PostgreSQL needs --tpcb"),
    }
}
