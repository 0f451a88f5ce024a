//! Tests of deleting, undeleting and importing groups, and of token imports and backup records.

use super::fixtures::{
    apply_all, cluster_id, complete_change, create_group, delete_group, group, node_ids, publish,
    raise_level, remove_plugin, rollback, sample_catalog, set_members, voters,
};
use crate::{
    AccessChange, BackupRecord, CatalogCommand, CatalogError, CatalogReply, CatalogState, Change, Grant,
    ImportSource,
    LifecycleChange::{
        self, BeginImport, Evict, Expire, FinishImport, RenewImport, SoftDelete, StateUploaded, Undelete,
    },
    NewImport, Quotas, Token,
    limits::{DELETE_RETENTION_MS_DEFAULT as DAY_MS, IMPORT_STALL_MS_MAX},
};
use quorate_replica::ports::StateDigest;
use quorate_types::{GroupId, GroupName, Level, PlacementMode, Position, SecretDigest, TenantName, TokenId};

pub(super) const NOW_MS: u64 = 1_800_000_000_000;

pub(super) fn name(text: &str) -> GroupName {
    text.parse().expect("a name")
}

fn acme() -> TenantName {
    "acme".parse().expect("a name")
}

pub(super) fn names(state: &CatalogState) -> Vec<String> {
    state.groups().map(|group| group.name.to_string()).collect()
}

/// A new cluster with the group `acme/a`.
pub(super) fn new_cluster() -> CatalogState {
    new_cluster_at(Level::SUPPORTED_MAX)
}

pub(super) fn new_cluster_at(level: Level) -> CatalogState {
    let mut state = sample_catalog();
    let raise = Change::RaiseLevel {
        level,
        cluster: cluster_id(7),
        supported_by: node_ids(&[1, 2, 3, 4]),
        is_new_cluster: true,
        placement_mode: PlacementMode::Advise,
    };
    let tenant = Change::Access(AccessChange::CreateTenant { name: acme() });
    apply_all(&mut state, [raise, tenant, create_group("acme/a", "acme/kv@1", &[1])]);
    state
}

/// Applies a change, and checks that everything survives encoding, and that a refusal changes nothing.
pub(super) fn apply(state: &mut CatalogState, time_ms: u64, change: Change) -> Result<(), CatalogError> {
    let (before, command) = (state.clone(), CatalogCommand { actor: "ada".into(), change, requester: None });
    assert_eq!(CatalogCommand::decode(&command.encode()).as_ref(), Ok(&command));
    let result = state.apply(Position { index: 9, ordinal: 1, time_ms }, &command);
    assert_eq!(CatalogState::decode(&state.encode()).as_ref(), Ok(&*state));
    if let Err(error) = &result {
        assert_eq!((&CatalogError::decode(&error.encode()), &before), (error, &*state));
    }
    result.map(|_: CatalogReply| ())
}

fn try_step(state: &mut CatalogState, after_ms: u64, change: LifecycleChange) -> Result<(), CatalogError> {
    apply(state, NOW_MS + after_ms, Change::Lifecycle(change))
}

#[track_caller]
fn apply_steps(state: &mut CatalogState, after_ms: u64, changes: impl IntoIterator<Item = LifecycleChange>) {
    for change in changes {
        try_step(state, after_ms, change).expect("a valid change");
    }
}

pub(super) fn begin_import(target: &str, nodes: &[u64], replace: bool, index: u64) -> LifecycleChange {
    let Change::CreateGroup(group) = create_group(target, "acme/kv@1", nodes) else { unreachable!() };
    let source = ImportSource {
        cluster: "old".into(),
        group: GroupId(5),
        name: name("acme/a"),
        index,
        term: 2,
        time_ms: 3,
        digest: StateDigest([4; 32]),
        previous_plugins: Vec::new(),
    };
    BeginImport(Box::new(NewImport { group, source, replace, paused: false }))
}

fn finish_import(import: &str) -> [LifecycleChange; 2] {
    [StateUploaded(name(import)), FinishImport(name(import))]
}

