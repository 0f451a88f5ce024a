//! What tenants use, and may: each node counts what its own replicas lead, and the one that leads the catalog
//! adds it up and divides the quotas.

mod giving_way;
mod held;
mod look;
mod management;
mod tasks;

pub use held::Held;
pub use management::ManagementPermit;
pub use tasks::ConnectionTasks;

use crate::{
    Deadline, LiveConfig, RequestError, catalog::Catalog, clock, cluster::Cluster, inbox::ShardInbox,
    meters::Meters, pool::Workers, replicas::Registry,
};
use held::Holdings;
use management::Management;
use quorate_catalog::CatalogState;
use quorate_node::quotas::Division;
use quorate_tls::ConnectionInfo;
use quorate_transport::Background;
use quorate_types::{NodeId, PerNode, Rates, TenantName, TenantShares, TenantUses};
use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::runtime::Handle;

/// How long the node that leads the catalog may take to say what tenants use.
const TELL_TIMEOUT: Duration = Duration::from_secs(1);

/// So many watches of a tenant are served at once, whatever others want of the node.
const WATCHES_SERVED_AT_ONCE: usize = 64;
/// Further ones have events gather for so long: where many come, each watch costs by the time and not by the event.
const GATHERING: Duration = Duration::from_millis(40);
/// And up to so many steps longer, so that those of one group do not all wake at once.
const GATHERING_STEPS: usize = 21;
const GATHERING_STEP: Duration = Duration::from_millis(1);

/// Keeps tenants to their quotas.
pub struct TenantQuotas {
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    registry: Arc<Registry>,
    inbox: Arc<ShardInbox>,
    meters: Arc<Meters>,
    workers: Arc<Workers>,
    background: Arc<Background>,
    /// What all nodes have said, while this one leads the catalog.
    division: Mutex<Division>,
    watches: Arc<Holdings>,
    uploads: Arc<Holdings>,
    connections: Arc<Holdings>,
    management: Management,
    /// Serves the connections of further watches while their tenant gives way.
    lowest: Arc<Background>,
}

impl TenantQuotas {
    pub(crate) fn new(
        catalog: Arc<Catalog>,
        live_config: LiveConfig,
        inbox: Arc<ShardInbox>,
        meters: Arc<Meters>,
        workers: Arc<Workers>,
        background: Arc<Background>,
    ) -> Self {
        let (cluster, registry) = (catalog.cluster.clone(), catalog.registry.clone());
        let config = &cluster.config;
        let watches = Holdings::new("watches", "the pool of watch slots (watchers_max)", config.watchers_max);
        let uploads = Holdings::new("uploads", "the pool of upload slots (uploads_max)", config.uploads_max);
        // How many there may be of all tenants is decided where they are accepted.
        let connections = Holdings::new("connections", "the pool of connection slots", usize::MAX);
        let (division, lowest) = (Mutex::default(), Arc::new(tasks::lowest()));
        let management = Management::new(live_config);
        Self {
            cluster,
            catalog,
            registry,
            inbox,
            meters,
            workers,
            background,
            division,
            watches,
            uploads,
            connections,
            management,
            lowest,
        }
    }

    /// Changes how many watches and uploads this node allows in all.
    pub(crate) fn set_node_limits(&self, watchers_max: usize, uploads_max: usize) {
        self.watches.set_max(watchers_max);
        self.uploads.set_max(uploads_max);
    }

    /// What a tenant may hold on each node.
    fn per_node_max(&self, tenant: &str) -> PerNode<Option<u64>> {
        let state = self.cluster.catalog_state();
        state.access().tenant(tenant).map(|tenant| tenant.quotas.per_node_max).unwrap_or_default()
    }

    /// Lets a group of this tenant be watched by one more, until what this returns is dropped. With the tasks by
    /// which to pass events on, and how long to let them gather: each wakes all who watch the group, and where a
    /// tenant has many of them they are to give way to commands. Their connections give way whenever the tenant does.
    ///
    /// # Errors
    /// When the tenant has as many as it may, or there are as many as there may be and it has its part of them.
    pub fn watch(
        &self,
        tenant: &str,
        connection: Option<&ConnectionInfo>,
    ) -> Result<(Held, ConnectionTasks, Duration), RequestError> {
        let held = self.watches.take(tenant, self.per_node_max(tenant).watches)?;
        let connection = connection.filter(|connection| !connection.is_of_node());
        let (mut runtime, mut pause) = (Handle::current(), Duration::ZERO);
        if held.place > WATCHES_SERVED_AT_ONCE {
            let steps = u32::try_from(held.place % GATHERING_STEPS).unwrap_or_default();
            (runtime, pause) = (self.background.handle(), GATHERING + GATHERING_STEP * steps);
            let meter = self.meters.of(tenant);
            connection.inspect(|connection| connection.give_way_while(move || meter.load().gives_way()));
        }
        let tasks = ConnectionTasks::on(runtime);
        let tasks = match connection {
            Some(connection) => tasks.giving_way(connection.clone(), self.lowest.clone()),
            None => tasks,
        };
        Ok((held, tasks, pause))
    }

