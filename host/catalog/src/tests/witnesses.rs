//! Tests of groups with witnesses.

use super::changes::expect_refused;
use super::fixtures::{
    apply_all, complete_change, create_group, drain, edit_members, group, learners, node_ids, reconcile,
    register_as, sample_catalog, set_members, try_apply, voters, witnesses,
};
use crate::{CatalogError, CatalogState, Change, Instruction, NewGroup, NodeInventory};
use quorate_replica::ports::GroupLimits;
use quorate_types::{GroupId, GroupPlacement, MemberRole, NodeId, ReplicaId};

fn create_with(data: &[u64], witnesses: &[u64]) -> Change {
    Change::CreateGroup(NewGroup {
        execution: quorate_types::ExecutionVersion::V1,
        name: "acme/a".parse().expect("a name"),
        plugin: "acme/kv@1".parse().expect("a reference"),
        nodes: node_ids(data),
        witnesses: node_ids(witnesses),
        limits: GroupLimits::default(),
        freeze_after_traps: 0,
        checkpoints: quorate_types::CheckpointMode::Inline,
        placement: GroupPlacement::default(),
    })
}

/// Returns a catalog of four nodes, where the group `acme/a` has data on nodes 1 and 2, and a witness on node
/// 3.
fn with_witness() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_with(&[1, 2], &[3])]);
    state
}

#[track_caller]
fn assert_invalid_membership(state: &mut CatalogState, invalid: Change, expected_text: &str) {
    let error = expect_refused(state, invalid);
    assert!(
        matches!(&error, CatalogError::InvalidMembership { cause } if cause.contains(expected_text)),
        "{error}"
    );
}

#[test]
fn group_can_be_created_with_witnesses() {
    let state = with_witness();
    let group = group(&state, "acme/a");
    let roles: Vec<_> = group.members.iter().map(|member| (member.node.0, member.role)).collect();
    assert_eq!(roles, [(1, MemberRole::Voter), (2, MemberRole::Voter), (3, MemberRole::Witness)]);
    assert!(group.is_witness(ReplicaId(3)) && !group.is_witness(ReplicaId(2)));
    assert_eq!(group.initial_members, group.members);
}

#[test]
fn witnesses_must_be_fewer_than_data_voters() {
    let mut state = sample_catalog();
    assert_invalid_membership(&mut state, create_with(&[1], &[2]), "fewer witnesses");
    assert_invalid_membership(&mut state, create_with(&[1, 2], &[3, 4]), "fewer witnesses");
    assert_invalid_membership(&mut state, create_with(&[], &[3]), "holds data");
    assert_invalid_membership(&mut state, create_with(&[1, 2], &[2]), "twice");
    apply_all(&mut state, [drain(4)]);
    assert_eq!(
        expect_refused(&mut state, create_with(&[1, 2], &[4])),
        CatalogError::NodeDraining { node: NodeId(4) }
    );
    let mut state = with_witness();
    assert_invalid_membership(&mut state, edit_members("acme/a", &[], &[2], &[]), "fewer witnesses");
    assert_invalid_membership(
        &mut state,
        edit_members("acme/a", &witnesses(&[4]), &[], &[]),
        "fewer witnesses",
    );
}

#[test]
fn witness_cannot_be_converted_to_or_from_data_replica() {
    let mut state = with_witness();
    assert_invalid_membership(&mut state, edit_members("acme/a", &[], &[], &[3]), "holds a witness");
    assert_invalid_membership(
        &mut state,
        edit_members("acme/a", &learners(&[3]), &[], &[]),
        "holds a witness",
    );
    let mut all = voters(&[1, 2, 3]);
    assert_invalid_membership(&mut state, set_members("acme/a", all), "another kind");
    all = voters(&[1, 4]);
    all.extend(witnesses(&[2]));
    assert_invalid_membership(&mut state, set_members("acme/a", all), "another kind");
    // Once the removal has completed, the node can rejoin in any role, with a new replica ID.
    apply_all(&mut state, [edit_members("acme/a", &[], &[3], &[])]);
    assert_invalid_membership(&mut state, edit_members("acme/a", &voters(&[3]), &[], &[]), "another kind");
    apply_all(&mut state, [complete_change(1, 1), edit_members("acme/a", &voters(&[3]), &[], &[])]);
    assert_eq!(group(&state, "acme/a").replica_on(NodeId(3)), Some(ReplicaId(4)));
}

#[test]
fn witness_needs_no_plugin_or_matching_engine() {
    let mut state = sample_catalog();
    apply_all(&mut state, [register_as(5, "five:1", "another engine"), create_with(&[1, 2], &[5])]);
    let inventory = NodeInventory { engine_fingerprint: "another engine".into(), ..NodeInventory::default() };
    let instructions = reconcile(&state, NodeId(5), &inventory);
    assert!(
        matches!(&instructions[..], [Instruction::Create { group, replica: ReplicaId(3) }] if group.id == GroupId(1)),
        "{instructions:?}"
    );
    // A plugin's file may be fetched from any other node, including one that hosts only a witness.
    let inventory =
        NodeInventory { engine_fingerprint: super::fixtures::ENGINE.into(), ..NodeInventory::default() };
    apply_all(
        &mut state,
        [create_group("acme/b", "acme/kv@1", &[1, 2]), edit_members("acme/b", &voters(&[3]), &[], &[])],
    );
    for instruction in reconcile(&state, NodeId(3), &inventory) {
        if let Instruction::Fetch { from, .. } = instruction {
            assert_eq!(from, [1, 2, 4, 5].map(NodeId));
        }
    }
    assert!(try_apply(&mut state, edit_members("acme/b", &witnesses(&[5]), &[], &[])).is_ok());
}
