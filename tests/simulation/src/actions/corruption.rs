//! Injects silent corruption of a replica's state and the loss of its log, and checks that the group repairs
//! itself.

use super::QuorumLoss;
use crate::{
    checks::Invariant, cluster::Simulation, disk::lock, events::Event, faults::FaultKind, node::ApplyInput,
};
use bytes::Bytes;
use quorate_catalog::{Change, Group, MembersEdit};
use quorate_consensus::{Command, Configuration, Input, Request};
use quorate_replica::{Overlay, ReplicaFault};
use quorate_types::{GroupId, MachineKind, Member, MemberRole, NodeId, ReplicaId};
use std::{collections::BTreeSet, time::Duration};

/// The name of the counter that injected corruption alters. Clients occasionally add to it, which exposes the
/// corruption.
pub(crate) const PROBE: &str = "probe";
/// The amount that corruption adds to the `PROBE` counter.
const CORRUPTION_DELTA: i64 = 1_000_003;
/// The minimum number of non-witness voters that a group needs before one of its replicas is corrupted, so
/// that the healthy voters form a majority.
pub(crate) const DATA_VOTERS_MIN: usize = 3;

/// Returns whether the group stays available and loses no data without `replica`. Data would be lost if
/// `replica` and the witnesses alone can form a quorum.
pub(super) fn tolerates_loss_of(members: &[Member], replica: ReplicaId) -> bool {
    let voters = members.iter().filter(|member| member.role.is_voting()).count();
    let witnesses = members.iter().filter(|member| member.role == MemberRole::Witness).count();
    let Some(member) = members.iter().find(|member| member.replica == replica) else { return false };
    let others = voters - usize::from(member.role.is_voting());
    let may_hold_only_copy = voters / 2 < witnesses + usize::from(member.role == MemberRole::Voter);
    others * 2 > voters && !may_hold_only_copy
}

impl Simulation {
    /// Returns whether the group has a corrupted or damaged replica that has not been replaced yet.
    pub(crate) fn has_broken_replica(&self, group: GroupId) -> bool {
        // A removed node receives no more updates, so it never cleans up its disk.
        let mut damaged_nodes = self
            .nodes
            .values()
            .filter(|node| node.disk.damaged().contains_key(&group) || node.disk.has_lost_state(group));
        let is_damaged = damaged_nodes.any(|node| !self.catalog().was_removed(node.id));
        is_damaged || self.checks.is_any_corrupted(group)
    }

    /// Returns the group's configuration, unless a membership change or a recovery is in progress, a replica
    /// is broken, or the catalog does not manage members in this run.
    pub(super) fn healthy_configuration(&self, group: GroupId) -> Option<Configuration> {
        let catalog = self.catalog();
        let is_settled = catalog.group(group).is_some_and(|group| group.pending_change.is_none());
        let current = self.configuration(group).filter(|current| !current.is_joint())?;
        let is_eligible = is_settled && self.quorum_loss.is_none() && !self.has_broken_replica(group);
        (is_eligible && self.plan.catalog_manages_members).then_some(current)
    }

    /// Silently corrupts the state of a random voter.
    pub(super) fn corrupt_random_voter(&mut self, group: GroupId) {
        let Some(current) = self.healthy_configuration(group) else { return };
        let voters: Vec<Member> =
            current.members.iter().filter(|member| member.role == MemberRole::Voter).copied().collect();
        let Some(member) = self.random.disruptions.pick(&voters).filter(|_| voters.len() >= DATA_VOTERS_MIN)
        else {
            return;
        };
        let Some(local) = self.local_replica(member.node, group) else { return };
        if local.replica_id != member.replica || !corrupt_state(local) {
            return;
        }
        self.coverage.corruptions += 1;
        self.checks.record_corruption(group, member.replica);
    }

    /// Makes the on-disk data of a random member unreadable.
    pub(super) fn damage_random_member(&mut self, group: GroupId) {
        let Some(current) = self.healthy_configuration(group) else { return };
        let Some(member) = self.random.disruptions.pick(&current.members) else { return };
        // Losing any other replica would require a manual recovery.
        if tolerates_loss_of(&current.members, member.replica) {
            self.damage_member(group, member);
        }
    }

    fn damage_member(&mut self, group: GroupId, member: Member) {
        let node = member.node;
        if self.node(node).disk.replicas().get(&group) != Some(&member.replica) {
            return;
        }
        self.coverage.logs_damaged += 1;
        self.crash_node(node);
        self.node(node).disk.damage(group, member.replica);
        let (incarnation, downtime_ms) = (self.node(node).incarnation, self.random.disruptions.below(1_000));
        self.schedule(Duration::from_millis(downtime_ms), Event::Start { node, incarnation });
    }

