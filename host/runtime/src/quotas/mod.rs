//! Tracks the tenants' usage and enforces their quotas. Each node measures the groups that it leads, and the
//! catalog's leader sums the usage and divides the quotas among the nodes.

mod enforcement;
mod management;
mod reserves;
mod slots;
mod tasks;
mod throttling;
mod users;

pub use management::ManagementPermit;
pub use slots::SlotGuard;
pub use tasks::ConnectionTasks;

use crate::{
    Deadline, LiveConfig, RequestError, catalog::Catalog, clock, cluster::Cluster, inbox::RaftInbox,
    meters::Meters, pool::Workers, replicas::Registry,
};
use management::ManagementLimiter;
use quorate_catalog::CatalogState;
use quorate_consensus::Role;
use quorate_node::{monitoring::is_nearly_full, quotas::QuotaAllocator};
use quorate_tls::ConnectionInfo;
use quorate_transport::Background;
use quorate_types::{GroupId, NodeId, PerNodeResources, TenantName, TenantShares, UsageByTenant};
use slots::SlotPool;
use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};
use tokio::runtime::Handle;

/// The timeout for a call to the catalog's leader about quota usage.
const LEADER_CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The number of watches per tenant that get their events immediately, regardless of the node's load.
const UNBUFFERED_WATCHES_MAX: usize = 64;
/// A tenant's watches beyond `UNBUFFERED_WATCHES_MAX` buffer their events for this long, so that their cost
/// under load depends on time instead of the event rate.
const EVENT_BUFFER_DELAY: Duration = Duration::from_millis(40);
/// A watch's buffering delay is extended by fewer than this many steps of `EVENT_BUFFER_JITTER_STEP`, so that
/// the watches of one group do not all wake together.
const EVENT_BUFFER_JITTER_STEPS: usize = 21;
const EVENT_BUFFER_JITTER_STEP: Duration = Duration::from_millis(1);

/// The handles from which [`TenantQuotas`] is built.
pub(crate) struct QuotaHandles {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) live_config: LiveConfig,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) meters: Arc<Meters>,
    pub(crate) workers: Arc<Workers>,
    pub(crate) background: Arc<Background>,
}

/// Enforces the tenants' quotas.
pub struct TenantQuotas {
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    registry: Arc<Registry>,
    inbox: Arc<RaftInbox>,
    meters: Arc<Meters>,
    workers: Arc<Workers>,
    background: Arc<Background>,
    /// The usage that all nodes have reported. Used only while this node leads the catalog.
    allocator: Mutex<QuotaAllocator>,
    watches: Arc<SlotPool>,
    uploads: Arc<SlotPool>,
    connections: Arc<SlotPool>,
    management: ManagementLimiter,
    /// The lowest-priority runtime. It serves the connections of buffered watches while their tenant is
    /// throttled.
    throttled_runtime: Arc<Background>,
}

impl TenantQuotas {
    pub(crate) fn new(handles: QuotaHandles) -> Self {
        let QuotaHandles { cluster, catalog, registry, live_config, inbox, meters, workers, background } =
            handles;
        let config = &cluster.config;
        let watches = SlotPool::new("watches", "the pool of watch slots (watchers_max)", config.watchers_max);
        let uploads = SlotPool::new("uploads", "the pool of upload slots (uploads_max)", config.uploads_max);
        // The node-wide connection limit is enforced where connections are accepted.
        let connections = SlotPool::new("connections", "the pool of connection slots", usize::MAX);
        let (allocator, throttled_runtime) = (Mutex::default(), Arc::new(tasks::throttled_runtime()));
        let management = ManagementLimiter::new(live_config);
        Self {
            cluster,
            catalog,
            registry,
            inbox,
            meters,
            workers,
            background,
            allocator,
            watches,
            uploads,
            connections,
            management,
            throttled_runtime,
        }
    }

    /// Changes the node-wide limits on watches and uploads.
    pub(crate) fn set_node_limits(&self, watchers_max: usize, uploads_max: usize) {
        self.watches.set_max(watchers_max);
        self.uploads.set_max(uploads_max);
    }

