//! Builds and starts each system and its load generator.

mod config;
mod dragonboat;
mod etcd;
mod java;
mod plugins;
mod postgres;
mod processes;
mod proxy;
mod quorate;
mod restate;
mod tools;

use crate::load::{Arrival, Load, Operation, Protocol};
use anyhow::{Context, Result};
use clap::ValueEnum;
use processes::{Processes, resident_bytes};
use proxy::Proxy;
use quorate::Quorate;
use std::process::Command;

pub(crate) use config::{BenchConfig, Setup, parse_setting};
pub(crate) use plugins::{Language, build_component};
pub(crate) use postgres::program as postgres_program;
pub(crate) use processes::Generator;
pub(crate) use tools::{cache, source};

/// A system that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum System {
    Quorate,
    Etcd,
    Sofajraft,
    Rheakv,
    Dragonboat,
    Restate,
    /// Node.js in front of PostgreSQL
    Backend,
    /// PostgreSQL under pgbench
    Postgres,
}

/// Builds the command line of a load generator.
type LoadCommand = Box<dyn Fn(&BenchConfig) -> Result<Command>>;

/// A running cluster, and the command for its load generator.
pub(crate) struct RunningSystem {
    /// The nodes, which are killed on drop.
    pub(crate) nodes: Nodes,
    load_command: LoadCommand,
    /// One proxy in front of each node, if traffic between nodes is delayed.
    proxies: Vec<Proxy>,
}

pub(crate) enum Nodes {
    Quorate(Quorate),
    Peer(Processes),
}

impl Nodes {
    pub(crate) fn processes(&self) -> Vec<u32> {
        match self {
            Self::Quorate(quorate) => quorate.processes(),
            Self::Peer(nodes) => nodes.processes(),
        }
    }

    /// Returns the highest resident memory of any node, in bytes. Not every system reports which node is the
    /// leader.
    pub(crate) fn memory_bytes(&self) -> Result<u64> {
        let resident = self.processes().into_iter().map(resident_bytes).collect::<Result<Vec<_>>>()?;
        resident.into_iter().max().context("no node is running")
    }
}

impl System {
    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Quorate => "Quorate",
            Self::Etcd => "etcd",
            Self::Sofajraft => "SOFAJRaft",
            Self::Rheakv => "RheaKV",
            Self::Dragonboat => "dragonboat",
            Self::Restate => "Restate",
            Self::Backend => "Node.js backend",
            Self::Postgres => "PostgreSQL",
        }
    }

    /// Builds the system, and returns its version.
    pub(crate) fn build(self) -> Result<String> {
        match self {
            Self::Quorate => quorate::version(),
            Self::Etcd => etcd::build(),
            Self::Sofajraft => java::SOFAJRAFT.build(),
            Self::Rheakv => java::RHEAKV.build(),
            Self::Dragonboat => dragonboat::build(),
            Self::Restate => restate::build(),
            Self::Backend => {
                let postgres = postgres::build()?;
                Ok(format!("{} on PostgreSQL {postgres}", tools::node_version()?))
            }
            Self::Postgres => postgres::build(),
        }
    }

    /// Starts three nodes on the loopback interface, with empty data directories.
    pub(crate) async fn start(self, config: &BenchConfig) -> Result<RunningSystem> {
        match self {
            Self::Quorate => quorate::start(config).await,
            Self::Etcd => etcd::start(config).await,
            Self::Sofajraft => java::SOFAJRAFT.start(config),
            Self::Rheakv => java::RHEAKV.start(config),
            Self::Dragonboat => dragonboat::start(config),
            Self::Restate => restate::start().await,
            Self::Backend => postgres::start(Protocol::Backend).await,
            Self::Postgres => postgres::start(Protocol::Pgbench).await,
        }
    }

    /// Returns whether the system's load generator implements this key-value workload.
    pub(crate) fn supports(self, load: Load) -> bool {
        let is_poisson = matches!(load.arrival, Arrival::Poisson(_));
        match self {
            Self::Quorate | Self::Etcd => true,
            Self::Sofajraft | Self::Rheakv => !is_poisson,
            Self::Dragonboat => !is_poisson && !matches!(load.operation, Operation::Mixed(_)),
            Self::Restate | Self::Backend | Self::Postgres => false,
        }
    }

    /// Returns whether the system runs on a JVM or on Node.js, where throughput rises until JIT compilation
    /// has finished.
    pub(crate) fn has_jit(self) -> bool {
        matches!(self, Self::Sofajraft | Self::Rheakv | Self::Restate | Self::Backend)
    }

    /// Replaces a kind of read that the system lacks with the next stronger one.
    pub(crate) fn nearest_supported(self, load: Load) -> Load {
        let operation = match (self, load.operation) {
            (Self::Quorate, operation) => operation,
            (Self::Sofajraft, Operation::Bounded) => Operation::Lease,
            (Self::Sofajraft, operation) => operation,
            (_, Operation::Lease | Operation::Bounded) => Operation::Linearizable,
            (_, operation) => operation,
        };
        Load { operation, ..load }
    }
}
