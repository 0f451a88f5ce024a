//! Tests of plugin upgrades and rollbacks.

use super::fixtures::{
    ENGINE, apply_all, cancel_upgrade, create_group, delete_group, group, publish, raise_level, reconcile,
    remove_plugin, report_activation, report_prepared, report_recovery, rollback, sample_catalog, to_publish,
    try_apply, upgrade,
};
use crate::{
    CatalogError, CatalogState, Change, Instruction, NodeInventory, Upgrade, limits, unused_plugins,
};
use quorate_types::{GroupId, MachineKind, NodeId, PluginDigest, ReplicaId};
use std::collections::BTreeSet;

/// Returns a catalog with three plugin versions, and the group `acme/a` (ID 1) running the first on nodes 1,
/// 2, 3.
fn three_versions() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(&mut state, [publish("acme/kv@2", b"kv 2"), publish("acme/kv@3", b"kv 3")]);
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1, 2, 3])]);
    state
}

fn last_upgrade(state: &CatalogState) -> Upgrade {
    group(state, "acme/a").upgrades.last().expect("an upgrade was requested").clone()
}

fn current_plugin(state: &CatalogState) -> (String, PluginDigest) {
    let group = group(state, "acme/a");
    (group.plugin.to_string(), group.digest)
}

#[track_caller]
fn expect_refused(state: &mut CatalogState, invalid: Change) -> CatalogError {
    let before = state.clone();
    let error = try_apply(state, invalid).expect_err("the change must be refused");
    assert_eq!(*state, before);
    error
}

#[test]
fn upgrade_takes_effect_in_catalog_when_group_reports_running_new_plugin() {
    let mut state = three_versions();
    apply_all(
        &mut state,
        [
            upgrade("acme/a", "acme/kv@2"),
            report_prepared(1, 1, 3),
            report_prepared(1, 1, 1),
            report_prepared(1, 1, 3),
        ],
    );
    let requested = last_upgrade(&state);
    assert_eq!((requested.number, requested.actor.as_str(), requested.requested_ms), (1, "ada", 1_234));
    assert_eq!(requested.prepared, [NodeId(1), NodeId(3)]);
    assert_eq!(group(&state, "acme/a").pending_upgrade(), Some(&requested));
    assert_eq!(current_plugin(&state), ("acme/kv@1".into(), PluginDigest::of(b"kv 1")), "still");

    apply_all(&mut state, [report_activation(1, 1, b"kv 2", None)]);
    assert_eq!(current_plugin(&state), ("acme/kv@2".into(), PluginDigest::of(b"kv 2")));
    let after = group(&state, "acme/a");
    assert_eq!((after.initial_plugin, after.pending_upgrade()), (PluginDigest::of(b"kv 1"), None));
    let outcome = last_upgrade(&state).outcome.expect("the upgrade has finished");
    assert_eq!((outcome.index, outcome.time_ms, outcome.failure), (Some(101), 5_000, None));
    let audit: Vec<_> = state.audit().rev().take(2).map(|record| record.description.clone()).collect();
    assert_eq!(
        audit,
        [
            "group acme/a runs acme/kv@2 from entry 101 on",
            "group acme/a is to run acme/kv@2 in place of acme/kv@1"
        ]
    );
    // The next leader reports the activation again.
    let before = state.clone();
    apply_all(&mut state, [report_activation(1, 1, b"kv 2", None)]);
    assert_eq!(state, before);
}

#[test]
fn failed_activation_keeps_version_and_records_reason() {
    let mut state = three_versions();
    apply_all(
        &mut state,
        [upgrade("acme/a", "acme/kv@2"), report_activation(1, 1, b"kv 2", Some("it trapped"))],
    );
    assert_eq!(current_plugin(&state).0, "acme/kv@1");
    assert_eq!(
        last_upgrade(&state).outcome.expect("the upgrade has finished").failure.as_deref(),
        Some("it trapped")
    );
    assert_eq!(expect_refused(&mut state, rollback("acme/a")), no_previous_version());
}

fn no_previous_version() -> CatalogError {
    CatalogError::NoPreviousVersion { name: "acme/a".parse().expect("a name") }
}

#[test]
fn rollback_reverts_one_version_at_a_time() {
    let mut state = three_versions();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2"), report_activation(1, 1, b"kv 2", None)]);
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@3"), report_activation(1, 2, b"kv 3", None)]);
    apply_all(&mut state, [rollback("acme/a")]);
    assert_eq!(
        (last_upgrade(&state).to.to_string(), last_upgrade(&state).is_rollback),
        ("acme/kv@2".into(), true)
    );
    apply_all(&mut state, [report_activation(1, 3, b"kv 2", None), rollback("acme/a")]);
    assert_eq!(last_upgrade(&state).to.to_string(), "acme/kv@1");
    apply_all(&mut state, [report_activation(1, 4, b"kv 1", None)]);
    assert_eq!(current_plugin(&state), ("acme/kv@1".into(), PluginDigest::of(b"kv 1")));
    assert_eq!(expect_refused(&mut state, rollback("acme/a")), no_previous_version());
}