    /// Breaks a replica during a membership change: either a member that stays, or a new member that does not
    /// vote yet.
    pub(crate) fn break_replica_during_change(&mut self, group: GroupId) {
        let Some(current) = self.configuration(group).filter(|current| !current.is_joint()) else { return };
        let is_eligible = self.plan.catalog_manages_members
            && self.quorum_loss.is_none()
            && !self.has_broken_replica(group);
        let catalog = self.catalog();
        let Some(record) = catalog.group(group).filter(|group| is_eligible && group.pending_change.is_some())
        else {
            return;
        };
        if self.random.disruptions.chance(500) {
            return self.if_enabled(FaultKind::Damage, |simulation| {
                simulation.damage_remaining_member(record, &current);
            });
        }
        let is_member =
            |member: &Member| record.members.iter().any(|existing| existing.replica == member.replica);
        let votes =
            |member: &Member| current.member(member.replica).is_some_and(|member| member.role.is_voting());
        let joining_members =
            record.desired_members().iter().filter(|member| !is_member(member) && !votes(member));
        let joining_members: Vec<Member> = joining_members
            .filter(|member| tolerates_loss_of(record.desired_members(), member.replica))
            .copied()
            .collect();
        let Some(joining) = self.random.disruptions.pick(&joining_members) else { return };
        if self.faults.is_enabled(FaultKind::Damage) && self.random.disruptions.chance(600) {
            self.damage_member(group, joining);
        } else if self.faults.is_enabled(FaultKind::Corrupt)
            && current.members.iter().filter(|member| member.role == MemberRole::Voter).count()
                >= DATA_VOTERS_MIN
            && let Some(local) = self.local_replica(joining.node, group)
            && local.replica_id == joining.replica
            && corrupt_state(local)
        {
            self.coverage.corruptions += 1;
            self.checks.record_corruption(group, joining.replica);
        }
    }

    /// Makes the on-disk data of a member that stays in the group unreadable. The member is replaced after
    /// the membership change.
    fn damage_remaining_member(&mut self, group: &Group, current: &Configuration) {
        let all = [&current.members[..], &group.members, group.desired_members()];
        let is_expendable =
            |member: &&Member| all.iter().all(|members| tolerates_loss_of(members, member.replica));
        let staying: Vec<Member> = current.members.iter().filter(is_expendable).copied().collect();
        if let Some(member) = self.random.disruptions.pick(&staying) {
            self.damage_member(group.id, member);
        }
    }

    /// Handles a replica fault. A deliberately corrupted replica is discarded. For any other replica, the
    /// fault violates an invariant.
    pub(crate) fn on_replica_fault(&mut self, id: NodeId, group: GroupId, fault: &ReplicaFault) {
        let replica = self.local_replica(id, group).map(|local| local.replica_id);
        if replica.is_some_and(|replica| self.checks.is_corrupted(group, replica)) {
            if matches!(fault, ReplicaFault::Outvoted { .. }) {
                self.coverage.replicas_outvoted += 1;
            }
            return self.discard_replica(id, group, fault.to_string());
        }
        let invariant = if matches!(fault, ReplicaFault::Outvoted { .. }) {
            Invariant::NoFalseAlarm
        } else {
            Invariant::ReplicasRun
        };
        self.checks.violate(invariant, format!("node {id}, group {group}: {fault}"));
    }

    /// Returns whether this replica is corrupted or was excluded from its group by a recovery, so that its
    /// state must not be compared with that of other replicas.
    pub(crate) fn is_exempt_from_checks(&mut self, id: NodeId, group: GroupId) -> bool {
        let replica = self.local_replica(id, group).map(|local| local.replica_id);
        replica.is_some_and(|replica| {
            self.checks.is_fenced(group, replica) || self.checks.is_corrupted(group, replica)
        })
    }

    pub(crate) fn is_corrupted(&mut self, id: NodeId, group: GroupId) -> bool {
        let replica = self.local_replica(id, group).map(|local| local.replica_id);
        replica.is_some_and(|replica| self.checks.is_corrupted(group, replica))
    }

