//! Creates, describes, lists and deletes groups.

mod default_limits;
mod deletion;
mod execution_selector;
mod node_selector;
mod reservations;
mod sharded;

pub(crate) use execution_selector::ExecutionSelector;
pub(crate) use node_selector::NodeSelector;
pub(crate) use reservations::Reservation;

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    cluster::Cluster,
    plugins::PluginPreferences,
    quotas::TenantQuotas,
    replicas::ReplicaViews,
    requests::{Requests, Router},
    view::{CreateGroup, GroupView},
};
use quorate_catalog::{CatalogReply, CatalogState, Change, Group, NewGroup, catalog_group};
use quorate_consensus::{Order, Request};
use quorate_types::{
    CheckpointMode, ExecutionVersion, GroupId, GroupLimits, GroupName, GroupPlacement, Level, MachineKind,
    NodeId, PluginDigest, PluginReference,
};
use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

/// The number of replicas of a new group if the request does not specify it.
pub const REPLICAS_DEFAULT: usize = 3;
/// The longest wait for the catalog when groups are listed.
pub(crate) const CATALOG_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a group creation waits for its local replica to open before it falls back to polling, which also
/// detects a failed or stopping node.
const OPENING_WAIT_MAX: Duration = Duration::from_secs(1);

/// Handles API requests that manage groups.
pub struct Groups {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) router: Arc<Router>,
    pub(crate) views: Arc<ReplicaViews>,
    pub(crate) node_selector: NodeSelector,
    pub(crate) execution_selector: ExecutionSelector,
    pub(crate) quotas: Arc<TenantQuotas>,
    /// Whether the local catalog has caught up with the leader since this node started.
    pub(crate) has_caught_up: AtomicBool,
}

impl Groups {
    /// Creates a group, and returns once it has a leader that accepts commands.
    ///
    /// # Errors
    /// If the name is taken, the plugin is not published, or there are not enough nodes.
    pub async fn create(
        &self,
        mut request: CreateGroup,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        let (kind, _) = self.find_plugin(&request.plugin, deadline).await?;
        if kind == MachineKind::Store {
            self.apply_store_defaults(&mut request, deadline).await?;
        }
        if let Some(sharding) = &request.sharding {
            return self.create_sharded(&request, sharding, deadline).await;
        }
        if self.cluster.catalog_state().group_named(&request.name).is_some() {
            // The local catalog may be stale, and the existing group may have been deleted.
            self.requests.barrier(GroupId::CATALOG, deadline).await?;
        }
        if let Some(group) = self.cluster.catalog_state().group_named(&request.name).cloned() {
            return self.handle_repeated_create(&request, &group, deadline).await;
        }
        let (group, reservation) = self.place(request.clone(), None, deadline).await?;
        let changed = self.catalog.change(Change::CreateGroup(group), deadline).await;
        drop(reservation);
        let changed = match changed {
            // Another node created the group before the local catalog showed it.
            Err(RequestError::NameTaken { name }) => {
                let group = self.catalog.find_record(&name, deadline).await?;
                return self.handle_repeated_create(&request, &group, deadline).await;
            }
            changed => changed?,
        };
        let CatalogReply::Group(group) = changed else {
            return Err(RequestError::unexpected_reply());
        };
        tracing::info!(group = %group.name, id = %group.id, plugin = %group.plugin, "group created");
        self.wait_for_leader(&group, deadline).await?;
        Ok(self.catalog.group_view(&group))
    }

    async fn find_plugin(
        &self,
        plugin: &PluginReference,
        deadline: Deadline,
    ) -> Result<(MachineKind, PluginDigest), RequestError> {
        let found = self
            .catalog
            .find(deadline, |state| state.plugin(plugin).map(|plugin| (plugin.kind, plugin.digest)));
        found.await?.ok_or_else(|| plugin_not_found(plugin))
    }

