//! Computes membership changes, and converts configurations to their raft-rs form.

use crate::Configuration;
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};
use raft::eraftpb::{ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn conf_state(configuration: &Configuration) -> ConfState {
    let outgoing: BTreeSet<u64> = configuration.outgoing.iter().map(|member| member.replica.0).collect();
    let mut state = ConfState { voters_outgoing: outgoing.iter().copied().collect(), ..ConfState::default() };
    for member in &configuration.members {
        let replica = member.replica.0;
        match member.role {
            MemberRole::Voter | MemberRole::Witness => state.voters.push(replica),
            // The replica remains a voter in the outgoing configuration, and becomes a learner only after the
            // joint phase.
            MemberRole::Learner | MemberRole::WitnessLearner if outgoing.contains(&replica) => {
                state.learners_next.push(replica);
            }
            MemberRole::Learner | MemberRole::WitnessLearner => state.learners.push(replica),
        }
    }
    state
}

/// Whether the raft-rs state `state` represents `configuration`.
pub(crate) fn matches_conf_state(state: &ConfState, configuration: &Configuration) -> bool {
    let sorted = |state: &ConfState| {
        [&state.voters, &state.learners, &state.voters_outgoing, &state.learners_next].map(|replicas| {
            let mut replicas = replicas.clone();
            replicas.sort_unstable();
            replicas
        })
    };
    sorted(state) == sorted(&conf_state(configuration))
}

/// Returns the next configuration on the way from `current`, which must not be joint, to `members`. If the
/// node `replacing` has no replica among `members`, its leader priority is reserved for a later replica on
/// that node.
///
/// # Errors
/// Fails if the members are invalid or unchanged.
pub(crate) fn next(
    current: &Configuration,
    members: &[Member],
    replacing: Option<NodeId>,
) -> Result<Configuration, String> {
    let mut known: BTreeMap<ReplicaId, Member> = BTreeMap::new();
    for member in members {
        if member.replica.0 == 0 {
            return Err("0 is not a valid replica ID".into());
        }
        if known.insert(member.replica, *member).is_some() {
            return Err(format!("replica {} is listed twice", member.replica));
        }
        if let Some(existing) = current.member(member.replica)
            && existing.node != member.node
        {
            return Err(format!(
                "replica {} is on node {}: a replica on node {} needs a new replica ID",
                member.replica, existing.node, member.node
            ));
        }
        if let Some(existing) = current.member(member.replica)
            && existing.role.is_witness() != member.role.is_witness()
        {
            return Err(format!(
                "replica {} is a {} and cannot become a {}: remove it, and add a replica with a new ID",
                member.replica, existing.role, member.role
            ));
        }
    }
    if !members.iter().any(|member| member.role.is_voting()) {
        return Err("the group would have no voters".into());
    }
    if !members.iter().any(|member| member.role == MemberRole::Voter) {
        return Err("all voters would be witnesses, which store no state".into());
    }
    let mut target = Configuration::new(members.to_vec());
    target.epoch = current.epoch;
    target.priorities = current.priorities.clone();
    target.priorities.retain(|replica, _| known.contains_key(replica));
    inherit_node_priorities(current, &mut target, replacing);
    inherit_moved_priority(current, &mut target);
    check_priorities(&target)?;
    match diff_members(current, &target).len() {
        0 => return Err("the group already has these members".into()),
        // A single change needs no joint configuration.
        1 => {}
        _ => {
            target.outgoing =
                current.members.iter().filter(|member| member.role.is_voting()).copied().collect();
        }
    }
    Ok(target)
}

/// A new replica inherits the leader priority of its predecessor on the same node.
fn inherit_node_priorities(current: &Configuration, target: &mut Configuration, replacing: Option<NodeId>) {
    let priority_on = |node: NodeId| {
        let mut on_node = current.members.iter().filter(|member| member.node == node);
        let reserved = current.reserved_priority.filter(|(reserved, _)| *reserved == node);
        on_node
            .find_map(|member| current.priorities.get(&member.replica).copied())
            .or(reserved.map(|(_, priority)| priority))
    };
    let added = target
        .members
        .iter()
        .filter(|member| current.member(member.replica).is_none() && !member.role.is_witness());
    target.priorities.extend(added.filter_map(|member| Some((member.replica, priority_on(member.node)?))));
    let vacant = replacing.filter(|node| target.members.iter().all(|member| member.node != *node));
    target.reserved_priority = vacant.and_then(|node| Some((node, priority_on(node)?)));
}

/// When exactly one voter replaces another, as when a node is drained, the new voter inherits the old one's
/// leader priority unless it has its own.
fn inherit_moved_priority(current: &Configuration, target: &mut Configuration) {
    let voters_only_in = |one: &Configuration, other: &Configuration| -> Vec<ReplicaId> {
        let voters = one.members.iter().filter(|member| member.role == MemberRole::Voter);
        voters.filter(|voter| !other.members.contains(voter)).map(|voter| voter.replica).collect()
    };
    if let [old] = voters_only_in(current, target)[..]
        && let [new] = voters_only_in(target, current)[..]
        && let Some(removed) = current.member(old).filter(|_| target.member(old).is_none())
        && target.reserved_priority.is_none_or(|(node, _)| node != removed.node)
        && let Some(priority) = current.priorities.get(&old)
    {
        target.priorities.entry(new).or_insert(*priority);
    }
}

/// Returns `current`, which must not be joint, with the given priorities applied.
///
/// # Errors
/// Fails if the priorities are invalid or unchanged.
pub(crate) fn with_priorities(
    current: &Configuration,
    priorities: &BTreeMap<ReplicaId, u32>,
) -> Result<Configuration, String> {
    if let Some(non_member) = priorities.keys().find(|replica| current.member(**replica).is_none()) {
        return Err(format!("replica {non_member} is not a member"));
    }
    if let Some(witness) = priorities.keys().find(|replica| current.is_witness(**replica)) {
        return Err(format!("replica {witness} is a witness, which never leads"));
    }
    let mut next = current.clone();
    next.priorities.extend(priorities);
    next.priorities.retain(|_, priority| *priority != Configuration::DEFAULT_PRIORITY);
    check_priorities(&next)?;
    if next == *current { Err("the group already has these priorities".into()) } else { Ok(next) }
}

fn check_priorities(configuration: &Configuration) -> Result<(), String> {
    if configuration.voters().all(|voter| configuration.priority(voter) == 0) {
        return Err("no voter would be eligible to lead".into());
    }
    Ok(())
}

/// Returns the raft-rs change that transforms `current` into `next`.
pub(crate) fn change(current: &Configuration, next: &Configuration) -> ConfChangeV2 {
    let mut conf_change = ConfChangeV2::default();
    if current.is_joint() && !next.is_joint() {
        // In raft-rs, an empty change means exiting the joint configuration.
        return conf_change;
    }
    if next.is_joint() {
        // Whichever replica is the leader then proposes to leave the joint configuration. The automatic
        // transition of raft-rs is lost if the leader changes.
        conf_change.set_transition(ConfChangeTransition::Explicit);
    }
    let mut changes = diff_members(current, next);
    if changes.is_empty() {
        // The members are unchanged, but raft-rs interprets an empty change as leaving a joint configuration.
        // Adding an existing voter is a no-op.
        changes.extend(next.voters().next().map(|voter| single_change(voter, ConfChangeType::AddNode)));
    }
    conf_change.set_changes(changes.into());
    conf_change
}

fn single_change(replica: ReplicaId, kind: ConfChangeType) -> ConfChangeSingle {
    let mut single_change = ConfChangeSingle { node_id: replica.0, ..ConfChangeSingle::default() };
    single_change.set_change_type(kind);
    single_change
}

fn diff_members(current: &Configuration, next: &Configuration) -> Vec<ConfChangeSingle> {
    let role = |members: &[Member], replica| {
        members.iter().find(|member| member.replica == replica).map(|member| member.role)
    };
    let mut changes = Vec::new();
    for member in &next.members {
        if role(&current.members, member.replica) != Some(member.role) {
            changes.push(match member.role {
                role if role.is_voting() => single_change(member.replica, ConfChangeType::AddNode),
                _ => single_change(member.replica, ConfChangeType::AddLearnerNode),
            });
        }
    }
    for member in &current.members {
        if role(&next.members, member.replica).is_none() {
            changes.push(single_change(member.replica, ConfChangeType::RemoveNode));
        }
    }
    changes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(replica: u64, role: MemberRole) -> Member {
        Member { replica: ReplicaId(replica), node: NodeId(replica), role }
    }

    fn voters(replicas: &[u64]) -> Vec<Member> {
        replicas.iter().map(|&replica| member(replica, MemberRole::Voter)).collect()
    }

    #[test]
    fn single_change_needs_no_joint_configuration() {
        let current = Configuration::new(voters(&[1, 2, 3]));
        for members in [voters(&[1, 2]), voters(&[1, 2, 3, 4])] {
            assert!(!next(&current, &members, None).expect("members").is_joint());
        }
        let mut demoted = voters(&[1, 2]);
        demoted.push(member(3, MemberRole::Learner));
        assert!(!next(&current, &demoted, None).expect("members").is_joint());
    }

    #[test]
    fn several_changes_go_through_a_joint_configuration() {
        let current = Configuration::new(voters(&[1, 2, 3]));
        let mut members = voters(&[1, 4]);
        members.push(member(2, MemberRole::Learner));
        let joint = next(&current, &members, None).expect("members");
        let state = conf_state(&joint);
        assert_eq!(state.voters, [1, 4]);
        assert_eq!(state.voters_outgoing, [1, 2, 3]);
        assert_eq!((state.learners_next, state.learners), (vec![2], vec![]));
        assert_eq!(change(&current, &joint).get_transition(), ConfChangeTransition::Explicit);
        assert!(change(&joint, &Configuration::new(members)).get_changes().is_empty());
    }

    #[test]
    fn invalid_members_are_refused() {
        let current = Configuration::new(voters(&[1, 2]));
        let moved = Member { node: NodeId(9), ..member(2, MemberRole::Voter) };
        for (members, cause) in [
            (voters(&[1, 1]), "twice"),
            (voters(&[0]), "0 is not a valid replica ID"),
            (vec![], "would have no voters"),
            (vec![member(1, MemberRole::Learner)], "would have no voters"),
            (vec![member(1, MemberRole::Voter), moved], "on node 2"),
            (voters(&[2, 1]), "already has these members"),
            (vec![member(1, MemberRole::Voter), member(2, MemberRole::Witness)], "cannot become a witness"),
            (vec![member(3, MemberRole::Witness)], "would be witnesses"),
        ] {
            let refused = next(&current, &members, None).expect_err(cause);
            assert!(refused.contains(cause), "{refused}");
        }
    }

    fn with_priority_of_third(priority: u32) -> Configuration {
        Configuration {
            priorities: [(ReplicaId(3), priority)].into(),
            ..Configuration::new(voters(&[1, 2, 3]))
        }
    }

    #[test]
    fn a_replacement_on_the_same_node_keeps_the_priority() {
        let replacement = |replica| Member { node: NodeId(3), ..member(replica, MemberRole::Learner) };
        for (replacing, expected) in [(Some(NodeId(3)), 0), (None, Configuration::DEFAULT_PRIORITY)] {
            let mut members = voters(&[1, 2]);
            let mut current = next(&with_priority_of_third(0), &members, replacing).expect("members");
            // The first replacement fails before it is promoted.
            for replica in [7, 8] {
                members.push(replacement(replica));
                current = next(&current, &members, None).expect("members");
                assert_eq!(
                    (current.priority(ReplicaId(replica)), current.reserved_priority),
                    (expected, None)
                );
            }
        }
    }

    #[test]
    fn a_voter_that_moves_to_another_node_keeps_its_priority() {
        for priority in [0, 200] {
            let after = |replicas| {
                next(&with_priority_of_third(priority), &voters(replicas), None).expect("members").priorities
            };
            assert_eq!(after(&[1, 2, 4]), [(ReplicaId(4), priority)].into());
            assert_eq!(after(&[1, 4, 5]), [].into(), "the successor is ambiguous");
        }
    }
}
