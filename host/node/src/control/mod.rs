//! Reconciles a node with the catalog. The controller registers the node, creates, opens and removes
//! replicas, and has broken replicas replaced. For the groups that the node leads, it drives membership
//! changes and upgrades, and reports their outcomes to the catalog.
//!
//! A [`Controller`] receives the outcomes of its effects through [`handle`](Controller::handle), and emits
//! new effects from [`decide`](Controller::decide). Decisions are based on the observed state, not on earlier
//! actions, so a new leader can resume after a crash. The local catalog may be stale, so the controller
//! requests a [`Refresh`](ControlEffect::Refresh) before it changes anything.

mod attempts;
mod cluster;
mod effect;
mod hosting;
mod input;
mod members;
mod pass;
mod plugins;
mod policy;
mod recovery;
mod registration;
mod repair;
#[cfg(test)]
mod tests;
mod versions;
mod view;
mod work_set;

pub use effect::{ChangeId, ControlEffect, Notice};
pub use hosting::{Hosting, ReplicaState};
pub use input::{BrokenReplica, CompileError, ControlInput, HeldReplica, NodeIdentity};
pub use members::member_facts;
pub use policy::ControlPolicy;
pub use view::View;

use crate::opening::ReplicaOpenError;
use attempts::Attempts;
use cluster::ClusterReconciler;
use members::MembershipChanges;
use pass::Pass;
use plugins::Plugins;
use quorate_catalog::CatalogState;
use quorate_types::{GroupId, Labels};
use recovery::Recovery;
use repair::Repair;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use versions::Upgrades;
use work_set::WorkSet;

/// The I/O-free reconciliation logic of one node.
#[derive(Debug)]
pub struct Controller {
    identity: NodeIdentity,
    policy: ControlPolicy,
    work_set: WorkSet,
    cluster: ClusterReconciler,
    refresh: Attempts<()>,
    changes: Attempts<ChangeId>,
    hosting: Hosting,
    plugins: Plugins,
    repair: Repair,
    versions: Upgrades,
    members: MembershipChanges,
}

impl Controller {
    /// Creates the controller of a node that has just started. `held` lists the replicas on its disk, except
    /// the catalog's.
    #[must_use]
    pub fn new(identity: NodeIdentity, policy: ControlPolicy, held: BTreeMap<GroupId, HeldReplica>) -> Self {
        let mut repair = Repair::default();
        for (group, held) in &held {
            if let Some(reason) = held.damage.clone() {
                repair.add_broken(BrokenReplica {
                    group: *group,
                    replica: held.replica,
                    reason,
                    has_evidence: false,
                });
            }
        }
        Self {
            identity,
            policy,
            work_set: WorkSet::default(),
            cluster: ClusterReconciler::default(),
            hosting: Hosting::new(held),
            plugins: Plugins::default(),
            refresh: Attempts::default(),
            changes: Attempts::default(),
            repair,
            versions: Upgrades::default(),
            members: MembershipChanges::default(),
        }
    }

    /// Replaces the policy for all later decisions.
    pub fn set_policy(&mut self, policy: ControlPolicy) {
        self.policy = policy;
    }

    /// Replaces the node's configured labels. The next [`decide`](Self::decide) registers them.
    pub fn set_labels(&mut self, labels: Labels) {
        self.identity.labels = labels;
    }

