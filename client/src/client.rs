//! Defines `Client`: its constructors, credentials and shared state.

use crate::{
    ClientConfig, ClientError,
    connections::{Connection, Connections, normalize_address},
    group::SharedSessions,
    leaders::LeaderCache,
};
use quorate_types::TraceContext;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

/// A client for a Quorate cluster.
///
/// Cloning is cheap. Clones share connections, credentials and the cache of group leaders.
#[derive(Clone, Debug)]
pub struct Client {
    /// The node addresses. Never empty.
    addresses: Arc<[String]>,
    config: Arc<ClientConfig>,
    connections: Arc<Connections>,
    leaders: Arc<LeaderCache>,
    sessions: Arc<SharedSessions>,
    /// The index of the address that calls try first.
    start_index: Arc<AtomicUsize>,
    /// The trace context that is attached to calls.
    trace: Option<TraceContext>,
}

impl Client {
    /// Connects to a cluster with the default configuration, without TLS or a token.
    ///
    /// `addresses` lists some or all of the nodes as `host:port`. The client tries them in order, and returns as soon
    /// as one is reachable.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if `addresses` is empty or contains a malformed address. Returns `UNREACHABLE` if no
    /// node is reachable.
    pub async fn connect(addresses: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, ClientError> {
        Self::connect_with(addresses, ClientConfig::default()).await
    }

    /// Like [`Client::connect`], but with custom timeouts and limits.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if `addresses` is empty or contains a malformed address. Returns `UNREACHABLE` if no
    /// node is reachable.
    pub async fn connect_with(
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
    ) -> Result<Self, ClientError> {
        Self::lazy(addresses, config)?.connect_any().await
    }

    /// Like [`Client::connect_with`], but authenticates with `token`, the secret that `quorate token create` prints.
    ///
    /// Connecting does not verify the token. If the cluster does not accept it, the first call fails.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if `addresses` is empty or contains a malformed address, or if `token` is not a valid
    /// header value. Returns `UNREACHABLE` if no node is reachable.
    pub async fn connect_with_token(
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
        token: &str,
    ) -> Result<Self, ClientError> {
        let client = Self::lazy(addresses, config)?;
        client.replace_token(token)?;
        client.connect_any().await
    }

    /// Like [`Client::connect_with_token`], but uses TLS, and the token is optional.
    ///
    /// `authorities` contains the trusted CA certificates in PEM format. A node's certificate must be issued by one of
    /// these CAs, and be valid for the address that the client connects to.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if `addresses` is empty, or if an address, `authorities` or `token` is malformed.
    /// Returns `UNREACHABLE` if no node with a trusted certificate is reachable.
    pub async fn connect_with_tls(
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
        authorities: &[u8],
        token: Option<&str>,
    ) -> Result<Self, ClientError> {
        let client = Self::lazy(addresses, config)?;
        client.replace_authorities(authorities)?;
        if let Some(token) = token {
            client.replace_token(token)?;
        }
        client.connect_any().await
    }

    /// Replaces the trusted CA certificates of this client and all its clones, and enables TLS for new connections.
    ///
    /// Calls in flight and open streams continue on their existing connections.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if `authorities` contains no CA certificate in PEM format.
    pub fn replace_authorities(&self, authorities: &[u8]) -> Result<(), ClientError> {
        self.connections.replace_authorities(authorities)
    }

    /// Replaces the token of this client and all its clones, so that the old token can be revoked without a restart.
    ///
    /// An open [`Watch`](crate::Watch) resumes with the new token when the old one becomes invalid.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if `token` is not a valid header value. Surrounding whitespace is ignored.
    pub fn replace_token(&self, token: &str) -> Result<(), ClientError> {
        self.connections.replace_token(token)
    }

    /// Makes this client and all its clones obtain their token from `source`, until [`Client::replace_token`] is called.
    ///
    /// `source` runs for every gRPC call or stream, and again after a node has refused the token, so it should return a
    /// cached value without blocking. Surrounding whitespace is ignored. A malformed token fails the call with
    /// `INVALID_ARGUMENT`. While nodes refuse its tokens, all calls and streams share one backoff of up to 5 seconds.
    pub fn set_token_source(&self, source: impl Fn() -> String + Send + Sync + 'static) {
        self.connections.set_token_source(Arc::new(source));
    }

    /// Tries the addresses in order, and returns the client once one node is reachable.
    async fn connect_any(self) -> Result<Self, ClientError> {
        let mut last_error = None;
        for (address_index, address) in self.addresses().iter().enumerate() {
            match self.connect_to(address, self.config().deadline).await {
                Ok(_) => {
                    self.set_start_index(address_index);
                    return Ok(self);
                }
                Err(error) => last_error = Some(error),
            }
        }
        Err(last_error.unwrap_or_else(|| ClientError::invalid("no node address was given")))
    }

    /// Creates a client that connects on first use.
    ///
    /// # Errors
    /// Returns `INVALID_ARGUMENT` if `addresses` is empty or contains a malformed address.
    pub fn lazy(
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
    ) -> Result<Self, ClientError> {
        let mut unique: Vec<String> = Vec::new();
        for address in addresses {
            let address = normalize_address(address.as_ref())?;
            if !unique.contains(&address) {
                unique.push(address);
            }
        }
        if unique.is_empty() {
            return Err(ClientError::invalid("no node address was given"));
        }
        Ok(Self {
            addresses: unique.into(),
            config: Arc::new(config),
            connections: Arc::default(),
            leaders: Arc::default(),
            sessions: Arc::default(),
            start_index: Arc::default(),
            trace: None,
        })
    }

    /// Returns a clone with both [`ClientConfig::deadline`] and [`ClientConfig::upload_deadline`] set to `deadline`.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        let config = *self.config;
        self.with_config(ClientConfig { deadline, upload_deadline: deadline, ..config })
    }