pub(super) fn set_groups_quota(max: u64) -> Change {
    let quotas = Some(Quotas { groups_max: Some(max), ..Quotas::default() });
    Change::Access(AccessChange::ChangeTenant { name: acme(), shares_plugins: None, paused: None, quotas })
}

fn begin_import_with_previous_plugin(previous: &str) -> LifecycleChange {
    let BeginImport(mut import) = begin_import("acme/b", &[1], false, 7) else { unreachable!() };
    import.source.previous_plugins = vec![previous.parse().expect("a reference")];
    BeginImport(import)
}

#[test]
fn restored_group_inherits_rollback_history() {
    let mut state = new_cluster();
    apply_all(&mut state, [publish("acme/kv@0", b"kv 0"), publish("other/kv@0", b"private")]);
    assert!(matches!(
        try_step(&mut state, 0, begin_import_with_previous_plugin("other/kv@0")),
        Err(CatalogError::Malformed { .. })
    ));
    apply_steps(&mut state, 0, [begin_import_with_previous_plugin("acme/kv@0")]);
    apply_steps(&mut state, 0, finish_import("acme/b~2"));
    assert!(apply(&mut state, NOW_MS, remove_plugin("acme/kv@0")).is_err());
    apply_all(&mut state, [rollback("acme/b")]);
    assert_eq!(group(&state, "acme/b").desired_code().plugin, quorate_types::PluginDigest::of(b"kv 0"));
}

#[test]
fn imported_groups_previous_plugin_versions_are_ignored_until_cluster_upgrade_is_finalized() {
    let mut state = sample_catalog();
    let raise = Change::RaiseLevel {
        level: Level(Level::RELEASE_0_4.0 - 1),
        cluster: cluster_id(7),
        supported_by: node_ids(&[1, 2, 3, 4]),
        is_new_cluster: true,
        placement_mode: PlacementMode::Advise,
    };
    apply_all(&mut state, [raise]);
    let mut released = state.clone();
    apply_steps(&mut released, 0, [begin_import("acme/b", &[1], false, 7)]);
    apply_steps(&mut state, 0, [begin_import_with_previous_plugin("other/kv@0")]);
    assert_eq!(state.encode(), released.encode());
}

#[test]
fn a_deleted_group_can_be_undeleted_for_a_day() {
    let mut state = new_cluster();
    let before = group(&state, "acme/a");
    apply_steps(&mut state, 0, [SoftDelete(name("acme/a"))]);
    assert!(state.is_paused(&name("acme/a~1")));
    assert_eq!(group(&state, "acme/a~1").info(), before.info());
    apply_steps(&mut state, DAY_MS - 1, [Expire]);
    let mut expired = state.clone();
    apply_steps(&mut expired, DAY_MS, [Expire]);
    assert!(expired.was_deleted(before.id));
    apply_steps(&mut state, DAY_MS - 1, [Undelete(name("acme/a"))]);
    assert_eq!(group(&state, "acme/a"), before);
}

#[test]
fn plugin_used_by_other_tenants_soft_deleted_group_cannot_be_removed_until_purge() {
    let mut state = new_cluster();
    apply_all(&mut state, [delete_group("acme/a"), create_group("other/a", "acme/kv@1", &[1])]);
    apply_steps(&mut state, 0, [SoftDelete(name("other/a"))]);
    assert!(matches!(
        apply(&mut state, 0, remove_plugin("acme/kv@1")),
        Err(CatalogError::PluginInUse { .. })
    ));
    apply_all(&mut state, [delete_group("other/a"), remove_plugin("acme/kv@1")]);
}

#[test]
fn cluster_upgraded_from_older_release_purges_deleted_groups_immediately_by_default() {
    let mut state = sample_catalog();
    apply_all(&mut state, [raise_level(&[1, 2, 3, 4]), create_group("acme/a", "acme/kv@1", &[1])]);
    apply_steps(&mut state, 0, [SoftDelete(name("acme/a"))]);
    assert!(state.was_deleted(GroupId(1)));
}

