//! Tracks the TLS identity, quota guard and throttling of an accepted connection.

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

/// Information about an accepted connection, attached to each of its requests. Clones share their state.
#[derive(Clone, Debug)]
pub struct ConnectionInfo {
    /// The socket address of the other end, if the operating system reported it.
    pub from: Option<SocketAddr>,
    learned: Arc<Learned>,
}

#[derive(Debug, Default)]
struct Learned {
    /// The verified client certificate chain, set by the TLS handshake. Empty for clients, because only peers
    /// present one.
    shown: OnceLock<Vec<CertificateDer<'static>>>,
    is_of_node: AtomicBool,
    /// A value that is dropped together with the connection, such as its slot in a tenant's quota.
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
    /// Creates the state of a new connection, before any handshake.
    #[must_use]
    pub fn new(from: Option<SocketAddr>) -> Self {
        Self { from, learned: Arc::default() }
    }

    pub(crate) fn secure(&self, shown: Vec<CertificateDer<'static>>) {
        // A connection has only one handshake, so this cannot fail.
        let _ = self.learned.shown.set(shown);
    }

    /// The peer's leaf certificate and its intermediates, or `None` if it presented no certificate.
    pub(crate) fn shown(&self) -> Option<(&CertificateDer<'static>, &[CertificateDer<'static>])> {
        self.learned.shown.get()?.split_first()
    }

    /// Whether the connection is unencrypted.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.learned.shown.get().is_none()
    }

    /// Whether the other end presented a certificate that is valid for this node of this cluster.
    #[must_use]
    pub fn is_node(&self, cluster: &str, node: NodeId) -> bool {
        let Some((shown, _)) = self.shown() else { return false };
        let Ok(name) = ServerName::try_from(node_name(cluster, node)) else { return false };
        covers(shown, &name)
    }

    /// Whether the other end presented a certificate, which only nodes do.
    #[must_use]
    pub fn shows_certificate(&self) -> bool {
        self.shown().is_some()
    }

    /// Serves the connection at the lowest priority whenever `condition` returns `true`. Only the first call
    /// has an effect.
    pub fn give_way_while(&self, holds: impl Fn() -> bool + Send + Sync + 'static) {
        self.learned.gives_way.get_or_init(|| Condition(Box::new(holds)));
    }

    /// Whether the connection must currently be served at the lowest priority.
    #[must_use]
    pub fn gives_way(&self) -> bool {
        self.learned.gives_way.get().is_some_and(|condition| condition.0())
    }

    /// Keeps the value that `create` returns alive as long as the connection. Does nothing if a value is
    /// already attached.
    ///
    /// # Errors
    /// The error of `create`. Nothing is attached then, so the next call tries again.
    pub fn hold<T: Send + 'static, E>(&self, make: impl FnOnce() -> Result<T, E>) -> Result<(), E> {
        let mut held = self.learned.held.lock().unwrap_or_else(PoisonError::into_inner);
        if held.is_none() {
            *held = Some(Box::new(make()?));
        }
        Ok(())
    }

    /// Records that the other end identified itself as a node of the cluster.
    pub fn note_node(&self) {
        self.learned.is_of_node.store(true, Ordering::Relaxed);
    }

    /// Whether the other end identified itself as a node of the cluster.
    #[must_use]
    pub fn is_of_node(&self) -> bool {
        self.learned.is_of_node.load(Ordering::Relaxed)
    }
}
