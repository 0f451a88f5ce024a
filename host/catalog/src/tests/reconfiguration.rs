//! Tests of changing a group's execution version or limits.

use super::{
    changes::expect_refused,
    fixtures::{
        apply_all, cancel_upgrade, create_group, group, publish, raise_level, register_as, report_activation,
        report_recovery, rollback, sample_catalog, upgrade,
    },
};
use crate::{
    AccessChange, CatalogCommand, CatalogError, CatalogState, Change, NewGroup, Quotas,
    limits::{RECONFIGURATIONS_MAX, UPGRADES_MAX},
};
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_replica::ports::ActivationRecord;
use quorate_types::{ExecutionVersion, GroupId, GroupPlacement, GroupSettings, Level, SettingsEdit};
use std::sync::Arc;

const FUEL: &str = "fuel_per_command";

fn with_group() -> CatalogState {
    let mut state = sample_catalog();
    apply_all(&mut state, [publish("acme/kv@2", b"kv 2"), create_group("acme/a", "acme/kv@1", &[1, 2, 3])]);
    state
}

fn reconfigure(execution: Option<ExecutionVersion>, limits: &[(&str, u64)]) -> Change {
    let edit = SettingsEdit::new(execution, limits.iter().copied()).unwrap();
    Change::ReconfigureGroup { name: "acme/a".parse().unwrap(), edit }
}

/// Builds the leader's report on the outcome of the latest request.
fn report_outcome(state: &CatalogState, failure: Option<&str>) -> Change {
    let group = group(state, "acme/a");
    let last = group.upgrades.last().unwrap();
    let settings =
        failure.is_none().then(|| Arc::new(last.edit.as_ref().unwrap().applied_to(&group.settings())));
    let record = ActivationRecord {
        number: last.number,
        plugin: group.digest,
        edit: last.edit.clone(),
        index: 100 + last.number,
        time_ms: 5_000,
        failure: failure.map(str::to_owned),
    };
    Change::RecordActivation { group: GroupId(1), record, settings }
}

fn request_and_complete(state: &mut CatalogState, request: Change) {
    apply_all(state, [request]);
    let report = report_outcome(state, None);
    apply_all(state, [report]);
}

#[test]
fn catalog_shows_new_settings_only_after_group_has_applied_them() {
    let mut state = with_group();
    let request = reconfigure(Some(ExecutionVersion::V2), &[(FUEL, 20_000)]);
    apply_all(&mut state, [request.clone(), request.clone()]);
    let pending = group(&state, "acme/a");
    assert_eq!((pending.settings(), pending.upgrades.len()), (GroupSettings::default(), 1));
    assert_eq!(pending.desired_code().execution, ExecutionVersion::V2);

    let report = report_outcome(&state, None);
    for change in [request.clone(), report.clone()] {
        assert_eq!(change.level(), Level::EXECUTION);
        let command = CatalogCommand { actor: "ada".into(), change, requester: None };
        assert_eq!(CatalogCommand::decode(&command.encode()), Ok(command));
    }
    apply_all(&mut state, [report]);
    let done = group(&state, "acme/a");
    assert_eq!(
        (done.execution, done.limits.fuel_per_command, done.pending_upgrade()),
        (ExecutionVersion::V2, 20_000, None)
    );
    assert_eq!(
        *done.initial_settings(),
        GroupSettings::default(),
        "a new replica replays the log with the initial settings"
    );
    assert_eq!(CatalogState::decode(&state.encode()).as_ref(), Ok(&state));

    let before = state.clone();
    apply_all(&mut state, [request]);
    assert_eq!(state, before, "the group has these settings already");
}

#[test]
fn failed_or_canceled_request_changes_no_setting() {
    let mut state = with_group();
    apply_all(&mut state, [reconfigure(None, &[(FUEL, 20_000)])]);
    let report = report_outcome(&state, Some("it trapped"));
    apply_all(&mut state, [report, reconfigure(None, &[(FUEL, 30_000)]), cancel_upgrade("acme/a")]);
    let after = group(&state, "acme/a");
    assert_eq!((after.settings(), after.pending_upgrade()), (GroupSettings::default(), None));

    // The canceled request was already in flight to the group's log.
    let report = report_outcome(&state, None);
    apply_all(&mut state, [report]);
    assert_eq!(group(&state, "acme/a").limits.fuel_per_command, 30_000);
}

#[test]
fn reconfigurations_and_upgrades_run_one_at_a_time() {
    let (settings, plugin) = (reconfigure(None, &[(FUEL, 20_000)]), upgrade("acme/a", "acme/kv@2"));
    let other = reconfigure(None, &[(FUEL, 30_000)]);
    for (first, second) in [(&settings, &other), (&settings, &plugin), (&plugin, &settings)] {
        let mut state = with_group();
        apply_all(&mut state, [first.clone()]);
        assert!(matches!(expect_refused(&mut state, second.clone()), CatalogError::ChangeInProgress { .. }));
    }
}

#[test]
fn limit_must_be_in_valid_range_and_may_exceed_quota_only_when_being_lowered() {
    let mut state = with_group();
    assert!(expect_refused(&mut state, reconfigure(None, &[(FUEL, 1)])).to_string().contains(FUEL));
    let name = || "acme".parse().unwrap();
    let quotas = Some(Quotas { limits_max: [(FUEL.to_owned(), 50_000)].into(), ..Quotas::default() });
    let limit = AccessChange::ChangeTenant { name: name(), shares_plugins: None, paused: None, quotas };
    apply_all(&mut state, [AccessChange::CreateTenant { name: name() }, limit].map(Change::Access));
    request_and_complete(&mut state, reconfigure(None, &[(FUEL, 60_000)]));
    request_and_complete(&mut state, reconfigure(None, &[(FUEL, 40_000)]));
    assert!(matches!(
        expect_refused(&mut state, reconfigure(None, &[(FUEL, 60_000)])),
        CatalogError::QuotaExceeded { .. }
    ));
}

