//! The systems: how each is built, started and loaded, and in what it differs from the others.

mod dragonboat;
mod etcd;
mod java;
mod processes;
mod quorate;
mod tools;

use crate::load::{Load, Operation};
use anyhow::{Context, Result};
use clap::{Args, ValueEnum, value_parser};
use processes::{Processes, resident_bytes};
use quorate::Quorate;
use tokio::process::Command;

/// A replicated log that can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum System {
    Quorate,
    Etcd,
    Sofajraft,
    Rheakv,
    Dragonboat,
}

/// Options shared by all workloads.
#[derive(Clone, Args)]
pub(crate) struct Shape {
    /// The size of a value, in bytes
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u32).range(1..=1_000_000))]
    value_bytes: u32,
    /// Connections per node, shared by the callers of Quorate and etcd; other systems use one
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..=64))]
    connections: u32,
    /// Number of Quorate groups to spread keys over; other systems use one
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u32).range(1..=1_000))]
    groups: u32,
}

/// Three nodes that run, and how they are loaded.
pub(crate) struct Started {
    /// They end with it.
    pub(crate) nodes: Nodes,
    /// Starts the load generator.
    load: Command,
}

pub(crate) enum Nodes {
    Quorate(Quorate),
    Peer(Processes),
}

impl Nodes {
    fn processes(&self) -> Vec<u32> {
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
            Self::Etcd => etcd::start(shape),
            Self::Sofajraft => java::SOFAJRAFT.start(shape),
            Self::Rheakv => java::RHEAKV.start(shape),
            Self::Dragonboat => dragonboat::start(shape),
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
