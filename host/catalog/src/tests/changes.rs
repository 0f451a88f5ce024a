//! Tests of the basic changes to nodes, plugins and groups, and of the audit log.

use super::fixtures::{
    ENGINE, apply_all, create_group, delete_group, drain, group, node_ids, publish, register, register_as,
    remove_plugin, sample_catalog, set_checkpoints, to_publish, try_apply,
};
use crate::{
    CatalogCommand, CatalogError, CatalogReply, CatalogState, Change, NewGroup, NodeStatus, Requester,
    limits::{
        ACTOR_BYTES_MAX, ADDRESS_BYTES_MAX, AUDIT_RECORDS_MAX, AUDIT_RETENTION_MS, FINGERPRINT_BYTES_MAX,
        GROUP_REPLICAS_MAX, NODES_MAX, PLUGINS_MAX, TOMBSTONES_MAX,
    },
};
use quorate_replica::ports::GroupLimits;
use quorate_types::{
    CheckpointMode, DirectoryId, GroupId, GroupPlacement, MachineKind, NodeId, PluginDigest, Position,
};

/// Applies a change, asserts that it is refused without modifying the state, and returns the error.
#[track_caller]
pub(super) fn expect_refused(state: &mut CatalogState, invalid: Change) -> CatalogError {
    let before = state.clone();
    let error = try_apply(state, invalid).expect_err("the change must be refused");
    assert_eq!(*state, before, "a refused change modified the state");
    error
}

#[test]
fn registering_adds_or_updates_a_node() {
    let mut state = CatalogState::default();
    apply_all(&mut state, [register(1), register(2)]);
    apply_all(&mut state, [register_as(1, "moved:1", "engine 49")]);
    let node = state.node(NodeId(1)).expect("registered");
    assert_eq!((node.address.as_str(), node.engine_fingerprint.as_str()), ("moved:1", "engine 49"));
    assert_eq!(node.status, NodeStatus::Active);
    assert_eq!(state.nodes().map(|node| node.id).collect::<Vec<_>>(), node_ids(&[1, 2]));
}

#[test]
fn repeated_registration_is_idempotent_and_keeps_status() {
    let mut state = sample_catalog();
    apply_all(&mut state, [drain(2)]);
    let before = state.clone();
    apply_all(&mut state, [register(2)]);
    assert_eq!(state, before, "a node restart must not add an audit record");
    apply_all(&mut state, [register_as(2, "moved:2", ENGINE)]);
    assert_eq!(state.node(NodeId(2)).expect("registered").status, NodeStatus::Draining);
}

#[test]
fn duplicate_node_address_is_refused() {
    let mut state = sample_catalog();
    let error = expect_refused(&mut state, register_as(5, "10.0.0.2:7600", ENGINE));
    assert_eq!(error, CatalogError::AddressTaken { address: "10.0.0.2:7600".into(), node: NodeId(2) });
    expect_refused(&mut state, register_as(1, "10.0.0.2:7600", ENGINE));
}

#[test]
fn node_with_different_data_directory_is_refused() {
    let mut state = CatalogState::default();
    try_apply(&mut state, register(1)).expect("a new node");
    let Change::RegisterNode { node, address, engine_fingerprint, .. } = register(1) else {
        panic!("expected RegisterNode");
    };
    let wiped = Change::RegisterNode { node, address, engine_fingerprint, directory: DirectoryId(7) };
    assert_eq!(expect_refused(&mut state, wiped), CatalogError::DirectoryMismatch { node: NodeId(1) });
    try_apply(&mut state, register_as(1, "10.0.0.9:7600", ENGINE))
        .expect("a node may move together with its data directory");
}

