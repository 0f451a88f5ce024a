//! Tests of the decision whether and when to replace a broken replica.

use super::fixtures::{
    apply_all, complete_change, create_group, edit_members, group, report_broken, sample_catalog,
    set_members, voters,
};
use crate::{Group, ReplacementPlan};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};

fn group_with_roles(roles: &[MemberRole]) -> Group {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1])]);
    let member =
        |(id, role): (u64, &MemberRole)| Member { replica: ReplicaId(id), node: NodeId(id), role: *role };
    Group { members: (1..).zip(roles).map(member).collect(), ..group(&state, "acme/a") }
}

#[test]
fn member_is_replaced_only_if_others_have_quorum_and_data() {
    use MemberRole::{Learner, Voter, Witness};
    let plan_for_first = |roles: &[MemberRole]| group_with_roles(roles).replacement_plan(ReplicaId(1));
    assert_eq!(plan_for_first(&[Voter, Voter, Voter]), ReplacementPlan::ReplaceMember);
    assert_eq!(plan_for_first(&[Voter, Voter, Witness]), ReplacementPlan::ReplaceMember);
    assert_eq!(plan_for_first(&[Learner, Voter]), ReplacementPlan::ReplaceMember);
    assert_eq!(plan_for_first(&[Voter, Voter]), ReplacementPlan::Impossible, "one of two is not a majority");
    assert_eq!(plan_for_first(&[Voter]), ReplacementPlan::Impossible);
    assert_eq!(
        plan_for_first(&[Voter, Witness, Witness]),
        ReplacementPlan::Impossible,
        "no other replica has the data"
    );
}

#[test]
fn promotion_of_broken_learner_is_reverted() {
    let mut state = sample_catalog();
    let learner = (NodeId(4), MemberRole::Learner);
    let all = voters(&[1, 2, 3]).into_iter().chain([learner]).collect();
    apply_all(
        &mut state,
        [create_group("acme/a", "acme/kv@1", &[1, 2, 3]), set_members("acme/a", all), complete_change(1, 1)],
    );
    assert_eq!(group(&state, "acme/a").replacement_plan(ReplicaId(4)), ReplacementPlan::ReplaceMember);
    apply_all(&mut state, [edit_members("acme/a", &[], &[], &[4])]);
    assert_eq!(
        group(&state, "acme/a").replacement_plan(ReplicaId(4)),
        ReplacementPlan::ReplaceMember,
        "the promotion would wait for the broken learner"
    );
    apply_all(&mut state, [report_broken(4, 4, true), complete_change(1, 3)]);
    let wanted = group(&state, "acme/a").desired_members().to_vec();
    assert_eq!(wanted[3], Member { replica: ReplicaId(5), node: NodeId(4), role: MemberRole::Learner });
}

#[test]
fn pending_change_continues_if_it_does_not_need_broken_replica() {
    let plan = |all: &[u64], replica: u64| {
        let mut state = sample_catalog();
        apply_all(
            &mut state,
            [create_group("acme/a", "acme/kv@1", &[1, 2, 3]), set_members("acme/a", voters(all))],
        );
        group(&state, "acme/a").replacement_plan(ReplicaId(replica))
    };
    assert_eq!(plan(&[1, 2, 3, 4], 3), ReplacementPlan::Defer);
    assert_eq!(plan(&[1, 2, 3, 4], 4), ReplacementPlan::ReplaceJoining);
    assert_eq!(plan(&[1, 2], 3), ReplacementPlan::Defer, "the change removes the replica anyway");
    assert_eq!(
        plan(&[1, 3], 3),
        ReplacementPlan::ReplaceMember,
        "the target would lack a quorum, but the current members have one"
    );
    let mut state = sample_catalog();
    apply_all(
        &mut state,
        [create_group("acme/a", "acme/kv@1", &[1, 2]), edit_members("acme/a", &voters(&[3]), &[], &[])],
    );
    assert_eq!(
        group(&state, "acme/a").replacement_plan(ReplicaId(2)),
        ReplacementPlan::Defer,
        "two of three voters would remain"
    );
    apply_all(&mut state, [set_members("acme/a", voters(&[1, 2]))]);
    assert_eq!(group(&state, "acme/a").replacement_plan(ReplicaId(2)), ReplacementPlan::Impossible);
}
