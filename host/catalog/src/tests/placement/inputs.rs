//! Tests of the placement driver's inputs: settings, labels, drains and group preferences.

use super::{TestCatalog, edit_placement, label, move_replica, pause, request_drain, settings, spread};
use crate::{
    CatalogError, Change, Drain, ImportSource, LifecycleChange, NewImport, PlacementChange,
    tests::fixtures::{ENGINE, complete_change, create_group, register_as},
};
use quorate_replica::ports::StateDigest;
use quorate_types::{
    GroupId, GroupPlacement, GroupPlacementEdit, Labels, Level, NodeId, PlacementRule, PlacementSettings,
    PlacementSettingsEdit,
};

fn configure(labels: &str) -> Change {
    Change::Placement(PlacementChange::ConfigureLabels {
        node: NodeId(1),
        labels: labels.parse().expect("labels"),
    })
}

#[test]
fn assigned_labels_and_a_drain_survive_a_restart() {
    let mut catalog = TestCatalog::in_act_mode();
    catalog.apply_ok(request_drain(1, 3));
    for (change, labels) in [
        (configure("zone=a,rack=1"), "rack=1,zone=a"),
        (label("zone=b,tier=fast", &[]), "rack=1,tier=fast,zone=b"),
        (register_as(1, "10.0.1.1:7600", ENGINE), "rack=1,tier=fast,zone=b"),
        (configure("zone=c"), "tier=fast,zone=b"),
        (label("", &["zone", "absent"]), "tier=fast,zone=c"),
    ] {
        catalog.apply_ok(change);
        let node = catalog.state.node(NodeId(1)).expect("registered");
        assert_eq!(
            (node.labels().to_string().as_str(), node.drain),
            (labels, Some(Drain { concurrent_moves_max: 3 }))
        );
    }
}

#[test]
fn placement_edits_change_only_given_fields_and_are_idempotent() {
    let mut catalog = TestCatalog::in_act_mode();
    let expected =
        PlacementSettings { dead_after_ms: 1_000, settle_ms: 0, ..catalog.state.placement_settings() };
    let lead = |lead| {
        edit_placement("acme/1", GroupPlacementEdit { leader_label: Some(lead), ..Default::default() })
    };
    for (change, text) in [
        (
            settings(PlacementSettingsEdit {
                dead_after_ms: Some(1_000),
                settle_ms: Some(0),
                ..Default::default()
            }),
            "placement settings changed: dead_after_ms 1000, settle_ms 0",
        ),
        (lead("zone=a".parse().ok()), "placement of group acme/1 changed: lead zone=a"),
        (spread("acme/1", &[]), "placement of group acme/1 changed: no spread"),
        (lead(None), "placement of group acme/1 changed: no leader preference"),
        (label("zone=a", &[]), "labels of node 1 set to [zone=a]"),
        (request_drain(1, 4), "drain of node 1 requested, 4 at once"),
    ] {
        catalog.apply_ok(change.clone());
        let once = catalog.state.clone();
        assert_eq!(once.audit().next_back().expect("a record").description, text);
        catalog.apply_ok(change);
        assert_eq!(catalog.state, once);
    }
    assert_eq!(catalog.state.placement_settings(), expected);
    assert_eq!(catalog.group(1).placement, GroupPlacement { spread: Some(Vec::new()), ..Default::default() });
}

#[test]
fn invalid_input_is_refused_with_its_cause() {
    let mut catalog = TestCatalog::in_act_mode();
    catalog.apply_ok(configure("zone=a"));
    (0..Labels::COUNT_MAX).for_each(|key| catalog.apply_ok(label(&format!("{key}=a"), &[])));
    let none = PlacementSettingsEdit::default();
    for (change, expected) in [
        (settings(PlacementSettingsEdit { dead_after_ms: Some(999), ..none }), "dead_after_ms is 999"),
        (settings(PlacementSettingsEdit { moves_max: Some(0), ..none }), "moves_max is 0"),
        (settings(PlacementSettingsEdit { disk_fill_percent: Some(90), ..none }), "disk_evict_percent (90)"),
        (pause(u64::MAX), "pause_ms is"),
        (request_drain(1, 0), "at_once is 0"),
        (spread("acme/1", &["zone", "rack", "zone"]), "zone twice"),
        (spread("acme/1", &["a", "b", "c", "d", "e"]), "5 label keys"),
        (spread("quorate/catalog", &["zone"]), "only be pinned"),
        (label("", &["zone"]), "configuration of node 1"),
        (label("1=b", &["1"]), "both set and removed"),
        (label("more=a", &[]), "17 labels"),
    ] {
        let result = catalog.apply(change);
        assert!(
            matches!(&result, Err(CatalogError::InvalidPlacement { cause }) if cause.contains(expected)),
            "{result:?}"
        );
    }
}

#[test]
fn imported_group_keeps_placement_preferences_and_allows_replica_repair_only_after_state_upload() {
    let mut catalog = TestCatalog::in_act_mode();
    let Change::CreateGroup(mut group) = create_group("acme/5", "acme/kv@1", &[1, 2, 3]) else {
        unreachable!()
    };
    group.placement.leader_label = "zone=a".parse().ok();
    let (placement, name) = (group.placement.clone(), group.name.detached(GroupId(5)));
    let source = ImportSource {
        cluster: "old".into(),
        group: GroupId(1),
        name: group.name.clone(),
        index: 1,
        term: 1,
        time_ms: 1,
        digest: StateDigest([0; 32]),
        previous_plugins: Vec::new(),
    };
    let import = NewImport { group, source, replace: false, paused: false };
    let begin = Change::Lifecycle(LifecycleChange::BeginImport(Box::new(import)));
    assert_eq!(begin.level(), Level::PLACEMENT);
    catalog.apply_ok(begin);
    assert!(!catalog.accepts(5, PlacementRule::Repair, move_replica(1, 4)));
    catalog.apply_ok(Change::Lifecycle(LifecycleChange::StateUploaded(name.clone())));
    assert!(catalog.accepts(5, PlacementRule::Repair, move_replica(3, 4)));
    catalog.apply_ok(complete_change(5, 2));
    catalog.apply_ok(Change::Lifecycle(LifecycleChange::FinishImport(name)));
    assert_eq!((catalog.desired_nodes(5), &catalog.group(5).placement), (vec![1, 2, 4], &placement));
}
