//! Checks the decisions of a node's controller when they are made, regardless of their outcome.

use crate::{checks::Invariant, cluster::Simulation, disk::lock};
use quorate_consensus::Order;
use quorate_types::{CodeId, GroupId, Member, MemberRole, NodeId};

impl Simulation {
    /// Checks that a version is activated only when a majority of the voters is ready. A voter is ready if it
    /// has compiled the version or is a witness.
    pub(super) fn check_activation(&mut self, id: NodeId, group: GroupId, order: &Order) {
        let catalog = self.node_catalog(id);
        let Some(record) = catalog.group(group) else { return };
        let plugin = match (order, order.activation()) {
            (_, Some(activation)) => CodeId { plugin: activation.plugin, ..record.code() },
            (Order::Reconfigure { edit, .. }, _) => {
                CodeId { execution: edit.execution().unwrap_or(record.execution), ..record.code() }
            }
            _ => return,
        };
        let voters = || record.members.iter().filter(|member| member.role.is_voting());
        let is_ready = |member: &&Member| {
            member.role.is_witness() || self.nodes[&member.node].ever_compiled.contains(&plugin)
        };
        let ready = voters().filter(is_ready).count();
        if ready * 2 <= voters().count() {
            let description =
                format!("group {group}: {plugin} is activated, but only {ready} voters are ready for it");
            self.checks.violate(Invariant::VersionsReady, description);
        }
    }

    /// Checks that a member is promoted to voter only when it has nearly all of the leader's log. A member
    /// whose disk has lost the replica since the decision is exempt.
    pub(super) fn check_promotion(&mut self, id: NodeId, group: GroupId, members: &[Member]) {
        let Some(status) = self.status(id, group) else { return };
        let lag_max = self.plan.control.catch_up_lag_entries_max;
        for member in members.iter().filter(|member| member.role == MemberRole::Voter) {
            let current = status.configuration.member(member.replica);
            let disk = &self.nodes[&member.node].disk;
            if current.is_some_and(|current| current.role.is_voting()) || disk.has_lost(group, member.replica)
            {
                continue;
            }
            let log = disk.log(group).map(|log| lock(log)).filter(|log| log.replica == member.replica);
            let last = log.map_or(0, |log| log.last().index);
            if last == 0 || last + lag_max < status.last.index {
                let description = format!(
                    "group {group}: {member:?} is promoted to voter, but has entries only up to {last} of \
                     {}",
                    status.last.index
                );
                return self.checks.violate(Invariant::VotersCaughtUp, description);
            }
        }
    }

    /// Checks that a membership change is reported as complete only after a majority of the voters has
    /// durably committed it, because the removed replicas are then destroyed.
    pub(super) fn check_completion(&mut self, id: NodeId, group: GroupId) {
        let Some(current) = self.status(id, group).map(|status| status.configuration) else { return };
        let voters: Vec<Member> =
            current.members.iter().filter(|member| member.role.is_voting()).copied().collect();
        let committed_count =
            voters.iter().filter(|voter| self.has_committed_configuration(voter, group, &current)).count();
        if committed_count * 2 <= voters.len() {
            let description = format!(
                "group {group}: only {committed_count} of {} voters have committed the new configuration",
                voters.len()
            );
            self.checks.violate(Invariant::MembershipDurable, description);
        }
    }
}
