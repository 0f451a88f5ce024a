//! Drives plugin upgrades. The catalog records the desired version, and the nodes of the group's replicas
//! compile it. The leader then proposes the activation, an entry in the group's own log that switches to that
//! version, and reports its outcome to the catalog. A new leader can resume after a crash.

use super::{ChangeId, ControlEffect, Notice, Pass, View};
use crate::{LeadingReplica, planted::planted};
use quorate_catalog::{Change, Group, Upgrade};
use quorate_consensus::{Activation, Order, Request};
use quorate_replica::ports::ActivationRecord;
use quorate_types::{GroupId, Level, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

/// Tracks the upgrades of the groups that this node leads.
#[derive(Debug, Default)]
pub(super) struct Upgrades {
    in_progress: BTreeMap<GroupId, UpgradeProgress>,
}

#[derive(Debug)]
struct UpgradeProgress {
    /// The upgrade's sequence number within the group.
    number: u64,
    waits_for: UpgradeWait,
    /// The time since which the upgrade has been waiting only for unreachable nodes.
    only_unreachable_since: Option<Duration>,
    proposed_at: Option<Duration>,
}

/// The condition that an upgrade is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum UpgradeWait {
    /// These nodes have yet to compile the plugin.
    Compilation(Vec<NodeId>),
    /// These nodes have yet to compile the plugin, and are all unreachable.
    UnreachableNodes(Vec<NodeId>),
    /// The entry that activates the upgrade has been proposed, but not applied.
    Activation,
}

impl fmt::Display for UpgradeWait {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Compilation(nodes) => write!(formatter, "node {} to compile the plugin", list(nodes)),
            Self::UnreachableNodes(nodes) => {
                write!(formatter, "node {}, which cannot be reached", list(nodes))
            }
            Self::Activation => formatter.write_str("the activation to be applied"),
        }
    }
}

impl Upgrades {
    pub(super) fn waits_for(&self, group: GroupId) -> Option<String> {
        self.in_progress.get(&group).map(|in_progress| in_progress.waits_for.to_string())
    }

    pub(super) fn decide(&mut self, view: &View<'_>, pass: &mut Pass<'_>) {
        let mut pending = BTreeSet::new();
        for replica in view.leading {
            let Some(group) = view.catalog.group(replica.group) else { continue };
            if let Some(record) = unreported_activation(view, group, replica) {
                pass.unsettled.insert(group.id);
                let id = ChangeId::Activation(group.id);
                if pass.may_change(view, id) {
                    let (record, settings) = (record.clone(), replica.applied.settings.clone());
                    pass.propose_change(id, Change::RecordActivation { group: group.id, record, settings });
                }
            } else if let Some(upgrade) = pending_upgrade(view, group, replica) {
                pending.insert(group.id);
                if pass.ensure_fresh(view) {
                    self.step(view, (group, upgrade), pass);
                }
            }
        }
        pass.unsettled.extend(&pending);
        self.in_progress.retain(|group, _| pending.contains(group));
    }

    fn step(&mut self, view: &View<'_>, (group, upgrade): (&Group, &Upgrade), pass: &mut Pass<'_>) {
        let (id, number) = (group.id, upgrade.number);
        if self.in_progress.get(&id).is_none_or(|in_progress| in_progress.number != number) {
            self.in_progress.insert(id, UpgradeProgress::new(number));
        }
        let Some(in_progress) = self.in_progress.get_mut(&id) else { return };
        if in_progress.is_due(nodes_to_wait_for(view, group, upgrade), pass) {
            pass.notice(Notice::Activating { group: id, number, target: upgrade.target() });
            let activation = Activation { number, plugin: upgrade.digest };
            // Older nodes do not support `Order::ActivateWhole`, and would misinterpret it.
            let is_supported = view.catalog.level() >= Level::CLUSTER_ID;
            let order = match &upgrade.edit {
                Some(edit) => Order::Reconfigure { number, edit: edit.clone() },
                None if is_supported => Order::ActivateWhole(activation),
                None => Order::Activate(activation),
            };
            pass.push(ControlEffect::Request { group: id, request: Request::ProposeOrder(order) });
        }
    }
}