    /// Returns a tenant's per-node quotas.
    fn per_node_max(&self, tenant: &str) -> PerNodeResources<Option<u64>> {
        let state = self.cluster.catalog_state();
        state.access().tenant(tenant).map_or_default(|tenant| tenant.quotas.per_node_max)
    }

    /// Admits one more watch of a tenant. Returns its slot, the spawner for the tasks that forward its
    /// events, and how long to buffer events.
    ///
    /// Each event wakes all watchers of its group, so a tenant's watches beyond `UNBUFFERED_WATCHES_MAX` run
    /// at a lower priority than commands. Their connections are throttled whenever the tenant is.
    ///
    /// # Errors
    /// If the tenant has reached its quota, or the node's pool is exhausted and the tenant holds its fair
    /// share.
    pub fn admit_watch(
        &self,
        tenant: &str,
        connection: Option<&ConnectionInfo>,
    ) -> Result<(SlotGuard, ConnectionTasks, Duration), RequestError> {
        let slot = self.watches.acquire(tenant, self.per_node_max(tenant).watches)?;
        let connection = connection.filter(|connection| !connection.is_peer());
        let (mut runtime, mut buffer_delay) = (Handle::current(), Duration::ZERO);
        if slot.ordinal > UNBUFFERED_WATCHES_MAX {
            let steps = u32::try_from(slot.ordinal % EVENT_BUFFER_JITTER_STEPS).unwrap_or_default();
            (runtime, buffer_delay) =
                (self.background.handle(), EVENT_BUFFER_DELAY + EVENT_BUFFER_JITTER_STEP * steps);
            let meter = self.meters.for_tenant(tenant);
            connection.inspect(|connection| connection.throttle_while(move || meter.load().is_throttled()));
        }
        let tasks = ConnectionTasks::on(runtime);
        let tasks = match connection {
            Some(connection) => tasks.throttling(connection.clone(), self.throttled_runtime.clone()),
            None => tasks,
        };
        Ok((slot, tasks, buffer_delay))
    }

    /// The number of watches and live queries that a tenant can have on this node.
    #[must_use]
    pub fn stream_capacity(&self, tenant: &str) -> u64 {
        self.watches.capacity(self.per_node_max(tenant).watches)
    }

    /// Whether watches and live queries are about to exhaust this node's pool.
    pub(crate) fn are_watches_nearly_full(&self) -> bool {
        is_nearly_full(self.watches.total_held() as u64, self.watches.capacity(None))
    }

    /// Admits a live query, which counts as a watch. Its answers need no buffering, because reruns are batched.
    ///
    /// # Errors
    /// The same as [`admit_watch`](Self::admit_watch). An end user reaches the limits earlier.
    pub fn admit_live_query(
        &self,
        tenant: &str,
        is_user: bool,
        connection: Option<&ConnectionInfo>,
    ) -> Result<SlotGuard, RequestError> {
        let acquire = if is_user { SlotPool::acquire_for_user } else { SlotPool::acquire };
        let slot = acquire(&self.watches, tenant, self.per_node_max(tenant).watches)?;
        if let Some(connection) = connection.filter(|connection| !connection.is_peer())
            && slot.ordinal > UNBUFFERED_WATCHES_MAX
        {
            let meter = self.meters.for_tenant(tenant);
            connection.throttle_while(move || meter.load().is_throttled());
        }
        Ok(slot)
    }

    /// Returns the task spawner for a connection that the current runtime has accepted.
    #[must_use]
    pub fn connection_tasks(&self, connection: &ConnectionInfo) -> ConnectionTasks {
        ConnectionTasks::on(Handle::current()).throttling(connection.clone(), self.throttled_runtime.clone())
    }

    /// Admits one more plugin upload of a tenant, until the returned guard is dropped.
    ///
    /// # Errors
    /// The same as [`admit_watch`](Self::admit_watch).
    pub fn admit_upload(&self, tenant: &str) -> Result<SlotGuard, RequestError> {
        self.uploads.acquire(tenant, None)
    }

