//! Serves the calls about nodes: lists them, reports this node's status, and drains or removes them.

mod catch_up;
mod disk_space;
mod finalization;
mod forwarding;
mod health_reports;
mod joining;
mod pods;
mod readiness;
mod removal;

pub(crate) use catch_up::CatchUp;
pub use finalization::ClusterVersion;
pub(crate) use health_reports::HealthReporter;
pub(crate) use joining::ClusterJoiner;

use crate::{
    Deadline, NodeConfig, RequestError,
    catalog::Catalog,
    certificates,
    cluster::{Cluster, JoinState},
    controller::ControllerHandle,
    health::StorageHealth,
    quotas::TenantQuotas,
    replicas::ReplicaViews,
    requests::Requests,
    view::{NodeStatus, NodeView},
};
use quorate_catalog::{CatalogReply, Change};
use quorate_tls::Certificates;
use quorate_types::{ClusterId, NodeId};
use std::{sync::Arc, time::SystemTime};

/// Serves the API calls about nodes.
pub struct Nodes {
    pub(crate) config: Arc<NodeConfig>,
    pub(crate) engine_fingerprint: String,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) views: Arc<ReplicaViews>,
    pub(crate) control: Arc<ControllerHandle>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) quotas: Arc<TenantQuotas>,
    pub(crate) certificates: Option<Arc<Certificates>>,
    pub(crate) connections_max: usize,
    pub(crate) catch_up: Arc<CatchUp>,
}

impl Nodes {
    /// Returns another node's client address, if it differs from its peer address.
    #[must_use]
    pub fn client_address(&self, node: NodeId) -> Option<String> {
        self.cluster.client_addresses.get(node)
    }

    /// Returns the limit on client and peer connections combined, which leaves enough file descriptors for
    /// storage.
    #[must_use]
    pub fn connections_max(&self) -> usize {
        self.connections_max
    }

    /// Returns whether this node is participating: it is a cluster member, and its disk and data directory
    /// are healthy. Waits until the result differs from `previous`.
    pub async fn is_participating(&self, previous: Option<bool>) -> bool {
        // Subscribe before checking, so that no change is missed. The senders live as long as `self`.
        let (mut stalled, mut membership) = (self.health.stalled(), self.cluster.join_state.subscribe());
        loop {
            let is_healthy = self.health.is_intact();
            let is_participating =
                self.health.failure().is_none() && *self.cluster.join_state.borrow() == JoinState::Joined;
            if previous != Some(is_participating) {
                return is_participating;
            }
            tokio::select! {
                () = self.health.failed(), if is_healthy => {}
                _ = stalled.changed() => {}
                _ = membership.changed() => {}
            }
        }
    }

    /// Whether the node can make progress without a restart. This holds despite quorum loss or a full disk,
    /// but not once its Raft workers have stopped.
    #[must_use]
    pub fn is_alive(&self) -> bool {
        self.requests.is_raft_running()
    }

    /// Returns the reason why this node's replicas have not all caught up since it started, or `None` once
    /// they have. Failed replicas and groups without a quorum do not count. The first call starts the check,
    /// so callers poll.
    #[must_use]
    pub fn catch_up_pending_reason(&self) -> Option<String> {
        self.catch_up.pending_reason()
    }

    /// Wakes the Raft workers and waits until they have taken a step, which needs neither peers nor the disk.
    ///
    /// Returns `false` if a worker has stopped, and does not return while one is stuck.
    pub async fn ping_raft_workers(&self) -> bool {
        self.requests.ping_raft_workers().await
    }

    /// Whether `host` is the host name of a cluster node, according to the configuration or the catalog.
    #[must_use]
    pub fn is_cluster_host(&self, host: &str) -> bool {
        let matches_host = |address: &str| {
            address.rsplit_once(':').is_some_and(|(known, _)| known.eq_ignore_ascii_case(host))
        };
        matches_host(&self.config.address)
            || self.config.initial_nodes.iter().any(|(_, address)| matches_host(address))
            || self.cluster.catalog_state().nodes().any(|node| matches_host(&node.address))
    }

    /// Returns the status of this node and of all its replicas, including those that are not running.
    ///
    /// # Errors
    /// If the node is shutting down.
    pub async fn status(&self) -> Result<NodeStatus, RequestError> {
        let statuses = self.requests.statuses().await?;
        Ok(NodeStatus { replicas: self.views.all(&statuses).into_values().collect(), ..self.summary() })
    }

