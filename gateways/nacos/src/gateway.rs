//! Holds the gateway's shared state, and handles the connects and disconnects of gRPC clients.

use crate::callers::Callers;
use crate::configs::Configs;
use crate::connections::{Connection, Connections};
use crate::division::{Divided, Division};
use crate::naming::Naming;
use crate::places::{Place, Places, REFUSED_PATIENCE};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The state shared by all request handlers and background tasks.
#[derive(Debug)]
pub(crate) struct Gateway {
    pub(crate) callers: Callers,
    pub(crate) naming: Divided<Naming>,
    pub(crate) configs: Divided<Configs>,
    pub(crate) connections: Connections,
    pub(crate) grpc_places: Places,
    pub(crate) http_places: Places,
    /// The last ID assigned to a connection or a long poll.
    last_number: AtomicU64,
    /// Shutdown has begun: the gateway reports that it is not ready, but still serves.
    pub(crate) draining: CancellationToken,
    /// Cancelled when the gateway stops serving, and redirects its clients to other gateways.
    pub(crate) stopping: CancellationToken,
}

impl Gateway {
    /// Creates a gateway for the data of `tenant`. `connections_max` applies to gRPC and HTTP separately.
    pub(crate) fn new(
        callers: Callers,
        tenant: &str,
        division: Division,
        connections_max: usize,
        draining: CancellationToken,
    ) -> Arc<Self> {
        let itself = callers.itself();
        Arc::new(Self {
            naming: Divided::new(division, |part| Naming::new(itself, tenant, part)),
            configs: Divided::new(division, |part| Configs::new(itself, tenant, part)),
            callers,
            connections: Connections::default(),
            grpc_places: Places::new("gRPC", connections_max),
            http_places: Places::new("HTTP", connections_max),
            last_number: AtomicU64::new(0),
            draining,
            stopping: CancellationToken::new(),
        })
    }

    pub(crate) fn next_number(&self) -> u64 {
        self.last_number.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Admits a new gRPC connection. A connection over the limit is kept only to return an error. Returns
    /// `None` if it must be closed immediately.
    pub(crate) fn connected(&self, remote: SocketAddr) -> Option<(Arc<Connection>, Place)> {
        let place = self.grpc_places.take()?;
        let connection = Connection::new(self.next_number(), remote);
        if place.is_served() {
            let connection = Arc::new(connection);
            self.connections.add(&connection);
            return Some((connection, place));
        }
        let connection = Arc::new(connection.refused(self.grpc_places.refusal()));
        let refused = connection.clone();
        tokio::spawn(async move {
            // Most clients disconnect by themselves once they receive the error.
            timeout(REFUSED_PATIENCE, refused.ended().cancelled()).await.ok();
            refused.end();
        });
        Some((connection, place))
    }

    /// Cleans up after each disconnected client, and deregisters its instances. During shutdown the instances
    /// are kept: their clients are about to reconnect to another gateway, and this gateway's lease covers the
    /// gap.
    pub(crate) async fn let_go(&self, mut gone: mpsc::UnboundedReceiver<Arc<Connection>>) {
        while let Some(connection) = gone.recv().await {
            self.connections.remove(&connection);
            let (services, configs) = connection.subjects();
            for service in services {
                self.naming.of(&service.namespace).unsubscribe(&connection, &service);
            }
            configs.iter().for_each(|config| self.configs.ignore(&connection, config));
            let published_in = connection.published_in();
            if self.stopping.is_cancelled() {
                continue;
            }
            for (part, naming) in self.naming.all() {
                if published_in.iter().any(|namespace| part.holds(namespace)) {
                    // Spawned, so that waiting for this client's in-flight operations does not delay other
                    // cleanups.
                    let (naming, connection) = (naming.clone(), connection.clone());
                    tokio::spawn(async move { naming.close(&connection).await });
                }
            }
        }
    }
}