#[test]
fn undelete_needs_an_unused_name_and_the_same_plugin() {
    let mut state = new_cluster();
    apply_steps(&mut state, 0, [SoftDelete(name("acme/a"))]);
    apply_all(&mut state, [remove_plugin("acme/kv@1"), publish("acme/kv@1", b"other bytes")]);
    assert!(matches!(
        try_step(&mut state, 0, Undelete(name("acme/a"))),
        Err(CatalogError::VersionTaken { .. })
    ));
    apply_all(&mut state, [create_group("acme/a", "acme/kv@1", &[1]), delete_group("acme/a")]);
    for requested in ["acme/a", "acme/a~1"] {
        assert_eq!(
            try_step(&mut state, 0, Undelete(name(requested))),
            Err(CatalogError::NotUndeletable { name: name("acme/a~1") })
        );
    }
    assert!(apply(&mut state, NOW_MS, create_group("acme/a~9", "acme/kv@1", &[1])).is_err());
}

#[test]
fn soft_deleted_groups_are_purged_to_free_quota_or_when_tenant_is_deleted() {
    let mut state = new_cluster();
    apply_all(&mut state, [set_groups_quota(2), create_group("acme/b", "acme/kv@1", &[1])]);
    apply_steps(&mut state, 0, [SoftDelete(name("acme/b"))]);
    apply_steps(&mut state, 1, [SoftDelete(name("acme/a"))]);
    apply_all(&mut state, [create_group("acme/c", "acme/kv@1", &[1])]);
    assert_eq!(names(&state), ["acme/a~1", "acme/c"]);
    apply_steps(&mut state, 2, [Evict(name("acme/a~1")), Evict(name("acme/c")), SoftDelete(name("acme/c"))]);
    assert_eq!(names(&state), ["acme/c~3"]);
    apply_all(&mut state, [Change::Access(AccessChange::DeleteTenant { name: acme() })]);
    assert!(names(&state).is_empty());
}

#[test]
fn imported_group_replaces_existing_one_only_after_all_its_replicas_have_joined() {
    let mut state = new_cluster();
    apply_all(&mut state, [set_groups_quota(1)]);
    assert!(matches!(
        try_step(&mut state, 0, begin_import("acme/a", &[1], false, 9)),
        Err(CatalogError::NameTaken { .. })
    ));
    assert!(matches!(
        try_step(&mut state, 0, begin_import("acme/b", &[1], true, 9)),
        Err(CatalogError::QuotaExceeded { .. })
    ));
    let incomplete = Err(CatalogError::ImportIncomplete { name: name("acme/a~2") });
    for change in [begin_import("acme/a", &[2, 3, 4], true, 9), StateUploaded(name("acme/a~2"))] {
        apply_steps(&mut state, 0, [change]);
        assert_eq!(try_step(&mut state, 0, FinishImport(name("acme/a~2"))), incomplete);
    }
    apply_all(&mut state, [complete_change(2, 1)]);
    apply_steps(&mut state, 5, [FinishImport(name("acme/a~2"))]);
    assert_eq!(group(&state, "acme/a").created_ms, NOW_MS + 5);
    assert_eq!(names(&state), ["acme/a~1", "acme/a"]);
    assert_eq!(group(&state, "acme/a").members.len(), 3);
}

#[test]
fn an_import_never_replaces_a_group_that_was_created_meanwhile() {
    let mut state = new_cluster();
    apply_steps(&mut state, 0, [begin_import("acme/a", &[1], true, 9), StateUploaded(name("acme/a~2"))]);
    apply_all(&mut state, [delete_group("acme/a"), create_group("acme/a", "acme/kv@1", &[1])]);
    assert!(matches!(
        try_step(&mut state, 0, FinishImport(name("acme/a~2"))),
        Err(CatalogError::NameTaken { .. })
    ));
}