#[test]
fn invalid_node_registration_is_refused() {
    let mut state = sample_catalog();
    let long_address = "a".repeat(ADDRESS_BYTES_MAX + 1);
    let long_engine = "e".repeat(FINGERPRINT_BYTES_MAX + 1);
    for change in [
        register_as(0, "zero:1", ENGINE),
        register_as(5, "", ENGINE),
        register_as(5, "line\nbreak", ENGINE),
        register_as(5, &long_address, ENGINE),
        register_as(5, "five:1", &long_engine),
        register_as(5, "five:1", ""),
    ] {
        let error = expect_refused(&mut state, change);
        assert!(matches!(error, CatalogError::Malformed { .. }), "{error}");
    }
    assert_eq!(expect_refused(&mut state, drain(5)), CatalogError::NodeUnknown { node: NodeId(5) });
}

#[test]
fn published_plugin_keeps_its_metadata() {
    let mut state = sample_catalog();
    let plugin = state.plugin(&"acme/kv@1".parse().expect("a reference")).expect("published");
    assert_eq!((plugin.digest, plugin.bytes), (PluginDigest::of(b"kv 1"), 4));
    assert_eq!((plugin.kind, plugin.has_lifecycle, plugin.has_timers), (MachineKind::Store, true, true));
    assert_eq!((plugin.stored_on.clone(), plugin.published_ms), (node_ids(&[1, 2]), 1_234));
    assert_eq!(state.plugin_with_digest(PluginDigest::of(b"kv 1")), Some(plugin));
    assert_eq!(state.plugin_with_digest(PluginDigest::of(b"kv 2")), None);
    apply_all(&mut state, [publish("acme/kv@2", b"kv 2"), publish("other/kv@1", b"kv 1")]);
    assert_eq!(state.plugins().count(), 3);
}

#[test]
fn republishing_the_same_digest_is_idempotent() {
    let mut state = sample_catalog();
    let before = state.clone();
    let again = try_apply(&mut state, publish("acme/kv@1", b"kv 1")).expect("the digest is the same");
    let published = before.plugins().next().expect("one plugin").clone();
    assert_eq!((again, state), (CatalogReply::Plugin(published), before));
}

#[test]
fn published_version_is_immutable() {
    let mut state = sample_catalog();
    let reference = "acme/kv@1".parse().expect("a reference");
    let error = expect_refused(&mut state, publish("acme/kv@1", b"other bytes"));
    assert_eq!(error, CatalogError::VersionTaken { reference, digest: PluginDigest::of(b"kv 1") });
}

#[test]
fn plugin_stored_on_unknown_node_is_refused() {
    let mut state = sample_catalog();
    let plugin = crate::PluginToPublish { stored_on: node_ids(&[1, 9]), ..to_publish("acme/kv@2", b"kv 2") };
    let error = expect_refused(&mut state, Change::PublishPlugin(plugin));
    assert_eq!(error, CatalogError::NodeUnknown { node: NodeId(9) });
}

#[test]
fn only_unused_plugin_can_be_removed() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1])]);
    let in_use = CatalogError::PluginInUse {
        reference: "acme/kv@1".parse().expect("a reference"),
        group: "acme/a".parse().expect("a name"),
    };
    assert_eq!(expect_refused(&mut state, remove_plugin("acme/kv@1")), in_use);
    apply_all(&mut state, [delete_group("acme/a"), remove_plugin("acme/kv@1")]);
    assert_eq!(state.plugins().count(), 0);
    let error = expect_refused(&mut state, remove_plugin("acme/kv@1"));
    assert!(matches!(error, CatalogError::PluginUnknown { .. }), "{error}");
    // A removed version can be published again, even with different content.
    apply_all(&mut state, [publish("acme/kv@1", b"other bytes")]);
}

