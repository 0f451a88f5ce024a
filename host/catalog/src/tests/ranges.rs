//! Tests of sharded groups. The ranges of `acme/s` have IDs starting at 2.

use super::{
    fixtures::{
        cancel_upgrade, create_group, delete_group, node_ids, publish, remove_plugin, report_activation,
        rollback, upgrade,
    },
    lifecycle::{NOW_MS, apply, begin_import, name, names, new_cluster, new_cluster_at, set_groups_quota},
};
use crate::{
    AccessChange, CatalogError, CatalogState, Change, LifecycleChange, NewRange, NewSharded,
    NewShardedImport, RangeChange, RangeNodes, RangePolicy, ReshardingEnd, ReshardingGoal, ShardedGroup,
    limits::IMPORT_STALL_MS_MAX,
};
use quorate_types::{Bounds, GroupId, Level, Partitioning};

pub(super) fn layout(starts: &[&'static str]) -> NewSharded {
    let Change::CreateGroup(group) = create_group("acme/s", "acme/kv@1", &[1]) else { unreachable!() };
    let ranges = starts.iter().enumerate().map(|(index, start)| {
        let bounds = Bounds { start: (*start).into(), end: starts.get(index + 1).map(|end| (*end).into()) };
        NewRange { group: group.clone(), bounds: Some(bounds), generation: 1, is_manual: true }
    });
    NewSharded {
        partitioning: Partitioning::Ordered,
        policy: RangePolicy::default(),
        ranges: ranges.collect(),
    }
}

fn with_ranges(starts: &[&'static str]) -> CatalogState {
    let mut state = new_cluster();
    apply_ok(
        &mut state,
        [
            delete_group("acme/a"),
            publish("acme/kv@2", b"kv 2"),
            Change::Ranges(RangeChange::Create(layout(starts))),
        ],
    );
    state
}

#[track_caller]
fn apply_ok(state: &mut CatalogState, changes: impl IntoIterator<Item = Change>) {
    for change in changes {
        apply(state, NOW_MS, change).unwrap();
    }
}

#[track_caller]
fn assert_refused(state: &mut CatalogState, change: Change, text: &str) {
    let error: CatalogError = apply(state, NOW_MS, change).unwrap_err();
    assert!(error.to_string().contains(text), "{error}");
}

fn sharded(state: &CatalogState) -> &ShardedGroup {
    state.sharded_named(&name("acme/s")).unwrap()
}

fn range_map_text(state: &CatalogState) -> String {
    sharded(state)
        .ranges
        .iter()
        .map(|range| format!("{}{}", range.group, range.bounds).replace('"', ""))
        .collect()
}

fn begin_resharding(range: u64, generation: u64, goal: ReshardingGoal) -> Change {
    let nodes = RangeNodes { voters: node_ids(&[2]), witnesses: Vec::new() };
    Change::Ranges(RangeChange::Begin {
        range: name("acme/s").range(GroupId(range)),
        generation,
        goal,
        nodes,
    })
}

fn finish_resharding(source: u64, number: u64, border: &'static str) -> Change {
    let (source, border) = (GroupId(source), Some(border.into()));
    Change::Ranges(RangeChange::Finish(ReshardingEnd {
        source,
        number,
        border,
        generation: 5,
        moved_bytes: 1,
        failure: None,
    }))
}

fn upgrading_ranges(state: &CatalogState) -> Vec<u64> {
    state.groups().filter(|range| range.pending_upgrade().is_some()).map(|range| range.id.0).collect()
}

#[test]
fn ranges_are_created_atomically() {
    let mut state = new_cluster();
    let new = |starts| Change::Ranges(RangeChange::Create(layout(starts)));
    for starts in [&["a"][..], &["", "b", "a"], &["", "a", "a"]] {
        assert_refused(&mut state, new(starts), "exactly once");
    }
    apply_ok(&mut state, [set_groups_quota(3)]);
    assert_refused(&mut state, new(&["", "g", "p"]), "quota");
    apply_ok(&mut state, [new(&["", "g"])]);
    assert_eq!(names(&state), ["acme/a", "acme/s:2", "acme/s:3"]);
    assert_refused(&mut state, begin_resharding(2, 1, ReshardingGoal::Bytes(1)), "quota");
    assert_refused(&mut state, create_group("acme/s", "acme/kv@1", &[1]), "already exists");
    assert_refused(&mut state, create_group("acme/s:9", "acme/kv@1", &[1]), "name of a range");
}

#[test]
fn range_map_changes_when_resharding_ends() {
    let mut state = with_ranges(&["", "p"]);
    assert_refused(&mut state, begin_resharding(2, 1, ReshardingGoal::At("q".into())), "does not own");
    assert_refused(&mut state, begin_resharding(3, 1, ReshardingGoal::At("p".into())), "already starts");
    assert_refused(&mut state, begin_resharding(3, 1, ReshardingGoal::Merge), "no higher range");
    apply_ok(&mut state, [begin_resharding(3, 1, ReshardingGoal::At("t".into()))]);
    assert_refused(&mut state, begin_resharding(2, 1, ReshardingGoal::Merge), "being split or merged");
    assert_refused(&mut state, Change::Ranges(RangeChange::Remove(GroupId(4))), "may still own keys");
    assert_eq!(range_map_text(&state), "2[, p)3[p, end)");
    apply_ok(&mut state, [finish_resharding(3, 1, "u"), finish_resharding(3, 1, "q")]);
    assert_eq!(range_map_text(&state), "2[, p)3[p, u)4[u, end)");
    assert_refused(&mut state, begin_resharding(3, 1, ReshardingGoal::Merge), "just changed");
    apply_ok(
        &mut state,
        [
            begin_resharding(3, 5, ReshardingGoal::Merge),
            finish_resharding(3, 2, "p"),
            Change::Ranges(RangeChange::Remove(GroupId(3))),
        ],
    );
    assert_eq!(
        (&*range_map_text(&state), sharded(&state).removed_count, state.tenant_usage("acme").0),
        ("2[, p)4[p, end)", 1, 2)
    );
}

#[test]
fn unfinished_merge_keeps_an_automatic_border_only_after_finalization() {
    for (level, is_manual) in [(Level::RELEASE_0_4, true), (Level::RELEASE_0_5, false)] {
        let (mut state, mut layout) = (new_cluster_at(level), layout(&["", "p"]));
        layout.ranges[1].is_manual = false;
        let create = Change::Ranges(RangeChange::Create(layout));
        apply_ok(
            &mut state,
            [create, begin_resharding(2, 1, ReshardingGoal::Merge), finish_resharding(2, 1, "g")],
        );
        assert_eq!(range_map_text(&state), "2[, g)3[g, end)");
        assert_eq!(sharded(&state).ranges[1].is_manual, is_manual, "{level}");
    }
}

#[test]
fn plugin_upgrade_starts_with_one_range_and_waits_for_running_splits_and_merges() {
    let mut state = with_ranges(&["", "b", "c", "d", "e", "f", "g"]);
    apply_ok(&mut state, [begin_resharding(8, 1, ReshardingGoal::Bytes(1)), upgrade("acme/s", "acme/kv@2")]);
    assert_refused(&mut state, begin_resharding(4, 1, ReshardingGoal::Merge), "upgrade");
    assert_refused(&mut state, upgrade("acme/s:4", "acme/kv@2"), "in progress");
    for wave in [&[2][..], &[3, 4, 5, 6], &[7], &[]] {
        assert_eq!(upgrading_ranges(&state), wave);
        apply_ok(&mut state, wave.iter().map(|range| report_activation(*range, 1, b"kv 2", None)));
    }
    apply_ok(&mut state, [finish_resharding(8, 1, "m"), report_activation(8, 1, b"kv 2", None)]);
    assert_eq!(sharded(&state).record.plugin.to_string(), "acme/kv@1");
    apply_ok(&mut state, [report_activation(9, 1, b"kv 2", None)]);
    assert_eq!(sharded(&state).record.plugin.to_string(), "acme/kv@2");
    assert_refused(&mut state, remove_plugin("acme/kv@1"), "group acme/s: delete");
    apply_ok(&mut state, [rollback("acme/s"), cancel_upgrade("acme/s")]);
    assert!(upgrading_ranges(&state).is_empty() && sharded(&state).record.pending_upgrade().is_none());
}

#[test]
fn a_rollback_undoes_an_upgrade_that_failed_halfway() {
    let mut state = with_ranges(&["", "p"]);
    apply_ok(
        &mut state,
        [
            upgrade("acme/s", "acme/kv@2"),
            report_activation(2, 1, b"kv 2", None),
            report_activation(3, 1, b"kv 2", Some("trap")),
        ],
    );
    let outcome = sharded(&state).record.upgrades[0].outcome.clone().unwrap();
    assert_eq!(outcome.failure.as_deref(), Some("range acme/s:3: trap"));
    assert_refused(&mut state, begin_resharding(2, 1, ReshardingGoal::Merge), "another plugin version");
    apply_ok(&mut state, [rollback("acme/s")]);
    assert_eq!(upgrading_ranges(&state), [2]);
    apply_ok(
        &mut state,
        [
            report_activation(2, 2, b"kv 1", None),
            remove_plugin("acme/kv@2"),
            begin_resharding(2, 1, ReshardingGoal::Merge),
        ],
    );
    assert_refused(&mut state, rollback("acme/s"), "no previous");
}

#[test]
fn repeating_a_rollback_that_failed_halfway_continues_it() {
    let mut state = with_ranges(&["", "p"]);
    apply_ok(
        &mut state,
        [
            upgrade("acme/s", "acme/kv@2"),
            report_activation(2, 1, b"kv 2", None),
            report_activation(3, 1, b"kv 2", None),
        ],
    );
    apply_ok(
        &mut state,
        [
            rollback("acme/s"),
            report_activation(2, 2, b"kv 1", None),
            report_activation(3, 2, b"kv 1", Some("trap")),
        ],
    );
    apply_ok(&mut state, [rollback("acme/s")]);
    assert_eq!(upgrading_ranges(&state), [3]);
    apply_ok(&mut state, [report_activation(3, 3, b"kv 1", None)]);
    assert_eq!(sharded(&state).record.plugin.to_string(), "acme/kv@1");
}

#[test]
fn ranges_are_paused_deleted_and_undeleted_together() {
    let mut state = with_ranges(&[""]);
    apply_ok(
        &mut state,
        [
            Change::Access(AccessChange::PauseGroup { name: name("acme/s"), paused: true }),
            begin_resharding(2, 1, ReshardingGoal::Bytes(1)),
        ],
    );
    assert!(["acme/s", "acme/s:3"].iter().all(|paused| state.is_paused(&name(paused))));
    assert_refused(&mut state, delete_group("acme/s:2"), "name of a range");
    let [soft_delete, undelete] = [LifecycleChange::SoftDelete, LifecycleChange::Undelete]
        .map(|step| Change::Lifecycle(step(name("acme/s"))));
    apply_ok(&mut state, [soft_delete.clone(), finish_resharding(2, 1, "m"), set_groups_quota(1)]);
    assert_eq!(names(&state), ["acme/s:2~2", "acme/s:3~3"]);
    assert_refused(&mut state, undelete.clone(), "quota");
    apply_ok(&mut state, [set_groups_quota(2), undelete]);
    assert_eq!(range_map_text(&state), "2[, m)3[m, end)");
    apply_ok(&mut state, [soft_delete, create_group("acme/b", "acme/kv@1", &[1])]);
    assert_eq!((names(&state), state.sharded_groups().count()), (vec!["acme/b".to_owned()], 0));
}

#[test]
fn ranges_of_sharded_import_all_expire_together_or_all_become_visible_together() {
    use LifecycleChange::{BeginImport, Expire, FinishImport, StateUploaded};
    let mut state = with_ranges(&[""]);
    let BeginImport(plain) = begin_import("acme/s", &[1], true, 7) else { unreachable!() };
    let new = NewShardedImport {
        sharded: layout(&["", "p"]),
        sources: vec![plain.source; 2],
        replace: true,
        paused: false,
    };
    apply_ok(&mut state, [set_groups_quota(2), Change::Ranges(RangeChange::BeginImport(Box::new(new)))]);
    let (stalled_ms, mut stalled) = (NOW_MS + IMPORT_STALL_MS_MAX, state.clone());
    apply(&mut stalled, stalled_ms, Change::Lifecycle(Expire)).unwrap();
    assert_eq!(names(&stalled), ["acme/s:2"]);

    for step in [StateUploaded(name("acme/s:3~3")), Expire] {
        apply(&mut state, stalled_ms, Change::Lifecycle(step)).unwrap();
    }
    assert_refused(&mut state, Change::Lifecycle(FinishImport(name("acme/s:3~3"))), "name of a range");
    assert_refused(&mut state, Change::Lifecycle(FinishImport(name("acme/s~3"))), "incomplete");
    apply_ok(
        &mut state,
        [StateUploaded(name("acme/s:4~4")), FinishImport(name("acme/s~3"))].map(Change::Lifecycle),
    );
    assert_eq!(names(&state), ["acme/s:2~2", "acme/s:3", "acme/s:4"]);
    assert_eq!(range_map_text(&state), "3[, p)4[p, end)");
}
