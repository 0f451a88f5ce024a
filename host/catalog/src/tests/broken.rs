//! Tests of alarms for broken replicas, and of their replacement.

use super::fixtures::{
    apply_all, complete_change, create_group, drain, edit_members, group, report_broken, sample_catalog,
    set_members, voters,
};
use crate::{CatalogState, limits::GROUP_ALARMS_MAX};
use quorate_types::{Member, MemberRole, NodeId, ReplicaId};

/// Returns a catalog of four nodes, with the group `acme/a` (ID 1) as replicas 1, 2, 3 on nodes 1, 2, 3.
fn with_three_replicas() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1, 2, 3])]);
    state
}

fn voter(replica: u64, node: u64) -> Member {
    Member { replica: ReplicaId(replica), node: NodeId(node), role: MemberRole::Voter }
}

fn desired(state: &CatalogState) -> Vec<Member> {
    group(state, "acme/a").desired_members().to_vec()
}

#[test]
fn broken_replica_is_removed_then_replaced_with_new_id() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [report_broken(3, 3, true)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2)]);
    let alarm = &group(&state, "acme/a").alarms[0];
    assert_eq!((alarm.node, alarm.replica, alarm.ended_ms), (NodeId(3), ReplicaId(3), 0));
    assert_eq!((alarm.description.as_str(), alarm.raised_ms), ("it is wrong", 1_234));
    let decoded = CatalogState::decode(&state.encode()).expect("just written");
    assert_eq!(
        group(&decoded, "acme/a"),
        group(&state, "acme/a"),
        "the pending replacement survives a snapshot"
    );
    // A duplicate report, as after a restart of the replica's node.
    apply_all(&mut state, [report_broken(3, 3, true), complete_change(1, 1)]);
    let decoded = CatalogState::decode(&state.encode()).expect("just written");
    assert_eq!(decoded.encode(), state.encode());
    assert_eq!(group(&decoded, "acme/a"), group(&state, "acme/a"), "the alarms survive a snapshot");
    let midway = group(&state, "acme/a");
    assert_eq!(midway.members, [voter(1, 1), voter(2, 2)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(4, 3)]);
    assert_eq!(midway.alarms[0].ended_ms, 0, "the replacement has not joined yet");
    // The leader reports change 1 again, which must not complete change 2.
    apply_all(&mut state, [complete_change(1, 1), complete_change(1, 2)]);
    let after = group(&state, "acme/a");
    assert_eq!((after.members, after.pending_change), (vec![voter(1, 1), voter(2, 2), voter(4, 3)], None));
    assert_eq!((after.alarms.len(), after.alarms[0].ended_ms), (1, 1_234));
    apply_all(&mut state, [report_broken(3, 3, true)]);
    assert_eq!(group(&state, "acme/a").pending_change, None, "a report about the removed replica is ignored");
}

#[test]
fn alarm_for_broken_replica_that_is_not_replaced_lasts_until_operator_removes_it() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [report_broken(3, 3, false), report_broken(3, 3, false)]);
    let alarmed = group(&state, "acme/a");
    assert_eq!((alarmed.alarms.len(), alarmed.pending_change), (1, None));
    apply_all(&mut state, [edit_members("acme/a", &[], &[3], &[]), complete_change(1, 1)]);
    assert_eq!(group(&state, "acme/a").alarms[0].ended_ms, 1_234);
}

#[test]
fn replacement_waits_for_pending_membership_change() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [edit_members("acme/a", &voters(&[4]), &[], &[]), report_broken(3, 3, true)]);
    let current = group(&state, "acme/a");
    assert_eq!(current.alarms.len(), 1, "the alarm is raised");
    assert_eq!(desired(&state).len(), 4);
    apply_all(&mut state, [complete_change(1, 1), report_broken(3, 3, true)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(4, 4)]);
}

#[test]
fn pending_replica_replacement_survives_incremental_membership_edit_but_not_new_full_member_list() {
    let mut state = with_three_replicas();
    apply_all(
        &mut state,
        [report_broken(3, 3, true), edit_members("acme/a", &voters(&[4]), &[], &[]), complete_change(1, 2)],
    );
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(5, 3), voter(4, 4)]);
    let mut state = with_three_replicas();
    apply_all(
        &mut state,
        [report_broken(3, 3, true), set_members("acme/a", voters(&[1, 2, 4])), complete_change(1, 2)],
    );
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(4, 4)]);
}

