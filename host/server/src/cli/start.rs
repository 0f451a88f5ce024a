//! `quorate serve`, and the lifecycle of a node, which `quorate dev` shares.

use super::{
    exit::Exit,
    failure::Failure,
    logging,
    restart::restart_process,
    stop::{stop_on_eof, stop_on_signals},
    systemd,
};
use crate::config::{Config, ConfigError, ConfigSource};
use clap::Args;
use futures::StreamExt;
use quorate_api::{ApiServer, ServeError, bind};
use quorate_machine::EngineError;
use quorate_proto::{errors, reason};
use quorate_runtime::{NodeHandle, RunningNode, StartError};
use quorate_storage::StorageError;
use std::{env, future, io, net::IpAddr, path::PathBuf, time::Duration};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// The environment variable with the cache directory for compiled plugins, used if `--compiled` is absent.
const COMPILED_VARIABLE: &str = "QUORATE_COMPILED";

/// `quorate serve`
#[derive(Args, Debug)]
#[command(after_long_help = serve_help())]
pub(crate) struct ServeArguments {
    /// The configuration file, in TOML (`--help` shows every key). QUORATE_CONFIG_ environment variables
    /// override its keys, or can be used instead of a file.
    #[arg(long, short, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// A label of this node, such as zone=a. Repeatable. It overrides the same key in `placement.labels`.
    #[arg(long = "label", value_name = "KEY=VALUE", value_delimiter = ',')]
    pub(crate) labels: Vec<quorate_types::Label>,
    /// Cache directory for compiled plugins. Nodes that run as the same user can share it. [default: the
    /// environment variable QUORATE_COMPILED, or the node's data directory]
    #[arg(long, value_name = "FOLDER")]
    pub(crate) compiled: Option<PathBuf>,
    /// Stop when standard input is closed, for example when the parent process exits.
    #[arg(long)]
    pub(crate) stop_with_input: bool,
}

/// Returns the long help text, which lists every key of the configuration file.
fn serve_help() -> String {
    let example = crate::config::example();
    let lines: Vec<String> = example.lines().map(|line| format!("  {line}").trim_end().to_owned()).collect();
    format!(
        "The configuration file, with the defaults:\n{}\n\n\
         Every key has an environment variable that overrides the file, such as QUORATE_CONFIG_CLUSTER=production, \
         QUORATE_CONFIG_LIMITS__APPLY_THREADS=4 or QUORATE_CONFIG_NODES=1=one.example:7300,2=two.example:7300.",
        lines.join("\n")
    )
}

/// The delay before retrying a start that failed because the disk was full.
const FULL_DISK_RETRY_DELAY: Duration = Duration::from_secs(10);

/// Runs `quorate serve`.
pub(super) async fn serve(arguments: &ServeArguments) -> Result<(), Failure> {
    let source = ConfigSource::from_process(arguments.config.clone())?.with_labels(arguments.labels.clone());
    let mut config = source.load()?;
    config.node.compiled_directory =
        arguments.compiled.clone().or_else(|| env::var_os(COMPILED_VARIABLE).map(PathBuf::from));
    if config.node.trace_samples_per_million > 0 && config.node.traces_collector.is_none() {
        tracing::warn!("traces.begun_per_million has no effect without traces.collector");
    }
    let stop = stop_token(arguments.stop_with_input)?;
    let listener = bind(&config.listen).await?;
    run(config, listener, Some(source), stop, |_| {}).await
}

pub(super) fn stop_token(stop_on_stdin_eof: bool) -> Result<CancellationToken, Failure> {
    let stop = stop_on_signals()?;
    if stop_on_stdin_eof {
        stop_on_eof(io::stdin(), stop.clone())?;
    }
    Ok(stop)
}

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
pub(super) async fn run(
    mut config: Config,
    listener: TcpListener,
    source: Option<ConfigSource>,
    stop: CancellationToken,
    ready: impl FnOnce(&Config),
) -> Result<(), Failure> {
    config.node.release = crate::release::RELEASE;
    config.node.plugin_labels = Some(super::profile::LABELS);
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
    let server = ApiServer::new(node.handle()).add_service(node.peer_service());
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
async fn retry_after_full_disk(error: &StorageError, stop: &CancellationToken) -> Result<(), Failure> {
    tracing::error!("{error}: free up space on that disk; retrying every {FULL_DISK_RETRY_DELAY:?}");
    match stop.run_until_cancelled(tokio::time::sleep(FULL_DISK_RETRY_DELAY)).await {
        Some(()) => Err(restart()),
        None => Ok(()),
    }
}

/// Replaces this process with a new instance of the node. Returns only if that fails.
fn restart() -> Failure {
    logging::finish(None);
    let error = restart_process();
    Failure::new(reason::INTERNAL, format!("failed to restart the node: {error}"))
        .remedy("start the node again")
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

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::new(reason::CONFIG_INVALID, error.to_string())
            .remedy(errors::CONFIG_INVALID.remedy)
            .exit(Exit::Usage)
    }
}

