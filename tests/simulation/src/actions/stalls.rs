//! Stalls disks, so that writes neither complete nor fail for a while.

use crate::{checks::Invariant, cluster::Simulation, faults::FaultKind};
use quorate_types::{GroupId, MemberRole, NodeId};
use std::time::Duration;

/// The longest disk stall during the fault phase.
const STALL_MS_MAX: u64 = 4_000;
/// The share of runs that end with a disk stall in an otherwise healthy cluster.
const FINAL_STALLS_PER_MILLE: u64 = 300;
/// The time allowed for a leadership transfer, in election timeouts. It includes one failed attempt.
const TRANSFER_ELECTION_TIMEOUTS: u32 = 8;

impl Simulation {
    /// Stalls the disk of a random node.
    pub(super) fn stall_random_disk(&mut self) {
        let id = NodeId(self.random.stalls.between(1, self.plan.nodes));
        let duration = Duration::from_millis(self.random.stalls.between(50, STALL_MS_MAX));
        self.stall_disk(id, duration);
    }

    fn stall_disk(&mut self, id: NodeId, duration: Duration) {
        let now = self.now;
        let node = self.node(id);
        node.stalled_until = node.stalled_until.max(now + duration);
        self.coverage.disks_stalled += 1;
    }

    /// In some runs, stalls a leader's disk after the cluster has healed, and checks that other nodes take
    /// over the leadership of its groups. Returns whether a disk was stalled.
    pub(crate) fn run_final_disk_stall(&mut self) -> bool {
        if self.settings.disabled_faults.contains(&FaultKind::Stall)
            || !self.random.stalls.chance(FINAL_STALLS_PER_MILLE)
        {
            return false;
        }
        let mut groups: Vec<GroupId> = self.catalog().groups().map(|group| group.id).collect();
        let Some(group) = self.random.stalls.pick(&groups) else { return false };
        let Some(leader) = self.leader_of(group) else { return false };
        let duration =
            self.plan.disk_stall_timeout() + self.plan.election_timeout() * TRANSFER_ELECTION_TIMEOUTS;
        self.stall_disk(leader, duration);
        // A node notices the stall only when it writes.
        self.submit_add(leader, group);
        let until = self.now + duration;
        groups.push(GroupId::CATALOG);
        while self.now < until && self.checks.violation().is_none() && self.run_next_event() {
            // Skip the check for each group that, at any moment, had no other voter that could lead. A voter
            // whose clock becomes trusted only near the end of the stall has had no time to become the
            // leader.
            groups.retain(|group| self.others_could_lead(leader, *group));
        }
        for group in groups {
            if self.leader_of(group) == Some(leader) {
                let description =
                    format!("the disk of node {leader} has stalled, but the node still leads group {group}");
                self.checks.violate(Invariant::Available, description);
            }
        }
        true
    }

    /// Returns whether the group has a quorum without `leader`, and another voter that is allowed to lead.
    fn others_could_lead(&mut self, leader: NodeId, group: GroupId) -> bool {
        let Some(local) = self.local_replica(leader, group) else { return false };
        let configuration = local.applied().configuration.clone();
        let clocks = self.running(leader).map_or_default(|running| running.clock_report.clone());
        let voters = configuration.members.iter().filter(|member| member.role.is_voting()).count();
        let may_lead = configuration.members.iter().any(|member| {
            member.role == MemberRole::Voter
                && member.node != leader
                && configuration.priority(member.replica) > 0
                && !clocks.is_wrong(member.node)
        });
        voters >= 3 && may_lead
    }
}
