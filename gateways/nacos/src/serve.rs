//! Starts the gateway's servers and background tasks, and shuts them down gracefully.

use crate::arguments::{ArgumentError, Arguments};
use crate::callers::Callers;
use crate::connections::{Connection, Socket};
use crate::gateway::Gateway;
use crate::grpc::{GrpcService, payload::server_request};
use crate::log_throttle::LogThrottle;
use crate::wire::{bi_request_stream_server::BiRequestStreamServer, request_server::RequestServer};
use crate::{health_checks, http, listeners, open_files, setup, systemd};
use quorate_client::ClientError;
use serde_json::json;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;

/// Nacos clients derive the gRPC port by adding this offset to the HTTP port.
const GRPC_PORT_OFFSET: u16 = 1000;
/// The largest gRPC message that clients send.
const MESSAGE_BYTES_MAX: usize = 10 * 1024 * 1024 + 64 * 1024;
/// The delay after a failed `accept`.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// How long clients have to switch to another gateway during shutdown.
const REDIRECT_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// How long shutdown waits for requests in flight.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(3);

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
    /// The gRPC server failed.
    #[error("the server failed: {0}")]
    Failed(#[from] tonic::transport::Error),
}

async fn bind(address: SocketAddr) -> Result<TcpListener, StartError> {
    TcpListener::bind(address).await.map_err(|error| StartError::Listen { address, error })
}

/// Serves Nacos clients until `stop` is cancelled.
///
/// # Errors
/// If a listen address cannot be bound, or the groups cannot be set up.
pub(crate) async fn serve(arguments: &Arguments, stop: CancellationToken) -> Result<(), StartError> {
    let port = arguments.listen.port();
    let grpc_port = port.checked_add(GRPC_PORT_OFFSET).ok_or(StartError::Port(port))?;
    let http_listener = bind(arguments.listen).await?;
    let grpc_listener = bind(SocketAddr::new(arguments.listen.ip(), grpc_port)).await?;
    let callers = Callers::new(arguments.nodes()?, arguments.token()?.as_ref())?;
    // Report readiness before contacting the cluster, so that an unavailable cluster does not fail the
    // systemd unit.
    systemd::notify_ready(stop.clone());
    let tenant = &arguments.tenant;
    let set_up = setup::set_up(callers.gateway_identity().client(), tenant, arguments.partitioning());
    let partitioning = match stop.run_until_cancelled(set_up).await {
        Some(partitioning) => partitioning?,
        None => return Ok(()),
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
    let mut tasks = JoinSet::new();
    let clone_gateway = || gateway.clone();
    for (_, naming) in gateway.naming.entries() {
        let (lease_naming, lease_gateway, watch_naming) = (naming.clone(), clone_gateway(), naming.clone());
        tasks.spawn(async move { lease_naming.maintain_lease(&lease_gateway.connections).await });
        tasks.spawn(async move { watch_naming.notify_subscribers().await });
        tasks.spawn(health_checks::run(naming.clone(), arguments.check_network.clone()));
    }
    let address = listeners::display_address(arguments.listen);
    for ((_, configs), (_, naming)) in gateway.configs.entries().zip(gateway.naming.entries()) {
        tasks.spawn(listeners::report(configs.clone(), naming.clone(), address.clone()));
        let configs = configs.clone();
        tasks.spawn(async move { configs.notify_listeners().await });
    }
    let (auth_gateway, cleanup_gateway) = (clone_gateway(), clone_gateway());
    tasks.spawn(async move { auth_gateway.callers.run_revalidation(&auth_gateway.connections).await });
    tasks.spawn(async move { cleanup_gateway.handle_disconnects(disconnect_receiver).await });
    let (stopping, delay) = (gateway.stopping.clone(), Duration::from_secs(arguments.shutdown_delay));
    tasks.spawn(async move {
        stop.cancelled().await;
        sleep(delay).await;
        stopping.cancel();
    });
    let http = tokio::spawn(http::serve(clone_gateway(), arguments.http.clone(), http_listener));
    let (accepted, sockets) = mpsc::channel(1);
    tasks.spawn(accept(clone_gateway(), grpc_listener, accepted, disconnect_sender));
    tracing::info!(http = %arguments.listen, grpc = grpc_port, tenant = arguments.tenant, "gateway started");
    serve_grpc(&gateway, sockets).await?;
    timeout(SHUTDOWN_TIMEOUT, http).await.ok();
    Ok(())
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
