//! Chooses the new leader of a group whose current leader's node is about to stop.

use crate::planted::planted;
use quorate_consensus::{ClockReport, Configuration};
use quorate_types::{Member, MemberRole, NodeId};

/// Returns the voter that should take over a group that this node leads. It must be reachable, and have a
/// nonzero priority. A voter with a wrong wall clock is chosen only as a last resort.
#[must_use]
pub fn successor_on_shutdown(
    configuration: &Configuration,
    local_node: NodeId,
    clocks: &ClockReport,
    is_reachable: impl Fn(NodeId) -> bool,
) -> Option<Member> {
    let eligible = configuration.members.iter().filter(|member| {
        member.role == MemberRole::Voter
            && member.node != local_node
            && (configuration.priority(member.replica) > 0 || planted!(IneligibleSuccessor))
            && is_reachable(member.node)
    });
    eligible.min_by_key(|member| clocks.is_wrong(member.node)).copied()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_types::ReplicaId;

    #[test]
    fn next_leader_on_shutdown_is_a_reachable_voter_with_nonzero_priority() {
        let member = |(id, role)| Member { replica: ReplicaId(id), node: NodeId(id), role };
        let roles =
            [MemberRole::Voter, MemberRole::Voter, MemberRole::Learner, MemberRole::Voter, MemberRole::Voter];
        let mut configuration = Configuration::new((1..).zip(roles).map(member).collect());
        configuration.priorities.insert(ReplicaId(2), 0);
        let clocks = |wrong: &[u64]| ClockReport {
            is_undecided: false,
            offsets_ms: wrong.iter().map(|node| (NodeId(*node), 9_000)).collect(),
        };
        let successor = |wrong: &[u64], reachable: &[u64]| {
            let is_reachable = |node: NodeId| reachable.contains(&node.0);
            let successor = successor_on_shutdown(&configuration, NodeId(1), &clocks(wrong), is_reachable);
            successor.map(|member| member.node.0)
        };
        assert_eq!(successor(&[], &[2, 3, 4, 5]), Some(4), "node 2 has priority 0, and node 3 is a learner");
        assert_eq!(successor(&[4], &[2, 3, 4, 5]), Some(5), "node 4 has a wrong clock");
        assert_eq!(successor(&[4], &[2, 3, 4]), Some(4), "no other voter is eligible");
        assert_eq!(successor(&[], &[2, 3]), None);
    }
}