#[test]
fn ids_are_sequential_and_never_reused() {
    let mut state = sample_catalog();
    apply_all(
        &mut state,
        [create_group("acme/a", "acme/kv@1", &[3, 1, 2]), create_group("acme/b", "acme/kv@1", &[4])],
    );
    let (a, b) = (group(&state, "acme/a"), group(&state, "acme/b"));
    assert_eq!((a.id, b.id), (GroupId(1), GroupId(2)));
    let members = |group: &crate::Group| -> Vec<(u64, u64)> {
        group.members.iter().map(|member| (member.replica.0, member.node.0)).collect()
    };
    assert_eq!((members(&a), members(&b)), (vec![(1, 3), (2, 1), (3, 2)], vec![(4, 4)]));
    apply_all(&mut state, [delete_group("acme/b"), create_group("acme/b", "acme/kv@1", &[4])]);
    let again = group(&state, "acme/b");
    assert_eq!((again.id, members(&again)), (GroupId(3), vec![(5, 4)]));
    // A refused creation consumes no ID.
    expect_refused(&mut state, create_group("acme/c", "acme/kv@1", &[1, 9]));
    apply_all(&mut state, [create_group("acme/c", "acme/kv@1", &[1])]);
    assert_eq!((group(&state, "acme/c").id, members(&group(&state, "acme/c"))), (GroupId(4), vec![(6, 1)]));
}

#[test]
fn created_group_has_the_requested_settings() {
    let mut state = sample_catalog();
    let limits = GroupLimits { fuel_per_command: 77_777, ..GroupLimits::default() };
    let create = Change::CreateGroup(NewGroup {
        execution: quorate_types::ExecutionVersion::V1,
        name: "acme/a".parse().expect("a name"),
        plugin: "acme/kv@1".parse().expect("a reference"),
        nodes: node_ids(&[2, 3]),
        witnesses: Vec::new(),
        limits: limits.clone(),
        freeze_after_traps: 0,
        checkpoints: CheckpointMode::Background,
        placement: GroupPlacement::default(),
    });
    let reply = try_apply(&mut state, create).expect("a valid change");
    let group = group(&state, "acme/a");
    assert_eq!(reply, CatalogReply::Group(group.clone()));
    assert_eq!((&group.limits, group.created_ms), (&limits, 1_234));
    assert_eq!(group.checkpoints, CheckpointMode::Background);
    assert_eq!((group.kind, group.digest), (MachineKind::Store, PluginDigest::of(b"kv 1")));
    assert_eq!(group.engine_fingerprint, ENGINE);
    assert_eq!(group.replica_on(NodeId(3)), Some(2.into()));
    assert_eq!(group.replica_on(NodeId(1)), None);
    assert_eq!(state.group(group.id), Some(&group));
    let by_node = state.replicas_by_node();
    assert_eq!(by_node.into_values().collect::<Vec<_>>(), [0, 1, 1, 0]);
}

#[test]
fn group_with_unknown_plugin_or_node_or_taken_name_is_refused() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1])]);
    let taken = CatalogError::NameTaken { name: "acme/a".parse().expect("a name"), id: GroupId(1) };
    assert_eq!(expect_refused(&mut state, create_group("acme/a", "acme/kv@1", &[1])), taken);
    let error = expect_refused(&mut state, create_group("acme/b", "acme/kv@2", &[1]));
    assert_eq!(error, CatalogError::PluginUnknown { reference: "acme/kv@2".parse().expect("a reference") });
    let error = expect_refused(&mut state, create_group("acme/b", "acme/kv@1", &[1, 5]));
    assert_eq!(error, CatalogError::NodeUnknown { node: NodeId(5) });
    let error = expect_refused(&mut state, create_group("quorate/catalog", "acme/kv@1", &[1]));
    assert!(matches!(error, CatalogError::NameTaken { id: GroupId::CATALOG, .. }), "{error}");
}

#[test]
fn invalid_node_sets_are_refused() {
    let mut state = sample_catalog();
    apply_all(&mut state, [register_as(5, "five:1", "another engine"), drain(4)]);
    let too_many: Vec<u64> = (1..=u64::try_from(GROUP_REPLICAS_MAX).expect("small") + 1).collect();
    for (nodes, expected_text) in [
        (&[][..], "at least one"),
        (&[1, 2, 1], "twice"),
        (&[1, 5], "different engines"),
        (&too_many, "at most"),
    ] {
        let error = expect_refused(&mut state, create_group("acme/a", "acme/kv@1", nodes));
        assert!(
            matches!(&error, CatalogError::InvalidMembership { cause } if cause.contains(expected_text)),
            "{error}"
        );
    }
    let error = expect_refused(&mut state, create_group("acme/a", "acme/kv@1", &[1, 4]));
    assert_eq!(error, CatalogError::NodeDraining { node: NodeId(4) });
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[5])]);
    assert_eq!(group(&state, "acme/a").engine_fingerprint, "another engine");
}

