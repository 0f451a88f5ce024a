//! Starts the gateway's servers and background tasks, and shuts them down gracefully.

use crate::arguments::{ArgumentError, Arguments};
use crate::cache::{CacheDirectory, Scope, Snapshot};
use crate::callers::{Callers, Secret};
use crate::connections::{Connection, Socket};
use crate::gateway::Gateway;
use crate::grpc::{GrpcService, payload::server_request};
use crate::log_throttle::LogThrottle;
use crate::refusal::Refusal;
use crate::wire::{bi_request_stream_server::BiRequestStreamServer, request_server::RequestServer};
use crate::{dns, http, listeners, open_files, setup, systemd};
use quorate_client::ClientError;
use serde_json::json;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpSocket};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;

/// Nacos clients derive the gRPC port by adding this offset to the HTTP port.
const GRPC_PORT_OFFSET: u16 = 1000;
/// The connections that may wait to be accepted. All clients of a killed gateway arrive at once, and with the default of 128,
/// some would be reset.
const LISTEN_BACKLOG: u32 = 16_384;
/// The largest gRPC message that clients send.
const MESSAGE_BYTES_MAX: usize = 10 * 1024 * 1024 + 64 * 1024;
/// The delay after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long clients have to switch to another gateway during shutdown.
const REDIRECT_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// How long shutdown waits for requests in flight.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a gateway that has a cache waits for the cluster before it starts without it.
const CACHED_START_DELAY: Duration = Duration::from_secs(3);
/// How long requests stay in the sockets' queues at the start, so that a normal start refuses none.
const QUEUE_PERIOD: Duration = Duration::from_secs(10);