#[test]
fn new_upgrade_supersedes_pending_one() {
    let mut state = three_versions();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2"), upgrade("acme/a", "acme/kv@3")]);
    let group = group(&state, "acme/a");
    assert_eq!((group.upgrades.len(), group.upgrades_requested), (2, 2));
    assert!(group.upgrades[0].outcome.as_ref().is_some_and(|outcome| outcome.index.is_none()));
    apply_all(&mut state, [report_prepared(1, 1, 1)]);
    assert_eq!(last_upgrade(&state).prepared, [], "the report was for the superseded upgrade");
    // The first upgrade was already in flight to the group's log when it was superseded.
    apply_all(&mut state, [report_activation(1, 1, b"kv 2", None)]);
    assert_eq!(current_plugin(&state).0, "acme/kv@2");
    assert!(last_upgrade(&state).outcome.is_none(), "the second upgrade is still pending");
    apply_all(&mut state, [report_activation(1, 2, b"kv 3", None)]);
    assert_eq!(current_plugin(&state).0, "acme/kv@3");
}

#[test]
fn upgrade_to_current_or_pending_version_is_a_no_op() {
    let mut state = three_versions();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@1")]);
    assert_eq!(group(&state, "acme/a").upgrades, []);
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2")]);
    let before = state.clone();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2")]);
    assert_eq!(state, before);
}

#[test]
fn upgrade_is_abandoned_on_cancel_or_prepare_failure() {
    let mut state = three_versions();
    assert!(matches!(
        expect_refused(&mut state, cancel_upgrade("acme/a")),
        CatalogError::NoPendingUpgrade { .. }
    ));
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2"), cancel_upgrade("acme/a")]);
    assert!(last_upgrade(&state).outcome.is_some());
    assert!(matches!(
        expect_refused(&mut state, cancel_upgrade("acme/a")),
        CatalogError::NoPendingUpgrade { .. }
    ));

    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2")]);
    let prepare_failure = |node| Change::RecordPrepared {
        group: GroupId(1),
        number: 2,
        node: NodeId(node),
        failure: Some("it is too large".into()),
    };
    apply_all(&mut state, [prepare_failure(4)]);
    assert!(last_upgrade(&state).outcome.is_none(), "node 4 has no replica of the group");
    apply_all(&mut state, [prepare_failure(2)]);
    let failure_text =
        last_upgrade(&state).outcome.expect("the upgrade has finished").failure.expect("the upgrade failed");
    assert_eq!(failure_text, "node 2 cannot run it: it is too large");
    apply_all(&mut state, [report_prepared(1, 2, 3)]);
    assert!(group(&state, "acme/a").pending_upgrade().is_none());
}

#[test]
fn invalid_upgrade_is_refused() {
    let mut state = three_versions();
    assert!(matches!(
        expect_refused(&mut state, upgrade("acme/b", "acme/kv@2")),
        CatalogError::GroupUnknown { .. }
    ));
    assert!(matches!(
        expect_refused(&mut state, upgrade("acme/a", "acme/kv@9")),
        CatalogError::PluginUnknown { .. }
    ));
    let memory =
        crate::PluginToPublish { kind: MachineKind::Memory, ..to_publish("acme/counter@1", b"counter") };
    apply_all(&mut state, [Change::PublishPlugin(memory)]);
    let error = expect_refused(&mut state, upgrade("acme/a", "acme/counter@1"));
    assert!(matches!(error, CatalogError::MachineKindMismatch { .. }), "{error}");
}

#[test]
fn current_pending_and_rollback_versions_cannot_be_removed() {
    let mut state = three_versions();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2")]);
    for version in ["acme/kv@1", "acme/kv@2"] {
        let error = expect_refused(&mut state, remove_plugin(version));
        assert!(matches!(error, CatalogError::PluginInUse { .. }), "{error}");
    }
    apply_all(&mut state, [report_activation(1, 1, b"kv 2", None)]);
    let error = expect_refused(&mut state, remove_plugin("acme/kv@1"));
    assert!(matches!(error, CatalogError::PluginInUse { .. }), "the version is the rollback target: {error}");
    apply_all(&mut state, [remove_plugin("acme/kv@3")]);
}

#[test]
fn report_that_group_runs_new_plugin_restores_upgrade_that_catalog_lost() {
    let mut state = three_versions();
    apply_all(&mut state, [report_activation(1, 4, b"kv 2", None)]);
    assert_eq!(current_plugin(&state).0, "acme/kv@2");
    assert_eq!(
        group(&state, "acme/a").upgrades_requested,
        4,
        "numbering continues after the restored upgrade"
    );
    apply_all(
        &mut state,
        [report_activation(1, 3, b"kv 3", None), report_activation(1, 5, b"nobody knows", None)],
    );
    assert_eq!(current_plugin(&state).0, "acme/kv@2");
}

