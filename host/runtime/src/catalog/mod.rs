//! The node's interface to the catalog: lookups, changes through its leader, and the status of its Raft
//! group.

mod changes;
mod group_status;
mod level;
mod raft_group;
mod response;

use crate::{
    Deadline, RequestError,
    cluster::Cluster,
    replicas::Registry,
    requester::current_caller,
    requests::Requests,
    view::{GroupView, MembersChangeView},
};
use quorate_catalog::{CatalogReply, CatalogState, Change, Group, catalog_group};
use quorate_types::{GroupId, GroupName, NodeId};
use std::{collections::BTreeSet, sync::Arc};
use tokio_util::sync::CancellationToken;

/// Reads the local copy of the catalog, and submits changes to its leader.
pub(crate) struct Catalog {
    cluster: Arc<Cluster>,
    requests: Arc<Requests>,
    registry: Arc<Registry>,
    stopping: CancellationToken,
}

crate::thread_safety::impl_send_sync!(Catalog { cluster, requests, registry, stopping });

impl Catalog {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        requests: Arc<Requests>,
        registry: Arc<Registry>,
        stopping: CancellationToken,
    ) -> Self {
        Self { cluster, requests, registry, stopping }
    }

    /// Looks up a group by name. If the local catalog lacks it, catches up with the leader and looks again.
    pub(crate) async fn find_group(
        &self,
        name: &GroupName,
        deadline: Deadline,
    ) -> Result<Group, RequestError> {
        let group = Some(self.find_record(name, deadline).await?).filter(|record| !record.is_sharded());
        group.ok_or_else(|| RequestError::RangeRequired { name: name.clone() })
    }

    /// Like [`find_group`](Self::find_group), but also finds the record of a sharded group.
    pub(crate) async fn find_record(
        &self,
        name: &GroupName,
        deadline: Deadline,
    ) -> Result<Group, RequestError> {
        self.find(deadline, |state| state.record_named(name).cloned())
            .await?
            .ok_or_else(|| RequestError::GroupNotFound { name: name.to_string() })
    }

    /// Returns the ID of the group with this name, which may be the catalog's own group.
    pub(crate) async fn find_group_id(
        &self,
        name: &GroupName,
        deadline: Deadline,
    ) -> Result<GroupId, RequestError> {
        if *name == catalog_group().name {
            return Ok(GroupId::CATALOG);
        }
        self.find_group(name, deadline).await.map(|group| group.id)
    }

    pub(crate) async fn find<T>(
        &self,
        deadline: Deadline,
        lookup: impl Fn(&CatalogState) -> Option<T>,
    ) -> Result<Option<T>, RequestError> {
        if let Some(found) = lookup(&self.cluster.catalog_state()) {
            return Ok(Some(found));
        }
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        self.find_reauthorized(lookup)
    }

    /// Looks something up in this node's copy of the catalog, after checking the caller again. It was authorized
    /// against an older state, and its tenant may have been deleted and re-created since.
    pub(crate) fn find_reauthorized<T>(
        &self,
        lookup: impl Fn(&CatalogState) -> Option<T>,
    ) -> Result<Option<T>, RequestError> {
        let state = self.cluster.catalog_state();
        if let Some(caller) = current_caller() {
            state.check_not_revoked(&caller)?;
        }
        Ok(lookup(&state))
    }

    /// Submits a change to a group, and returns the updated group.
    pub(crate) async fn change_group(
        &self,
        change: Change,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        match self.change(change, deadline).await? {
            CatalogReply::Group(group) => Ok(self.group_view(&group)),
            _ => Err(RequestError::unexpected_reply()),
        }
    }

    /// Returns a group's catalog record with its status, including its leader as far as this node knows.
    pub(crate) fn group_view(&self, group: &Group) -> GroupView {
        self.build_group_view(group, &self.cluster.reachable())
    }

    /// Returns the catalog record and status of each of several groups.
    pub(crate) fn group_views<'a>(&self, groups: impl Iterator<Item = &'a Group>) -> Vec<GroupView> {
        // Computed once, because it locks every connection (lane) to the other nodes.
        let reachable = self.cluster.reachable();
        groups.map(|group| self.build_group_view(group, &reachable)).collect()
    }

    fn build_group_view(&self, group: &Group, reachable: &BTreeSet<NodeId>) -> GroupView {
        let state = self.cluster.catalog_state();
        let sharded = state.sharded(group.id).filter(|_| group.is_sharded()).cloned();
        // A sharded group shows the alarms of its ranges.
        let ranges =
            sharded.iter().flat_map(|sharded| sharded.groups()).filter_map(|range| state.group(range));
        let parts: Vec<&Group> = ranges.chain([group]).collect();
        let mut members: Vec<_> = parts.iter().flat_map(|part| part.members.iter().copied()).collect();
        if sharded.is_some() {
            members.sort_unstable_by_key(|member| member.node);
            members.dedup_by_key(|member| member.node);
        }
        GroupView {
            id: group.id,
            name: group.name.clone(),
            plugin: group.plugin.clone(),
            digest: group.digest,
            kind: group.kind,
            phase: group.phase.clone(),
            origin: group.origin.as_deref().cloned(),
            epoch: group.epoch,
            created_ms: group.created_ms,
            execution: group.execution,
            required_engine: group.required_engine().map(str::to_owned),
            limits: group.limits.clone(),
            checkpoints: group.checkpoints,
            alarms: parts.iter().flat_map(|part| part.alarms.iter().cloned()).collect(),
            node_alarms: self.cluster.alarms_of_members(&members),
            is_paused: state.is_paused(&group.name),
            snapshot_failure: sharded.as_ref().map_or_else(
                || self.snapshot_failure(group.id),
                |sharded| sharded.owners().find_map(|range| self.snapshot_failure(range)),
            ),
            members: group.members.clone(),
            placement: group.placement.clone(),
            member_changes_requested: group.membership_changes,
            pending_member_change: group.pending_change.as_ref().map(|change| MembersChangeView {
                target: change.desired.clone(),
                started_ms: change.started_ms,
            }),
            upgrades_requested: group.upgrades_requested,
            upgrades: group.upgrades.clone(),
            leader: self.leader_of(group.id, &group.members, reachable).filter(|_| !group.is_sharded()),
            sharded,
            local: None,
        }
    }
}
