//! Tests of membership changes and recoveries.

use super::fixtures::{
    apply_all, complete_change, create_group, drain, edit_members, group, learners, reconcile, register_as,
    report_recovery, sample_catalog, set_members, try_apply, voters,
};
use crate::{CatalogError, CatalogState, Instruction, MembersChange, NodeInventory};
use quorate_types::{GroupId, Member, MemberRole, NodeId, ReplicaId};

/// Returns a catalog of four nodes, with the group `acme/a` (ID 1) as replicas 1, 2, 3 on nodes 1, 2, 3.
fn with_three_replicas() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1, 2, 3])]);
    state
}

fn member(replica: u64, node: u64, role: MemberRole) -> Member {
    Member { replica: ReplicaId(replica), node: NodeId(node), role }
}

fn voter(replica: u64, node: u64) -> Member {
    member(replica, node, MemberRole::Voter)
}

fn pending_change(state: &CatalogState) -> MembersChange {
    group(state, "acme/a").pending_change.expect("a change is pending")
}

fn replica_id_on(state: &CatalogState, node: u64) -> Option<u64> {
    group(state, "acme/a").replica_on(NodeId(node)).map(|replica| replica.0)
}

#[test]
fn added_node_gets_new_replica_id_before_joining() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [edit_members("acme/a", &voters(&[4]), &[], &[])]);
    let before = group(&state, "acme/a");
    assert_eq!(before.members, [voter(1, 1), voter(2, 2), voter(3, 3)]);
    assert_eq!(pending_change(&state).desired, [voter(1, 1), voter(2, 2), voter(3, 3), voter(4, 4)]);
    assert_eq!(replica_id_on(&state, 4), Some(4));
    assert!(!before.is_initial_member(ReplicaId(4)) && before.is_initial_member(ReplicaId(3)));
    apply_all(&mut state, [complete_change(1, 1)]);
    let after = group(&state, "acme/a");
    assert_eq!((after.members.len(), after.pending_change), (4, None));
    assert_eq!(after.initial_members, before.initial_members, "the initial members never change");
}

#[test]
fn removed_replica_stays_until_change_completes() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [edit_members("acme/a", &[], &[3], &[])]);
    assert_eq!(pending_change(&state).desired, [voter(1, 1), voter(2, 2)]);
    assert_eq!(replica_id_on(&state, 3), Some(3));
    apply_all(&mut state, [complete_change(1, 1)]);
    assert_eq!(replica_id_on(&state, 3), None);
    // The node rejoins with a new replica ID, because its old data has been deleted.
    apply_all(&mut state, [edit_members("acme/a", &learners(&[3]), &[], &[])]);
    assert_eq!(replica_id_on(&state, 3), Some(4));
}

#[test]
fn readded_replica_keeps_its_id_if_not_yet_removed() {
    let mut state = with_three_replicas();
    apply_all(
        &mut state,
        [edit_members("acme/a", &[], &[3], &[]), edit_members("acme/a", &learners(&[3]), &[], &[])],
    );
    assert_eq!(pending_change(&state).desired[2], member(3, 3, MemberRole::Learner));
    // A replica that was still joining also keeps its ID when it is removed and added again.
    apply_all(
        &mut state,
        [edit_members("acme/a", &voters(&[4]), &[], &[]), edit_members("acme/a", &[], &[4], &[])],
    );
    assert_eq!(pending_change(&state).leaving, [voter(4, 4)]);
    assert_eq!(replica_id_on(&state, 4), Some(4), "the replica may have joined in the meantime");
    apply_all(&mut state, [edit_members("acme/a", &voters(&[4]), &[], &[])]);
    assert_eq!((replica_id_on(&state, 4), pending_change(&state).leaving.len()), (Some(4), 0));
}

