//! Accepts and limits the connections of clients and peers.
//!
//! The limit leaves enough file descriptors for storage. At the limit, a new connection evicts the one that
//! has been idle longest.

mod activity;
mod closing;
mod coalescing;
mod connection;
mod maybe_tls;
mod preamble;
mod protocol;
#[cfg(test)]
mod tests;

pub(super) use closing::{DISCARDED_BYTES_MAX, LINGER_MAX, lingers_after};
pub(super) use protocol::serve;

use activity::Activity;
use connection::Connection;
use quorate_tls::{Certificates, ConnectionInfo};
use std::{
    collections::BTreeMap,
    io::{self, ErrorKind},
    mem,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
};

/// An established connection can be evicted only after it has been idle for this long.
const EVICTION_IDLE_MIN: Duration = Duration::from_secs(30);
/// The backoff after `accept` fails.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(100);
/// The minimum interval between log lines about refused or evicted connections.
const LOG_INTERVAL: Duration = Duration::from_secs(10);
/// After refusing connections for this long, the node transfers its leaderships, so that other nodes serve
/// the clients.
const SUSTAINED_REFUSAL: Duration = Duration::from_secs(5);

/// The registry of open connections.
pub(super) struct Connections {
    max: usize,
    /// Returns how long a client may take to send the HTTP/2 preface or its first request head.
    first_request_timeout: Box<dyn Fn() -> Duration + Send + Sync>,
    /// The node's certificates, or `None` if TLS is disabled.
    certificates: Option<Arc<Certificates>>,
    open: Mutex<OpenConnections>,
}

#[derive(Default)]
struct OpenConnections {
    next_id: u64,
    connections: BTreeMap<u64, ConnectionEntry>,
}

/// The registry's entry for an open connection.
struct ConnectionEntry {
    activity: Arc<Activity>,
    info: ConnectionInfo,
}

/// The numbers of connections without TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PlaintextCounts {
    /// Connections from peers.
    pub(super) nodes: usize,
    /// Connections from clients.
    pub(super) clients: usize,
}

impl Connections {
    fn lock(&self) -> MutexGuard<'_, OpenConnections> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a connection, and returns it with whether another was evicted for it. Returns `None`, and so
    /// closes the socket, if all slots are in use.
    fn admit(self: &Arc<Self>, stream: TcpStream) -> Option<(Connection, bool)> {
        let mut open = self.lock();
        let is_full = open.connections.len() >= self.max;
        if is_full && !open.evict_idle() {
            return None;
        }
        let id = open.next_id;
        open.next_id += 1;
        let activity = Arc::<Activity>::default();
        let info = ConnectionInfo::new(stream.peer_addr().ok());
        open.connections.insert(id, ConnectionEntry { activity: activity.clone(), info: info.clone() });
        drop(open);
        Some((Connection::new(stream, info, activity, self.clone(), id), is_full))
    }

    /// The number of open connections.
    pub(super) fn count(&self) -> usize {
        self.lock().connections.len()
    }

    /// Counts the established connections that do not use TLS.
    pub(super) fn count_plaintext(&self) -> PlaintextCounts {
        let mut plain = PlaintextCounts::default();
        let open = self.lock();
        for entry in open.connections.values().filter(|entry| entry.activity.is_established()) {
            match (entry.info.is_plaintext(), entry.info.is_peer()) {
                (true, true) => plain.nodes += 1,
                (true, false) => plain.clients += 1,
                (false, _) => {}
            }
        }
        plain
    }

    fn remove(&self, id: u64) {
        self.lock().connections.remove(&id);
    }
}

impl OpenConnections {
    /// Closes the least valuable connection: preferably one that has not sent a request yet, and otherwise
    /// the one that has been idle longest. Returns `false` if all connections are in use.
    fn evict_idle(&mut self) -> bool {
        let is_evictable =
            |activity: &Activity| !activity.is_established() || activity.idle_time() >= EVICTION_IDLE_MIN;
        let candidates = self.connections.iter().map(|(id, entry)| (*id, &entry.activity));
        let candidates = candidates.filter(|(_, activity)| is_evictable(activity));
        // Ties go to the oldest connection, because the newest has had no time to send anything.
        let candidates =
            candidates.min_by_key(|(id, activity)| (activity.is_established(), activity.last_ms(), *id));
        let Some((id, _)) = candidates else { return false };
        if let Some(entry) = self.connections.remove(&id) {
            entry.activity.close();
        }
        true
    }
}

/// Accepts connections from a listener, and enforces the connection limit.
pub(super) struct Acceptor {
    listener: TcpListener,
    connections: Arc<Connections>,
    /// Signals whether connections have been refused for at least `SUSTAINED_REFUSAL`.
    is_refusing: watch::Sender<bool>,
    refused_since: Option<Instant>,
    refused_since_log: u64,
    evicted_since_log: u64,
    last_logged: Option<Instant>,
}

impl Acceptor {
    pub(super) fn new(
        listener: TcpListener,
        max: usize,
        first_request_timeout: impl Fn() -> Duration + Send + Sync + 'static,
        certificates: Option<Arc<Certificates>>,
        is_refusing: watch::Sender<bool>,
    ) -> Self {
        let open = Mutex::default();
        let connections = Arc::new(Connections {
            max,
            first_request_timeout: Box::new(first_request_timeout),
            certificates,
            open,
        });
        Self {
            listener,
            connections,
            is_refusing,
            refused_since: None,
            refused_since_log: 0,
            evicted_since_log: 0,
            last_logged: None,
        }
    }

    /// The registry of the connections that this acceptor has admitted.
    pub(super) fn connections(&self) -> Arc<Connections> {
        self.connections.clone()
    }

    /// Waits for the next connection that is admitted.
    async fn accept(&mut self) -> Connection {
        loop {
            match self.listener.accept().await {
                Ok((stream, _)) => match self.connections.admit(stream) {
                    Some((connection, has_evicted)) => {
                        self.refused_since = None;
                        self.is_refusing.send_if_modified(mem::take);
                        if has_evicted {
                            self.evicted_since_log += 1;
                            self.log_refusals("connection limit exceeded");
                        }
                        return connection;
                    }
                    None => self.refuse("all connection slots are in use"),
                },
                // The client disconnected before it was accepted.
                Err(error) if is_client_error(&error) => {}
                Err(error) => {
                    // The process may be out of file descriptors, so free one that an idle connection holds.
                    self.connections.lock().evict_idle();
                    self.refuse(&error.to_string());
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                }
            }
        }
    }

    fn refuse(&mut self, cause: &str) {
        self.refused_since_log += 1;
        let since = *self.refused_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= SUSTAINED_REFUSAL {
            self.is_refusing.send_if_modified(|is_refusing| !mem::replace(is_refusing, true));
        }
        self.log_refusals(cause);
    }

    fn log_refusals(&mut self, cause: &str) {
        if self.last_logged.is_some_and(|last_logged| last_logged.elapsed() < LOG_INTERVAL) {
            return;
        }
        self.last_logged = Some(Instant::now());
        let (refused, closed) =
            (mem::take(&mut self.refused_since_log), mem::take(&mut self.evicted_since_log));
        let (open, max) = (self.connections.lock().connections.len(), self.connections.max);
        tracing::warn!(
            open,
            max,
            refused,
            closed,
            "refused new connections or closed idle ones: {cause}; the connection limit depends on the \
             open file limit (`ulimit -n`)"
        );
    }
}

fn is_client_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionAborted
            | ErrorKind::ConnectionReset
            | ErrorKind::Interrupted
            | ErrorKind::TimedOut
    )
}
