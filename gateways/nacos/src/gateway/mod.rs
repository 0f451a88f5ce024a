//! Holds the gateway's shared state, and handles the connects and disconnects of gRPC clients.

mod admission;

use crate::admission::Slots;
use crate::callers::Callers;
use crate::configs::Configs;
use crate::connection_limit::{ConnectionLimiter, ConnectionPermit, EXCESS_CONNECTION_TIMEOUT};
use crate::connections::{Connection, Connections};
use crate::metrics::Metrics;
use crate::naming::Naming;
use crate::partitioning::{DataKind, Partition, Partitioned, Partitioning};
use crate::refusal::{Refusal, RefusalKind};
use crate::upstream::Group;
use crate::{health_checks, listeners};
use quorate_nacos_decisions::network::Network;
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The state shared by all request handlers and background tasks.
#[derive(Debug)]
pub(crate) struct Gateway {
    pub(crate) callers: Callers,
    pub(crate) naming: Partitioned<Naming>,
    pub(crate) configs: Partitioned<Configs>,
    pub(crate) connections: Connections,
    pub(crate) grpc_limiter: ConnectionLimiter,
    pub(crate) http_limiter: ConnectionLimiter,
    pub(crate) metrics: Metrics,
    /// The address at which clients reach this gateway, if it is known.
    pub(crate) advertised: OnceLock<String>,
    /// The last ID assigned to a connection or a long poll.
    last_id: AtomicU64,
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
        partitioning: Partitioning,
        connections_max: usize,
        draining: CancellationToken,
    ) -> Arc<Self> {
        let identity = callers.gateway_identity();
        let group = |partition: Partition, kind| {
            Group::new(partition.group_name(tenant, kind), callers.environment.clone())
        };
        let mut gateway = Self {
            metrics: Metrics::default(),
            advertised: OnceLock::new(),
            naming: Partitioned::new(partitioning, |partition| {
                Naming::new(identity, group(partition, DataKind::Naming), partition)
            }),
            configs: Partitioned::new(partitioning, |partition| {
                Configs::new(identity, group(partition, DataKind::Config))
            }),
            callers,
            connections: Connections::default(),
            grpc_limiter: ConnectionLimiter::new("gRPC", connections_max),
            http_limiter: ConnectionLimiter::new("HTTP", connections_max),
            last_id: AtomicU64::new(0),
            draining,
            stopping: CancellationToken::new(),
        };
        gateway.callers.groups = gateway
            .partitions()
            .flat_map(|(naming, configs)| [naming.group.clone(), configs.group.clone()])
            .collect();
        Arc::new(gateway)
    }

    /// Starts the background work for the groups and tokens. It ends when the result is dropped. `address` identifies the
    /// gateway in reports, and `networks` are those that it checks.
    pub(crate) fn start_tasks(self: &Arc<Self>, address: &str, networks: &[Network]) -> JoinSet<()> {
        let mut tasks = JoinSet::new();
        for (naming, configs) in self.partitions() {
            tasks.spawn(naming.clone().run());
            tasks.spawn(configs.clone().run(address.to_owned()));
            tasks.spawn(health_checks::run(naming.clone(), networks.to_vec()));
            tasks.spawn(listeners::report(configs.clone(), naming.clone(), address.to_owned()));
            let (naming, gateway, networks) = (naming.clone(), self.clone(), networks.to_vec());
            tasks.spawn(async move {
                tokio::join!(
                    naming.maintain_lease(&gateway.connections, &networks),
                    naming.follow_leases(gateway.advertised.get())
                );
            });
        }
        let gateway = self.clone();
        tasks.spawn(async move { gateway.callers.run_revalidation(&gateway.connections).await });
        tasks
    }

    /// Makes a gateway that starts without the cluster serve its cache at once.
    pub(crate) fn assume_outage(&self) {
        self.callers.groups.iter().for_each(|group| group.assume_outage());
    }

    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&Arc<Naming>, &Arc<Configs>)> {
        self.naming.entries().zip(self.configs.entries()).map(|((_, naming), (_, configs))| (naming, configs))
    }

    /// Returns why the gateway serves the last known data of some group, if it does.
    pub(crate) fn obstacle(&self) -> Option<String> {
        self.callers.groups.iter().find_map(|group| group.obstacle())
    }

    /// Returns the readiness message, which notes if instance registration is unavailable.
    ///
    /// # Errors
    /// If the gateway is shutting down, would refuse every caller, or cannot hold its lease in a service registry group for a reason
    /// other than the tenant's quota or an unavailable group.
    pub(crate) fn readiness(&self) -> Result<String, Refusal> {
        if self.draining.is_cancelled() {
            return Err(RefusalKind::Unavailable.with_message("the gateway is shutting down"));
        }
        if self.callers.admits_nobody() {
            let outage = "the cluster is unavailable, and this gateway has verified no token; check `quorate cluster problems`";
            return Err(RefusalKind::Unavailable
                .with_message(self.callers.group_refusal().as_deref().unwrap_or(outage)));
        }
        let refusals: Vec<Refusal> =
            self.naming.entries().filter_map(|(_, naming)| naming.lease_refusal()).collect();
        // If only the tenant's quota keeps the gateway from acquiring its lease in the service registry, it
        // can still serve reads, so it counts as ready.
        if let Some(refusal) = refusals.iter().find(|refusal| refusal.kind != RefusalKind::OverQuota) {
            return Err(RefusalKind::Unavailable.with_message(&*refusal.message));
        }
        Ok(match refusals.first() {
            Some(refusal) => {
                format!("OK, but instance registration is unavailable on this gateway: {refusal}")
            }
            None => self.obstacle().map_or_else(
                || "OK".to_owned(),
                |cause| format!("OK, but serving the last known data: {cause}"),
            ),
        })
    }

    /// Returns the advertised addresses of this gateway and the other live ones, sorted.
    pub(crate) fn server_list(&self) -> Vec<String> {
        let others = self.naming.entries().flat_map(|(_, naming)| naming.addresses());
        others.chain(self.advertised.get().cloned()).collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub(crate) fn next_id(&self) -> u64 {
        self.last_id.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// Admits a new gRPC connection. A connection over the limit is kept only to return an error. Returns
    /// `None` if it must be closed immediately.
    pub(crate) fn admit_connection(&self, remote: SocketAddr) -> Option<(Arc<Connection>, ConnectionPermit)> {
        let permit = self.grpc_limiter.try_acquire()?;
        let connection = Connection::new(self.next_id(), remote);
        if permit.is_served() {
            let connection = Arc::new(connection);
            self.connections.add(&connection);
            return Some((connection, permit));
        }
        let connection = Arc::new(connection.with_refusal(self.grpc_limiter.refusal()));
        let refused = connection.clone();
        tokio::spawn(async move {
            // Most clients disconnect by themselves once they receive the error.
            timeout(EXCESS_CONNECTION_TIMEOUT, refused.closed().cancelled()).await.ok();
            refused.close();
        });
        Some((connection, permit))
    }

    /// Cleans up after each disconnected client, and deregisters its instances. During shutdown the instances
    /// are kept: their clients are about to reconnect to another gateway, and this gateway's lease in the
    /// registry keeps the instances registered until then.
    pub(crate) async fn handle_disconnects(&self, mut disconnects: mpsc::UnboundedReceiver<Arc<Connection>>) {
        while let Some(connection) = disconnects.recv().await {
            self.connections.remove(&connection);
            *connection.slots.lock() = Slots::default();
            let (services, configs) = connection.subjects();
            for service in services {
                self.naming.for_namespace(&service.namespace).unsubscribe(&connection, &service);
            }
            configs.iter().for_each(|config| self.configs.unlisten(&connection, config));
            let namespaces = connection.published_namespaces();
            if self.stopping.is_cancelled() {
                continue;
            }
            for (partition, naming) in self.naming.entries() {
                if namespaces.iter().any(|namespace| partition.contains(namespace)) {
                    // Spawned, so that waiting for this client's in-flight operations does not delay other
                    // cleanups.
                    let (naming, connection) = (naming.clone(), connection.clone());
                    tokio::spawn(async move { naming.remove_client(&connection).await });
                }
            }
        }
    }
}