#[test]
fn reverted_membership_change_stays_pending_until_leader_completes_the_revert() {
    let mut state = with_three_replicas();
    apply_all(
        &mut state,
        [edit_members("acme/a", &voters(&[4]), &[], &[]), edit_members("acme/a", &[], &[4], &[])],
    );
    let change = pending_change(&state);
    assert_eq!((change.number, &change.desired), (2, &group(&state, "acme/a").members));
    // A leader that has not seen the revert completes the old change.
    apply_all(&mut state, [complete_change(1, 1)]);
    assert_eq!(pending_change(&state), change);
    apply_all(&mut state, [complete_change(1, 2)]);
    assert_eq!((group(&state, "acme/a").pending_change, replica_id_on(&state, 4)), (None, None));
}

#[test]
fn requesting_current_or_already_pending_membership_is_a_no_op() {
    let mut state = with_three_replicas();
    apply_all(
        &mut state,
        [edit_members("acme/a", &voters(&[1]), &[], &[2]), set_members("acme/a", voters(&[3, 2, 1]))],
    );
    assert_eq!(group(&state, "acme/a").membership_changes, 0);
    apply_all(
        &mut state,
        [
            edit_members("acme/a", &learners(&[4]), &[], &[]),
            edit_members("acme/a", &learners(&[4]), &[], &[]),
        ],
    );
    assert_eq!(group(&state, "acme/a").membership_changes, 1);
    let audit = state.audit().count();
    apply_all(&mut state, [complete_change(1, 7)]);
    assert_eq!(state.audit().count(), audit, "a stale completion adds no audit record");
}

#[test]
fn one_change_can_promote_and_remove_several_members() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [edit_members("acme/a", &learners(&[4]), &[], &[]), complete_change(1, 1)]);
    apply_all(&mut state, [edit_members("acme/a", &[], &[1, 2], &[4])]);
    assert_eq!(pending_change(&state).desired, [voter(3, 3), voter(4, 4)]);
    apply_all(&mut state, [set_members("acme/a", voters(&[1, 2]))]);
    assert_eq!(pending_change(&state).desired, [voter(1, 1), voter(2, 2)]);
    let last = state.audit().next_back().expect("a record").description.clone();
    assert_eq!(last, "group acme/a is to have voters on 1, 2");
}

#[test]
fn invalid_memberships_are_refused() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [register_as(5, "10.0.0.5:7600", "another engine"), drain(4)]);
    let before = state.clone();
    let mut refused = |invalid| try_apply(&mut state, invalid).expect_err("the membership is invalid");
    let assert_invalid = |error: CatalogError, text: &str| {
        assert!(
            matches!(&error, CatalogError::InvalidMembership { cause } if cause.contains(text)),
            "{error}"
        );
    };
    assert_invalid(refused(edit_members("acme/a", &[], &[1, 2, 3], &[])), "at least one voter");
    assert_invalid(refused(set_members("acme/a", learners(&[1]))), "at least one voter");
    assert_invalid(refused(set_members("acme/a", voters(&[1, 1]))), "named twice");
    assert_invalid(refused(edit_members("acme/a", &voters(&[1]), &[1], &[])), "named twice");
    assert_invalid(refused(edit_members("acme/a", &learners(&[1]), &[], &[])), "a voter already");
    assert_invalid(refused(edit_members("acme/a", &voters(&[5]), &[], &[])), "another engine");
    let (name, node) = ("acme/a".parse().expect("a name"), NodeId(4));
    assert_eq!(refused(edit_members("acme/a", &voters(&[4]), &[], &[])), CatalogError::NodeDraining { node });
    assert_eq!(
        refused(edit_members("acme/a", &voters(&[9]), &[], &[])),
        CatalogError::NodeUnknown { node: NodeId(9) }
    );
    assert_eq!(
        refused(edit_members("acme/a", &[], &[4], &[])),
        CatalogError::MemberUnknown { group: name, node }
    );
    let name = "acme/b".parse().expect("a name");
    assert_eq!(refused(edit_members("acme/b", &[], &[1], &[])), CatalogError::GroupUnknown { name });
    assert_eq!(refused(complete_change(9, 1)), CatalogError::GroupIdUnknown { id: GroupId(9) });
    assert_eq!(state, before);
}