#[test]
fn switching_to_execution_rules_v1_requires_same_wasm_engine_on_all_replicas() {
    let mut state = with_group();
    request_and_complete(&mut state, reconfigure(Some(ExecutionVersion::V2), &[]));
    apply_all(&mut state, [register_as(2, "10.0.0.2:7600", "wasmtime 60 aarch64")]);
    assert_eq!(group(&state, "acme/a").required_engine(), None);
    let error = expect_refused(&mut state, reconfigure(Some(ExecutionVersion::V1), &[]));
    assert!(error.to_string().contains("node 2 has wasmtime 60"), "{error}");
}

#[test]
fn reconfigurations_never_evict_plugin_rollback_target_from_upgrade_history() {
    let mut state = with_group();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2"), report_activation(1, 1, b"kv 2", None)]);
    for fuel in (20_000..).take(UPGRADES_MAX + 1) {
        request_and_complete(&mut state, reconfigure(None, &[(FUEL, fuel)]));
    }
    assert_eq!(group(&state, "acme/a").upgrades.len(), 1 + RECONFIGURATIONS_MAX);
    apply_all(&mut state, [rollback("acme/a")]);
    assert_eq!(group(&state, "acme/a").pending_upgrade().unwrap().to.to_string(), "acme/kv@1");
}

/// Replicas of two releases compare their snapshots of the catalog during an upgrade.
#[test]
fn snapshot_omits_reconfiguration_fields_for_group_that_was_never_reconfigured() {
    let mut state = with_group();
    apply_all(&mut state, [upgrade("acme/a", "acme/kv@2"), report_activation(1, 1, b"kv 2", None)]);
    let written = v1::State::decode(&state.encode()[..]).unwrap().groups.remove(0);
    assert_eq!((written.execution, written.initial_settings, &written.upgrades[0].edit), (0, None, &None));
}

#[test]
fn timer_retry_setting_requires_newer_cluster_protocol_version() {
    const RETRY: &str = "timer_retry_ms_max";
    // An older node cannot decode the name, whatever the value is.
    assert_eq!(reconfigure(None, &[(RETRY, 0)]).level(), Level::SAFEGUARDS);
    let create = |timer_retry_ms_max| {
        Change::CreateGroup(NewGroup {
            name: "acme/a".parse().unwrap(),
            plugin: "acme/kv@1".parse().unwrap(),
            nodes: Vec::new(),
            witnesses: Vec::new(),
            execution: ExecutionVersion::V1,
            limits: quorate_types::GroupLimits { timer_retry_ms_max, ..Default::default() },
            checkpoints: quorate_types::CheckpointMode::Inline,
            freeze_after_traps: 0,
            placement: GroupPlacement::default(),
        })
    };
    assert_eq!((create(0).level(), create(1).level()), (Level::FIRST, Level::SAFEGUARDS));
}

#[test]
fn event_retention_requires_newer_cluster_protocol_version_and_respects_size_quota() {
    const TIME: &str = "event_retention_ms";
    const SIZE: &str = "event_retention_bytes_max";
    let name = || "acme".parse().unwrap();
    let quotas = Some(Quotas { limits_max: [(SIZE.to_owned(), 4_096)].into(), ..Quotas::default() });
    let limit = AccessChange::ChangeTenant { name: name(), shares_plugins: None, paused: None, quotas };
    assert_eq!(limit.level(), Level::RETENTION);
    let mut state = sample_catalog();
    apply_all(&mut state, [AccessChange::CreateTenant { name: name() }, limit].map(Change::Access));
    // Without retention, the default size may exceed the quota.
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1, 2, 3])]);

    let Change::CreateGroup(mut retaining) = create_group("acme/b", "acme/kv@1", &[1]) else {
        unreachable!()
    };
    retaining.limits.event_retention_ms = 1;
    for change in [Change::CreateGroup(retaining), reconfigure(None, &[(TIME, 1)])] {
        assert_eq!(change.level(), Level::RETENTION);
        assert!(matches!(expect_refused(&mut state, change), CatalogError::QuotaExceeded { .. }));
    }
    request_and_complete(&mut state, reconfigure(None, &[(TIME, 1), (SIZE, 4_096)]));
}

#[test]
fn failed_repeat_of_a_lost_reconfiguration_undoes_only_its_own_settings() {
    let mut state = with_group();
    apply_all(&mut state, [raise_level(&[1, 2, 3, 4])]);
    request_and_complete(&mut state, reconfigure(None, &[(FUEL, 20_000)]));
    let repeat = report_outcome(&state, Some("the state does not load"));
    request_and_complete(&mut state, reconfigure(None, &[("timers_max", 7)]));
    let survivor = group(&state, "acme/a").members[0];
    apply_all(&mut state, [report_recovery(1, 1, &[survivor]), repeat]);
    let limits = group(&state, "acme/a").limits;
    assert_eq!(
        (limits.fuel_per_command, limits.timers_max),
        (GroupSettings::default().limits.fuel_per_command, 7)
    );
}