impl UpgradeProgress {
    fn new(number: u64) -> Self {
        Self { number, waits_for: UpgradeWait::Activation, only_unreachable_since: None, proposed_at: None }
    }

    /// Returns whether to propose the entry that activates the upgrade now, and if so, records the time of
    /// the proposal.
    fn is_due(&mut self, nodes: Option<UpgradeWait>, pass: &Pass<'_>) -> bool {
        let (now, policy) = (pass.now, pass.policy);
        let is_ready = match &nodes {
            None => true,
            Some(UpgradeWait::UnreachableNodes(_)) => {
                now >= *self.only_unreachable_since.get_or_insert(now) + policy.unreachable_node_timeout
            }
            Some(_) => {
                self.only_unreachable_since = None;
                false
            }
        };
        self.waits_for = nodes.filter(|_| !is_ready).unwrap_or(UpgradeWait::Activation);
        let is_due = is_ready && self.proposed_at.is_none_or(|at| now >= at + policy.activation_retry_delay);
        if is_due {
            self.proposed_at = Some(now);
        }
        is_due
    }
}

/// Returns the outcome of the last upgrade or reconfiguration that the replica applied, if it has not been
/// reported to the catalog yet.
fn unreported_activation<'a>(
    view: &View<'_>,
    group: &Group,
    replica: &'a LeadingReplica,
) -> Option<&'a ActivationRecord> {
    replica
        .applied
        .activation
        .as_deref()
        .filter(|record| !is_reported(group, record) || view.catalog.is_outcome_reversed(group, record))
}

/// Returns whether the catalog has recorded this activation's outcome, or has already dropped the upgrade
/// from its history.
fn is_reported(group: &Group, record: &ActivationRecord) -> bool {
    match group.upgrades.iter().find(|upgrade| upgrade.number == record.number) {
        Some(upgrade) => upgrade.outcome.as_ref().is_some_and(|outcome| outcome.index >= Some(record.index)),
        None => record.number <= group.upgrades_requested,
    }
}

/// Returns the group's next desired upgrade that the replica has not applied yet.
fn pending_upgrade<'a>(view: &View<'_>, group: &'a Group, replica: &LeadingReplica) -> Option<&'a Upgrade> {
    let last = replica.applied.activation.as_ref().map_or(0, |record| record.number);
    // A recovery from quorum loss can undo an upgrade. The group then repeats the upgrade, so that it runs
    // the version that the catalog reports.
    let was_recovered = group.epoch > 0 && view.catalog.repeats_lost_upgrades(group);
    let may_be_lost = |upgrade: &&Upgrade| was_recovered && upgrade.has_succeeded();
    group
        .upgrades
        .iter()
        .filter(may_be_lost)
        .chain(group.pending_upgrade())
        .find(|upgrade| upgrade.number > last)
}

/// Returns the nodes that have yet to compile the plugin, or `None` if there is no need to wait.
fn nodes_to_wait_for(view: &View<'_>, group: &Group, upgrade: &Upgrade) -> Option<UpgradeWait> {
    let is_ready = |node: NodeId| upgrade.prepared.contains(&node);
    // Witnesses run no plugin.
    let with_data = group.placed_members().filter(|member| !member.role.is_witness());
    let waiting: Vec<NodeId> = with_data.map(|member| member.node).filter(|node| !is_ready(*node)).collect();
    // When an upgrade is repeated after a recovery from quorum loss, no node compiles the plugin in advance.
    // Each replica compiles it on reaching the entry that activates it.
    if waiting.is_empty() || upgrade.has_succeeded() || planted!(ActivateUnprepared) {
        return None;
    }
    let voters = || group.members.iter().filter(|member| member.role.is_voting());
    // A witness has nothing to compile, and counts toward the majority that can make progress.
    let ready = voters().filter(|member| member.role.is_witness() || is_ready(member.node)).count();
    let is_unreachable = |node: &NodeId| !view.reachable.contains(node);
    if ready * 2 > voters().count() && waiting.iter().all(is_unreachable) {
        Some(UpgradeWait::UnreachableNodes(waiting))
    } else {
        Some(UpgradeWait::Compilation(waiting))
    }
}