    /// The tasks that serve a connection which the runtime that calls has accepted.
    #[must_use]
    pub fn tasks(&self, connection: &ConnectionInfo) -> ConnectionTasks {
        ConnectionTasks::on(Handle::current()).giving_way(connection.clone(), self.lowest.clone())
    }

    /// Lets one more plugin of this tenant be uploaded, until what this returns is dropped.
    ///
    /// # Errors
    /// As [`watch`](Self::watch).
    pub fn upload(&self, tenant: &str) -> Result<Held, RequestError> {
        self.uploads.take(tenant, None)
    }

    /// Counts a connection, until it is closed, for the tenant whose token is the first that comes over it. Those of
    /// other nodes count for nobody.
    ///
    /// # Errors
    /// When the tenant has as many as it may.
    pub fn count_connection(
        &self,
        tenant: &TenantName,
        connection: &ConnectionInfo,
    ) -> Result<(), RequestError> {
        if connection.is_of_node() || connection.shows_certificate() {
            return Ok(());
        }
        let tenant = tenant.as_str();
        connection.hold(|| {
            let key = connections_key(&self.cluster.catalog_state(), tenant);
            self.connections.take_under(&key, tenant, self.per_node_max(tenant).connections)
        })
    }

    /// Refuses a tenant another group of a memory machine.
    ///
    /// # Errors
    /// When its instances have as much memory as they may on any node.
    pub(crate) async fn admit_memory_machine(
        &self,
        tenant: &str,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let Some(max) = self.per_node_max(tenant).memory_bytes else { return Ok(()) };
        let shares = self.used(deadline).await.unwrap_or_default();
        let bytes = shares.get(tenant).map_or(0, |share| share.held.memory_bytes);
        if bytes < max {
            return Ok(());
        }
        let why = format!(
            "tenant {tenant} has reached its per-node quota of {max} for plugin_memory_bytes: it uses \
             {bytes} on one node; memory is released when its groups become idle"
        );
        Err(RequestError::QuotaExceeded { quota: "plugin_memory_bytes".to_owned(), max: Some(max), why })
    }

    /// How many uploads and watches there are.
    #[must_use]
    pub fn in_use(&self) -> (usize, usize) {
        (self.uploads.count(), self.watches.count())
    }

    /// Says what is used here, or nothing of that, to the node that leads the catalog. None: it does not
    /// answer.
    async fn ask(&self, uses: Option<TenantUses>, deadline: Deadline) -> Option<TenantShares> {
        let leader = self.catalog.leader()?;
        if leader == self.cluster.node() {
            return self.shares(leader, uses);
        }
        let asked = self.cluster.peers.share_quotas(leader, uses.as_ref(), deadline.remaining()).await;
        asked.inspect_err(|error| tracing::debug!(%leader, %error, "failed to get quota shares")).ok()
    }

    /// Takes what tenants use on a node, if it says so, and tells what they may use there; none: this node
    /// does not lead the catalog.
    pub(crate) fn shares(&self, node: NodeId, uses: Option<TenantUses>) -> Option<TenantShares> {
        if self.catalog.leader() != Some(self.cluster.node()) {
            return None;
        }
        let (now, state) = (clock::monotonic(), self.cluster.catalog_state());
        let mut division = self.division.lock().unwrap_or_else(PoisonError::into_inner);
        let tenants: Vec<TenantName> = match uses {
            Some(uses) => {
                let tenants = uses.keys().cloned().collect();
                division.tell(now, node, uses);
                tenants
            }
            None => division.tenants(now),
        };
        let shares = tenants.into_iter().map(|tenant| {
            let share = division.shares(now, node, &tenant, rates_max(&state, tenant.as_str()));
            (tenant, share)
        });
        Some(shares.collect())
    }

    /// What tenants use on all nodes; none: nobody can tell. A tenant that is not among them uses nothing.
    pub async fn used(&self, deadline: Deadline) -> Option<TenantShares> {
        self.ask(None, deadline.at_most(TELL_TIMEOUT)).await
    }
}

/// The key under which a tenant's connections are counted. They stay open when the tenant is deleted, and must not
/// count against a later tenant with the same name.
fn connections_key(state: &CatalogState, tenant: &str) -> String {
    format!("{tenant}@{}", state.access().tenant(tenant).map_or(0, |tenant| tenant.created_ms))
}

/// What a tenant may use in a second on all nodes.
fn rates_max(state: &CatalogState, tenant: &str) -> Rates<Option<u64>> {
    state.access().tenant(tenant).map(|tenant| tenant.quotas.rates_max).unwrap_or_default()
}