    /// Records an input. The caller should call [`decide`](Self::decide) soon afterward to act on it.
    pub fn handle(&mut self, now: Duration, input: ControlInput) {
        let retry_at = now + self.policy.retry_delay;
        if let ControlInput::Created { group, .. }
        | ControlInput::Opened { group, .. }
        | ControlInput::Removed { group, .. } = &input
        {
            self.work_set.groups.insert(*group);
        }
        match input {
            ControlInput::RefreshFailed => self.refresh.end((), Some(now + self.policy.step_interval)),
            ControlInput::ChangeFinished { change, is_applied } => {
                self.changes.end(change, (!is_applied).then_some(retry_at));
                if let (ChangeId::Broken(group), true) = (change, is_applied) {
                    self.repair.on_reported(group);
                }
            }
            ControlInput::MembersAnswered { group, change_number, refusal } => {
                self.members.on_answered(group, change_number, refusal);
            }
            ControlInput::ClusterStored { is_stored } => {
                self.cluster.on_stored((!is_stored).then_some(retry_at));
            }
            ControlInput::Created { group, result } => self.hosting.on_created(group, result, retry_at),
            ControlInput::Opened { group, result: opened } => {
                if let Err(ReplicaOpenError::Permanent(fault)) = &opened {
                    let replica = self.hosting.held().get(&group).copied().flatten();
                    let reason = fault.to_string();
                    self.repair.add_broken(BrokenReplica { group, replica, reason, has_evidence: false });
                }
                self.hosting.on_opened(group, opened, now, self.policy.retry_delay);
            }
            ControlInput::Removed { group, result: removed } => {
                self.plugins.on_replica_removed(group);
                self.hosting.on_removed(group, removed, retry_at);
            }
            ControlInput::Fetched { plugin, is_stored } => {
                self.plugins.on_fetched(plugin, (!is_stored).then_some(retry_at));
            }
            ControlInput::Compiled { plugin, result: compiled } => {
                self.plugins.compiled(plugin, compiled, now, &self.policy);
            }
            ControlInput::Blocked { group, plugin } => self.plugins.block(group, plugin),
            ControlInput::LeaderAdvanced(group) => _ = self.work_set.groups.insert(group),
            ControlInput::ReplicaBroken(broken) => self.repair.add_broken(broken),
            ControlInput::EvidencePreserved(group) => self.repair.on_evidence_preserved(group),
        }
    }

    /// Returns the groups to examine: those that have changed or have unfinished work, the catalog group, and
    /// periodically all local groups. The next [`decide`](Self::decide) must get them as [`View::groups`],
    /// with the same catalog.
    pub fn work_set(&mut self, now: Duration, catalog: &CatalogState) -> BTreeSet<GroupId> {
        self.work_set.next_groups(
            now,
            self.policy.sweep_interval,
            catalog,
            self.hosting.held().keys().copied(),
        )
    }

    /// Runs one reconciliation pass, and appends the resulting effects. Returns the maximum delay until the
    /// next pass. The caller should run it sooner if the catalog changes, a replica becomes the leader, or an
    /// input arrives.
    pub fn decide(&mut self, now: Duration, view: &View<'_>, effects: &mut Vec<ControlEffect>) -> Duration {
        if view.is_fresh {
            self.refresh.end((), None);
        }
        self.refresh.expire(now);
        self.changes.expire(now);
        let mut pass = Pass::new(now, &self.policy, &mut self.changes, effects);
        self.identity.decide(view, &mut pass);
        self.cluster.decide(view, &self.identity, &mut pass);
        self.hosting.decide(view, &self.identity, &mut self.plugins, &mut pass);
        self.plugins.decide(view, &mut pass);
        self.repair.decide(view, &mut pass);
        self.versions.decide(view, &mut pass);
        Recovery::decide(view, &mut pass);
        self.members.decide(view, &mut pass);
        self.work_set.groups.append(&mut pass.unsettled);
        let (is_busy, refresh, next_pass_by) = (pass.is_busy, pass.refresh, pass.next_pass_by);
        // If the view was just refreshed, do not request another refresh: the next pass observes the results
        // of this pass's effects.
        if let Some(statuses) = refresh.filter(|_| !view.is_fresh && self.refresh.may_begin(())) {
            self.refresh.begin(());
            effects.push(ControlEffect::Refresh { statuses });
        }
        let is_step_due = is_busy && self.refresh.may_begin(());
        let delay = if is_step_due { self.policy.step_interval } else { self.policy.sweep_interval };
        let times = [
            self.refresh.next_retry(),
            self.changes.next_retry(),
            next_pass_by,
            Some(self.work_set.sweep_at),
        ];
        times.into_iter().flatten().map(|at| at.saturating_sub(now)).fold(delay, Duration::min)
    }

    /// Returns whether the catalog has this node's current address and engine fingerprint.
    #[must_use]
    pub fn is_registered(&self, catalog: &CatalogState) -> bool {
        self.identity.is_registered(catalog)
    }

    /// Returns the replicas that the node hosts.
    #[must_use]
    pub fn hosting(&self) -> &Hosting {
        &self.hosting
    }

    /// Describes what the group's membership change is waiting for, or returns `None` if this node is not
    /// driving one.
    #[must_use]
    pub fn members_wait_reason(&self, group: GroupId) -> Option<String> {
        self.members.waits_for(group)
    }

    /// Describes what the group's upgrade is waiting for, or returns `None` if this node is not driving one.
    #[must_use]
    pub fn upgrade_wait_reason(&self, group: GroupId) -> Option<String> {
        self.versions.waits_for(group)
    }
}
