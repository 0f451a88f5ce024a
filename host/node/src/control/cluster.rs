//! Reconciles cluster-wide state. Every node stores the cluster ID and the protocol level (the cluster's
//! protocol version) in its data directory. The catalog's leader also raises the level, adds newly configured
//! nodes as catalog voters, and expires deleted groups.

use super::{Attempts, ChangeId, ControlEffect, NodeIdentity, Pass, View};
use crate::{LeadingReplica, finalization, planted::planted};
use quorate_catalog::{Change, LifecycleChange, NodeStatus, PlacementChange};
use quorate_types::{Level, Member, NodeId};
use std::time::Duration;

/// Tracks the write of the cluster ID or protocol level to this node's data directory.
#[derive(Debug, Default)]
pub(super) struct ClusterReconciler {
    writes: Attempts<()>,
}

impl ClusterReconciler {
    pub(super) fn on_stored(&mut self, retry_at: Option<Duration>) {
        self.writes.end((), retry_at);
    }

    pub(super) fn decide(&mut self, view: &View<'_>, identity: &NodeIdentity, pass: &mut Pass<'_>) {
        self.writes.expire(pass.now);
        let level = view.catalog.level();
        let write = match (view.catalog.cluster_id(), view.cluster) {
            (Some(id), None) => Some(ControlEffect::StoreClusterId(id)),
            _ if level > view.stored_level.max(Level::AUTOMATIC_MAX) => {
                Some(ControlEffect::StoreLevel(level))
            }
            _ => None,
        };
        if let Some(write) = write.filter(|_| self.writes.may_begin(())) {
            self.writes.begin(());
            pass.push(write);
        }
        pass.next_pass_by(self.writes.next_retry());
        if let Some(catalog) = view.leading.iter().find(|replica| replica.group.is_catalog()) {
            raise_level(view, identity, catalog, pass);
            add_configured_voters(view, identity, catalog, pass);
            expire_groups(view, pass);
        }
    }
}

/// Removes deleted groups and stalled imports once they have expired. The catalog checks the expiry again,
/// using the timestamp of the log entry.
fn expire_groups(view: &View<'_>, pass: &mut Pass<'_>) {
    if view.catalog.next_expiry_ms().is_some_and(|at_ms| at_ms <= view.wall_ms)
        && pass.may_change(view, ChangeId::Expiry)
    {
        pass.propose_change(ChangeId::Expiry, Change::Lifecycle(LifecycleChange::Expire));
    }
}

/// Raises the protocol level in the catalog to the highest one that every node supports.
///
/// An unreachable node blocks this, because it may have been downgraded. The exception is a draining node
/// that hosts nothing: if it returns with an older release, its peers refuse it.
fn raise_level(
    view: &View<'_>,
    identity: &NodeIdentity,
    catalog_replica: &LeadingReplica,
    pass: &mut Pass<'_>,
) {
    let (catalog, catalog_replica) = (view.catalog, &catalog_replica.applied.configuration);
    // Initial nodes replicate the catalog before they are registered. Wait for all of them, because the
    // cluster ID is derived from all their data directory IDs.
    let is_registered = |member: &Member| catalog.node(member.node).is_some();
    // Only in a newly bootstrapped cluster do the nodes have a cluster ID before the catalog records one.
    // Such a cluster has no earlier release to roll back to.
    let is_new = view.cluster.is_some() && catalog.cluster_id().is_none();
    let waits_for_operator = !(is_new || pass.policy.finalizes_upgrades || planted!(FinalizeWithoutOperator));
    let highest = if waits_for_operator { Level::AUTOMATIC_MAX } else { Level::SUPPORTED_MAX };
    if catalog.level() >= highest || !catalog_replica.members.iter().all(is_registered) {
        return;
    }
    let is_abandoned = |node: NodeId| {
        catalog.node(node).is_some_and(|node| node.status == NodeStatus::Draining)
            && !view.supported_levels.contains_key(&node)
            && !catalog_replica.has_voter_on(node)
            && catalog.any_group_on(node).is_none()
    };
    let nodes = catalog.nodes().map(|node| node.id).filter(|node| !is_abandoned(*node));
    let lowest_supported = nodes.map(|node| view.supported_levels.get(&node).copied()).min().flatten();
    let highest_supported =
        view.supported_levels.values().copied().max().filter(|_| planted!(RaiseLevelEarly));
    let Some(level) = highest_supported.or(lowest_supported).filter(|level| *level > catalog.level()) else {
        return;
    };
    if pass.may_change(view, ChangeId::Level) {
        let raise = finalization::raise_level(
            catalog,
            level.min(highest),
            view.cluster,
            &identity.cluster,
            pass.policy.initial_placement_mode,
        );
        pass.propose_change(ChangeId::Level, raise);
    }
}

/// Makes the nodes that were added to the configuration voters of the catalog, whatever the placement mode.
/// They are added together, because a group with two voters is less available than a group with a single
/// voter. Does nothing once the voters have been changed or pinned.
fn add_configured_voters(
    view: &View<'_>,
    identity: &NodeIdentity,
    catalog: &LeadingReplica,
    pass: &mut Pass<'_>,
) {
    let (configuration, changes) = (&catalog.applied.configuration, view.catalog.catalog_members().changes);
    let is_available = |node: &NodeId| view.catalog.node(*node).is_some() && view.reachable.contains(node);
    let voters = configuration.members.iter().filter(|member| member.role.is_voting());
    let has_grown = identity.configured_nodes.iter().any(|node| !configuration.has_voter_on(*node))
        && voters.map(|member| member.node).all(|node| identity.configured_nodes.contains(&node));
    if changes == 0
        && !view.catalog.catalog_members().is_pinned
        && has_grown
        && !configuration.is_joint()
        && identity.configured_nodes.iter().all(is_available)
        && pass.may_change(view, ChangeId::CatalogVoters)
    {
        let voters = identity.configured_nodes.iter().copied().collect();
        let change = if view.catalog.level() >= Level::PLACEMENT {
            Change::Placement(PlacementChange::GrowCatalogVoters { voters, changes })
        } else {
            Change::ChangeCatalogVoters { voters, changes }
        };
        pass.propose_change(ChangeId::CatalogVoters, change);
    }
}
