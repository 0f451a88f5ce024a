//! Tests of how the catalog accepts or rejects the placement driver's decisions.

use super::{TestCatalog, move_replica, pause, pin, request_drain, settings, transfer};
use crate::{
    CatalogError, Change, DrivenMove, LifecycleChange, PlacementChange,
    tests::fixtures::{
        complete_change, delete_group, drain, edit_members, node_ids, remove_node, report_broken,
        report_recovery, voters, witnesses,
    },
};
use quorate_types::{
    MemberRole, NodeId,
    PlacementAction::{CancelMove, SetCatalogVoters},
    PlacementMode,
    PlacementRule::{BalanceLeaders, CatalogVoters, Drain, Repair, Spread},
    PlacementSettingsEdit,
};

#[test]
fn automatic_replica_move_is_recorded_until_complete_and_does_not_pin_group_to_nodes() {
    let mut catalog = TestCatalog::in_act_mode();
    assert!(catalog.accepts(1, Spread, move_replica(3, 4)));
    assert_eq!(catalog.desired_nodes(1), [1, 2, 4]);
    assert_eq!(
        catalog.group(1).driven_move(),
        Some(DrivenMove { from: NodeId(3), to: NodeId(4), rule: Spread })
    );
    assert!(!catalog.accepts(1, Repair, move_replica(2, 5)), "one move per group");
    assert!(matches!(catalog.apply(remove_node(4)), Err(CatalogError::NodeInUse { .. })));
    catalog.position.time_ms = 20_000;
    catalog.apply_ok(complete_change(1, 1));
    let group = catalog.group(1);
    assert_eq!((group.driven_move(), group.moved_ms, group.placement.is_pinned), (None, 20_000, false));
}

#[test]
fn outdated_and_impossible_decisions_do_not_affect_the_rest_of_a_batch() {
    let mut catalog = TestCatalog::in_act_mode();
    let decisions = vec![
        catalog.plan(1, Repair, move_replica(3, 4)),
        catalog.plan(2, Repair, move_replica(3, 4)),
        catalog.plan(3, Spread, move_replica(3, 4)),
        catalog.plan(4, Spread, move_replica(3, 5)),
        catalog.plan(4, Spread, move_replica(3, 6)),
        catalog.plan(4, Spread, move_replica(3, 2)),
        catalog.plan(4, Spread, move_replica(5, 4)),
        catalog.plan(4, BalanceLeaders, transfer(1, 4)),
        catalog.plan(4, Spread, CancelMove),
        catalog.plan(4, Spread, move_replica(3, 4)),
    ];
    for change in [
        edit_members("acme/1", &[], &[1], &[]),
        delete_group("acme/2"),
        pin("acme/3", true),
        drain(5),
        remove_node(6),
    ] {
        catalog.apply_ok(change);
    }
    assert_eq!(catalog.decide(decisions).iter().position(|is_accepted| *is_accepted), Some(9));
    assert_eq!(catalog.state.placement_history().count(), 1);
}

#[test]
fn concurrent_replica_moves_are_limited_and_canceling_one_allows_another() {
    let mut catalog = TestCatalog::in_act_mode();
    catalog.apply_ok(settings(PlacementSettingsEdit {
        moves_max: Some(2),
        moves_per_node_max: Some(1),
        ..Default::default()
    }));
    let moves =
        [(1, 4), (2, 4), (2, 5), (3, 6)].map(|(group, to)| catalog.plan(group, Spread, move_replica(3, to)));
    assert_eq!(catalog.decide(moves.into()), [true, false, true, false]);

    let repair = catalog.plan(3, Repair, move_replica(3, 4));
    assert_eq!(
        catalog.decide(vec![repair.clone(), catalog.plan(1, Spread, CancelMove), repair]),
        [false, true, true]
    );
    catalog.apply_ok(complete_change(1, 1));
    assert_eq!(catalog.desired_nodes(1), [1, 2, 3], "the canceled move can no longer complete");
    assert!(
        catalog.group(1).replica_on(NodeId(4)).is_some(),
        "the target may have joined, and must be removed"
    );
}