    /// Returns a clone that uses `config`. Existing connections keep their settings.
    #[must_use]
    pub fn with_config(&self, config: ClientConfig) -> Self {
        Self { config: Arc::new(config), ..self.clone() }
    }

    /// Returns a clone whose calls are part of a distributed trace.
    ///
    /// `traceparent` and `tracestate` are the values of the W3C Trace Context headers. If `traceparent` is malformed,
    /// the calls carry no trace context.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), quorate_client::ClientError> {
    /// let traceparent = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";
    /// client.in_trace(traceparent, "").submit("acme/counter", "add 3").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub fn in_trace(&self, traceparent: &str, tracestate: &str) -> Self {
        Self { trace: TraceContext::parse(traceparent, tracestate), ..self.clone() }
    }

    pub(crate) fn trace(&self) -> Option<&TraceContext> {
        self.trace.as_ref()
    }

    /// Returns a clone whose only configured address is `address`.
    pub(crate) fn pinned_to(&self, address: &str) -> Self {
        Self { addresses: [address.to_owned()].into(), start_index: Arc::default(), ..self.clone() }
    }

    /// Returns a clone that tries the node after `address` first, even if `address` is a known leader.
    pub(crate) fn starting_after(&self, address: &str) -> Self {
        let position = self.addresses.iter().position(|known| known == address);
        let start_index = position.map_or_else(|| self.start_index(), |position| position + 1);
        Self { leaders: Arc::default(), start_index: Arc::new(start_index.into()), ..self.clone() }
    }

    /// Returns the node addresses that the client was created with, normalized to `host:port` and deduplicated.
    #[must_use]
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Returns the client's configuration.
    #[must_use]
    pub fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// Returns a connection on which the node has recently responded, opening one if necessary.
    pub(crate) async fn connect_to(
        &self,
        address: &str,
        time_left: Duration,
    ) -> Result<Arc<Connection>, ClientError> {
        let response_timeout = match self.addresses().len() {
            // There is no other node to try, so use all the remaining time.
            1 => time_left,
            _ => self.config().connect_timeout.min(time_left / 2),
        };
        self.connections().get_or_connect(address, self.config(), response_timeout).await
    }

    pub(crate) fn connections(&self) -> &Connections {
        &self.connections
    }

    pub(crate) fn sessions(&self) -> &SharedSessions {
        &self.sessions
    }

    pub(crate) fn leaders(&self) -> &LeaderCache {
        &self.leaders
    }

    /// Returns the address at `address_index`, wrapping around at the end of the list.
    pub(crate) fn address_at(&self, address_index: usize) -> &str {
        &self.addresses[address_index % self.addresses.len()]
    }

    /// Returns the index of the address that a call tries first if any node can answer it.
    pub(crate) fn start_index(&self) -> usize {
        self.start_index.load(Ordering::Relaxed)
    }

    /// Makes later calls start at this address, which is known to respond.
    pub(crate) fn set_start_index(&self, address_index: usize) {
        self.start_index.store(address_index, Ordering::Relaxed);
    }
}
