//! Opens, probes and caches the client's connections to nodes.

use crate::{
    ClientConfig, ClientError,
    batch::BatchStream,
    boxed::run_boxed,
    credentials::{AuthenticatedChannel, Credentials, TokenSource},
    error::{describe, root_cause},
    key_support::KeySupport,
    last_contact::LastContact,
};
use quorate_tls::{Connector, RootCertificates, is_certificate_refused, is_server_plain};
use rustc_hash::FxHashMap;
use std::{
    error::Error,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

/// The HTTP/2 flow-control window of a connection for ordinary calls, in bytes. Each stream buffers at most 2
/// MiB. With the default window of 5 MiB, three unread watches would block all other calls, including those
/// that acknowledge their events.
const CONNECTION_WINDOW_BYTES: u32 = 1024 * 1024 * 1024;
/// The HTTP/2 flow-control window of one bulk transfer (a backup or import stream), in bytes.
const TRANSFER_WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// The number of bulk transfer streams that can stall with a full buffer before they exhaust their
/// connection's flow-control window.
const TRANSFERS_PER_CONNECTION: u32 = 64;
/// The largest HTTP/2 frame of a bulk transfer (a backup or import stream), in bytes. The default of 16 KiB
/// costs a system call for each frame.
const TRANSFER_FRAME_BYTES_MAX: u32 = 512 * 1024;

/// Serializes the attempts to connect to one node. It holds the start time and error of the last failed
/// attempt.
type ConnectLock = Arc<tokio::sync::Mutex<Option<(Instant, ClientError)>>>;

/// A pool with one connection per node, opened on first use.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    cached: Mutex<FxHashMap<String, Arc<Connection>>>,
    connect_locks: Mutex<FxHashMap<String, ConnectLock>>,
    /// The connections for bulk transfers (backups and imports), by node address.
    transfers: Mutex<FxHashMap<String, AuthenticatedChannel>>,
    /// The token that is sent with every call, and the trusted CA certificates.
    credentials: Credentials,
    pub(crate) key_support: KeySupport,
}

/// A gRPC channel to one node, with its batch stream and the time of its last response.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) channel: AuthenticatedChannel,
    /// The stream that batches the commands and queries of all callers.
    pub(crate) batches: BatchStream,
    last_contact: Arc<LastContact>,
}