#[test]
fn advisory_placement_mode_accepts_only_requested_node_drains_and_move_cancellations() {
    let mut catalog = TestCatalog::in_act_mode();
    assert!(catalog.accepts(4, Spread, move_replica(1, 6)));
    catalog.apply_ok(settings(PlacementSettingsEdit {
        mode: Some(PlacementMode::Advise),
        ..Default::default()
    }));
    assert!(
        !catalog.accepts(1, Repair, move_replica(3, 4))
            && !catalog.accepts(1, BalanceLeaders, transfer(1, 2))
    );
    assert!(catalog.accepts(4, Spread, CancelMove));
    assert!(!catalog.accepts(1, Drain, move_replica(3, 4)));

    catalog.apply_ok(request_drain(3, 1));
    assert!(catalog.accepts(1, Drain, move_replica(3, 4)) && !catalog.accepts(2, Drain, move_replica(3, 5)));
    catalog.apply_ok(request_drain(3, 4));
    assert!(catalog.accepts(2, Drain, move_replica(3, 5)) && catalog.accepts(2, Drain, CancelMove));
    catalog.apply_ok(drain(3));
    assert!(!catalog.accepts(3, Drain, move_replica(3, 5)), "a node that is only closed keeps its replicas");
}

#[test]
fn pause_blocks_all_decisions_until_expiry_or_resume() {
    let mut catalog = TestCatalog::in_act_mode();
    catalog.apply_ok(request_drain(3, 4));
    catalog.apply_ok(pause(500));
    catalog.position.time_ms += 499;
    assert!(
        !catalog.accepts(1, Repair, move_replica(2, 4)) && !catalog.accepts(1, Drain, move_replica(3, 4))
    );
    catalog.position.time_ms += 1;
    assert!(catalog.accepts(1, Drain, move_replica(3, 4)));
    catalog.apply_ok(pause(500));
    catalog.apply_ok(Change::Placement(PlacementChange::Resume));
    assert!(catalog.accepts(2, BalanceLeaders, transfer(1, 2)));
}

#[test]
fn repair_move_amends_pending_manual_membership_change_and_canceling_move_restores_the_original() {
    let mut catalog = TestCatalog::in_act_mode();
    catalog.apply_ok(edit_members("acme/1", &witnesses(&[4]), &[], &[]));
    let requested = catalog.group(1).desired_members().to_vec();
    assert!(catalog.accepts(1, Repair, move_replica(3, 5)));
    assert_eq!(catalog.desired_nodes(1), [1, 2, 4, 5]);
    assert!(catalog.accepts(1, Repair, CancelMove));
    assert_eq!(catalog.group(1).desired_members(), requested);
}

#[test]
fn repair_can_replace_each_joining_replica_of_manual_membership_change() {
    let mut catalog = TestCatalog::in_act_mode();
    catalog.apply_ok(super::register(7));
    catalog.apply_ok(edit_members("acme/1", &witnesses(&[4, 5]), &[], &[]));
    assert!(catalog.accepts(1, Repair, move_replica(4, 6)) && catalog.accepts(1, Repair, move_replica(5, 7)));
    assert_eq!(catalog.desired_nodes(1), [1, 2, 3, 6, 7]);
    assert_eq!(catalog.group(1).desired_members()[3].role, MemberRole::Witness);
}