    /// Transfers the leadership away from a corrupted leader that is about to send a snapshot. The snapshot
    /// would spread the corruption to other replicas, which would make it undetectable.
    pub(crate) fn contain_corruption(&mut self, id: NodeId, group: GroupId) {
        let Some(local) = self.local_replica(id, group) else { return };
        let members = local.applied().configuration.members.clone();
        let applied = |member: &Member| {
            let running = self.nodes[&member.node].running.as_ref()?;
            Some(running.replicas.get(&group)?.applied().index)
        };
        let others = members.iter().filter(|member| member.role == MemberRole::Voter && member.node != id);
        // If the transfer names its target, even a node with a wrong clock can become the leader.
        let to = others.max_by_key(|member| applied(member)).map(|member| member.replica);
        let request = self.register_request(id);
        self.notify_raft(id, [Input::request(group, request, Request::TransferLeader { to })]);
    }

    /// Describes why a corrupted or damaged group is not repaired yet. Periodically submits a command that
    /// exposes undetected corruption.
    pub(crate) fn pending_repair(&mut self, group: GroupId, leader: NodeId, polls: u64) -> Option<String> {
        for id in self.plan.node_ids() {
            if self.is_corrupted(id, group)
                && let Some(local) = self.local_replica(id, group)
            {
                let (replica, point) = (local.replica_id, local.applied().clone());
                self.checks.clear_if_healthy(group, replica, &point);
            }
        }
        if !self.has_broken_replica(group) {
            return None;
        }
        if polls.is_multiple_of(16) {
            let request = self.register_request(leader);
            let command = Bytes::from(format!("add {PROBE} 1"));
            self.notify_raft(leader, [Input::command(group, request, Command::new(command))]);
        }
        if polls.is_multiple_of(4) {
            for id in self.plan.node_ids() {
                self.enqueue_apply(id, group, ApplyInput::ComparisonDue);
            }
        }
        if polls.is_multiple_of(4) && self.checks.is_undecided(group) {
            self.remove_corrupted_replica(group);
        }
        Some("a corrupted or damaged replica has not been replaced".into())
    }

    /// Starts a recovery if a membership change has removed so many members that the group has no quorum
    /// without its corrupted or damaged replica.
    pub(crate) fn recover_without_broken_replica(&mut self, group: GroupId) {
        let Some(current) = self.configuration(group).filter(|current| !current.is_joint()) else { return };
        if self.quorum_loss.is_some() || !self.has_broken_replica(group) {
            return;
        }
        let members = current.members.iter().copied();
        let (lost, survivors): (Vec<Member>, Vec<Member>) =
            members.partition(|member| self.has_stopped(member.node, group, member.replica));
        let votes = |members: &[Member]| members.iter().filter(|member| member.role.is_voting()).count();
        let has_data = survivors.iter().any(|member| !member.role.is_witness());
        if votes(&survivors) > votes(&current.members) / 2 || !has_data {
            return;
        }
        self.coverage.majorities_corrupted += 1;
        let lost = lost.iter().map(|member| member.replica).collect();
        self.begin_quorum_loss(QuorumLoss::new((group, current.epoch), survivors, lost, BTreeSet::new()));
    }

    /// Removes the corrupted replica, as an operator would who knows which replica it is. This is needed when
    /// a membership change has left too few voters to outvote it, so that the leader can only report the
    /// divergence.
    fn remove_corrupted_replica(&mut self, group: GroupId) {
        let catalog = self.catalog();
        let Some(group) = catalog.group(group).filter(|group| group.pending_change.is_none()) else { return };
        let is_healthy = |member: &&Member| {
            member.role == MemberRole::Voter && !self.checks.is_corrupted(group.id, member.replica)
        };
        let healthy: Vec<_> =
            group.members.iter().filter(is_healthy).map(|member| (member.node, member.role)).collect();
        self.coverage.divergences_resolved_by_operator += 1;
        let name = group.name.clone();
        self.change_catalog(Change::ChangeMembers { name, edit: MembersEdit::Full(healthy) });
    }
}

fn corrupt_state(local: &mut crate::node::LocalReplica) -> bool {
    let point = local.applied().clone();
    if local.kind == MachineKind::Store {
        return local.state.corrupt(PROBE, CORRUPTION_DELTA, &point);
    }
    let Some(instance) = local.plugin.as_ref().and_then(crate::machine::SimulatedPlugin::apply_instance)
    else {
        return false;
    };
    let command = Bytes::from(format!("add {PROBE} {CORRUPTION_DELTA}"));
    lock(&instance).apply(point.position(), &command, Overlay::empty()).is_ok()
}
