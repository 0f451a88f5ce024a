use crate::{names::covers, node_name};
use quorate_types::NodeId;
use std::{
    any::Any,
    fmt,
    net::SocketAddr,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};

/// What is known of a connection that a node has taken. It comes along with each request.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The other end.
    pub from: Option<SocketAddr>,
    learned: Arc<Learned>,
}

#[derive(Debug, Default)]
struct Learned {
    /// Over TLS: the certificates that were shown, which lead to an authority of the nodes. Clients show none.
    shown: OnceLock<Vec<CertificateDer<'static>>>,
    is_of_node: AtomicBool,
    /// What goes with the connection.
    held: Mutex<Option<Box<dyn Any + Send>>>,
    gives_way: OnceLock<Condition>,
}

struct Condition(Box<dyn Fn() -> bool + Send + Sync>);

impl fmt::Debug for Condition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0().fmt(formatter)
    }
}

impl ConnectionInfo {
    /// A connection over which nothing has come yet.
    #[must_use]
    pub fn new(from: Option<SocketAddr>) -> Self {
        Self { from, learned: Arc::default() }
    }

    pub(crate) fn secure(&self, shown: Vec<CertificateDer<'static>>) {
        // There is one handshake.
        let _ = self.learned.shown.set(shown);
    }

    /// The certificate of a node, and those that lead from it to its authority.
    pub(crate) fn shown(&self) -> Option<(&CertificateDer<'static>, &[CertificateDer<'static>])> {
        self.learned.shown.get()?.split_first()
    }

    /// Whether others can read along.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.learned.shown.get().is_none()
    }

    /// Whether the other end has proved to be this node of this cluster.
    #[must_use]
    pub fn is_node(&self, cluster: &str, node: NodeId) -> bool {
        let Some((shown, _)) = self.shown() else { return false };
        let Ok(name) = ServerName::try_from(node_name(cluster, node)) else { return false };
        covers(shown, &name)
    }

    /// Whether the other end has shown the certificate of a node, which no client has.
    #[must_use]
    pub fn shows_certificate(&self) -> bool {
        self.shown().is_some()
    }

    /// Has the connection be served behind all others whenever this holds, unless there is such a condition already.
    pub fn give_way_while(&self, holds: impl Fn() -> bool + Send + Sync + 'static) {
        self.learned.gives_way.get_or_init(|| Condition(Box::new(holds)));
    }

    /// Whether it is to be served behind all others now.
    #[must_use]
    pub fn gives_way(&self) -> bool {
        self.learned.gives_way.get().is_some_and(|condition| condition.0())
    }

    /// Has something live as long as the connection does: what is made the first time that this is called.
    ///
    /// # Errors
    /// Those of `make`, which is asked again the next time.
    pub fn hold<T: Send + 'static, E>(&self, make: impl FnOnce() -> Result<T, E>) -> Result<(), E> {
        let mut held = self.learned.held.lock().unwrap_or_else(PoisonError::into_inner);
        if held.is_none() {
            *held = Some(Box::new(make()?));
        }
        Ok(())
    }

    /// Another node has greeted over it.
    pub fn note_node(&self) {
        self.learned.is_of_node.store(true, Ordering::Relaxed);
    }

    /// Whether another node has greeted over it.
    #[must_use]
    pub fn is_of_node(&self) -> bool {
        self.learned.is_of_node.load(Ordering::Relaxed)
    }
}
