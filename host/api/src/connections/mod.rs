//! Accepts and limits the connections of clients and peers.
//!
//! The limit leaves enough file descriptors for storage. At the limit, a new connection evicts the one that
//! has been idle longest.

mod activity;
mod beginning;
mod closing;
mod connection;
mod gathering;
mod layer;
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
const SILENT_MIN: Duration = Duration::from_secs(30);
/// The backoff after `accept` fails.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The minimum interval between log lines about refused or evicted connections.
const TELL_INTERVAL: Duration = Duration::from_secs(10);
/// After refusing connections for this long, the node transfers its leaderships, so that other nodes serve
/// the clients.
const REFUSED_MIN: Duration = Duration::from_secs(5);

/// The registry of open connections.
pub(super) struct Connections {
    max: usize,
    /// Returns how long a client may take to send the HTTP/2 preface or its first request head.
    patience: Box<dyn Fn() -> Duration + Send + Sync>,
    /// The node's certificates, or `None` if TLS is disabled.
    certificates: Option<Arc<Certificates>>,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    next: u64,
    connections: BTreeMap<u64, Known>,
}

/// The registry's entry for an open connection.
struct Known {
    activity: Arc<Activity>,
    info: ConnectionInfo,
}

/// The numbers of connections without TLS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PlainConnections {
    /// Connections from peers.
    pub(super) nodes: usize,
    /// Connections from clients.
    pub(super) clients: usize,
}

impl Connections {
    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a connection, and returns it with whether another was evicted for it. Returns `None`, and so
    /// closes the socket, if all slots are in use.
    fn admit(self: &Arc<Self>, stream: TcpStream) -> Option<(Connection, bool)> {
        let mut open = self.lock();
        let is_full = open.connections.len() >= self.max;
        if is_full && !open.make_room() {
            return None;
        }
        let number = open.next;
        open.next += 1;
        let activity = Arc::<Activity>::default();
        let info = ConnectionInfo::new(stream.peer_addr().ok());
        open.connections.insert(number, Known { activity: activity.clone(), info: info.clone() });
        drop(open);
        Some((Connection::new(stream, info, activity, self.clone(), number), is_full))
    }

    /// The number of open connections.
    pub(super) fn count(&self) -> usize {
        self.lock().connections.len()
    }

    /// Counts the established connections that do not use TLS.
    pub(super) fn plain(&self) -> PlainConnections {
        let mut plain = PlainConnections::default();
        let open = self.lock();
        for known in open.connections.values().filter(|known| known.activity.has_spoken()) {
            match (known.info.is_plain(), known.info.is_of_node()) {
                (true, true) => plain.nodes += 1,
                (true, false) => plain.clients += 1,
                (false, _) => {}
            }
        }
        plain
    }

    fn remove(&self, number: u64) {
        self.lock().connections.remove(&number);
    }
}

impl Open {
    /// Closes the least valuable connection: preferably one that has not sent a request yet, and otherwise
    /// the one that has been idle longest. Returns `false` if all connections are in use.
    fn make_room(&mut self) -> bool {
        let silent = |activity: &Activity| !activity.has_spoken() || activity.silence() >= SILENT_MIN;
        let longest = self.connections.iter().map(|(number, known)| (*number, &known.activity));
        let longest = longest.filter(|(_, activity)| silent(activity));
        // Ties go to the oldest connection, because the newest has had no time to send anything.
        let longest =
            longest.min_by_key(|(number, activity)| (activity.has_spoken(), activity.last_ms(), *number));
        let Some((number, _)) = longest else { return false };
        if let Some(known) = self.connections.remove(&number) {
            known.activity.close();
        }
        true
    }
}

/// Accepts connections from a listener, and enforces the connection limit.
pub(super) struct Acceptor {
    listener: TcpListener,
    connections: Arc<Connections>,
    /// Signals whether connections have been refused for at least `SUSTAINED_REFUSAL`.
    refuses: watch::Sender<bool>,
    refused_since: Option<Instant>,
    refused: u64,
    closed: u64,
    told: Option<Instant>,
}

impl Acceptor {
    pub(super) fn new(
        listener: TcpListener,
        max: usize,
        patience: impl Fn() -> Duration + Send + Sync + 'static,
        certificates: Option<Arc<Certificates>>,
        refuses: watch::Sender<bool>,
    ) -> Self {
        let open = Mutex::default();
        let connections = Arc::new(Connections { max, patience: Box::new(patience), certificates, open });
        Self { listener, connections, refuses, refused_since: None, refused: 0, closed: 0, told: None }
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
                    Some((connection, made_room)) => {
                        self.refused_since = None;
                        self.refuses.send_if_modified(mem::take);
                        if made_room {
                            self.closed += 1;
                            self.tell("connection limit exceeded");
                        }
                        return connection;
                    }
                    None => self.refuse("all connection slots are in use"),
                },
                // The client disconnected before it was accepted.
                Err(error) if is_of_client(&error) => {}
                Err(error) => {
                    // The process may be out of file descriptors, so free one that an idle connection holds.
                    self.connections.lock().make_room();
                    self.refuse(&error.to_string());
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }

    fn refuse(&mut self, why: &str) {
        self.refused += 1;
        let since = *self.refused_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= REFUSED_MIN {
            self.refuses.send_if_modified(|refuses| !mem::replace(refuses, true));
        }
        self.tell(why);
    }

    fn tell(&mut self, why: &str) {
        if self.told.is_some_and(|told| told.elapsed() < TELL_INTERVAL) {
            return;
        }
        self.told = Some(Instant::now());
        let (refused, closed) = (mem::take(&mut self.refused), mem::take(&mut self.closed));
        let (open, max) = (self.connections.lock().connections.len(), self.connections.max);
        tracing::warn!(
            open,
            max,
            refused,
            closed,
            "refused new connections or closed idle ones: {why}; the connection limit depends on the \
             open file limit (`ulimit -n`)"
        );
    }
}

fn is_of_client(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::ConnectionAborted
            | ErrorKind::ConnectionReset
            | ErrorKind::Interrupted
            | ErrorKind::TimedOut
    )
}