#[test]
fn broken_replica_on_draining_node_is_removed_without_replacement() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [report_broken(3, 3, true), drain(3), complete_change(1, 1)]);
    let after = group(&state, "acme/a");
    assert_eq!((after.members, after.pending_change), (vec![voter(1, 1), voter(2, 2)], None));
}

#[test]
fn last_data_replica_is_never_removed() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1]), report_broken(1, 1, true)]);
    let alarmed = group(&state, "acme/a");
    assert_eq!((alarmed.alarms.len(), alarmed.pending_change), (1, None), "an operator must intervene");
}

#[test]
fn broken_joining_replica_is_substituted_immediately() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [set_members("acme/a", voters(&[1, 2, 4])), report_broken(4, 4, true)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(5, 4)]);
    assert_eq!(group(&state, "acme/a").alarms[0].ended_ms, 0);
    assert!(
        !group(&state, "acme/a").placed_members().any(|member| member.replica == ReplicaId(4)),
        "the broken replica is destroyed"
    );
    apply_all(&mut state, [report_broken(4, 4, true)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(5, 4)], "once");
    // A leader that has not seen the substitution reports the old change as complete.
    apply_all(&mut state, [complete_change(1, 1)]);
    assert_eq!(group(&state, "acme/a").members, [voter(1, 1), voter(2, 2), voter(3, 3)]);
    apply_all(&mut state, [complete_change(1, 2)]);
    let after = group(&state, "acme/a");
    assert_eq!((after.members, after.pending_change), (vec![voter(1, 1), voter(2, 2), voter(5, 4)], None));
    assert_eq!(after.alarms[0].ended_ms, 1_234);
}

#[test]
fn broken_replacement_is_replaced_again() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [report_broken(3, 3, true), complete_change(1, 1), report_broken(3, 4, true)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(5, 3)]);
    apply_all(&mut state, [complete_change(1, 3)]);
    assert!(group(&state, "acme/a").alarms.iter().all(|alarm| alarm.ended_ms == 1_234));
}

#[test]
fn membership_change_is_reverted_if_joining_replica_breaks_and_is_not_replaced() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [set_members("acme/a", voters(&[1, 2, 4])), report_broken(4, 4, false)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(3, 3)]);
    let reverted = group(&state, "acme/a");
    assert!(
        reverted.placed_members().any(|member| *member == voter(4, 4)),
        "Raft may already count it as a member"
    );
    apply_all(&mut state, [complete_change(1, 2)]);
    assert_eq!((desired(&state).len(), group(&state, "acme/a").alarms[0].ended_ms), (3, 1_234));
}

#[test]
fn revert_does_not_restore_a_broken_member() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [report_broken(3, 3, true), edit_members("acme/a", &voters(&[4]), &[], &[])]);
    apply_all(&mut state, [report_broken(4, 4, false)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2)]);
    apply_all(&mut state, [complete_change(1, 3)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(5, 3)]);
}

#[test]
fn change_that_needs_broken_member_for_quorum_is_reverted() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [set_members("acme/a", voters(&[1, 3])), report_broken(3, 3, true)]);
    assert_eq!(
        desired(&state),
        [voter(1, 1), voter(2, 2)],
        "the healthy members remain until the replacement is added"
    );
    apply_all(&mut state, [complete_change(1, 1)]);
    assert_eq!(group(&state, "acme/a").members.len(), 3, "the reverted change can no longer complete");
    apply_all(&mut state, [complete_change(1, 2)]);
    assert_eq!(desired(&state), [voter(1, 1), voter(2, 2), voter(4, 3)]);
}

#[test]
fn broken_replicas_do_not_count_towards_quorum() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [report_broken(3, 3, false), report_broken(2, 2, true)]);
    let alarmed = group(&state, "acme/a");
    assert_eq!(
        (alarmed.alarms.len(), alarmed.pending_change),
        (2, None),
        "only one of three voters is healthy"
    );
}

#[test]
fn alarm_history_is_bounded() {
    let mut state = with_three_replicas();
    let mut number = 0;
    for replica in [3].into_iter().chain(4..4 + 2 * GROUP_ALARMS_MAX as u64) {
        apply_all(
            &mut state,
            [report_broken(3, replica, true), complete_change(1, number + 1), complete_change(1, number + 2)],
        );
        number += 2;
    }
    let alarms = group(&state, "acme/a").alarms;
    assert_eq!(alarms.len(), GROUP_ALARMS_MAX);
    assert!(alarms.iter().all(|alarm| alarm.ended_ms > 0));
}