#[test]
fn late_report_of_superseded_upgrade_updates_history_but_not_current_plugin() {
    let mut state = three_versions();
    // The cancellation comes too late: the upgrade is already in the group's log.
    apply_all(
        &mut state,
        [upgrade("acme/a", "acme/kv@2"), cancel_upgrade("acme/a"), upgrade("acme/a", "acme/kv@3")],
    );
    apply_all(&mut state, [report_activation(1, 2, b"kv 3", None), report_activation(1, 1, b"kv 2", None)]);
    assert_eq!(current_plugin(&state), ("acme/kv@3".into(), PluginDigest::of(b"kv 3")));
    let first = group(&state, "acme/a").upgrades[0].clone();
    assert_eq!(first.outcome.and_then(|outcome| outcome.index), Some(101));
    let audit = state.audit().last().expect("an audit record").description.clone();
    assert_eq!(audit, "group acme/a ran acme/kv@2 from entry 101 on");
}

#[test]
fn nodes_fetch_and_compile_the_upgrade_target() {
    let mut state = three_versions();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2"), report_prepared(1, 1, 2)]);
    let inventory = |plugins: &[&[u8]]| NodeInventory {
        engine_fingerprint: ENGINE.into(),
        replicas: [(GroupId(1), ReplicaId(3))].into(),
        plugins: plugins.iter().map(|bytes| PluginDigest::of(bytes)).collect(),
    };
    let digest = PluginDigest::of(b"kv 2");
    let prepare = Instruction::Prepare {
        group: GroupId(1),
        number: 1,
        code: quorate_types::CodeId { plugin: digest, ..group(&state, "acme/a").code() },
    };
    let fetch = Instruction::Fetch { digest, from: vec![NodeId(1), NodeId(2), NodeId(4)] };
    assert_eq!(reconcile(&state, NodeId(3), &inventory(&[b"kv 1"])), [fetch, prepare.clone()]);
    assert_eq!(reconcile(&state, NodeId(3), &inventory(&[b"kv 1", b"kv 2"])), [prepare]);
    apply_all(&mut state, [report_prepared(1, 1, 3)]);
    assert_eq!(reconcile(&state, NodeId(3), &inventory(&[b"kv 1", b"kv 2"])), []);
}

#[test]
fn plugin_is_retained_while_published_or_in_group_history() {
    let mut state = three_versions();
    let all: [&[u8]; 4] = [b"kv 1", b"kv 2", b"kv 3", b"never published"];
    let stored = BTreeSet::from(all.map(PluginDigest::of));
    let assert_unused = |state: &CatalogState, plugins: &[&[u8]]| {
        let expected: BTreeSet<PluginDigest> = plugins.iter().map(|bytes| PluginDigest::of(bytes)).collect();
        assert_eq!(unused_plugins(state, &stored), expected);
    };
    assert_unused(&state, &[b"never published"]);
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2"), report_activation(1, 1, b"kv 2", None)]);
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@3"), report_activation(1, 2, b"kv 3", None)]);
    apply_all(&mut state, [remove_plugin("acme/kv@1")]);
    assert_unused(&state, &[b"never published"]);
    apply_all(&mut state, [delete_group("acme/a")]);
    assert_unused(&state, &[b"kv 1", b"never published"]);
    apply_all(&mut state, [remove_plugin("acme/kv@2"), remove_plugin("acme/kv@3")]);
    assert_unused(&state, &all);
}

#[test]
fn upgrade_history_is_bounded_and_survives_snapshot() {
    let mut state = three_versions();
    let rounds = u64::try_from(limits::UPGRADES_MAX).expect("small") + 5;
    for number in 1..=rounds {
        let (version, bytes): (_, &[u8]) =
            if number % 2 == 1 { ("acme/kv@2", b"kv 2") } else { ("acme/kv@1", b"kv 1") };
        apply_all(&mut state, [upgrade("acme/a", version), report_activation(1, number, bytes, None)]);
    }
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@3"), report_prepared(1, rounds + 1, 1)]);
    let upgrades = group(&state, "acme/a").upgrades;
    assert_eq!(upgrades.len(), limits::UPGRADES_MAX);
    assert_eq!(upgrades.last().map(|upgrade| upgrade.number), Some(rounds + 1));
    assert_eq!(CatalogState::decode(&state.encode()), Ok(state));
}

#[test]
fn failed_repeats_of_lost_upgrades_leave_the_version_that_runs() {
    let mut state = three_versions();
    let survivor = group(&state, "acme/a").members[0];
    apply_all(
        &mut state,
        [
            raise_level(&[1, 2, 3, 4]),
            upgrade("acme/a", "acme/kv@2"),
            report_activation(1, 1, b"kv 2", None),
            upgrade("acme/a", "acme/kv@3"),
            report_activation(1, 2, b"kv 3", None),
            report_recovery(1, 1, &[survivor]),
            report_activation(1, 1, b"kv 2", Some("a bad row")),
        ],
    );
    assert_eq!(current_plugin(&state).0, "acme/kv@3", "the second upgrade is yet to be repeated");
    apply_all(&mut state, [report_activation(1, 2, b"kv 3", Some("a bad row"))]);
    assert_eq!(current_plugin(&state), current_plugin(&three_versions()));
    assert_eq!(group(&state, "acme/a").rollback_target(), None);
    assert_eq!(
        state.audit().last().expect("an audit record").description,
        "after a recovery, the change of group acme/a to acme/kv@3 failed: a bad row"
    );
}