impl Connections {
    fn cached(&self) -> MutexGuard<'_, FxHashMap<String, Arc<Connection>>> {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn transfers(&self) -> MutexGuard<'_, FxHashMap<String, AuthenticatedChannel>> {
        self.transfers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn connection(&self, address: &str) -> Option<Arc<Connection>> {
        self.cached().get(address).cloned()
    }

    /// Returns the cached connection to a node, if the node has responded within the keep-alive interval.
    pub(crate) fn recently_active(
        &self,
        address: &str,
        config: &ClientConfig,
        now: Instant,
    ) -> Option<Arc<Connection>> {
        self.connection(address)
            .filter(|connection| connection.last_contact.elapsed_at(now) < config.keep_alive_interval)
    }

    /// Returns a connection on which the node has recently responded. A new or idle connection is probed
    /// first, within `response_timeout`. The kernel of a suspended process still accepts connections and
    /// data, so a command sent without a probe would have an unknown outcome.
    pub(crate) async fn get_or_connect(
        &self,
        address: &str,
        config: &ClientConfig,
        response_timeout: Duration,
    ) -> Result<Arc<Connection>, ClientError> {
        if let Some(connection) = self.recently_active(address, config, Instant::now()) {
            return Ok(connection);
        }
        let connection = match self.connection(address) {
            Some(connection) => {
                // Only the connection may be broken, not the node, so leave time to open a new one.
                let timeout = config.connect_timeout.min(response_timeout);
                let probed =
                    run_boxed(|| with_timeout(address, timeout, probe(address, &connection.channel))).await;
                probed.inspect_err(|_| self.evict(address, &connection))?;
                connection
            }
            None => return run_boxed(|| self.connect_coalesced(address, config, response_timeout)).await,
        };
        self.cache(address, &connection);
        Ok(connection)
    }

    /// Connects to a node. Among concurrent callers, the first one connects and the others share its result.
    /// Separate connections would cost the node a handshake each, and could exceed the tenant's connection
    /// quota.
    async fn connect_coalesced(
        &self,
        address: &str,
        config: &ClientConfig,
        response_timeout: Duration,
    ) -> Result<Arc<Connection>, ClientError> {
        let started = Instant::now();
        let lock = {
            let mut connect_locks = self.connect_locks.lock().unwrap_or_else(PoisonError::into_inner);
            connect_locks.entry(address.to_owned()).or_default().clone()
        };
        // The lock holder may be stuck on a dying connection, so wait for only half the time and then connect
        // anyway.
        let mut lock = tokio::time::timeout(response_timeout / 2, lock.lock_owned()).await.ok();
        if let Some(connection) = self.connection(address) {
            return Ok(connection);
        }
        if let Some(Some((since, error))) = lock.as_deref()
            && *since >= started
        {
            return Err(error.clone());
        }
        let (since, time_left) = (Instant::now(), response_timeout.saturating_sub(started.elapsed()));
        match self.open(address, config, time_left).await {
            Ok(channel) => {
                let last_contact = Arc::new(LastContact::now());
                let batches = BatchStream::new(
                    address,
                    channel.clone(),
                    last_contact.clone(),
                    self.credentials.clone(),
                );
                let connection = Arc::new(Connection { channel, batches, last_contact });
                self.cache(address, &connection);
                Ok(connection)
            }
            Err(error) => {
                // Do not share a failure that was caused by this caller's own timeout.
                if let Some(lock) = &mut lock
                    && since.elapsed() < time_left
                {
                    **lock = Some((since, error.clone()));
                }
                Err(error)
            }
        }
    }

    /// Caches a connection on which the node has just responded.
    fn cache(&self, address: &str, connection: &Arc<Connection>) {
        connection.last_contact.record();
        self.cached().insert(address.to_owned(), connection.clone());
    }

    /// Records that the node has responded.
    pub(crate) fn record_contact(&self, address: &str) {
        if let Some(connection) = self.cached().get(address) {
            connection.last_contact.record();
        }
    }

    /// Evicts a failed connection, unless another caller has already replaced it.
    pub(crate) fn evict(&self, address: &str, failed: &Arc<Connection>) {
        self.evict_if(address, |cached| Arc::ptr_eq(cached, failed));
    }

    /// Evicts the connection to a node, so that the next call reconnects.
    pub(crate) fn evict_any(&self, address: &str) {
        self.evict_if(address, |_| true);
    }

    /// Evicts the connection to a node if nothing has been received on it for `timeout`.
    pub(crate) fn evict_if_silent(&self, address: &str, timeout: Duration) {
        self.evict_if(address, |cached| cached.last_contact.elapsed_at(Instant::now()) >= timeout);
    }

    fn evict_if(&self, address: &str, predicate: impl FnOnce(&Arc<Connection>) -> bool) {
        let mut cached = self.cached();
        if cached.get(address).is_some_and(predicate) {
            cached.remove(address);
        }
    }

    /// Replaces the token. Also evicts all connections, because their open streams still use the old token.
    pub(crate) fn replace_token(&self, token: &str) -> Result<(), ClientError> {
        self.credentials.set_token(token)?;
        self.transfers().clear();
        self.cached().clear();
        Ok(())
    }

    /// Like [`Self::replace_token`], but sets a callback that supplies the token.
    pub(crate) fn set_token_source(&self, source: TokenSource) {
        self.credentials.set_source(source);
        self.transfers().clear();
        self.cached().clear();
    }

    pub(crate) fn credentials(&self) -> &Credentials {
        &self.credentials
    }

    /// Replaces the trusted CA certificates, and evicts all connections so that later calls use TLS.
    pub(crate) fn replace_authorities(&self, authorities: &[u8]) -> Result<(), ClientError> {
        self.credentials.set_authorities(authorities)?;
        self.transfers().clear();
        self.cached().clear();
        Ok(())
    }

    /// Opens a new connection to a node, and waits for its first response.
    pub(crate) async fn open(
        &self,
        address: &str,
        config: &ClientConfig,
        response_timeout: Duration,
    ) -> Result<AuthenticatedChannel, ClientError> {
        let tune = |endpoint: Endpoint| endpoint.initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        self.open_with(address, config, response_timeout, tune).await
    }

    /// Returns the connection for bulk transfers to a node. On the ordinary connection, their unread data
    /// would block other calls.
    pub(crate) async fn for_transfers(
        &self,
        address: &str,
        config: &ClientConfig,
    ) -> Result<AuthenticatedChannel, ClientError> {
        let cached = self.transfers().get(address).cloned();
        if let Some(channel) = cached
            && with_timeout(address, config.connect_timeout, probe(address, &channel)).await.is_ok()
        {
            return Ok(channel);
        }
        self.transfers().remove(address);
        let tune = |endpoint: Endpoint| {
            endpoint
                .initial_stream_window_size(TRANSFER_WINDOW_BYTES)
                .initial_connection_window_size(TRANSFER_WINDOW_BYTES * TRANSFERS_PER_CONNECTION)
                .max_frame_size(TRANSFER_FRAME_BYTES_MAX)
        };
        let channel = self.open_with(address, config, config.deadline, tune).await?;
        self.transfers().insert(address.to_owned(), channel.clone());
        Ok(channel)
    }

    async fn open_with(
        &self,
        address: &str,
        config: &ClientConfig,
        response_timeout: Duration,
        tune: fn(Endpoint) -> Endpoint,
    ) -> Result<AuthenticatedChannel, ClientError> {
        let timeout = config.connect_timeout.min(response_timeout);
        let connecting = connect(address, config, self.credentials.authorities(), tune);
        let channel = with_timeout(address, timeout, connecting).await?;
        let channel = AuthenticatedChannel::new(channel, self.credentials.clone());
        with_timeout(address, response_timeout, probe(address, &channel)).await?;
        Ok(channel)
    }
}

async fn with_timeout<T>(
    address: &str,
    timeout: Duration,
    future: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let timed_out = |_| ClientError::unreachable(address, &format!("no response within {timeout:.1?}"));
    tokio::time::timeout(timeout, future).await.map_err(timed_out)?
}

async fn connect(
    address: &str,
    config: &ClientConfig,
    authorities: Option<RootCertificates>,
    tune: fn(Endpoint) -> Endpoint,
) -> Result<Channel, ClientError> {
    let failed = |error: tonic::transport::Error| {
        let make_error = if is_certificate_refused(&error) {
            ClientError::untrusted
        } else if is_server_plain(&error) {
            ClientError::without_tls
        } else {
            ClientError::unreachable
        };
        make_error(address, &root_cause(&error))
    };
    let endpoint = Endpoint::from_shared(format!("http://{address}"))
        .map(tune)
        .map_err(failed)?
        .connect_timeout(config.connect_timeout)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(config.keep_alive_interval)
        .keep_alive_timeout(config.keep_alive_timeout)
        .keep_alive_while_idle(true);
    let connected = match authorities {
        Some(authorities) => endpoint.connect_with_connector(Connector::to_address(authorities)).await,
        None => endpoint.connect().await,
    };
    connected.map_err(failed)
}

/// Sends a health check and waits for any response from the node, even an error.
async fn probe(address: &str, channel: &AuthenticatedChannel) -> Result<(), ClientError> {
    match HealthClient::new(channel.clone()).check(HealthCheckRequest::default()).await {
        // A status has a source only if it is a local transport error, not a response from the node.
        Err(status) if status.source().is_some() => {
            Err(ClientError::unreachable(address, &describe(&status)))
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Validates an address, and normalizes it to `host:port` without a scheme, which is how nodes report
/// addresses.
pub(crate) fn normalize_address(address: &str) -> Result<String, ClientError> {
    let bare = address.strip_prefix("http://").unwrap_or(address).trim_end_matches('/');
    let shown: String = address.chars().take(200).collect();
    let refuse = |problem: &str| {
        ClientError::invalid(format!("invalid node address {shown:?} ({problem}): expected HOST:PORT"))
    };
    let uri: Uri = format!("http://{bare}").parse().map_err(|_| refuse("malformed address"))?;
    if uri.authority().is_none_or(|authority| authority.as_str() != bare) {
        return Err(refuse("only a host and a port are allowed"));
    }
    if uri.host().is_none_or(str::is_empty) || uri.port_u16().is_none_or(|port| port == 0) {
        return Err(refuse("missing host or port"));
    }
    Ok(bare.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_accepted_with_or_without_scheme() {
        for address in ["10.0.0.7:7400", "http://10.0.0.7:7400", "http://10.0.0.7:7400/"] {
            assert_eq!(normalize_address(address), Ok("10.0.0.7:7400".to_owned()));
        }
        assert_eq!(normalize_address("[::1]:7400"), Ok("[::1]:7400".to_owned()));
    }

    #[test]
    fn malformed_address_is_refused_with_hint() {
        for address in ["", "host", "host:0", ":1", "host:99999", "https://host:1", "host:1/path", "a b:1"] {
            let error = normalize_address(address).expect_err(address);
            assert!(error.message.contains("HOST:PORT"), "{error}");
        }
    }
}
