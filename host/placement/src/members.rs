//! Computes the next step of a membership change from a group's current and desired members.
//!
//! New members join as learners and become voters once they have caught up. Departing members are removed in
//! the same change as that promotion, so the number of voters that hold the log never drops. A witness joins
//! in the same way, and never leads. Each step depends only on the current state, so it does not matter which
//! leader took the previous step, or whether its completion was observed.

use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use std::fmt;

/// The leader's view of one member of its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberFacts {
    /// The member according to the group's current Raft configuration.
    pub member: Member,
    /// Whether the leader had contact with the member recently.
    pub is_live: bool,
    /// The highest index up to which the member's log matches the leader's.
    pub matched: u64,
    /// Whether the member has nearly all of the leader's log.
    pub is_caught_up: bool,
    /// Whether the member's state machine is too far behind the leader's to serve requests.
    pub is_apply_lagging: bool,
    /// Whether the member is eligible to lead: its leader election priority is not 0.
    pub may_lead: bool,
}

/// The leader's next action in a membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembersStep {
    /// The group already has the desired members.
    Done,
    /// Propose this membership.
    Propose(Vec<Member>),
    /// Transfer the leadership to this voter, because the current leader will no longer be a voter.
    TransferLeader(ReplicaId),
    /// The change cannot proceed until a condition is met.
    Wait(MembersWait),
}

/// The condition that blocks a membership change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembersWait {
    /// The group is in a joint configuration.
    Joint,
    /// The replicas on these nodes have not caught up with the leader.
    CatchUp(Vec<NodeId>),
    /// These future voters have not responded recently, and the new configuration has no quorum without them.
    Majority(Vec<NodeId>),
    /// The future voters, which are on these nodes, all have priority 0 or are witnesses, so the group would
    /// never have a leader.
    Priority(Vec<NodeId>),
}

impl fmt::Display for MembersWait {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
        match self {
            Self::Joint => formatter.write_str("the old and new members to agree"),
            Self::CatchUp(nodes) => write!(formatter, "node {} to catch up", list(nodes)),
            Self::Majority(nodes) => {
                write!(
                    formatter,
                    "node {} to respond: without it the group would have no quorum",
                    list(nodes)
                )
            }
            Self::Priority(nodes) => write!(
                formatter,
                "a voter that is eligible to lead: the voters on node {} have priority 0, so raise the priority \
                of one",
                list(nodes)
            ),
        }
    }
}

fn contains_replica(members: &[Member], replica: ReplicaId) -> bool {
    members.iter().any(|member| member.replica == replica)
}

/// Returns whether both lists contain the same members, in any order.
#[must_use]
pub fn same_members(left: &[Member], right: &[Member]) -> bool {
    left.len() == right.len() && left.iter().all(|member| right.contains(member))
}

/// Returns the best member to take over from `leader`: the live voter that may lead and has the longest
/// matching log. A voter whose state machine lags is the last resort.
#[must_use]
pub fn successor<'a>(
    leader: ReplicaId,
    members: impl IntoIterator<Item = &'a MemberFacts>,
) -> Option<Member> {
    let is_eligible = |facts: &&MemberFacts| {
        let MemberFacts { member, is_live, may_lead, .. } = facts;
        *is_live && *may_lead && member.role == MemberRole::Voter && member.replica != leader
    };
    let best = members
        .into_iter()
        .filter(is_eligible)
        .max_by_key(|facts| (!facts.is_apply_lagging, facts.matched))?;
    Some(best.member)
}

/// Returns the next step that `leader` should take toward the `wanted` members. `current` lists the members
/// in its log, and `is_joint` indicates a joint configuration.
#[must_use]
pub fn members_step(
    leader: ReplicaId,
    current: &[MemberFacts],
    is_joint: bool,
    wanted: &[Member],
) -> MembersStep {
    if is_joint {
        return MembersStep::Wait(MembersWait::Joint);
    }
    let members: Vec<Member> = current.iter().map(|facts| facts.member).collect();
    if same_members(&members, wanted) {
        return MembersStep::Done;
    }
    let new_members = wanted.iter().filter(|member| !contains_replica(&members, member.replica));
    let new_members: Vec<Member> =
        new_members.map(|member| Member { role: member.role.as_learner(), ..*member }).collect();
    if !new_members.is_empty() {
        return MembersStep::Propose(members.into_iter().chain(new_members).collect());
    }
    let voters: Vec<&MemberFacts> = current
        .iter()
        .filter(|facts| {
            let votes = |member: &&Member| member.role.is_voting();
            wanted.iter().filter(votes).any(|member| member.replica == facts.member.replica)
        })
        .collect();
    let nodes = |chosen: &dyn Fn(&MemberFacts) -> bool| -> Vec<NodeId> {
        let chosen = voters.iter().filter(|facts| chosen(facts));
        chosen.map(|facts| facts.member.node).collect()
    };
    let is_ready = |facts: &MemberFacts| facts.is_live && facts.is_caught_up && !facts.is_apply_lagging;
    let behind = nodes(&|facts| !(facts.member.role.is_voting() || is_ready(facts)));
    if !behind.is_empty() {
        return MembersStep::Wait(MembersWait::CatchUp(behind));
    }
    let silent = nodes(&|facts| !facts.is_live);
    if (voters.len() - silent.len()) * 2 <= voters.len() {
        return MembersStep::Wait(MembersWait::Majority(silent));
    }
    let may_lead = |facts: &&&MemberFacts| facts.may_lead && facts.member.role != MemberRole::Witness;
    if !voters.iter().any(|facts| may_lead(&facts)) {
        return MembersStep::Wait(MembersWait::Priority(nodes(&|_| true)));
    }
    // If no eligible successor is already a voter, skip the transfer: the membership change itself forces a
    // new leader.
    if !voters.iter().any(|facts| facts.member.replica == leader)
        && let Some(successor) = successor(leader, voters.iter().copied())
    {
        if voters.iter().any(|facts| facts.member == successor && facts.is_apply_lagging) {
            return MembersStep::Wait(MembersWait::CatchUp(vec![successor.node]));
        }
        return MembersStep::TransferLeader(successor.replica);
    }
    MembersStep::Propose(wanted.to_vec())
}

#[cfg(test)]
mod tests;