impl From<ServeError> for Failure {
    fn from(error: ServeError) -> Self {
        Self::new(error.kind().reason, error.to_string()).remedy(error.kind().remedy)
    }
}

impl From<StartError> for Failure {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Storage(error) => {
                let failure = Self::new(directory_reason(&error), error.to_string());
                error.remedy().into_iter().fold(failure, Self::remedy)
            }
            StartError::Config { .. } | StartError::Address(_) => {
                Self::new(reason::CONFIG_INVALID, error.to_string()).exit(Exit::Usage)
            }
            StartError::Catalog { .. } => Self::new(reason::FOLDER_UNUSABLE, error.to_string()).remedy(
                "restore the data directory to its state when the node stopped; otherwise leave this \
                 node stopped: groups remain available while a majority of their replicas is running",
            ),
            StartError::Engine(error) => engine_failure(&error),
            StartError::Thread(_) => Self::new(reason::INTERNAL, error.to_string()).remedy(
                "raise the thread limit: `ulimit -u`, and TasksMax in systemd or the container's pids \
                 limit; if those are sufficient, the machine is out of memory",
            ),
        }
    }
}

fn engine_failure(error: &EngineError) -> Failure {
    match error {
        // The configuration requires more resources than the machine provides. The error names the relevant
        // keys.
        EngineError::MapLimit { .. } | EngineError::Wasmtime { .. } => {
            Failure::new(reason::CONFIG_INVALID, error.to_string()).exit(Exit::Usage)
        }
        EngineError::CodeCache { .. } => Failure::new(reason::FOLDER_UNUSABLE, error.to_string()).remedy(
            "give the node's user read and write permission on that directory, and check free disk \
             space; or delete the directory, which only caches compiled code",
        ),
    }
}

fn directory_reason(error: &StorageError) -> &'static str {
    match error {
        StorageError::InUse { .. } => reason::FOLDER_IN_USE,
        StorageError::NodeMismatch { .. } | StorageError::ClusterMismatch { .. } => {
            reason::FOLDER_OF_OTHER_NODE
        }
        StorageError::UnsupportedFormat { .. } => reason::FOLDER_OF_OTHER_VERSION,
        _ => reason::FOLDER_UNUSABLE,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::NodeId;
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

    #[test]
    fn invalid_config_exits_with_usage_error() {
        let error = Config::parse("cluster = 1", Path::new("node.toml"))
            .expect_err("the cluster name is not a string");
        let failure = Failure::from(error);
        assert_eq!((failure.reason.as_str(), failure.exit), (reason::CONFIG_INVALID, Exit::Usage));
        assert!(failure.message.starts_with("node.toml:1:11: "), "{}", failure.message);
    }

    #[test]
    fn operating_system_errors_include_remedy() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let link = directory.path().join("data");
        std::os::unix::fs::symlink("/nowhere/at/all", &link).expect("a link");
        let identity = quorate_storage::NodeIdentity { cluster: "c".to_owned(), node: NodeId(1) };
        let error = quorate_storage::DataDirectory::open(&link, identity).expect_err("the link is dangling");
        let failure = Failure::from(StartError::Storage(error));
        assert!(failure.cure.as_ref().is_some_and(|remedy| remedy.contains("symbolic link")), "{failure:?}");

        let refused = || io::Error::from(io::ErrorKind::PermissionDenied);
        let code = EngineError::CodeCache { path: "data/compiled".into(), source: refused() };
        for (error, part) in
            [(StartError::Engine(code), "caches compiled code"), (StartError::Thread(refused()), "ulimit -u")]
        {
            let failure = Failure::from(error);
            assert!(failure.cure.as_ref().is_some_and(|remedy| remedy.contains(part)), "{failure:?}");
        }
    }

    #[test]
    fn data_directory_errors_have_distinct_reasons() {
        let error = StorageError::NodeMismatch {
            path: "data".into(),
            cluster: "c".to_owned(),
            found: NodeId(1),
            expected: NodeId(2),
        };
        assert_eq!(directory_reason(&error), reason::FOLDER_OF_OTHER_NODE);
        let error = StorageError::UnsupportedFormat { path: "data".into(), found: 2, supported: 1 };
        assert_eq!(directory_reason(&error), reason::FOLDER_OF_OTHER_VERSION);
        let error = StorageError::InUse { path: "data".into(), holder_pid: None };
        assert_eq!(directory_reason(&error), reason::FOLDER_IN_USE);
    }
}
