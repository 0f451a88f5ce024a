use crate::{
    ClientConfig, ClientError,
    connections::{Connection, Connections, normal},
    leaders::Leaders,
};
use quorate_types::TraceContext;
use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

/// Speaks to a cluster. Clones share connections and what is known of leaders.
#[derive(Clone, Debug)]
pub struct Client {
    /// At least one.
    addresses: Arc<[String]>,
    config: Arc<ClientConfig>,
    connections: Arc<Connections>,
    leaders: Arc<Leaders>,
    /// The address that calls begin with.
    turn: Arc<AtomicUsize>,
    /// The place in a trace from which it calls.
    trace: Option<TraceContext>,
}

impl Client {
    /// A client of the cluster whose nodes are at these addresses (`host:port`); some of them are enough.
    /// Succeeds once one of them can be reached.
    ///
    /// # Errors
    /// When an address is none, or no node can be reached.
    pub async fn connect(addresses: impl IntoIterator<Item = impl AsRef<str>>) -> Result<Self, ClientError> {
        Self::connect_with(addresses, ClientConfig::default()).await
    }

    /// Like [`Client::connect`], with limits and times of one's own.
    ///
    /// # Errors
    /// When an address is none, or no node can be reached.
    pub async fn connect_with(
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
    ) -> Result<Self, ClientError> {
        Self::lazy(addresses, config)?.connected().await
    }

    /// Like [`Client::connect_with`], for a cluster that asks for tokens. The token is the text that
    /// `quorate token create` gives out.
    ///
    /// # Errors
    /// When an address or the token is none, or no node can be reached. Whether the token is taken the first
    /// call tells.
    pub async fn connect_with_token(
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
        token: &str,
    ) -> Result<Self, ClientError> {
        let client = Self::lazy(addresses, config)?;
        client.replace_token(token)?;
        client.connected().await
    }

    /// Like [`Client::connect_with_token`], over TLS: with nodes that one of these authorities has certified for
    /// the address by which they are called. They are a text in PEM.
    ///
    /// # Errors
    /// When an address, the authorities or the token are none, or no node can be reached.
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
        client.connected().await
    }

    /// Has this client and all its clones open connections over TLS from now on, and believe nodes that one of
    /// these authorities has certified. What is open already goes on to its end.
    ///
    /// # Errors
    /// When there is no authority in the text, which is in PEM.
    pub fn replace_authorities(&self, authorities: &[u8]) -> Result<(), ClientError> {
        self.connections.replace_authorities(authorities)
    }

    /// Has this client and all its clones show another token from now on, so that the old one can be revoked
    /// while they run. Watches that are open go on with the new one once the old one is of no use any more.
    ///
    /// # Errors
    /// When it is not the text of a token.
    pub fn replace_token(&self, token: &str) -> Result<(), ClientError> {
        self.connections.replace_token(token)
    }

    /// The same client, once a node can be reached.
    async fn connected(self) -> Result<Self, ClientError> {
        let mut last = None;
        for (turn, address) in self.addresses().iter().enumerate() {
            match self.connect_to(address, self.config().deadline).await {
                Ok(_) => {
                    self.begin_at(turn);
                    return Ok(self);
                }
                Err(error) => last = Some(error),
            }
        }
        Err(last.unwrap_or_else(|| ClientError::invalid("no address of a node is given")))
    }

    /// A client that connects when it is first used.
    ///
    /// # Errors
    /// When an address is none, or there is none.
    pub fn lazy(
        addresses: impl IntoIterator<Item = impl AsRef<str>>,
        config: ClientConfig,
    ) -> Result<Self, ClientError> {
        let mut known: Vec<String> = Vec::new();
        for address in addresses {
            let address = normal(address.as_ref())?;
            if !known.contains(&address) {
                known.push(address);
            }
        }
        if known.is_empty() {
            return Err(ClientError::invalid("no address of a node is given"));
        }
        Ok(Self {
            addresses: known.into(),
            config: Arc::new(config),
            connections: Arc::default(),
            leaders: Arc::default(),
            turn: Arc::default(),
            trace: None,
        })
    }

    /// The same client, whose calls may take this long.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        let config = ClientConfig::clone(&self.config);
        self.with_config(ClientConfig { deadline, upload_deadline: deadline, ..config })
    }

    /// The same client with other limits and times. Connections that are open stay as they are.
    #[must_use]
    pub fn with_config(&self, config: ClientConfig) -> Self {
        Self { config: Arc::new(config), ..self.clone() }
    }

    /// The same client, whose calls belong to a trace: these are the values that W3C's Trace Context has for
    /// the headers of the same names. What is not well formed belongs to none.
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
        Self { trace: TraceContext::read(traceparent, tracestate), ..self.clone() }
    }

    pub(crate) fn trace(&self) -> Option<&TraceContext> {
        self.trace.as_ref()
    }

    /// The same client, asking this node only.
    pub(crate) fn only(&self, address: &str) -> Self {
        Self { addresses: [address.to_owned()].into(), turn: Arc::default(), ..self.clone() }
    }

    /// The addresses that it was given.
    #[must_use]
    pub fn addresses(&self) -> &[String] {
        &self.addresses
    }

    /// Its limits and times.
    #[must_use]
    pub fn config(&self) -> &ClientConfig {
        &self.config
    }

    /// A connection to a node that speaks.
    pub(crate) async fn connect_to(
        &self,
        address: &str,
        time_left: Duration,
    ) -> Result<Arc<Connection>, ClientError> {
        let first_word = match self.addresses().len() {
            // There is nobody else to ask.
            1 => time_left,
            _ => self.config().connect_timeout.min(time_left / 2),
        };
        self.connections().to(address, self.config(), first_word).await
    }

    pub(crate) fn connections(&self) -> &Connections {
        &self.connections
    }

    pub(crate) fn leaders(&self) -> &Leaders {
        &self.leaders
    }

    /// The address whose turn this is.
    pub(crate) fn address_of(&self, turn: usize) -> &str {
        &self.addresses[turn % self.addresses.len()]
    }

    /// Where the next call that may go anywhere begins.
    pub(crate) fn first_turn(&self) -> usize {
        self.turn.load(Ordering::Relaxed)
    }

    /// The address of this turn answers; others may not.
    pub(crate) fn begin_at(&self, turn: usize) {
        self.turn.store(turn, Ordering::Relaxed);
    }
}