    /// Chooses the nodes and the remaining settings of a new group. The caller must keep the returned
    /// reservation of those nodes until the catalog has recorded the group. The execution version is the newest
    /// possible one, unless `execution` names another.
    pub(crate) async fn place(
        &self,
        create: CreateGroup,
        execution: Option<ExecutionVersion>,
        deadline: Deadline,
    ) -> Result<(NewGroup, Reservation<'_>), RequestError> {
        let CreateGroup {
            name,
            plugin,
            replicas,
            nodes,
            witnesses,
            witness_nodes,
            mut placement,
            mut limits,
            omitted_limits,
            checkpoints,
            freeze_after_traps,
            sharding: _,
        } = create;
        let (kind, digest) = self.find_plugin(&plugin, deadline).await?;
        self.quotas.admit_reserve(name.tenant(), deadline).await?;
        if kind == MachineKind::Memory {
            self.quotas.admit_memory_machine(name.tenant(), deadline).await?;
        }
        let oldest = execution.unwrap_or(self.execution_selector.select(digest, deadline).await?.execution);
        let has_explicit_nodes = !nodes.is_empty() || !witness_nodes.is_empty();
        let reservation = self.node_selector.reservations.begin(name.clone());
        let nodes = if nodes.is_empty() {
            let voters = REPLICAS_DEFAULT.min(self.cluster.known_nodes().len());
            let wanted = replicas.unwrap_or_else(|| voters.saturating_sub(witnesses).max(1));
            let chosen = self
                .node_selector
                .select_data_nodes(wanted, &witness_nodes, oldest, &placement, &reservation, deadline)
                .await;
            chosen.map_err(|(available, detail)| RequestError::GroupUnplaced {
                name: name.clone(),
                plugin: plugin.clone(),
                available,
                detail,
            })?
        } else {
            self.node_selector.reserve_named_nodes(nodes, &reservation, deadline).await?
        };
        let witnesses = if witness_nodes.is_empty() {
            self.node_selector
                .select_witness_nodes(&nodes, witnesses, &placement, &reservation, deadline)
                .await?
        } else {
            self.node_selector.reserve_named_nodes(witness_nodes, &reservation, deadline).await?
        };
        // A new cluster may have raised its level during the wait for nodes. Nodes that suit a version suit newer ones.
        let PluginPreferences { execution: newest, retries_timers } =
            self.execution_selector.select(digest, deadline).await?;
        let execution = execution.unwrap_or(newest);
        if retries_timers && omitted_limits.contains(&default_limits::TIMER_RETRY_LIMIT) {
            limits.timer_retry_ms_max = GroupLimits::REQUESTED_TIMER_RETRY_MS;
        }
        if limits.timer_retry_ms_max > 0 {
            self.catalog.require_finalized(Level::SAFEGUARDS, "retrying timers", deadline).await?;
        }
        self.catalog.require_disk_for(&limits, kind, deadline).await?;
        self.catalog
            .require_finalized(limits.level(), "retaining events or idempotency keys", deadline)
            .await?;
        if placement != GroupPlacement::default() {
            self.catalog
                .require_finalized(Level::PLACEMENT, "setting placement preferences", deadline)
                .await?;
        }
        placement.is_pinned |= has_explicit_nodes && self.cluster.catalog_state().level() >= Level::PLACEMENT;
        let group = NewGroup {
            name,
            plugin,
            nodes,
            witnesses,
            placement,
            execution,
            limits,
            checkpoints,
            freeze_after_traps,
        };
        Ok((group, reservation))
    }

    /// Handles a request to create a group that already exists. If the group matches the request, this
    /// succeeds like the original call, because a client retries after a lost response or `GROUP_NOT_READY`.
    async fn handle_repeated_create(
        &self,
        request: &CreateGroup,
        group: &Group,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        if group.is_sharded() || group.range.is_some() || !matches_request(group, request) {
            return Err(RequestError::NameTaken { name: request.name.clone() });
        }
        self.wait_for_leader(group, deadline).await?;
        Ok(self.catalog.group_view(group))
    }

    /// Waits until the group has a leader. Returns immediately if this node has no replica, because it then
    /// cannot observe the group.
    async fn wait_for_leader(&self, group: &Group, deadline: Deadline) -> Result<(), RequestError> {
        if group.replica_on(self.cluster.node()).is_none() {
            return Ok(());
        }
        // If the replica does not open in time, the read barrier below reports why.
        let opened = self.router.registry.wait_until_open(group.id);
        let _ = tokio::time::timeout(deadline.remaining().min(OPENING_WAIT_MAX), opened).await;
        loop {
            let error = match self.requests.barrier(group.id, deadline).await {
                Ok(()) => return Ok(()),
                Err(error) => error,
            };
            let is_transient = matches!(
                error,
                RequestError::GroupNotReady { .. }
                    | RequestError::NotLeader { .. }
                    | RequestError::GroupNotFound { .. }
                    | RequestError::Overloaded { .. }
            );
            if !is_transient || !deadline.wait_for_next_poll().await {
                let detail = format!("the group was created but has no leader yet: {error}");
                return Err(RequestError::GroupNotReady { group: group.id, detail });
            }
        }
    }

    /// Sets the checkpoint mode of a group that runs a memory machine (a plugin that keeps its state in its
    /// own memory).
    ///
    /// # Errors
    /// If the group does not run a memory machine, or it is unknown whether the change was applied.
    pub async fn set_checkpoints(
        &self,
        name: &GroupName,
        mode: CheckpointMode,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        let group = self.catalog.find_record(name, deadline).await?;
        if group.kind != MachineKind::Memory {
            let detail = format!("{name} has a {} machine, which is never checkpointed", group.kind);
            return Err(RequestError::InvalidArgument { argument: "the checkpoint mode", detail });
        }
        let change = Change::SetCheckpoints { name: name.clone(), checkpoints: mode };
        self.catalog.change_group(change, deadline).await
    }