#[test]
fn manually_placed_and_soft_deleted_groups_are_repaired_but_not_rebalanced() {
    let mut catalog = TestCatalog::in_act_mode();
    catalog.apply_ok(edit_members("acme/1", &voters(&[6]), &[1], &[]));
    catalog.apply_ok(complete_change(1, 1));
    catalog.apply_ok(Change::Lifecycle(LifecycleChange::SoftDelete("acme/2".parse().expect("a name"))));
    for group in [1, 2] {
        assert!(
            !catalog.accepts(group, Spread, move_replica(3, 4))
                && catalog.accepts(group, Repair, move_replica(3, 4))
        );
    }
    catalog.apply_ok(complete_change(1, 2));
    catalog.apply_ok(pin("acme/1", false));
    assert!(catalog.accepts(1, Spread, move_replica(4, 5)));
}

#[test]
fn replica_move_survives_replacement_of_its_new_replica_but_no_other_membership_change() {
    let mut catalog = TestCatalog::in_act_mode();
    assert!(catalog.accepts(1, Spread, move_replica(3, 4)));
    let target = catalog.group(1).replica_on(NodeId(4)).expect("the new replica").0;
    let before = catalog.state.clone();
    for (change, survives) in [
        (report_broken(4, target, true), true),
        (report_broken(4, target, false), false),
        (report_recovery(1, 1, &catalog.group(1).members[..1]), false),
        (edit_members("acme/1", &voters(&[5]), &[], &[]), false),
    ] {
        catalog.state = before.clone();
        catalog.apply_ok(change);
        assert_eq!(
            (catalog.group(1).membership_changes, catalog.group(1).driven_move().is_some()),
            (2, survives)
        );
    }
}

#[test]
fn replacing_broken_replica_during_drain_keeps_replica_count_and_automatic_placement() {
    let mut catalog = TestCatalog::in_act_mode();
    for change in
        [request_drain(3, 1), report_broken(3, 3, true), complete_change(1, 1), complete_change(1, 2)]
    {
        catalog.apply_ok(change);
    }
    assert!(catalog.accepts(1, Drain, move_replica(3, 4)));
    assert_eq!((catalog.desired_nodes(1), catalog.group(1).placement.is_pinned), (vec![1, 2, 4], false));
}

#[test]
fn only_manual_change_of_catalog_voters_stops_their_automatic_growth() {
    let mut catalog = TestCatalog::in_act_mode();
    let five = || SetCatalogVoters(node_ids(&[1, 2, 3, 4, 5]));
    catalog.apply_ok(Change::Placement(PlacementChange::GrowCatalogVoters {
        voters: node_ids(&[1, 2, 3]),
        changes: 0,
    }));
    assert!(catalog.accepts(0, CatalogVoters, five()));
    catalog.apply_ok(Change::ChangeCatalogVoters { voters: node_ids(&[1, 2, 3]), changes: 2 });
    assert!(!catalog.accepts(0, CatalogVoters, five()));
    assert!(catalog.accepts(0, Repair, SetCatalogVoters(node_ids(&[1, 2, 6]))));
    assert!(!catalog.accepts(0, Drain, SetCatalogVoters(node_ids(&[1, 2, 4]))));
    catalog.apply_ok(request_drain(6, 1));
    assert!(catalog.accepts(0, Drain, SetCatalogVoters(node_ids(&[1, 2, 4]))));
    catalog.apply_ok(pin("quorate/catalog", false));
    assert!(catalog.accepts(0, CatalogVoters, five()));
}

#[test]
fn catalog_group_regains_voters_after_recovery_but_not_on_lost_nodes() {
    let mut catalog = TestCatalog::in_act_mode();
    let outdated = catalog.plan(0, CatalogVoters, SetCatalogVoters(node_ids(&[1, 7, 8])));
    for change in
        [report_recovery(0, 1, &catalog.group(1).members[..1]), super::register(7), super::register(8)]
    {
        catalog.apply_ok(change);
    }
    assert_eq!(catalog.decide(vec![outdated]), [false]);
    assert!(!catalog.accepts(0, CatalogVoters, SetCatalogVoters(node_ids(&[1, 2, 7]))));
    assert!(catalog.accepts(0, CatalogVoters, SetCatalogVoters(node_ids(&[1, 7, 8]))));
}
