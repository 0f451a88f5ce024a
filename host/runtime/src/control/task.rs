//! The reconciliation loop, which runs a pass of the controller whenever its inputs change.

use super::{PluginManager, ReplicaManager, notices};
use crate::{
    Deadline,
    catalog::Catalog,
    clock,
    cluster::{Cluster, JoinState},
    controller::ControllerHandle,
    health::StorageHealth,
    inbox::RaftInbox,
    nodes::ClusterJoiner,
    replicas::{LocalReplica, Registry},
    requests::Requests,
    waiters::Waiters,
};
use quorate_catalog::CatalogState;
use quorate_consensus::ReplicaStatus;
use quorate_node::control::{ControlEffect, ControlInput, View};
use quorate_storage::RaftStore;
use quorate_types::GroupId;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{task::JoinSet, time::sleep};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// The timeout for one request to the catalog or to Raft.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// After a pass, the loop sleeps for this multiple of the pass's duration, which bounds its CPU usage.
const PASS_BACKOFF_FACTOR: u32 = 4;
/// The maximum sleep after a pass.
const PASS_BACKOFF_MAX: Duration = Duration::from_millis(200);

/// Runs a node's controller. Clones share the same state.
#[derive(Clone)]
pub(crate) struct ControlTask {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) joining: Arc<ClusterJoiner>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) store: Arc<RaftStore>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) control: Arc<ControllerHandle>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) inbox: Arc<RaftInbox>,
    pub(crate) waiters: Arc<Waiters>,
    pub(crate) replica_manager: Arc<ReplicaManager>,
    pub(crate) plugins: Arc<PluginManager>,
    pub(crate) stopping: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

/// The result of catching up with the catalog's leader and reading the Raft status of the requested groups.
enum RefreshResult {
    /// The local catalog is up to date. Holds the Raft status of the requested replicas.
    Fresh(BTreeMap<GroupId, ReplicaStatus>),
    /// The catalog's leader or the Raft workers did not respond.
    Failed,
}

impl ControlTask {
    /// Runs reconciliation passes until the node stops.
    pub(crate) async fn run(self) {
        let mut join_state = self.cluster.join_state.subscribe();
        let joined = join_state.wait_for(|join_state| *join_state == JoinState::Joined);
        if !matches!(self.stopping.run_until_cancelled(joined).await, Some(Ok(_))) {
            return;
        }
        let Some(catalog) = self.registry.get(GroupId::CATALOG) else { return };
        let mut catalog_applied = catalog.shared.applied.subscribe();
        drop(catalog);
        let (mut refreshes, mut refreshed) = (JoinSet::new(), None);
        loop {
            let started = Instant::now();
            let next_pass_in = self.reconcile(refreshed, &mut refreshes);
            let backoff = started.elapsed().saturating_mul(PASS_BACKOFF_FACTOR).min(PASS_BACKOFF_MAX);
            tokio::select! {
                () = self.stopping.cancelled() => return,
                () = sleep(backoff) => {}
            }
            // Any event that arrived during the sleep ends this wait immediately.
            refreshed = tokio::select! {
                () = self.stopping.cancelled() => return,
                Some(refreshed) = refreshes.join_next() => Some(refreshed.unwrap_or(RefreshResult::Failed)),
                changed = catalog_applied.changed() => if changed.is_ok() { None } else { return },
                () = self.control.notified() => None,
                () = sleep(next_pass_in) => None,
            };
        }
    }

    /// Runs one pass: gives the controller a view of the groups that need attention, and executes its
    /// effects. Returns the maximum delay before the next pass.
    fn reconcile(
        &self,
        refreshed: Option<RefreshResult>,
        refreshes: &mut JoinSet<RefreshResult>,
    ) -> Duration {
        // After a permanent storage failure, the node is unavailable until it restarts, so there is nothing
        // to reconcile.
        if !self.health.is_intact() {
            return Duration::MAX;
        }
        let now = clock::now().monotonic;
        let is_fresh = matches!(refreshed, Some(RefreshResult::Fresh(_)));
        let statuses = match refreshed {
            Some(RefreshResult::Fresh(statuses)) => statuses,
            Some(RefreshResult::Failed) => {
                self.control.lock().handle(now, ControlInput::RefreshFailed);
                BTreeMap::new()
            }
            None => BTreeMap::new(),
        };
        let catalog = self.cluster.catalog_state();
        let groups = self.control.groups_to_reconcile(now, &catalog);
        let replicas: Vec<_> = groups.iter().filter_map(|group| self.registry.get(*group)).collect();
        self.apply_catalog_settings(&catalog, &replicas);
        let view = View {
            wall_ms: clock::now().wall_ms,
            node: self.cluster.node(),
            catalog: &catalog,
            is_fresh,
            groups: &groups,
            leading: &replicas.iter().filter_map(|replica| replica.shared.leading()).collect::<Vec<_>>(),
            statuses: &statuses,
            plugins: &self.store.plugins().into_iter().map(|plugin| plugin.digest).collect(),
            reachable: &self.cluster.reachable(),
            supported_levels: &self.cluster.readable_levels(),
            cluster: self.cluster.id(),
            stored_level: self.joining.opener.directory.level(),
        };
        let mut effects = Vec::new();
        let next_pass_in = self.control.lock().decide(now, &view, &mut effects);
        let mut creations = Vec::new();
        for effect in effects {
            match effect {
                ControlEffect::Refresh { statuses } => {
                    refreshes.spawn(self.clone().refresh(statuses));
                }
                ControlEffect::Create { group, replica } => creations.push((group, replica)),
                ControlEffect::Notice(notice) => notices::log(&catalog, &notice),
                effect => self.execute(effect),
            }
        }
        if !creations.is_empty() {
            let replica_manager = self.replica_manager.clone();
            self.tasks.spawn(async move { replica_manager.create(creations).await });
        }
        next_pass_in
    }

    /// Applies the catalog's node addresses and group settings to the transport and the running replicas.
    fn apply_catalog_settings(&self, catalog: &CatalogState, replicas: &[Arc<LocalReplica>]) {
        let known = self.cluster.peers.status().into_iter().map(|peer| peer.node);
        known.filter(|node| catalog.was_removed(*node)).for_each(|node| self.cluster.peers.remove(node));
        for node in catalog.nodes() {
            if let Err(error) = self.cluster.peers.add_address(node.id, &node.address) {
                tracing::warn!(node = %node.id, %error, "invalid node address in the catalog");
            }
        }
        for replica in replicas {
            if let Some(group) = catalog.group(replica.shared.group) {
                replica.shared.set_checkpoint_mode(group.checkpoints);
                replica.shared.set_paused(catalog.is_paused(&group.name));
                if group.phase.is_deleted() {
                    // End the deleted group's watches in every pass, because a new watch may have resolved
                    // the name just before the deletion.
                    replica.shared.events.end();
                }
            }
        }
    }

    /// Catches up with the catalog's leader, and then reads the Raft status of `groups`.
    async fn refresh(self, groups: BTreeSet<GroupId>) -> RefreshResult {
        if self.requests.barrier(GroupId::CATALOG, Deadline::after(REQUEST_TIMEOUT)).await.is_err() {
            return RefreshResult::Failed;
        }
        if groups.is_empty() {
            return RefreshResult::Fresh(BTreeMap::new());
        }
        self.requests.statuses_of(groups).await.map_or(RefreshResult::Failed, RefreshResult::Fresh)
    }
}
