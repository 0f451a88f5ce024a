//! Tests of the limits that need retained events and idempotency keys on disk.

use super::{
    changes::expect_refused,
    fixtures::{apply_all, cluster_id, create_group, node_ids, sample_catalog, to_publish},
    lifecycle::{NOW_MS, apply, begin_import, name},
    ranges::layout,
};
use crate::{
    AccessChange, CatalogError, CatalogState, Change, LifecycleChange, NewImport, NewShardedImport,
    PluginToPublish, Quotas, RangeChange,
};
use quorate_types::{Level, MachineKind, PlacementMode, SettingsEdit};

const KEYS: &str = "idempotency_keys_max";
const KEYS_IN_MEMORY_MAX: u64 = 1_000_000;
const PLUGIN: &str = "acme/machine@1";

/// Returns a catalog at `level`, in which the group `acme/a` runs a plugin of this kind.
fn catalog(kind: MachineKind, level: Level) -> CatalogState {
    let mut state = sample_catalog();
    let raise = Change::RaiseLevel {
        level,
        cluster: cluster_id(7),
        supported_by: node_ids(&[1, 2, 3, 4]),
        is_new_cluster: false,
        placement_mode: PlacementMode::Advise,
    };
    let publish = Change::PublishPlugin(PluginToPublish { kind, ..to_publish(PLUGIN, b"machine") });
    apply_all(&mut state, [raise, publish, create_group("acme/a", PLUGIN, &[1])]);
    state
}

/// Returns every kind of change that takes a limit from a request.
fn changes(idempotency_keys_max: u64) -> [Change; 6] {
    let Change::CreateGroup(mut group) = create_group("acme/s", PLUGIN, &[1]) else { unreachable!() };
    let mut sharded = layout(&["", "m"]);
    sharded.ranges[0].group = group.clone();
    group.limits.idempotency_keys_max = idempotency_keys_max;
    sharded.ranges[1].group = group.clone();
    let mut pinned = group.clone();
    pinned.placement.is_pinned = true;

    let LifecycleChange::BeginImport(import) = begin_import("acme/s", &[1], false, 5) else { unreachable!() };
    let sources = vec![import.source.clone(); 2];
    let sharded_import =
        NewShardedImport { sharded: sharded.clone(), sources, replace: false, paused: false };
    let edit = SettingsEdit::new(None, [(KEYS, idempotency_keys_max)]).unwrap();
    [
        Change::CreateGroup(group.clone()),
        Change::CreateGroup(pinned),
        Change::Lifecycle(LifecycleChange::BeginImport(Box::new(NewImport { group, ..*import }))),
        Change::Ranges(RangeChange::Create(sharded)),
        Change::Ranges(RangeChange::BeginImport(Box::new(sharded_import))),
        Change::ReconfigureGroup { name: name("acme/a"), edit },
    ]
}

#[test]
fn limit_above_memory_needs_level_17_in_every_change() {
    for change in changes(KEYS_IN_MEMORY_MAX) {
        assert!(change.level() <= Level::RANGES, "{change:?}");
        assert_eq!(apply(&mut catalog(MachineKind::Memory, Level::RANGES), NOW_MS, change), Ok(()));
    }
    for change in changes(KEYS_IN_MEMORY_MAX + 1) {
        assert_eq!(change.level(), Level::RELEASE_0_4, "{change:?}");
        assert_eq!(apply(&mut catalog(MachineKind::Store, Level::RELEASE_0_4), NOW_MS, change), Ok(()));
    }
}

/// Before finalization, the refusal must equal that of release 0.3.0, because replicas compare it.
#[test]
fn memory_machine_and_unfinalized_catalog_keep_the_released_bounds() {
    for (kind, level) in [(MachineKind::Memory, Level::RELEASE_0_4), (MachineKind::Store, Level::RANGES)] {
        for value in [KEYS_IN_MEMORY_MAX + 1, u64::MAX] {
            let expected = CatalogError::LimitOutOfRange {
                name: KEYS.to_owned(),
                value,
                min: 0,
                max: KEYS_IN_MEMORY_MAX,
            };
            for change in changes(value) {
                assert_eq!(expect_refused(&mut catalog(kind, level), change), expected);
            }
        }
    }
}

/// Release 0.3.0 accepts such a cap, and `quorate tenant quota --update` writes it back.
#[test]
fn cap_above_memory_needs_no_finalization() {
    let quotas = Some(Quotas { limits_max: [(KEYS.to_owned(), u64::MAX)].into(), ..Quotas::default() });
    let name = "acme".parse().unwrap();
    let change = AccessChange::ChangeTenant { name, shares_plugins: None, paused: None, quotas };
    assert_eq!(change.level(), Level::RETENTION);
}