    /// Returns a group's view, including the status of its local replica.
    ///
    /// # Errors
    /// If the group does not exist, or the catalog cannot be reached to confirm that.
    pub async fn describe(&self, name: &GroupName, deadline: Deadline) -> Result<GroupView, RequestError> {
        if *name == catalog_group().name {
            let view = self.catalog.raft_group_view()?;
            let statuses = self.requests.statuses_of([GroupId::CATALOG]).await?;
            return Ok(GroupView { local: self.views.catalog_view(&statuses), ..view });
        }
        let group = self.catalog.find_record(name, deadline).await?;
        if group.is_sharded() {
            return Ok(self.catalog.group_view(&group));
        }
        let statuses = self.requests.statuses_of([group.id]).await?;
        let local = self.views.group_view(&group, &statuses).await;
        Ok(GroupView { local, ..self.catalog.group_view(&group) })
    }

    /// Proposes an administrative operation (an `Order`) as an entry of a group's log, and returns once it is
    /// applied. Must be called on the group's leader.
    ///
    /// # Errors
    /// If this node does not lead the group, or it is unknown whether the entry was applied.
    pub async fn propose_order(
        &self,
        name: &GroupName,
        order: Order,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let group = self.catalog.find_group(name, deadline).await?.id;
        self.router.leading_replica(group)?;
        match self.requests.send_raft_request(group, Request::ProposeOrder(order), deadline).await {
            Ok(_) => Ok(()),
            Err(unanswered) => Err(self.router.unanswered_error(group, 0, unanswered)),
        }
    }

    /// Returns a group's name from the local catalog.
    pub fn name_of(&self, group: GroupId) -> Option<GroupName> {
        self.cluster.catalog_state().group(group).map(|group| group.name.clone())
    }

    /// Returns the groups of `tenant`, or of all tenants. A node that has just started first catches up with
    /// the catalog, if the catalog has a quorum.
    ///
    /// # Errors
    /// If the node belongs to no cluster.
    pub async fn list_all(
        &self,
        tenant: Option<&str>,
        deadline: Deadline,
    ) -> Result<Vec<GroupView>, RequestError> {
        self.catch_up_with_catalog(deadline).await?;
        let state = self.cluster.catalog_state();
        let groups = records(&state)
            .into_iter()
            .filter(|group| tenant.is_none_or(|tenant| group.name.tenant() == tenant));
        Ok(self.catalog.group_views(groups))
    }

    /// Catches up with the catalog once after startup, if the catalog has a quorum. Until then, listings
    /// could be incomplete.
    ///
    /// # Errors
    /// If the node belongs to no cluster.
    pub async fn catch_up_with_catalog(&self, deadline: Deadline) -> Result<(), RequestError> {
        if !self.has_caught_up.load(Ordering::Relaxed) {
            match self.requests.barrier(GroupId::CATALOG, deadline.at_most(CATALOG_WAIT_MAX)).await {
                Ok(()) => self.has_caught_up.store(true, Ordering::Relaxed),
                Err(
                    error @ (RequestError::NotBootstrapped { .. }
                    | RequestError::DirectoryLost { .. }
                    | RequestError::DirectoryDuplicated { .. }
                    | RequestError::NodeRemoved { .. }
                    | RequestError::ShuttingDown),
                ) => return Err(error),
                Err(error) => tracing::debug!(%error, "failed to refresh the catalog; using the local copy"),
            }
        }
        Ok(())
    }

    /// Returns all groups in the local catalog.
    pub fn list(&self) -> Vec<GroupView> {
        self.catalog.group_views(records(&self.cluster.catalog_state()).into_iter())
    }
}

/// Returns all groups, ranges and sharded groups, sorted by ID.
fn records(state: &CatalogState) -> Vec<&Group> {
    let mut all: Vec<_> =
        state.sharded_groups().map(|sharded| &sharded.record).chain(state.groups()).collect();
    all.sort_by_key(|group| group.id);
    all
}

/// Whether this creation request would have produced `group`.
fn matches_request(group: &Group, request: &CreateGroup) -> bool {
    let members_match = |are_witnesses: bool, count: Option<usize>, named: &[NodeId]| {
        // An imported group has only one initial member, so compare its current members instead.
        let initial_members = if group.origin.is_some() { &group.members } else { &group.initial_members };
        let members = initial_members.iter().filter(|member| member.role.is_witness() == are_witnesses);
        let nodes: BTreeSet<NodeId> = members.map(|member| member.node).collect();
        if named.is_empty() {
            count.is_none_or(|count| count == nodes.len())
        } else {
            nodes == named.iter().copied().collect()
        }
    };
    group.plugin == request.plugin
        && group.placement.spread == request.placement.spread
        && group.placement.leader_label == request.placement.leader_label
        && default_limits::limits_match(group, request)
        && group.checkpoints == request.checkpoints
        && group.freeze_after_traps == request.freeze_after_traps
        && members_match(false, request.replicas, &request.nodes)
        && members_match(true, Some(request.witnesses), &request.witness_nodes)
}

fn plugin_not_found(reference: &PluginReference) -> RequestError {
    RequestError::PluginNotFound { reference: reference.to_string() }
}
