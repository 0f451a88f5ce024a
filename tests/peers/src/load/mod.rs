//! The load generator, a process of its own: it puts every key once, then carries out the load that each line
//! of its standard input names, and prints a line of figures for it.
//!
//! `java/load/` and `go/dragonboat/` do the same for clients in those languages.

mod described;
mod etcd;
mod generator;
mod quorate;
mod tally;

pub(crate) use described::{Arrival, Load, Operation, Timed};
pub(crate) use quorate::group;

use anyhow::Result;
use clap::{Args, ValueEnum};

/// How many keys there are.
const KEYS: usize = 1_000;

/// The system that the Rust load generator connects to.
#[derive(Clone, Copy, ValueEnum)]
enum System {
    Quorate,
    Etcd,
}

#[derive(Args)]
pub(crate) struct Arguments {
    #[arg(value_enum)]
    system: System,
    #[arg(long, default_value_t = 1)]
    connections: usize,
    #[arg(long, default_value_t = 1)]
    groups: usize,
    /// Comma-separated node addresses
    addresses: String,
    value_bytes: usize,
}

pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    let addresses: Vec<&str> = arguments.addresses.split(',').collect();
    let value = "v".repeat(arguments.value_bytes);
    match arguments.system {
        System::Quorate => {
            let store = quorate::Store::new(&addresses, arguments.connections, arguments.groups, &value)?;
            generator::run(&store).await
        }
        System::Etcd => {
            let store = etcd::Store::connect(&addresses, arguments.connections, &value).await?;
            generator::run(&store).await
        }
    }
}
