//! Replaces broken replicas: each is removed from its group, and added again with a new replica ID. This is
//! as safe as a manual replacement, because a replica that may have lost its vote never votes again.

use super::{BrokenReplica, ChangeId, ControlEffect, Notice, Pass, View};
use crate::planted::planted;
use quorate_catalog::{Change, Group, ReplacementPlan};
use quorate_types::{GroupId, NodeId, ReplicaId};
use std::collections::BTreeMap;

/// Tracks the broken replicas on a node until they are replaced.
#[derive(Debug, Default)]
pub(super) struct Repair {
    broken: BTreeMap<GroupId, RepairTask>,
    /// How many times each group's replica has been replaced since the node started.
    replacements: BTreeMap<GroupId, u32>,
}

#[derive(Debug)]
struct RepairTask {
    /// The replica's ID, once it is known.
    replica: Option<ReplicaId>,
    reason: String,
    evidence: Evidence,
    /// Whether the most recently proposed catalog change replaces the replica.
    is_replaced: bool,
}

/// The progress of quarantining a broken replica's data for diagnosis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Evidence {
    /// The data has yet to be quarantined.
    Pending,
    /// The data is being quarantined.
    InProgress,
    /// The data has been quarantined, or there is none.
    Done,
}

impl Repair {
    pub(super) fn add_broken(&mut self, broken: BrokenReplica) {
        let BrokenReplica { group, replica, reason, has_evidence } = broken;
        let evidence = if has_evidence { Evidence::Pending } else { Evidence::Done };
        self.broken.insert(group, RepairTask { replica, reason, evidence, is_replaced: false });
    }

    pub(super) fn on_evidence_preserved(&mut self, group: GroupId) {
        if let Some(broken) = self.broken.get_mut(&group) {
            broken.evidence = Evidence::Done;
        }
    }

    /// Records that the catalog has applied the report of this group's broken replica. Failed reports do not
    /// count as replacements, because the catalog may be unreachable for a long time.
    pub(super) fn on_reported(&mut self, group: GroupId) {
        if self.broken.get(&group).is_some_and(|broken| broken.is_replaced) {
            *self.replacements.entry(group).or_default() += 1;
        }
    }

    /// Reports broken replicas to the catalog. Each is tracked until it has left its group, because a group
    /// that cannot spare the replica now may be able to later.
    pub(super) fn decide(&mut self, view: &View<'_>, pass: &mut Pass<'_>) {
        let replacements = &self.replacements;
        self.broken.retain(|id, broken| {
            let group = view.catalog.group(*id);
            let local = group.and_then(|group| Some((group, group.replica_on(view.node)?)));
            match local.filter(|(_, replica)| broken.replica.is_none_or(|known| known == *replica)) {
                Some((group, replica)) => {
                    broken.decide(view, (group, replica), replacements.get(id).copied().unwrap_or(0), pass);
                    let is_replaceable = matches!(
                        group.replacement_plan(replica),
                        ReplacementPlan::ReplaceMember | ReplacementPlan::ReplaceJoining
                    );
                    is_replaceable || !planted!(DropBrokenReplica)
                }
                // A stale catalog may not list the replica yet.
                None => !pass.ensure_fresh(view),
            }
        });
    }
}

impl RepairTask {
    fn decide(
        &mut self,
        view: &View<'_>,
        (group, replica): (&Group, ReplicaId),
        replacements: u32,
        pass: &mut Pass<'_>,
    ) {
        let plan = group.replacement_plan(replica);
        let replaces = matches!(plan, ReplacementPlan::ReplaceMember | ReplacementPlan::ReplaceJoining);
        let exceeds_limit = replaces && replacements >= pass.policy.replacements_per_group_max;
        let hosts_replacement = pass.policy.rebuild_replicas && !exceeds_limit;
        // If the broken replica is still joining, a membership change is waiting for it. That change must
        // either continue with a replacement, or be reverted.
        let is_due = plan == ReplacementPlan::ReplaceJoining
            || (plan == ReplacementPlan::ReplaceMember && hosts_replacement);
        let id = ChangeId::Broken(group.id);
        let is_reported = group.has_alarm(replica) && !is_due;
        if is_reported || self.evidence == Evidence::InProgress || !pass.may_change(view, id) {
            return;
        }
        self.replica = Some(replica);
        let reason = self.reason.clone();
        if self.evidence == Evidence::Pending {
            self.evidence = Evidence::InProgress;
            return pass.push(ControlEffect::PreserveEvidence { group: group.id, replica, reason });
        }
        self.is_replaced = hosts_replacement && replaces;
        if pass.policy.rebuild_replicas && exceeds_limit {
            pass.notice(Notice::BrokenRepeatedly { group: group.id, replica });
        }
        pass.notice(Notice::Broken {
            group: group.id,
            replica,
            reason: reason.clone(),
            plan,
            hosts_replacement,
        });
        let (node, replica) = replica_to_replace(view.node, group, replica);
        pass.propose_change(
            id,
            Change::RecordBrokenReplica {
                group: group.id,
                node,
                replica,
                description: reason,
                replace: hosts_replacement,
            },
        );
    }
}

/// Returns the replica to replace, with its node. This is the broken replica, unless the simulator has
/// enabled a deliberate bug.
fn replica_to_replace(node: NodeId, group: &Group, broken: ReplicaId) -> (NodeId, ReplicaId) {
    let healthy =
        group.members.iter().find(|member| planted!(ReplaceHealthyReplica) && member.replica != broken);
    healthy.map_or((node, broken), |healthy| (healthy.node, healthy.replica))
}
