//! The systems: how each is built, started and loaded, and in what it differs from the others.

mod dragonboat;
mod etcd;
mod java;
mod processes;
mod proxy;
mod quorate;
mod shape;
mod tools;

use crate::load::{Arrival, Load, Operation};
use anyhow::{Context, Result};
use clap::ValueEnum;
use processes::{Processes, resident_bytes};
use proxy::Proxy;
use quorate::Quorate;
use std::process::Command;

pub(crate) use processes::Generator;
pub(crate) use shape::{Setup, Shape};

/// A replicated log that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum System {
    Quorate,
    Etcd,
    Sofajraft,
    Rheakv,
    Dragonboat,
}

/// Builds the command line of a load generator.
type LoadCommand = Box<dyn Fn(&Shape) -> Result<Command>>;

/// Three nodes that run, and how they are loaded.
pub(crate) struct Started {
    /// They end with it.
    pub(crate) nodes: Nodes,
    load: LoadCommand,
    /// One in front of each node, if traffic between nodes is delayed.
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

    /// Memory of the node that holds most, in bytes: not every system says which one leads.
    pub(crate) fn memory_bytes(&self) -> Result<u64> {
        let held = self.processes().into_iter().map(resident_bytes).collect::<Result<Vec<_>>>()?;
        held.into_iter().max().context("no node is running")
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
        }
    }

    /// Builds it, and returns its version.
    pub(crate) fn build(self) -> Result<String> {
        match self {
            Self::Quorate => quorate::version(),
            Self::Etcd => etcd::build(),
            Self::Sofajraft => java::SOFAJRAFT.build(),
            Self::Rheakv => java::RHEAKV.build(),
            Self::Dragonboat => dragonboat::build(),
        }
    }

    /// Starts three nodes on loopback with empty folders.
    pub(crate) async fn start(self, shape: &Shape) -> Result<Started> {
        match self {
            Self::Quorate => quorate::start(shape).await,
            Self::Etcd => etcd::start(shape).await,
            Self::Sofajraft => java::SOFAJRAFT.start(shape),
            Self::Rheakv => java::RHEAKV.start(shape),
            Self::Dragonboat => dragonboat::start(shape),
        }
    }

    /// Whether the system's load generator implements the workload.
    pub(crate) fn supports(self, load: Load) -> bool {
        let is_poisson = matches!(load.arrival, Arrival::Poisson(_));
        match self {
            Self::Quorate | Self::Etcd => true,
            Self::Sofajraft | Self::Rheakv => !is_poisson,
            Self::Dragonboat => !is_poisson && !matches!(load.operation, Operation::Mixed(_)),
        }
    }

    /// What it does in place of an operation that it lacks: the next that promises as much.
    pub(crate) fn nearest(self, load: Load) -> Load {
        let operation = match (self, load.operation) {
            (Self::Quorate, operation) => operation,
            (Self::Sofajraft, Operation::Bounded) => Operation::Lease,
            (Self::Sofajraft, operation) => operation,
            (_, Operation::Lease | Operation::Bounded) => Operation::Linearizable,
            (_, operation) => operation,
        };
        Load { operation, ..load }
    }

    /// In what it differs from the others, beside what it is.
    pub(crate) fn differs(self) -> &'static str {
        match self {
            Self::Quorate => "state in RocksDB, machine in WebAssembly; the load generator is in Rust",
            Self::Etcd => {
                "state in a database; the load generator is in Rust and sends each operation separately; \
                 concurrent callers replace the pipeline; linearizable reads replace lease reads"
            }
            Self::Sofajraft => {
                "state in a map, no snapshots; the load generator is in Java and uses more CPU"
            }
            Self::Rheakv => {
                "state in RocksDB; the load generator is in Java and uses more CPU; linearizable reads \
                 replace lease reads"
            }
            Self::Dragonboat => {
                "state in a map, no snapshots; no client protocol, so the load generator runs in the \
                 leader's process, without a network; linearizable reads replace lease reads"
            }
        }
    }
}
