//! The connections of clients and other nodes. There are no more than the process can have beside its disk:
//! where there is no room for a new one, the one that has been silent for longest makes it.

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

/// A connection that has been silent for so long may have to make room.
const SILENT_MIN: Duration = Duration::from_secs(30);
/// The pause after a connection that the system did not give.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The time between two lines of the log about connections that were refused or closed.
const TELL_INTERVAL: Duration = Duration::from_secs(10);
/// Clients are refused for so long before somebody else should serve them.
const REFUSED_MIN: Duration = Duration::from_secs(5);

/// All connections that are open.
pub(super) struct Connections {
    max: usize,
    /// How long a client may take until it has begun to speak HTTP.
    patience: Box<dyn Fn() -> Duration + Send + Sync>,
    /// What is shown to those who speak TLS; none: it is not spoken.
    certificates: Option<Arc<Certificates>>,
    open: Mutex<Open>,
}

#[derive(Default)]
struct Open {
    next: u64,
    connections: BTreeMap<u64, Known>,
}

/// A connection that is open.
struct Known {
    activity: Arc<Activity>,
    info: ConnectionInfo,
}

/// Connections over which others can read along.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct PlainConnections {
    /// Those of other nodes.
    pub(super) nodes: usize,
    /// All others.
    pub(super) clients: usize,
}

impl Connections {
    fn lock(&self) -> MutexGuard<'_, Open> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a connection in, or closes it when there is no room. Says whether another had to make it.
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

    /// How many are open.
    pub(super) fn count(&self) -> usize {
        self.lock().connections.len()
    }

    /// How many of them speak without TLS.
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
    /// Closes the connection that is missed least: one over which nothing has come yet, or else the one that
    /// has been silent for longest. False when all are in use.
    fn make_room(&mut self) -> bool {
        let silent = |activity: &Activity| !activity.has_spoken() || activity.silence() >= SILENT_MIN;
        let longest = self.connections.iter().map(|(number, known)| (*number, &known.activity));
        let longest = longest.filter(|(_, activity)| silent(activity));
        // Of those of one millisecond the oldest: the newest has had no time to speak.
        let longest =
            longest.min_by_key(|(number, activity)| (activity.has_spoken(), activity.last_ms(), *number));
        let Some((number, _)) = longest else { return false };
        if let Some(known) = self.connections.remove(&number) {
            known.activity.close();
        }
        true
    }
}

/// Takes in whoever connects, for as long as the listener lives.
pub(super) struct Acceptor {
    listener: TcpListener,
    connections: Arc<Connections>,
    /// Whether clients have been refused for a while.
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

    /// All connections that are open at any time.
    pub(super) fn connections(&self) -> Arc<Connections> {
        self.connections.clone()
    }

    /// The next connection.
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
                // The client has gone meanwhile.
                Err(error) if is_of_client(&error) => {}
                Err(error) => {
                    // What takes the files may be connections that nobody needs.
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