#[test]
fn restored_group_starts_at_higher_log_index_even_if_source_was_ahead_of_clock() {
    let mut state = new_cluster();
    let first_index = |state: &CatalogState| group(state, "acme/a").origin.expect("imported").index;
    let ahead = (NOW_MS + 60_000) * 1_000;
    apply_steps(
        &mut state,
        0,
        [begin_import("acme/a", &[1], true, ahead)].into_iter().chain(finish_import("acme/a~2")),
    );
    let first = first_index(&state);
    assert!(first > ahead && first < 1 << 53);
    apply_steps(
        &mut state,
        1_000,
        [begin_import("acme/a", &[1], true, 9)].into_iter().chain(finish_import("acme/a~3")),
    );
    assert!(first_index(&state) > first + 1_000_000);
    apply_all(&mut state, [delete_group("acme/a"), delete_group("acme/a~2")]);
    apply_steps(
        &mut state,
        2_000,
        [begin_import("acme/a", &[1], false, 9)].into_iter().chain(finish_import("acme/a~4")),
    );
    assert!(first_index(&state) > first + 2_000_000);
    assert!(try_step(&mut state, 0, begin_import("acme/b", &[1], false, u64::MAX)).is_err());
}

#[test]
fn restored_group_can_be_restored_after_many_recoveries() {
    let mut state = new_cluster();
    apply_steps(&mut state, 0, [begin_import("acme/b", &[1], false, 9)]);
    let term = group(&state, "acme/b~2").origin.expect("imported").term + (100 << 24);
    let BeginImport(mut import) = begin_import("acme/c", &[1], false, 9) else { unreachable!() };
    import.source.term = term;
    apply_steps(&mut state, 0, [BeginImport(import)]);
    assert!(group(&state, "acme/c~3").origin.expect("imported").term > term);
}

#[test]
fn import_is_aborted_when_stalled_or_restarted() {
    let mut state = new_cluster();
    apply_steps(
        &mut state,
        0,
        [begin_import("acme/b", &[1], false, 9), begin_import("acme/b", &[1], false, 9)],
    );
    assert!(apply(&mut state, 0, set_members("acme/b~3", voters(&[2]))).is_err());
    apply_steps(&mut state, 1, [RenewImport(name("acme/b~3"))]);
    apply_steps(&mut state, IMPORT_STALL_MS_MAX, [Expire]);
    assert_eq!(names(&state), ["acme/a", "acme/b~3"]);
    apply_steps(&mut state, IMPORT_STALL_MS_MAX + 1, [Expire]);
    assert_eq!(names(&state), ["acme/a"]);
}

#[test]
fn token_import_is_idempotent_and_never_restores_revoked_or_overwrites_existing_tokens() {
    let import = |secret: u8| {
        Change::Access(AccessChange::ImportTokens(vec![Token {
            id: TokenId(7),
            name: "nightly".into(),
            grant: Grant::Backup { tenant: Some(acme()) },
            secret: SecretDigest::try_from(&[secret; 32][..]).expect("32 bytes"),
            expires_ms: None,
            created_ms: 1,
            created_by: "ada".into(),
            index: 0,
        }]))
    };
    let (mut state, conflict) = (new_cluster(), Err(CatalogError::TokenConflict { token: TokenId(7) }));
    apply_all(&mut state, [import(1), import(1)]);
    assert_eq!(apply(&mut state, 0, import(2)), conflict);
    apply_all(&mut state, [Change::Access(AccessChange::RevokeToken { token: TokenId(7) })]);
    assert_eq!(apply(&mut state, 0, import(1)), conflict);
}

#[test]
fn recorded_backup_time_never_decreases_and_is_removed_with_its_group() {
    let mut state = new_cluster();
    let record = |archived_until_ms| {
        let scope = "acme/a".parse().expect("a scope");
        let record = BackupRecord { scope, archived_until_ms, overdue_after_ms: 10, is_continuous: false };
        Change::Lifecycle(LifecycleChange::RecordBackup(record))
    };
    for archived_until_ms in [u64::MAX, NOW_MS - 5] {
        apply(&mut state, NOW_MS, record(archived_until_ms)).expect("recorded");
    }
    let scope = &state.backups().next().expect("a record").scope;
    assert_eq!([10, 11].map(|age| state.is_backup_overdue(scope, NOW_MS + age)), [false, true]);
    for change in [delete_group("acme/a"), create_group("acme/a", "acme/kv@1", &[1])] {
        apply(&mut state, NOW_MS + 1, change).expect("applied");
    }
    assert_eq!(state.backups().count(), 0);
}
