//! The second phase of the placement scenario: without faults and under a steady load, the driver must finish
//! its work and stop making decisions.

use crate::{checks::Invariant, cluster::Simulation};
use quorate_catalog::{CatalogState, Change, Group, NodeStatus};
use quorate_placement::LeaderHold;
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeSet, time::Duration};

/// The time allowed for convergence. It is long enough for the driver to abandon a move, and to retry its
/// target.
const CONVERGENCE_MAX: Duration = Duration::from_secs(180);
/// How long the cluster must stay at rest. It is longer than a new driver waits for load measurements before
/// it balances by them.
const QUIET_MIN: Duration = Duration::from_secs(11);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Simulation {
    /// Runs until the cluster has been at rest for [`QUIET_MIN`], or until a violation.
    pub(super) fn converge(&mut self) {
        let started = self.now;
        self.placement.external_disk_bytes.clear();
        let mut quiet_since = started;
        while self.now < quiet_since + QUIET_MIN && self.checks.violation().is_none() {
            // A node with a wrong clock gets neither leaders nor a vote in the catalog. Nodes may still join.
            self.nodes.values_mut().for_each(|node| node.clock.synchronize(self.now));
            self.run_under_load(CHECK_INTERVAL);
            let catalog = self.catalog();
            self.assist_driver(&catalog);
            let Some(work) = self.unfinished_work(&catalog).or_else(|| self.pending_decision()) else {
                continue;
            };
            quiet_since = self.now;
            if self.now > started + CONVERGENCE_MAX {
                let waits = self.inspect_driver().map(|inspection| inspection.overview().waits);
                let last = &self.placement.decisions.last;
                let description = format!(
                    "{CONVERGENCE_MAX:?} after the last fault, {work}\n  waits: {waits:?}\n  last decision: {last:?}"
                );
                self.checks.violate(Invariant::PlacementConverges, description);
            }
        }
    }

    /// Runs the simulation for `duration`, while a client sends commands.
    pub(super) fn run_under_load(&mut self, duration: Duration) {
        let until = self.now + duration;
        while self.now < until && self.checks.violation().is_none() {
            let groups: Vec<GroupId> = self.catalog().groups().map(|group| group.id).collect();
            if let Some(group) = self.random.placement.pick(&groups)
                && let Some(leader) = self.leader_of(group)
            {
                self.submit_add(leader, group);
            }
            let next = until.min(self.now + CHECK_INTERVAL);
            while self.now < next && self.checks.violation().is_none() && self.run_next_event() {}
        }
    }

    /// Does the operator's part: provides enough nodes, and removes the dead ones once they hold nothing.
    fn assist_driver(&mut self, catalog: &CatalogState) {
        if !self.is_catalog_current() {
            return;
        }
        self.configure_placement(catalog);
        let is_not_draining = |id: &NodeId| catalog.node(*id).is_none_or(|node| node.drain.is_none());
        let catalog_voters =
            self.checks.configuration(GroupId::CATALOG).map_or(3, |current| current.voters().count());
        let needed =
            catalog.groups().map(|group| group.desired_members().len()).fold(catalog_voters, usize::max);
        if self.surviving_nodes().into_iter().filter(is_not_draining).count() < needed {
            self.join();
        }
        for node in self.removed_nodes.clone() {
            if catalog.node(node).is_some() && self.dependent_group(catalog, node).is_none() {
                self.change_catalog(Change::RemoveNode { node });
            }
        }
        for group in catalog.groups().map(|group| group.id).chain([GroupId::CATALOG]) {
            match self.leader_of(group) {
                Some(leader) => self.reset_zero_priorities(group, leader),
                None => self.recover_without_broken_replica(group),
            }
        }
    }

    /// Describes the work that remains to be done, as determined without the planner.
    fn unfinished_work(&mut self, catalog: &CatalogState) -> Option<String> {
        for group in catalog.groups().map(|group| group.id).chain([GroupId::CATALOG]) {
            let leaderless = self.leader_of(group).is_none().then(|| "it has no leader".to_owned());
            if let Some(reason) = leaderless.or_else(|| self.membership_mismatch(group)) {
                return Some(format!(
                    "group {group} is not at rest: {reason}\n{}",
                    self.describe_group(group)
                ));
            }
        }
        for node in
            catalog.nodes().filter(|node| node.drain.is_some() || self.removed_nodes.contains(&node.id))
        {
            if let Some(group) = self.dependent_group(catalog, node.id) {
                return Some(format!(
                    "group {group} still depends on node {}, which is dead or draining",
                    node.id
                ));
            }
        }
        if !catalog.nodes().map(|node| node.id).eq(self.surviving_nodes()) {
            return Some("a node has yet to be registered or removed".into());
        }
        let crowded = catalog.groups().find(|group| can_use_another_zone(catalog, group))?;
        Some(format!("group {} has two voters in one zone, and none in another", crowded.id))
    }

    /// Describes a decision that the driver has just made, or may make once a timer expires.
    fn pending_decision(&mut self) -> Option<String> {
        if self.placement.decisions.last.as_ref().is_some_and(|(at, _)| self.now < *at + CHECK_INTERVAL * 2) {
            return Some("the driver still decides".into());
        }
        let Some(inspection) = self.inspect_driver() else { return Some("no driver runs".into()) };
        if let Some(node) = inspection.facts.nodes.iter().find(|node| !node.is_settled || !node.can_lead) {
            return Some(format!("the driver waits for {node:?}"));
        }
        for group in &inspection.facts.groups {
            if group.leader != self.leader_of(group.id) {
                return Some(format!("the driver has the wrong leader for {group:?}"));
            }
            if group.is_cooling_down
                || group.leader_hold != LeaderHold::Free
                || !group.failed_targets.is_empty()
            {
                return Some(format!("the driver backs off from {group:?}"));
            }
        }
        inspection
            .overview()
            .decisions
            .first()
            .map(|decision| format!("the driver does not propose {decision:?}"))
    }
}

/// Returns whether two voters of an unpinned group share a zone, although an active node that is not draining
/// could take one of them into an unused zone.
fn can_use_another_zone(catalog: &CatalogState, group: &Group) -> bool {
    let zone = |id: NodeId| catalog.node(id)?.labels().get("zone").map(str::to_owned);
    let voters = || group.members.iter().filter(|member| member.role.is_voting());
    let Some(used) = voters().map(|voter| zone(voter.node)).collect::<Option<BTreeSet<_>>>() else {
        return false;
    };
    let free = catalog.nodes().filter(|node| {
        node.status == NodeStatus::Active && node.drain.is_none() && group.replica_on(node.id).is_none()
    });
    group.phase.is_active()
        && !group.placement.is_pinned
        && used.len() < voters().count()
        && free.filter_map(|node| zone(node.id)).any(|zone| !used.contains(&zone))
}