/// An error that prevents the gateway from starting, or stops it.
#[derive(Debug, thiserror::Error)]
pub(crate) enum StartError {
    /// A listen address cannot be bound.
    #[error("cannot listen on {address}: {error}")]
    Listen { address: SocketAddr, error: io::Error },
    /// The HTTP port is too high to derive a gRPC port from it.
    #[error("the gRPC port, {0} plus 1000, is out of range; choose a lower port for --listen")]
    Port(u16),
    /// An argument is invalid.
    #[error(transparent)]
    Argument(#[from] ArgumentError),
    /// The groups cannot be created or found.
    #[error("{0}; {cure}", cure = .0.cure)]
    Cluster(#[from] ClientError),
    /// The gateway cannot create its own client.
    #[error(transparent)]
    Link(#[from] Refusal),
    /// The cache directory cannot be created or locked.
    #[error("cannot use {}: {error}; give each gateway its own writable --cache-dir", path.display())]
    Cache { path: PathBuf, error: io::Error },
    /// The gateway started from a cache that turned out to belong to earlier groups.
    #[error("the tenant's number of groups has changed, so the cache was discarded; start the gateway again")]
    Repartitioned,
    /// The gRPC server failed.
    #[error("the server failed: {0}")]
    Failed(#[from] tonic::transport::Error),
}

fn bind(address: SocketAddr) -> Result<TcpListener, StartError> {
    let listen = || {
        let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(LISTEN_BACKLOG)
    };
    listen().map_err(|error| StartError::Listen { address, error })
}

fn open_cache(arguments: &Arguments, callers: &Callers) -> Result<Option<Arc<CacheDirectory>>, StartError> {
    let Some(path) = arguments.cache_dir.clone() else { return Ok(None) };
    let scope = Scope {
        tenant: arguments.tenant.clone(),
        nodes: arguments.nodes()?.addresses,
        has_token: callers.has_token(),
    };
    CacheDirectory::open(&path, scope).map(Some).map_err(|error| StartError::Cache { path, error })
}

/// Serves Nacos clients until `stop` is cancelled.
///
/// # Errors
/// If a listen address cannot be bound, or the groups cannot be set up.
pub(crate) async fn serve(arguments: &Arguments, stop: CancellationToken) -> Result<(), StartError> {
    let port = arguments.listen.port();
    let grpc_port = port.checked_add(GRPC_PORT_OFFSET).ok_or(StartError::Port(port))?;
    let http_listener = bind(arguments.listen)?;
    let bind_others = async || {
        let grpc = bind(SocketAddr::new(arguments.listen.ip(), grpc_port))?;
        let dns = dns::Server::bind(&arguments.dns).await;
        Ok::<_, StartError>((grpc, dns.map_err(|(address, error)| StartError::Listen { address, error })?))
    };
    let mut other_sockets = Some(bind_others().await?);
    let (nodes, token) = (arguments.nodes()?, arguments.token()?);
    let client = nodes.client(token.as_ref().map(Secret::reveal))?;
    let callers = Callers::new(nodes.into_environment(), token.as_ref())?;
    let cache = open_cache(arguments, &callers)?;
    let snapshot = cache.as_ref().and_then(|cache| cache.load());
    // Report readiness before contacting the cluster, so that an unavailable cluster does not fail the
    // systemd unit.
    systemd::notify_ready(stop.clone());
    let tenant = &arguments.tenant;
    let (obstacle_sender, obstacle) = watch::channel("waiting for the cluster".to_owned());
    let report = |message| drop(obstacle_sender.send(message));
    let serves_cache = AtomicBool::new(false);
    let mut set_up =
        Box::pin(setup::set_up(&client, tenant, arguments.partitioning(), &serves_cache, report));
    let cached = async {
        sleep(CACHED_START_DELAY).await;
        snapshot.as_ref().map(Snapshot::partitioning)
    };
    let refusing = async {
        sleep(QUEUE_PERIOD).await;
        // A closed port makes gRPC and DNS clients try another gateway at once.
        other_sockets = None;
        http::waiting::serve(&http_listener, obstacle).await
    };
    let (partitioning, is_set_up) = tokio::select! {
        partitioning = &mut set_up => (partitioning?, true),
        Some(partitioning) = cached => (partitioning, false),
        never = refusing => match never {},
        () = stop.cancelled() => return Ok(()),
    };
    let (grpc_listener, dns) = match other_sockets {
        Some(sockets) => sockets,
        None => bind_others().await?,
    };
    let connections_max = open_files::raise_limit(arguments.connections_max());
    if connections_max < arguments.connections_max() {
        tracing::warn!(
            connections_max,
            "connection limit reduced; raise the open file limit of this process (`ulimit -n`)"
        );
    }
    let gateway = Gateway::new(callers, tenant, partitioning, connections_max, stop.clone());
    let (disconnect_sender, disconnect_receiver) = mpsc::unbounded_channel();
    if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.partitioning() == partitioning) {
        snapshot.restore(&gateway);
    }
    if !is_set_up {
        serves_cache.store(true, Ordering::Relaxed);
        gateway.assume_outage();
    }
    let address = match arguments.advertised_address() {
        Some(address) => gateway.advertised.get_or_init(|| address).clone(),
        None => listeners::display_address(arguments.listen),
    };
    let mut tasks = gateway.start_tasks(&address, &arguments.check_network);
    if let Some(dns) = dns {
        tasks.spawn(dns.serve(gateway.clone()));
    }
    let stopped = CancellationToken::new();
    let saving = cache.clone().map(|cache| tokio::spawn(cache.keep_saving(gateway.clone(), stopped.clone())));
    let cleanup_gateway = gateway.clone();
    tasks.spawn(async move { cleanup_gateway.handle_disconnects(disconnect_receiver).await });
    let (stopping, delay) = (gateway.stopping.clone(), Duration::from_secs(arguments.shutdown_delay));
    tasks.spawn(async move {
        stop.cancelled().await;
        sleep(delay).await;
        stopping.cancel();
    });
    let http = tokio::spawn(http::serve(gateway.clone(), arguments.http.clone(), http_listener));
    let (accepted, sockets) = mpsc::channel(1);
    tasks.spawn(accept(gateway.clone(), grpc_listener, accepted, disconnect_sender));
    tracing::info!(http = %arguments.listen, grpc = grpc_port, tenant = arguments.tenant, "gateway started");
    let late_set_up = async {
        if !is_set_up && set_up.await? != partitioning {
            return Err(StartError::Repartitioned);
        }
        pending().await
    };
    let result = tokio::select! {
        result = serve_grpc(&gateway, sockets) => result,
        result = late_set_up => result,
    };
    gateway.stopping.cancel();
    timeout(SHUTDOWN_TIMEOUT, http).await.ok();
    stopped.cancel();
    if let Some(saving) = saving {
        saving.await.ok();
    }
    if let (Some(cache), Err(StartError::Repartitioned)) = (cache, &result) {
        cache.discard();
    }
    result
}

/// Accepts gRPC connections, and passes them to the server until it stops.
async fn accept(
    gateway: Arc<Gateway>,
    listener: TcpListener,
    accepted: mpsc::Sender<io::Result<Socket>>,
    disconnect_sender: mpsc::UnboundedSender<Arc<Connection>>,
) {
    let mut log_throttle = LogThrottle::default();
    loop {
        let (stream, remote) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                if log_throttle.should_log() {
                    tracing::warn!("failed to accept a connection: {error}");
                }
                sleep(ACCEPT_RETRY_DELAY).await;
                continue;
            }
        };
        stream.set_nodelay(true).ok();
        let Some((connection, permit)) = gateway.admit_connection(remote) else { continue };
        if accepted
            .send(Ok(Socket::new(stream, connection, permit, disconnect_sender.clone())))
            .await
            .is_err()
        {
            return;
        }
    }
}

async fn serve_grpc(
    gateway: &Arc<Gateway>,
    sockets: mpsc::Receiver<io::Result<Socket>>,
) -> Result<(), StartError> {
    let service = GrpcService(gateway.clone());
    let shutdown = CancellationToken::new();
    let server = Server::builder()
        .add_service(
            RequestServer::new(service.clone())
                .max_decoding_message_size(MESSAGE_BYTES_MAX)
                .max_encoding_message_size(MESSAGE_BYTES_MAX),
        )
        .add_service(BiRequestStreamServer::new(service).max_encoding_message_size(MESSAGE_BYTES_MAX))
        .serve_with_incoming_shutdown(ReceiverStream::new(sockets), shutdown.clone().cancelled_owned());
    let mut server = std::pin::pin!(server);
    tokio::select! {
        result = server.as_mut() => return Ok(result?),
        () = gateway.stopping.cancelled() => {}
    }
    tracing::info!("shutting down; redirecting clients to other gateways");
    // Ask all clients concurrently to reconnect elsewhere, so that a client that does not read delays neither
    // the others nor the shutdown.
    let mut resets = JoinSet::new();
    for connection in gateway.connections.all() {
        resets.spawn(async move {
            connection.send(server_request("ConnectResetRequest", "reset", json!({}))).await;
        });
    }
    sleep(REDIRECT_GRACE_PERIOD).await;
    shutdown.cancel();
    gateway.connections.all().iter().for_each(|connection| connection.close());
    // Requests that are still running after the timeout are abandoned.
    timeout(SHUTDOWN_TIMEOUT, server).await.unwrap_or(Ok(()))?;
    Ok(())
}