#[test]
fn draining_node_keeps_its_replicas() {
    let mut state = with_three_replicas();
    apply_all(
        &mut state,
        [drain(3), edit_members("acme/a", &voters(&[4]), &[], &[]), edit_members("acme/a", &[], &[4], &[])],
    );
    assert_eq!(replica_id_on(&state, 3), Some(3));
}

#[test]
fn reconcile_creates_joining_replica_and_removes_leaving_one_only_after_change_completes() {
    let mut state = with_three_replicas();
    let inventory = |replicas: &[(u64, u64)]| NodeInventory {
        engine_fingerprint: super::fixtures::ENGINE.into(),
        replicas: replicas.iter().map(|(group, replica)| (GroupId(*group), ReplicaId(*replica))).collect(),
        plugins: [group(&with_three_replicas(), "acme/a").digest].into(),
    };
    apply_all(&mut state, [edit_members("acme/a", &voters(&[4]), &[1], &[])]);
    let create = Instruction::Create { group: group(&state, "acme/a"), replica: ReplicaId(4) };
    assert_eq!(reconcile(&state, NodeId(4), &inventory(&[])), [create]);
    assert_eq!(reconcile(&state, NodeId(1), &inventory(&[(1, 1)])), [], "the leaving replica still votes");
    assert_eq!(state.replicas_by_node()[&NodeId(4)], 1);
    apply_all(&mut state, [complete_change(1, 1)]);
    let remove = Instruction::Remove { group: GroupId(1), replica: ReplicaId(1) };
    assert_eq!(reconcile(&state, NodeId(1), &inventory(&[(1, 1)])), [remove]);
}

#[test]
fn recovery_keeps_only_survivors_and_drops_pending_change() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [edit_members("acme/a", &voters(&[4]), &[1], &[])]);
    apply_all(&mut state, [report_recovery(1, 1, &[voter(3, 3)])]);
    let after = group(&state, "acme/a");
    assert_eq!((&after.members[..], &after.pending_change, after.epoch), (&[voter(3, 3)][..], &None, 1));
    assert!(
        [1, 2, 4].iter().all(|node| replica_id_on(&state, *node).is_none()),
        "lost replicas are destroyed when their nodes return"
    );
    let record = state.audit().next_back().expect("an audit record").description.clone();
    assert!(record.contains("lost are its replicas on 1, 2, 4"), "{record}");
    apply_all(&mut state, [complete_change(1, 1), report_recovery(1, 1, &[voter(2, 2)])]);
    assert_eq!(group(&state, "acme/a"), after, "stale and duplicate reports are ignored");
    // A returning node gets a new replica ID.
    apply_all(&mut state, [edit_members("acme/a", &voters(&[2]), &[], &[])]);
    assert_eq!(replica_id_on(&state, 2), Some(5));
    let non_member = try_apply(&mut state, report_recovery(1, 2, &[voter(9, 1)]));
    assert!(matches!(non_member, Err(CatalogError::Malformed { .. })), "{non_member:?}");
}

#[test]
fn recovered_catalog_skips_group_and_replica_ids_that_lost_entries_may_have_assigned() {
    let mut state = with_three_replicas();
    apply_all(&mut state, [report_recovery(0, 1, &[voter(1, 1)])]);
    apply_all(&mut state, [report_recovery(0, 1, &[voter(1, 1)]), create_group("acme/b", "acme/kv@1", &[1])]);
    let created = group(&state, "acme/b");
    assert!(created.id.0 > 1_000_000 && created.members[0].replica.0 > 1_000_000, "{created:?}");
    assert_eq!(state.epoch(), 1);
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}
