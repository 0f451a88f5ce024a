//! Builds and starts etcd members with their default settings.

use super::{
    Nodes, Proxy, Shape, Started,
    processes::{NODES, Processes, addresses},
    quorate::load_in_rust,
    tools,
};
use crate::load::{Protocol, preload_etcd};
use anyhow::Result;
use std::{path::PathBuf, process::Command};

/// The index of the first peer port. The client ports come first.
const PEERS: u64 = 1 + NODES;
/// The index of the first port of the delay proxies.
const PROXIES: u64 = PEERS + NODES;

fn binary() -> Result<PathBuf> {
    Ok(tools::cache()?.join("etcd"))
}

pub(super) fn build() -> Result<String> {
    tools::build_go("go/etcd", "go.etcd.io/etcd/server/v3", &binary()?)
}

pub(super) async fn start(shape: &Shape) -> Result<Started> {
    let binary = binary()?;
    let advertised = if shape.setup.round_trip.is_some() { PROXIES } else { PEERS };
    let nodes = Processes::start(|ports, number, data| {
        let url = |place| format!("http://{}", ports.address(place));
        let (clients, peers) = (url(number), url(number + PEERS - 1));
        let all: Vec<_> =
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
        command.args(["--initial-cluster", &all.join(",")]);
        Ok(command)
    })?;
    let (ports, mut proxies) = (nodes.ports(), Vec::new());
    if let Some(round_trip) = shape.setup.round_trip {
        for node in 0..NODES {
            proxies.push(Proxy::start(
                &ports.address(PROXIES + node),
                &ports.address(PEERS + node),
                round_trip,
            )?);
        }
    }
    let addresses = addresses(ports, 1);
    if shape.setup.preload {
        preload_etcd(&addresses.split(',').collect::<Vec<_>>(), shape.dataset()).await?;
    }
    let load = move |shape: &Shape| load_in_rust(Protocol::Etcd, &addresses, shape);
    Ok(Started { proxies, ..Started::new(Nodes::Peer(nodes), load) })
}