#[test]
fn out_of_range_limit_error_names_the_limit() {
    let mut state = sample_catalog();
    let change = Change::CreateGroup(NewGroup {
        execution: quorate_types::ExecutionVersion::V1,
        name: "acme/a".parse().expect("a name"),
        plugin: "acme/kv@1".parse().expect("a reference"),
        nodes: node_ids(&[1]),
        witnesses: Vec::new(),
        limits: GroupLimits { memory_bytes_max: u64::MAX, ..GroupLimits::default() },
        freeze_after_traps: 0,
        checkpoints: CheckpointMode::Inline,
        placement: GroupPlacement::default(),
    });
    let error = expect_refused(&mut state, change);
    assert!(
        matches!(&error, CatalogError::LimitOutOfRange { name, .. } if name == "memory_bytes_max"),
        "{error}"
    );
}

#[test]
fn deleted_group_leaves_tombstone_and_frees_its_name() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1])]);
    let reply = try_apply(&mut state, delete_group("acme/a")).expect("the group exists");
    let tombstone = state.tombstones().next().expect("one tombstone").clone();
    assert_eq!((tombstone.id, tombstone.deleted_ms), (GroupId(1), 1_234));
    assert_eq!(reply, CatalogReply::GroupDeleted(tombstone));
    assert_eq!((state.groups().count(), state.was_deleted(GroupId(1))), (0, true));
    let error = expect_refused(&mut state, delete_group("acme/a"));
    assert_eq!(error, CatalogError::GroupUnknown { name: "acme/a".parse().expect("a name") });
}

#[test]
fn unassigned_group_id_and_catalog_group_do_not_count_as_deleted() {
    let state = sample_catalog();
    assert!(!state.was_deleted(GroupId(1)), "the ID is not assigned yet");
    assert!(!state.was_deleted(GroupId::CATALOG));
}

#[test]
fn audit_record_contains_actor_and_change_description_and_log_position() {
    let mut state = CatalogState::default();
    apply_all(&mut state, [register(1), register(2), publish("acme/kv@1", b"kv 1")]);
    expect_refused(&mut state, publish("acme/kv@1", b"other bytes"));
    apply_all(
        &mut state,
        [create_group("acme/a", "acme/kv@1", &[1]), drain(1), drain(1), delete_group("acme/a")],
    );
    let changes: Vec<&str> = state.audit().map(|record| record.description.as_str()).collect();
    assert_eq!(changes.len(), 6, "{changes:?}");
    assert!(changes[2].contains("acme/kv@1") && changes[3].contains("acme/a"), "{changes:?}");
    let record = state.audit().next_back().expect("six records");
    assert_eq!(
        (record.actor.as_str(), record.position),
        ("ada", Position { index: 9, ordinal: 1, time_ms: 1_234 })
    );
}

#[test]
fn checkpoint_mode_can_be_changed() {
    let mut state = sample_catalog();
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1])]);
    let mode = |state: &CatalogState| state.groups().next().expect("one group").checkpoints;
    assert_eq!(mode(&state), CheckpointMode::Background);
    apply_all(&mut state, [set_checkpoints("acme/a", CheckpointMode::Inline)]);
    assert_eq!(mode(&state), CheckpointMode::Inline);
    let last = state.audit().next_back().expect("a record").description.clone();
    assert!(last.contains("acme/a") && last.contains("inline"), "{last}");
    let record_count = state.audit().count();
    apply_all(&mut state, [set_checkpoints("acme/a", CheckpointMode::Inline)]);
    assert_eq!(state.audit().count(), record_count, "a repeated change adds no audit record");
    expect_refused(&mut state, set_checkpoints("acme/b", CheckpointMode::Background));
}