    /// Counts a connection, until it closes, for the tenant of the first token that is sent over it. Peer
    /// connections count for no tenant.
    ///
    /// # Errors
    /// If the tenant has reached its connection quota.
    pub fn count_connection(
        &self,
        tenant: &TenantName,
        connection: &ConnectionInfo,
    ) -> Result<(), RequestError> {
        if connection.is_peer() || connection.has_client_certificate() {
            return Ok(());
        }
        let tenant = tenant.as_str();
        connection.attach_guard(|| {
            let key = connections_key(&self.cluster.catalog_state(), tenant);
            self.connections.acquire_under(&key, tenant, self.per_node_max(tenant).connections)
        })
    }

    /// Checks whether a tenant may create another group whose plugin keeps its state in memory (a memory
    /// machine).
    ///
    /// # Errors
    /// If the tenant's plugin instances have reached the memory quota on any node.
    pub(crate) async fn admit_memory_machine(
        &self,
        tenant: &str,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let Some(max) = self.per_node_max(tenant).memory_bytes else { return Ok(()) };
        let shares = self.cluster_usage(deadline).await.unwrap_or_default();
        let bytes = shares.get(tenant).map_or(0, |share| share.peak_resources.memory_bytes);
        if bytes < max {
            return Ok(());
        }
        let detail = format!(
            "tenant {tenant} has reached its per-node quota of {max} for plugin_memory_bytes: it uses \
             {bytes} on one node; delete data from its memory machines, or delete one of them"
        );
        Err(RequestError::QuotaExceeded { quota: "plugin_memory_bytes".to_owned(), max: Some(max), detail })
    }

    /// Returns the number of uploads and the number of watches in progress.
    #[must_use]
    pub fn uploads_and_watches(&self) -> (usize, usize) {
        (self.uploads.total_held(), self.watches.total_held())
    }

    /// Requests the quota shares from the catalog's leader, and reports the local `usage`, if given. Returns
    /// `None` if no leader responds.
    async fn request_shares(&self, usage: Option<UsageByTenant>, deadline: Deadline) -> Option<TenantShares> {
        let leader = self.catalog.leader()?;
        if leader == self.cluster.node() {
            return self.shares_for_node(leader, usage);
        }
        let response = self.cluster.peers.share_quotas(leader, usage.as_ref(), deadline.remaining()).await;
        response.inspect_err(|error| tracing::debug!(%leader, %error, "failed to get quota shares")).ok()
    }

    /// Records the `usage` that `node` reports, if any, and returns that node's quota shares. Returns `None`
    /// if this node does not lead the catalog.
    pub(crate) fn shares_for_node(&self, node: NodeId, usage: Option<UsageByTenant>) -> Option<TenantShares> {
        let mut allocator = self.allocator.lock().unwrap_or_else(PoisonError::into_inner);
        let role = self.registry.raft_role(GroupId::CATALOG).filter(|role| role.role == Role::Leader)?;
        let (now, state) = (clock::monotonic(), self.cluster.catalog_state());
        let allocator = allocator.in_term(role.term);
        let tenants: Vec<TenantName> = match usage {
            Some(usage) => {
                let tenants = usage.keys().cloned().collect();
                allocator.record_report(now, &state, node, usage);
                tenants
            }
            None => allocator.tenants(),
        };
        let shares = tenants.into_iter().map(|tenant| {
            let share = allocator.shares(now, &state, node, &tenant);
            (tenant, share)
        });
        Some(shares.collect())
    }

    /// Returns the tenants' cluster-wide usage, or `None` if the catalog's leader is unavailable. Tenants
    /// that use nothing may be omitted.
    pub async fn cluster_usage(&self, deadline: Deadline) -> Option<TenantShares> {
        self.request_shares(None, deadline.at_most(LEADER_CALL_TIMEOUT)).await
    }
}

/// The key under which a tenant's connections are counted. They stay open when the tenant is deleted, and must not
/// count against a later tenant with the same name.
fn connections_key(state: &CatalogState, tenant: &str) -> String {
    format!("{tenant}@{}", state.access().tenant(tenant).map_or(0, |tenant| tenant.created_ms))
}
