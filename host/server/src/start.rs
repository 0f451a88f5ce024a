//! Runs a node from its start to its shutdown, and restarts the process when that lets the node recover.

use super::{error::ProcessError, logging, restart::restart_process, systemd};
use crate::config::{Config, ConfigSource};
use futures::StreamExt;
use quorate_api::{ApiServer, Forker};
use quorate_runtime::{NodeHandle, RunningNode, StartError};
use quorate_storage::StorageError;
use std::{future, net::IpAddr, time::Duration};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// The delay before retrying a start that failed because the disk was full.
const FULL_DISK_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Returns the host part of `host:port`.
fn host(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

/// Returns whether `listen` has a host name that resolved to a loopback address, probably by accident. For
/// example, Debian maps the machine's own name to 127.0.1.1.
fn is_accidental_loopback(listen: &str, bound: IpAddr) -> bool {
    let host = host(listen);
    bound.is_loopback() && host.parse::<IpAddr>().is_err() && host != "localhost"
}

/// Returns whether `address` is a loopback address on every machine. A host name that resolves to loopback
/// only on this machine does not count.
fn is_explicit_loopback(address: &str) -> bool {
    let host = host(address);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Returns a warning for each setting that prevents other machines from reaching the node, given the address
/// it is bound to.
fn reachability_warnings(config: &Config, bound: IpAddr) -> Vec<String> {
    let (listen, address) = (&config.listen, &config.node.address);
    let mut warnings = Vec::new();
    if is_accidental_loopback(listen, bound) {
        warnings.push(format!(
            "{listen} resolves to {bound}, which is reachable only from this machine; set `listen` to \
             the machine's network address, or correct the host name in /etc/hosts"
        ));
    }
    let has_remote_nodes = config.node.initial_nodes.iter().any(|(_, other)| !is_explicit_loopback(other));
    if is_explicit_loopback(address) && has_remote_nodes {
        warnings.push(format!(
            "the advertised address {address} is not reachable from other machines; set `advertise`, or \
             this node's address in [[nodes]], to the machine's network address"
        ));
    }
    warnings
}

/// Runs a node until `stop` is cancelled. A configuration reload reads `source`. Calls `ready` once the node
/// can serve requests.
pub async fn run(
    config: Config,
    listener: TcpListener,
    source: Option<ConfigSource>,
    stop: CancellationToken,
    forker: Forker,
    ready: impl FnOnce(&Config),
) -> Result<(), ProcessError> {
    if config.node.trace_samples_per_million > 0 && config.node.traces_collector.is_none() {
        tracing::warn!("traces.begun_per_million has no effect without traces.collector");
    }
    if !quorate_os::FSYNC_IS_DURABLE {
        tracing::warn!(
            "syncs are not durable on this operating system, so a power failure can lose acknowledged commands; use \
             this node only for development"
        );
    }
    if let Ok(bound) = listener.local_addr() {
        for warning in reachability_warnings(&config, bound.ip()) {
            tracing::warn!("{warning}");
        }
    }
    let startup_guard = systemd::StartupGuard::begin();
    let node = match RunningNode::start(config.node.clone()).await {
        Err(StartError::Storage(error)) if error.is_disk_full() => {
            drop(listener);
            return retry_after_full_disk(&error, &stop).await;
        }
        started => started?,
    };
    logging::attach(&node.handle());
    node.handle().reloader.enable(config.values(), move || {
        let source = source
            .as_ref()
            .ok_or("only a node started with `quorate serve` has a configuration to reload")?;
        let config = source.load().map_err(|error| error.to_string())?;
        let values = config.values();
        Ok((config.node, values))
    });
    let server = ApiServer::new(node.handle(), Some(forker)).add_service(node.peer_service());
    tracing::info!(
        cluster = %config.node.cluster,
        node = %node.handle().config.current().node,
        listen = %config.listen,
        address = %config.node.address,
        folder = %config.node.data_directory.display(),
        "node started"
    );
    startup_guard.ready(
        node.handle(),
        stop.clone(),
        config.node.shutdown_delay + config.node.shutdown_timeout,
    );
    let handle = node.handle();
    let notify_ready = async {
        if handle.nodes.readiness(&handle.config).any(future::ready).await {
            ready(&config);
        }
        drop(handle);
        future::pending::<()>().await;
    };
    let shutdown = stop.child_token();
    tokio::spawn(shut_down_when_disk_has_space(node.handle(), shutdown.clone()));
    tokio::spawn(shut_down_on_new_node_id(node.renumbered(), shutdown.clone()));
    tokio::select! {
        biased;
        () = server.serve(listener, shutdown.clone(), config.node.shutdown_timeout, node.shut_down()) => {}
        () = notify_ready => {}
    }
    tracing::info!("node stopped");
    if shutdown.is_cancelled() && !stop.is_cancelled() {
        return Err(restart());
    }
    Ok(())
}

/// Restarts the process after a delay, so that the node recovers without intervention once disk space is
/// freed.
async fn retry_after_full_disk(error: &StorageError, stop: &CancellationToken) -> Result<(), ProcessError> {
    tracing::error!("{error}: free up space on that disk; retrying every {FULL_DISK_RETRY_DELAY:?}");
    match stop.run_until_cancelled(tokio::time::sleep(FULL_DISK_RETRY_DELAY)).await {
        Some(()) => Err(restart()),
        None => Ok(()),
    }
}

/// Replaces this process with a new instance of the node. Returns only if that fails.
fn restart() -> ProcessError {
    logging::finish(None);
    ProcessError::Restart(restart_process())
}

/// Shuts down a node that became unavailable because its disk was full, once there is free space again, so
/// that it restarts.
async fn shut_down_when_disk_has_space(node: NodeHandle, shutdown: CancellationToken) {
    if shutdown.run_until_cancelled(node.nodes.wait_for_free_space()).await.is_some() {
        tracing::info!("disk space is available again; restarting the node");
        shutdown.cancel();
    }
}

/// Shuts down a node whose data directory got a new node ID, so that it restarts under that ID.
async fn shut_down_on_new_node_id(renumbered: impl Future<Output = ()>, shutdown: CancellationToken) {
    if shutdown.run_until_cancelled(renumbered).await.is_some() {
        shutdown.cancel();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::path::Path;

    #[test]
    fn loopback_binding_counts_as_accidental_only_for_a_host_name_other_than_localhost() {
        let bound = |ip: &str| ip.parse::<IpAddr>().expect("an address");
        assert!(is_accidental_loopback("node-1:7300", bound("127.0.1.1")));
        assert!(!is_accidental_loopback("node-1:7300", bound("10.0.0.7")));
        for explicit in ["127.0.0.1:7300", "localhost:7300", "[::1]:7300"] {
            assert!(!is_accidental_loopback(explicit, bound("127.0.0.1")), "{explicit}");
        }
    }

    #[test]
    fn unreachable_address_warnings_include_remedy() {
        let warnings_for = |own: &str, other: &str, extra_config: &str, bound: &str| {
            let text = format!(
                "cluster = \"c\"\nnode = 1\nfolder = \"data\"\n{extra_config}\n\
                 nodes = [{{ id = 1, address = {own:?} }}, {{ id = 2, address = {other:?} }}]"
            );
            let config = Config::parse(&text, Path::new("node.toml")).expect("a valid configuration");
            reachability_warnings(&config, bound.parse().expect("an address"))
        };
        let warnings = warnings_for("one:7300", "two:7300", "", "127.0.1.1");
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(
            warnings[0].starts_with("one:7300 resolves to 127.0.1.1, ") && warnings[0].contains("/etc/hosts")
        );
        // Other machines may resolve the name to a different address.
        assert_eq!(warnings_for("one:7300", "two:7300", "listen = \"0.0.0.0:7300\"", "0.0.0.0"), [""; 0]);

        let advertise = "listen = \"0.0.0.0:7300\"\nadvertise = \"127.0.0.1:7300\"";
        let warnings = warnings_for("one:7300", "two:7300", advertise, "0.0.0.0");
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(
            warnings[0].contains("address 127.0.0.1:7300 is") && warnings[0].contains("`advertise`"),
            "{warnings:?}"
        );
        assert_eq!(
            warnings_for("127.0.0.1:7300", "localhost:7301", "", "127.0.0.1"),
            [""; 0],
            "all nodes are local"
        );
    }
}
