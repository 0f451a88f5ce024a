//! Reconciles cluster-wide state. Every node stores the cluster ID and level in its data directory. The
//! catalog's leader also raises the level, adds newly configured nodes as catalog voters, and expires deleted
//! groups.

use super::{Attempts, ChangeId, ControlEffect, LeadingReplica, Look, NodeIdentity, View};
use crate::{finalization, planted::planted};
use quorate_catalog::{Change, LifecycleChange, NodeStatus, PlacementChange};
use quorate_types::{Level, Member, NodeId};
use std::time::Duration;

/// Tracks the write of the cluster ID or level to this node's data directory.
#[derive(Debug, Default)]
pub(super) struct Cluster {
    keeps: Attempts<()>,
}

impl Cluster {
    pub(super) fn kept(&mut self, retry_at: Option<Duration>) {
        self.keeps.end((), retry_at);
    }

    pub(super) fn decide(&mut self, view: &View<'_>, identity: &NodeIdentity, look: &mut Look<'_>) {
        self.keeps.forget_until(look.now);
        let level = view.catalog.level();
        let keep = match (view.catalog.cluster(), view.cluster) {
            (Some(id), None) => Some(ControlEffect::KeepCluster(id)),
            _ if level > view.stored_level.max(Level::AUTOMATIC_MAX) => Some(ControlEffect::KeepLevel(level)),
            _ => None,
        };
        if let Some(keep) = keep.filter(|_| self.keeps.may_begin(())) {
            self.keeps.begin(());
            look.push(keep);
        }
        look.look_at(self.keeps.next_retry());
        if let Some(catalog) = view.leading.iter().find(|replica| replica.group.is_catalog()) {
            raise_level(view, identity, catalog, look);
            let_newcomers_vote(view, identity, catalog, look);
            expire_groups(view, look);
        }
    }
}

/// Removes deleted groups and stalled imports when their time is up. The catalog checks again, by its log time.
fn expire_groups(view: &View<'_>, look: &mut Look<'_>) {
    if view.catalog.next_expiry_ms().is_some_and(|at_ms| at_ms <= view.wall_ms)
        && look.may_change(view, ChangeId::Expiry)
    {
        look.change(ChangeId::Expiry, Change::Lifecycle(LifecycleChange::Expire));
    }
}

/// Raises the catalog's level to the highest one that every node supports.
///
/// An unreachable node blocks this, because it may have been downgraded. The exception is a draining node
/// that hosts nothing: if it returns with an older release, its peers refuse it.
fn raise_level(view: &View<'_>, identity: &NodeIdentity, own: &LeadingReplica, look: &mut Look<'_>) {
    let (catalog, own) = (view.catalog, &own.applied.configuration);
    // Initial nodes replicate the catalog before they are registered. Wait for all of them, because the
    // cluster ID is derived from all their data directory IDs.
    let is_registered = |member: &Member| catalog.node(member.node).is_some();
    // A newly bootstrapped cluster has an ID before its catalog has one, and has no earlier release to roll
    // back to.
    let is_new = view.cluster.is_some() && catalog.cluster().is_none();
    let waits_for_operator = !(is_new || look.policy.finalizes_upgrades || planted!(FinalizeUnasked));
    let highest = if waits_for_operator { Level::AUTOMATIC_MAX } else { Level::READ };
    if catalog.level() >= highest || !own.members.iter().all(is_registered) {
        return;
    }
    let is_given_up = |node: NodeId| {
        catalog.node(node).is_some_and(|node| node.status == NodeStatus::Draining)
            && !view.reads.contains_key(&node)
            && !own.has_voter_on(node)
            && catalog.group_on(node).is_none()
    };
    let nodes = catalog.nodes().map(|node| node.id).filter(|node| !is_given_up(*node));
    let least = nodes.map(|node| view.reads.get(&node).copied()).min().flatten();
    let most = view.reads.values().copied().max().filter(|_| planted!(RaiseEarly));
    let Some(level) = most.or(least).filter(|level| *level > catalog.level()) else { return };
    if look.may_change(view, ChangeId::Level) {
        let raise = finalization::raise_level(
            catalog,
            level.min(highest),
            view.cluster,
            &identity.cluster,
            look.policy.initial_placement_mode,
        );
        look.change(ChangeId::Level, raise);
    }
}

/// Makes the nodes that were added to the configuration voters of the catalog, whatever the placement mode. They are
/// added together, because two voters are worse than one. Does nothing once the voters have been changed or pinned.
fn let_newcomers_vote(
    view: &View<'_>,
    identity: &NodeIdentity,
    catalog: &LeadingReplica,
    look: &mut Look<'_>,
) {
    let (now, changes) = (&catalog.applied.configuration, view.catalog.own_members().changes);
    let is_there = |node: &NodeId| view.catalog.node(*node).is_some() && view.reachable.contains(node);
    let voters = now.members.iter().filter(|member| member.role.votes());
    let is_grown = identity.listed.iter().any(|node| !now.has_voter_on(*node))
        && voters.map(|member| member.node).all(|node| identity.listed.contains(&node));
    if changes == 0
        && !view.catalog.own_members().is_pinned
        && is_grown
        && !now.is_joint()
        && identity.listed.iter().all(is_there)
        && look.may_change(view, ChangeId::OwnVoters)
    {
        let voters = identity.listed.iter().copied().collect();
        let change = if view.catalog.level() >= Level::PLACEMENT {
            Change::Placement(PlacementChange::GrowOwnVoters { voters, changes })
        } else {
            Change::ChangeOwnVoters { voters, changes }
        };
        look.change(ChangeId::OwnVoters, change);
    }
}