#[test]
fn empty_or_overlong_actor_is_refused() {
    let mut state = sample_catalog();
    let before = state.clone();
    for actor in [String::new(), "a".repeat(ACTOR_BYTES_MAX + 1)] {
        let command = CatalogCommand { actor, change: drain(1), requester: None };
        assert!(state.apply(Position::default(), &command).is_err());
    }
    assert_eq!(state, before);
}

#[test]
fn node_and_plugin_counts_are_limited() {
    let mut state = CatalogState::default();
    let nodes = u64::try_from(NODES_MAX).expect("small");
    apply_all(&mut state, (1..=nodes).map(|node| register_as(node, &format!("node-{node}:1"), ENGINE)));
    let error = expect_refused(&mut state, register_as(nodes + 1, "one-more:1", ENGINE));
    assert_eq!(error, CatalogError::CapacityExceeded { resource: "nodes".into(), max: nodes });
    apply_all(&mut state, [register_as(nodes, "moved:1", ENGINE)]);

    let mut state = sample_catalog();
    apply_all(&mut state, (2..=PLUGINS_MAX).map(|version| publish(&format!("acme/kv@{version}"), b"kv")));
    let error = expect_refused(&mut state, publish("acme/kv@more", b"kv"));
    assert!(
        matches!(&error, CatalogError::CapacityExceeded { resource, .. } if resource == "plugins"),
        "{error}"
    );
    apply_all(&mut state, [publish("acme/kv@1", b"kv 1")]);
}

#[test]
fn history_is_bounded_and_system_records_do_not_evict_user_records() {
    let mut state = sample_catalog();
    let drain_for_ada = |state: &mut CatalogState, node, time_ms| {
        let requester = Some(Requester { token: None, operator: None, address: "10.0.0.9:1".into() });
        let command = CatalogCommand { actor: "ada".into(), change: drain(node), requester };
        state.apply(Position { index: 10, ordinal: 0, time_ms }, &command).expect("a valid change");
    };
    drain_for_ada(&mut state, 3, 1_234);
    assert!(!state.audit_has_gap_after((1, 0)));
    for _ in 0..TOMBSTONES_MAX.max(AUDIT_RECORDS_MAX) + 1 {
        apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1]), delete_group("acme/a")]);
    }
    assert_eq!((state.tombstones().count(), state.audit().count()), (TOMBSTONES_MAX, AUDIT_RECORDS_MAX + 1));
    assert_eq!(state.tombstones().next().map(|tombstone| tombstone.id), Some(GroupId(2)));
    assert!(state.audit_has_gap_after((1, 0)) && !state.audit_has_gap_after((10, 0)));
    assert!(state.was_deleted(GroupId(1)), "the deletion is known without its tombstone");
    let user_records = |state: &CatalogState| -> Vec<String> {
        state.audit_after(Some((9, 1))).iter().map(|record| record.description.clone()).collect()
    };
    assert_eq!(user_records(&state), ["node 3 made draining"]);
    drain_for_ada(&mut state, 2, 1_234 + AUDIT_RETENTION_MS);
    assert_eq!(user_records(&state).len(), 2);
    drain_for_ada(&mut state, 4, 1_235 + AUDIT_RETENTION_MS);
    assert_eq!(user_records(&state), ["node 2 made draining", "node 4 made draining"]);
}

#[test]
fn clone_is_unaffected_by_later_changes() {
    let mut state = sample_catalog();
    let before = state.clone();
    apply_all(
        &mut state,
        [create_group("acme/a", "acme/kv@1", &[1]), drain(1), publish("acme/kv@2", b"kv 2")],
    );
    assert_eq!((before.groups().count(), before.plugins().count()), (0, 1));
    assert_eq!(before.node(NodeId(1)).expect("registered").status, NodeStatus::Active);
}
