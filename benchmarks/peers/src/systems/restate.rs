//! Three Restate nodes, and one Node.js process that serves `restate/counter.ts`.

use super::{
    BenchConfig, Nodes, RunningSystem,
    processes::{NODES, Processes, addresses, with_parent_death_signal},
    quorate::rust_generator_command,
    tools::{self, port},
};
use crate::load::{Pool, Protocol};
use anyhow::{Context, Result};
use hyper::Request;
use quorate_cluster::{
    Ports,
    wait::{self, WAIT_TIMEOUT},
};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The index of the first peer port. The client ports come first.
const FIRST_PEER_PORT: u64 = 1 + NODES;
/// The index of the first port of the admin API.
const FIRST_ADMIN_PORT: u64 = FIRST_PEER_PORT + NODES;

const SOURCES: [&str; 4] = ["package.json", "package-lock.json", "tsconfig.json", "counter.ts"];
const SERVER_PACKAGE: &str = "node_modules/@restatedev/restate-server-linux-x64";

fn installation() -> Result<PathBuf> {
    Ok(tools::cache()?.join("restate"))
}

/// Installs the server, compiles the counter, and returns the server's version.
pub(super) fn build() -> Result<String> {
    let directory = installation()?;
    tools::build_npm("restate", &SOURCES, &directory, &["build/counter.js", SERVER_PACKAGE])?;
    let server = directory.join(SERVER_PACKAGE);
    let package = fs::read(server.join("package.json")).context("Restate's server needs Linux on x86-64")?;
    let package: Value = serde_json::from_slice(&package)?;
    Ok(package["version"].as_str().context("Restate's package has no version")?.to_owned())
}

pub(super) async fn start() -> Result<RunningSystem> {
    let directory = installation()?;
    let mut processes = Processes::start(|ports, number, data| {
        let file = data.with_file_name("restate.toml");
        fs::write(&file, configuration(ports, number, data)?).context("cannot write a configuration file")?;
        let mut command =
            with_parent_death_signal(&directory.join(SERVER_PACKAGE).join("bin/restate-server"));
        // Keeps Restate's AWS Lambda client from looking for credentials.
        command.env("AWS_EC2_METADATA_DISABLED", "true").args(["--no-logo", "--config-file"]).arg(file);
        Ok(command)
    })?;
    // The nodes use all ports of their block.
    let service_ports = Ports::claim().context("no free ports are left on 127.0.0.1")?;
    let arguments = [port(&service_ports, 1)?, port(&service_ports, 2)?].map(|port| port.to_string());
    processes.spawn("service".to_owned(), |_, _| {
        let mut command = with_parent_death_signal(Path::new("node"));
        command.arg(directory.join("build/counter.js")).args(arguments);
        // By default, the SDK logs every invocation.
        command.env("RESTATE_LOGGING", "WARN").env("NODE_ENV", "production");
        Ok(command)
    })?;
    let admin = Pool::new(&processes.ports().address(FIRST_ADMIN_PORT));
    let deployment = json!({"uri": format!("http://{}", service_ports.address(1))});
    let registered = wait::until("Restate has registered the counter", WAIT_TIMEOUT, async || {
        let response = admin.send_json(Request::post("/deployments"), deployment.to_string()).await;
        response.map_err(|error| format!("{error:#}"))
    });
    registered.await.with_context(|| processes.logs())?;
    let addresses = addresses(processes.ports(), 1);
    let with_notifications = format!("{addresses},{}", service_ports.address(2));
    let load = move |config: &BenchConfig| {
        let addresses = if config.workload.is_some() { &with_notifications } else { &addresses };
        rust_generator_command(Protocol::Restate, addresses, config)
    };
    Ok(RunningSystem::new(Nodes::Peer(processes), load))
}

/// Returns a node's configuration. A write is synced on two of three nodes, as in the other systems. On two
/// cores, three partitions and no journal retention perform better than the defaults.
fn configuration(ports: &Ports, number: u64, data: &Path) -> Result<String> {
    let port = |first: u64| port(ports, first + number - 1);
    let (ingress, peers, admin) = (port(1)?, port(FIRST_PEER_PORT)?, port(FIRST_ADMIN_PORT)?);
    // These JSON values are valid TOML too.
    let urls = json!(Vec::from_iter(
        (FIRST_PEER_PORT..FIRST_ADMIN_PORT).map(|index| format!("http://{}", ports.address(index)))
    ));
    let (data, is_first) = (serde_json::to_string(data)?, number == 1);
    Ok(format!(
        r#"node-name = "node-{number}"
base-dir = {data}
auto-provision = {is_first}
default-num-partitions = 3
default-replication = 2
default-journal-retention = "0s"
disable-telemetry = true
log-filter = "warn"
listen-mode = "tcp"
bind-ip = "127.0.0.1"
advertised-host = "127.0.0.1"
bind-port = {peers}
metadata-client.addresses = {urls}
ingress.bind-port = {ingress}
admin.bind-port = {admin}
"#
    ))
}
