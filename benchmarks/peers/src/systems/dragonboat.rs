//! Builds and starts dragonboat nodes, which generate their load in-process.

use super::{
    BenchConfig, Nodes, RunningSystem,
    processes::{NODES, Processes, addresses},
    tools,
};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

/// The index of the first port on which a node accepts workload requests. The Raft ports come first.
const FIRST_LOAD_PORT: u64 = 1 + NODES;

fn binary() -> Result<PathBuf> {
    Ok(tools::cache()?.join("dragonboat"))
}

pub(super) fn build() -> Result<String> {
    tools::build_go("go/dragonboat", "github.com/lni/dragonboat/v4", &binary()?)
}

pub(super) fn start(config: &BenchConfig) -> Result<RunningSystem> {
    let binary = binary()?;
    // In scenarios with random keys, dragonboat gets as many Raft groups as Quorate. Otherwise it gets one.
    let groups = if config.setup.random_keys.is_some() { config.groups } else { 1 }.to_string();
    let nodes = Processes::start(|ports, number, data| {
        let mut command = Command::new(&binary);
        command.arg("node").arg(data).arg(number.to_string());
        command.arg(addresses(ports, 1)).arg(addresses(ports, FIRST_LOAD_PORT)).arg(&groups);
        Ok(command)
    })?;
    let addresses = addresses(nodes.ports(), FIRST_LOAD_PORT);
    Ok(RunningSystem::new(Nodes::Peer(nodes), move |config| {
        let mut load = Command::new(&binary);
        load.args(["load", &addresses, &config.value_bytes.to_string(), &groups]);
        load.arg(config.setup.random_keys.unwrap_or(0).to_string());
        Ok(load)
    }))
}