    /// This node's status without its replicas.
    #[must_use]
    pub fn summary(&self) -> NodeStatus {
        NodeStatus {
            cluster: self.config.cluster.clone(),
            node: self.cluster.node(),
            address: self.config.address.clone(),
            data_format: self.views.directory.format(),
            registered: self.control.lock().is_registered(&self.cluster.catalog_state()),
            failure: self.local_failure(),
            alarms: self.alarms_of(self.cluster.node()),
            catalog_leader: self.catalog.leader(),
            replicas: Vec::new(),
        }
    }

    /// Lists all registered nodes. Always includes this node, even if it is unregistered or unavailable.
    pub fn list(&self) -> Vec<NodeView> {
        let state = self.cluster.catalog_state();
        let replicas = state.replicas_by_node();
        let local_failure = self.local_failure();
        let views = state.nodes().map(|node| NodeView {
            id: node.id,
            address: node.address.clone(),
            engine_fingerprint: node.engine_fingerprint.clone(),
            replicas: replicas.get(&node.id).copied().unwrap_or_default(),
            reachable: self.cluster.is_connected(node.id),
            last_contact: self.cluster.last_contact(node.id),
            status: node.status,
            is_drain_requested: node.drain.is_some(),
            labels: node.labels(),
            is_excluded: state.is_excluded(node.id),
            failure: if node.id == self.cluster.node() {
                local_failure.clone()
            } else {
                self.cluster.failure_of(node.id)
            },
            alarms: self.alarms_of(node.id),
            is_clock_wrong: self.cluster.clocks.borrow().is_wrong(node.id),
        });
        let mut views: Vec<NodeView> = views.collect();
        if state.node(self.cluster.node()).is_none() {
            views.push(NodeView {
                id: self.cluster.node(),
                address: self.config.address.clone(),
                engine_fingerprint: self.engine_fingerprint.clone(),
                replicas: 0,
                reachable: true,
                last_contact: None,
                status: quorate_catalog::NodeStatus::Active,
                is_drain_requested: false,
                labels: self.config.labels.clone(),
                is_excluded: false,
                failure: local_failure,
                alarms: self.alarms_of(self.cluster.node()),
                is_clock_wrong: false,
            });
        }
        views
    }

    /// Returns the ID of this node's cluster, if it has one.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.cluster.id()
    }

    /// Returns the alarms of `node`, as far as this node knows them.
    fn alarms_of(&self, node: NodeId) -> Vec<String> {
        let mut alarms = self.cluster.alarms_of(node);
        if self.cluster.catalog_state().is_excluded(node) {
            alarms.push("a recovery of the catalog has excluded it: remove it".to_owned());
        }
        if node != self.cluster.node() {
            return alarms;
        }
        if let Some(local_certificates) = &self.certificates {
            alarms.extend(certificates::alarms(local_certificates, SystemTime::now()));
        }
        if self.views.directory.is_state_damaged() {
            let alarm = "its state database is corrupt: check the disk, and restart the node while all others are \
                healthy, to rebuild it";
            alarms.push(alarm.to_owned());
        }
        if self.quotas.are_watches_nearly_full() {
            let alarm = "its watches and live queries use at least 80% of watchers_max, and end users are refused \
                from 90% on: raise that key, or spread the clients over more nodes";
            alarms.push(alarm.to_owned());
        }
        alarms
    }

    /// Returns the reason why this node is unavailable, if it is.
    fn local_failure(&self) -> Option<RequestError> {
        self.health.check(self.cluster.node()).err().or_else(|| self.cluster.not_joined_error())
    }

    /// Sets whether a node may receive new replicas, and returns once the catalog has the change. The node
    /// keeps its current replicas.
    ///
    /// # Errors
    /// If there is no such node, or the catalog cannot be changed in time.
    pub async fn set_status(
        &self,
        node: NodeId,
        status: quorate_catalog::NodeStatus,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let known = self.catalog.find(deadline, |state| state.node(node).map(|_| ())).await?;
        known.ok_or(RequestError::NodeNotFound { node })?;
        match self.catalog.change(Change::SetNodeStatus { node, status }, deadline).await? {
            CatalogReply::Node(_) => Ok(()),
            _ => Err(RequestError::unexpected_reply()),
        }
    }
}
