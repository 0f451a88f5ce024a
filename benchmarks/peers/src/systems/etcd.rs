//! Builds and starts etcd members with their default settings.

use super::{
    BenchConfig, Nodes, Proxy, RunningSystem,
    processes::{NODES, Processes, addresses},
    quorate::rust_generator_command,
    tools,
};
use crate::load::{Protocol, preload_etcd};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

/// The index of the first peer port. The client ports come first.
const FIRST_PEER_PORT: u64 = 1 + NODES;
/// The index of the first port of the delay proxies.
const FIRST_PROXY_PORT: u64 = FIRST_PEER_PORT + NODES;

fn binary() -> Result<PathBuf> {
    Ok(tools::cache()?.join("etcd"))
}

pub(super) fn build() -> Result<String> {
    tools::build_go("go/etcd", "go.etcd.io/etcd/server/v3", &binary()?)
}

pub(super) async fn start(config: &BenchConfig) -> Result<RunningSystem> {
    let binary = binary()?;
    let advertised = if config.setup.round_trip.is_some() { FIRST_PROXY_PORT } else { FIRST_PEER_PORT };
    let nodes = Processes::start(|ports, number, data| {
        let url = |index| format!("http://{}", ports.address(index));
        let (clients, peers) = (url(number), url(number + FIRST_PEER_PORT - 1));
        let members: Vec<_> =
            (1..=NODES).map(|number| format!("n{number}={}", url(number + advertised - 1))).collect();
        let mut command = Command::new(&binary);
        command.args(["--name", &format!("n{number}"), "--log-level", "error", "--data-dir"]).arg(data);
        command.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        command.args([
            "--listen-peer-urls",
            &peers,
            "--initial-advertise-peer-urls",
            &url(number + advertised - 1),
        ]);
        command.args(["--initial-cluster", &members.join(",")]);
        Ok(command)
    })?;
    let (ports, mut proxies) = (nodes.ports(), Vec::new());
    if let Some(round_trip) = config.setup.round_trip {
        for node in 0..NODES {
            proxies.push(Proxy::start(
                &ports.address(FIRST_PROXY_PORT + node),
                &ports.address(FIRST_PEER_PORT + node),
                round_trip,
            )?);
        }
    }
    let addresses = addresses(ports, 1);
    if config.setup.preload {
        preload_etcd(&addresses.split(',').collect::<Vec<_>>(), config.dataset()).await?;
    }
    let load = move |config: &BenchConfig| rust_generator_command(Protocol::Etcd, &addresses, config);
    Ok(RunningSystem { proxies, ..RunningSystem::new(Nodes::Peer(nodes), load) })
}
