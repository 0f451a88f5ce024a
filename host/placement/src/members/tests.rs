//! Tests of the steps of membership changes.

use super::*;

fn member(id: u64, role: MemberRole) -> Member {
    Member { replica: ReplicaId(id), node: NodeId(id * 10), role }
}

fn voters(ids: &[u64]) -> Vec<Member> {
    ids.iter().map(|id| member(*id, MemberRole::Voter)).collect()
}

fn learner(id: u64) -> Member {
    member(id, MemberRole::Learner)
}

/// Returns facts in which every member is live and caught up.
fn healthy(members: &[Member]) -> Vec<MemberFacts> {
    let facts = members.iter().map(|member| MemberFacts {
        member: *member,
        is_live: true,
        matched: member.replica.0,
        is_caught_up: true,
        is_apply_lagging: false,
        may_lead: true,
    });
    facts.collect()
}

fn step(current: &[MemberFacts], wanted: &[Member]) -> MembersStep {
    members_step(ReplicaId(1), current, false, wanted)
}

/// Returns all steps of a change, assuming that each step completes immediately.
fn run_steps(mut current: Vec<Member>, wanted: &[Member]) -> Vec<MembersStep> {
    let (mut steps, mut leader) = (Vec::new(), ReplicaId(1));
    loop {
        let step = members_step(leader, &healthy(&current), false, wanted);
        steps.push(step.clone());
        match step {
            MembersStep::Propose(next) => current = next,
            MembersStep::TransferLeader(to) => leader = to,
            MembersStep::Done | MembersStep::Wait(_) => return steps,
        }
        assert!(steps.len() < 10, "{steps:?}");
    }
}

#[test]
fn new_voter_joins_as_learner() {
    let joined = [voters(&[1, 2, 3]), vec![learner(4)]].concat();
    assert_eq!(
        run_steps(voters(&[1, 2, 3]), &voters(&[1, 2, 3, 4])),
        [MembersStep::Propose(joined), MembersStep::Propose(voters(&[1, 2, 3, 4])), MembersStep::Done]
    );
}

#[test]
fn new_learner_is_added_in_one_step() {
    let wanted = [voters(&[1]), vec![learner(2)]].concat();
    assert_eq!(run_steps(voters(&[1]), &wanted), [MembersStep::Propose(wanted.clone()), MembersStep::Done]);
}

#[test]
fn removal_and_promotion_share_one_change() {
    let joined = [voters(&[1, 2, 3]), vec![learner(4)]].concat();
    assert_eq!(
        run_steps(voters(&[1, 2, 3]), &voters(&[1, 2, 4])),
        [MembersStep::Propose(joined), MembersStep::Propose(voters(&[1, 2, 4])), MembersStep::Done]
    );
}

#[test]
fn departing_leader_transfers_leadership_first() {
    assert_eq!(
        run_steps(voters(&[1, 2, 3]), &voters(&[2, 3])),
        [MembersStep::TransferLeader(ReplicaId(3)), MembersStep::Propose(voters(&[2, 3])), MembersStep::Done]
    );
}

#[test]
fn replacing_all_voters_needs_no_leadership_transfer() {
    let steps = run_steps(voters(&[1]), &voters(&[2]));
    let joined = [voters(&[1]), vec![learner(2)]].concat();
    assert_eq!(steps, [MembersStep::Propose(joined), MembersStep::Propose(voters(&[2])), MembersStep::Done]);
}

#[test]
fn learner_is_promoted_only_after_catching_up() {
    let mut current = healthy(&[voters(&[1, 2, 3]), vec![learner(4), learner(5)]].concat());
    current[3].is_caught_up = false;
    current[4].is_live = false;
    let wait = MembersStep::Wait(MembersWait::CatchUp(vec![NodeId(40), NodeId(50)]));
    assert_eq!(step(&current, &voters(&[1, 2, 3, 4, 5])), wait);
    assert_eq!(
        step(&current, &voters(&[1, 4, 5])),
        wait,
        "no member is removed before the learners catch up"
    );
    // The change does not wait for members that remain learners.
    let wanted = [voters(&[1, 2]), vec![learner(4), learner(5)]].concat();
    assert_eq!(step(&current, &wanted), MembersStep::Propose(wanted.clone()));
}

#[test]
fn change_that_would_lose_quorum_waits() {
    let mut current = healthy(&voters(&[1, 2, 3]));
    current[2].is_live = false;
    let wait = MembersStep::Wait(MembersWait::Majority(vec![NodeId(30)]));
    assert_eq!(step(&current, &voters(&[1, 3])), wait);
    assert_eq!(
        step(&current, &voters(&[1, 2])),
        MembersStep::Propose(voters(&[1, 2])),
        "the dead voter can be removed"
    );
    let MembersStep::Wait(wait) = wait else { unreachable!() };
    assert!(wait.to_string().contains("node 30"), "{wait}");
}

#[test]
fn joint_configuration_blocks_further_steps() {
    let current = healthy(&voters(&[1, 2]));
    let wait = MembersStep::Wait(MembersWait::Joint);
    assert_eq!(members_step(ReplicaId(1), &current, true, &voters(&[1])), wait);
    assert_eq!(
        members_step(ReplicaId(1), &current, true, &voters(&[1, 2])),
        wait,
        "a joint configuration never counts as done"
    );
}

#[test]
fn member_order_does_not_matter() {
    assert_eq!(step(&healthy(&voters(&[1, 2, 3])), &voters(&[3, 1, 2])), MembersStep::Done);
    assert!(!same_members(&voters(&[1, 2]), &[voters(&[1]), vec![learner(2)]].concat()));
}

#[test]
fn voters_become_learners_in_one_change() {
    let wanted = [voters(&[1, 2]), vec![learner(3)]].concat();
    assert_eq!(
        run_steps(voters(&[1, 2, 3]), &wanted),
        [MembersStep::Propose(wanted.clone()), MembersStep::Done]
    );
}

#[test]
fn leadership_transfer_skips_priority_zero_voters() {
    let mut current = healthy(&voters(&[1, 2, 3]));
    // Replica 3 has the longest log, but priority 0.
    current[2].may_lead = false;
    assert_eq!(step(&current, &voters(&[2, 3])), MembersStep::TransferLeader(ReplicaId(2)));
    let priority = MembersStep::Wait(MembersWait::Priority(vec![NodeId(30)]));
    assert_eq!(step(&current, &voters(&[3])), priority, "no remaining voter could lead");
    current[2].may_lead = true;
    assert_eq!(step(&current, &voters(&[3])), MembersStep::TransferLeader(ReplicaId(3)));
}

#[test]
fn departing_leader_waits_for_successor_to_apply_log() {
    let (mut current, wanted) = (healthy(&voters(&[1, 2, 3])), voters(&[2, 3]));
    current[2].is_apply_lagging = true;
    assert_eq!(step(&current, &wanted), MembersStep::TransferLeader(ReplicaId(2)));
    current[1].is_apply_lagging = true;
    assert_eq!(step(&current, &wanted), MembersStep::Wait(MembersWait::CatchUp(vec![wanted[1].node])));
}
