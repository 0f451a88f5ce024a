//! Tests of object names, restorable ranges, target resolution and retention.

use crate::*;
use quorate_types::{GroupId, PluginDigest};
use std::ops::RangeInclusive;

fn id(cluster: u8, group: u64, epoch: u64) -> HistoryId {
    let cluster = [cluster; 16][..].try_into().unwrap();
    HistoryId { cluster, name: "acme/orders".parse().unwrap(), group: GroupId(group), epoch, sharded: None }
}

// In these histories, entry N has the timestamp 10 × N.
fn base(index: u64, end: u64) -> HistoryPart {
    HistoryPart::Base(BaseName { index, time_ms: index * 10, end, taken_ms: end * 10, state_bytes: 1 })
}

fn log(first: u64, last: u64) -> HistoryPart {
    HistoryPart::Log(LogName { first, last, time_ms: last * 10, export_ms: None })
}

fn exported_log(first: u64, last: u64) -> HistoryPart {
    HistoryPart::Log(LogName { first, last, time_ms: last * 10, export_ms: Some(last * 10) })
}

fn mark(index: u64) -> HistoryPart {
    HistoryPart::Mark(Mark { index, time_ms: index * 10 + 5 })
}

fn inventory(histories: &[(HistoryId, &[HistoryPart])]) -> Inventory {
    let mut inventory = Inventory::default();
    for (id, parts) in histories {
        parts.iter().for_each(|part| inventory.add(id.object(*part), 1));
    }
    inventory
}

fn history(parts: &[HistoryPart]) -> History {
    let mut history = History::new(id(1, 1, 0));
    parts.iter().for_each(|part| history.add(*part, 1));
    history
}

fn resolve(inventory: &Inventory, name: &str, target: Target) -> Result<HistoryId, ResolveError> {
    inventory
        .resolve(None, &Selector::new(name.parse().unwrap(), target))
        .map(|(history, _)| history.id.clone())
}

/// Returns the objects of two restorable ranges with overlapping logs, in the order in which they are
/// written.
fn sample() -> Vec<HistoryPart> {
    let first = [
        exported_log(3, 5),
        base(2, 5),
        mark(5),
        log(6, 8),
        exported_log(3, 9),
        base(2, 9),
        log(9, 12),
        base(10, 10),
    ];
    [first.as_slice(), &[log(13, 14), exported_log(21, 22), base(20, 22), log(23, 25), mark(25)]].concat()
}

#[test]
fn archive_object_names_round_trip_and_unrecognized_files_are_ignored() {
    let id = id(1, 7, 2);
    let parts = [
        HistoryPart::Chunk(ChunkName { taken_ms: 1, id: u64::MAX }),
        HistoryPart::Retired { time_ms: 1, id: 2 },
        HistoryPart::MessagesFlag,
    ];
    let others = [
        ObjectName::Format(id.cluster, Scope::Cluster),
        ObjectName::Catalog(id.cluster, Scope::Tenant(id.tenant()), 5),
        ObjectName::Run(id.cluster, Scope::Group(id.name.clone()), Some(5)),
        ObjectName::Run(id.cluster, Scope::Cluster, None),
        ObjectName::Plugin(id.cluster, id.tenant(), PluginDigest::of(b"")),
    ];
    for name in sample().into_iter().chain(parts).map(|part| id.object(part)).chain(others) {
        assert_eq!(ObjectName::parse(&format!("{name}.bak")), None);
        assert_eq!(ObjectName::parse(&name.to_string()), Some(name));
    }
    for (first, last) in [(0, 1), (5, 4), (1, u64::MAX)] {
        assert_eq!(ObjectName::parse(&format!("{}/log/{first:020}-{last}-1", id.prefix())), None);
    }
}

#[test]
fn restorable_ranges_span_overlapping_log_files_and_end_at_gaps() {
    let history = history(&sample());
    let spans: Vec<_> =
        history.ranges().iter().map(|range| (range.first, range.last, range.until_ms)).collect();
    assert_eq!(spans, [(2, 14, 140), (20, 25, 255)]);
    assert_eq!(
        [9, 10, 15].map(|index| history.base_for(index).map(|base| base.index)),
        [Some(2), Some(10), None]
    );
    let logs = history.logs_for(3, 13).unwrap().into_iter().map(HistoryPart::Log);
    assert_eq!(logs.collect::<Vec<_>>(), [exported_log(3, 9), log(9, 12), log(13, 14)]);
    assert_eq!(history.logs_for(11, 21), Err(15));
}

#[test]
fn interrupted_backup_is_not_reported_as_data_loss() {
    for written in 0..=sample().len() {
        assert_eq!(history(&sample()[..written]).missing_spans(), [], "{written}");
    }
}

#[test]
fn lost_archive_object_causes_error_instead_of_restore_of_older_state() {
    for lost in [exported_log(21, 22), base(20, 22), log(23, 25)] {
        let parts: Vec<_> = sample().into_iter().filter(|part| *part != lost).collect();
        let inventory = inventory(&[(id(1, 1, 0), &parts)]);
        for target in [Target::Latest, Target::Index(24), Target::Time(240)] {
            assert!(
                matches!(resolve(&inventory, "acme/orders", target), Err(ResolveError::Missing(..))),
                "{lost}"
            );
        }
        assert!(resolve(&inventory, "acme/orders", Target::Time(140)).is_ok());
    }
}

#[test]
fn restore_target_selects_matching_backup_among_several_groups_recovery_epochs_and_clusters() {
    let mut inventory = inventory(&[
        (id(1, 1, 0), &[base(1, 1), log(2, 9)]),
        (id(1, 1, 1), &[base(7, 7), log(8, 12)]),
        (id(1, 2, 0), &[base(20, 20)]),
        (id(1, 3, 0), &[exported_log(1, 30)]),
    ]);
    let orders = |target| resolve(&inventory, "acme/orders", target);
    assert_eq!(orders(Target::Latest), Ok(id(1, 2, 0)));
    assert_eq!(orders(Target::Time(80)), Ok(id(1, 1, 0)));
    assert_eq!(orders(Target::Time(91)), Ok(id(1, 1, 1)));
    assert!(matches!(orders(Target::Index(8)), Err(ResolveError::Ambiguous(_))));
    assert!(matches!(
        orders(Target::Time(121)),
        Err(ResolveError::NotCovered(_, _, RestorableRange { last: 12, .. }))
    ));
    assert_eq!(resolve(&inventory, "acme/orders~1", Target::Latest), Ok(id(1, 1, 1)));
    assert!(matches!(resolve(&inventory, "acme/other", Target::Latest), Err(ResolveError::NotFound(..))));

    inventory.add(id(2, 1, 0).object(base(50, 50)), 1);
    assert!(matches!(resolve(&inventory, "acme/orders", Target::Latest), Err(ResolveError::Ambiguous(_))));
    assert_eq!(resolve(&inventory, "acme/orders", Target::Time(500)), Ok(id(2, 1, 0)));
}

#[test]
fn interrupted_pruning_keeps_retention_window_restorable() {
    let (before, inventory) = (history(&sample()), inventory(&[(id(1, 1, 0), &sample())]));
    let covers = |history: &History, time| {
        history.ranges().iter().any(|range| range.distance(Target::Time(time)) == 0)
    };
    for (exists, reversed) in [(true, false), (true, true), (false, false), (false, true)] {
        for cutoff in (0..=260).step_by(5) {
            let (mut parts, mut steps) = (sample(), inventory.plan_expiry(&before, exists, cutoff, 300));
            if reversed {
                steps.iter_mut().for_each(|step| step.reverse());
            }
            for deleted in steps.concat() {
                parts.retain(|part| *part != deleted);
                let after = history(&parts);
                assert_eq!(after.missing_spans(), [], "{deleted} at {cutoff}");
                assert!(
                    (cutoff..260).all(|time| covers(&after, time) == covers(&before, time)),
                    "{deleted} at {cutoff}"
                );
            }
            if cutoff == 260 {
                assert_eq!(parts.len(), if exists { 4 } else { 0 });
            }
        }
    }
}

#[test]
fn pruning_keeps_entries_of_running_backup() {
    let parts = [base(10, 10), exported_log(3, 9)];
    let expired =
        |now| inventory(&[(id(1, 1, 0), &parts)]).plan_expiry(&history(&parts), true, 200, now).concat();
    assert_eq!(expired(200), []);
    assert_eq!(expired(200 + GRACE_MS), [exported_log(3, 9)]);
}

#[test]
fn backups_of_old_epoch_expire_once_next_epoch_began_before_retention_window() {
    let inventory = inventory(&[(id(1, 1, 0), &[base(1, 1)]), (id(1, 1, 1), &[base(5, 5)])]);
    let expired = |cutoff| inventory.plan_expiry(&history(&[base(1, 1)]), true, cutoff, 100).concat();
    assert_eq!((expired(49), expired(50)), (vec![], vec![base(1, 1)]));
}

#[test]
fn longest_retention_period_applies_when_several_backup_scopes_cover_a_group() {
    let (id, mut inventory) = (id(1, 1, 0), Inventory::default());
    inventory.add(ObjectName::Run(id.cluster, Scope::Tenant(id.tenant()), Some(30)), 1);
    inventory.add(ObjectName::Run(id.cluster, Scope::Group("acme/kept".parse().unwrap()), None), 1);
    let cutoff = |name: &str| inventory.cutoff_ms(id.cluster, &Scope::Group(name.parse().unwrap()), 10, 100);
    assert_eq!(["acme/orders", "acme/kept", "other/orders"].map(cutoff), [70, 0, 90]);
}

#[test]
fn base_backup_of_stale_state_does_not_make_pruned_entries_appear_lost() {
    let stale =
        HistoryPart::Base(BaseName { index: 37, time_ms: 370, end: 37, taken_ms: 500, state_bytes: 1 });
    assert_eq!(history(&[stale, base(42, 42), log(42, 43)]).missing_spans(), []);
    assert_eq!(
        history(&[base(37, 37), base(42, 42), log(42, 43)]).missing_spans(),
        [RangeInclusive::new(38, 41)]
    );
}

#[test]
fn restore_before_given_time_selects_newest_earlier_backup_and_fails_if_it_is_lost() {
    let inventory = inventory(&[(id(1, 1, 0), &[base(1, 1), base(5, 5), mark(7), base(9, 9)])]);
    let before = |time| {
        let selector = Selector::new(id(1, 1, 0).name, Target::Before(time));
        inventory.resolve(None, &selector).map(|(_, range)| range.last)
    };
    assert_eq!([49, 50, 999].map(before), [Ok(1), Ok(5), Ok(9)]);
    assert!(matches!(before(9), Err(ResolveError::NotCovered(..))));
    assert!(matches!(before(80), Err(ResolveError::Missing(..))));
}

#[test]
fn summarized_inventory_lists_fewer_log_files_but_has_same_restorable_ranges() {
    let shuffled = (0..1_000).map(|number| 26 + number * 7 % 1_000).map(|index| log(index, index));
    let parts: Vec<_> = sample().into_iter().chain(shuffled).chain([log(30, 40)]).collect();
    let (full, mut inventory) = (history(&parts), Inventory::default());
    parts.iter().for_each(|part| inventory.add_summarized(full.id.object(*part), 1));
    let summary = &inventory.histories[&full.id];
    assert_eq!((summary.logs.len(), summary.ranges()), (5, full.ranges()));
    assert_eq!(summary.log_ending_at(1_025).map(HistoryPart::Log), Some(log(1_025, 1_025)));
    assert_eq!(summary.expanded(full.logs.iter().copied()), full);
}

#[test]
fn reused_group_name_does_not_resolve_to_backups_of_deleted_group() {
    // Group 1 is replaced at time 50, but elections extend its log. Group 2 has a gap from 60 to 80.
    let inventory = inventory(&[
        (id(1, 1, 0), &[base(1, 1), log(2, 20)]),
        (id(1, 2, 0), &[base(5, 5), mark(5), base(8, 8)]),
    ]);
    let orders = |target| resolve(&inventory, "acme/orders", target);
    assert_eq!(
        [49, 70, 999].map(|time| orders(Target::Before(time))),
        [1, 2, 2].map(|group| Ok(id(1, group, 0)))
    );
    assert!(matches!(orders(Target::Time(70)), Err(ResolveError::NotCovered(..))));
    assert_eq!(resolve(&inventory, "acme/orders~1", Target::Time(70)), Ok(id(1, 1, 0)));
}

#[test]
fn selecting_by_epoch_does_not_find_earlier_group_with_same_name() {
    let inventory = inventory(&[(id(1, 1, 1), &[base(1, 1)]), (id(1, 2, 0), &[base(5, 5)])]);
    let selector = Selector { epoch: Some(1), ..Selector::new(id(1, 1, 0).name, Target::Latest) };
    assert!(matches!(inventory.resolve(None, &selector), Err(ResolveError::NotFound(_, Some(1)))));
}

/// Returns the history ID of range `group` in sharded group 1.
fn range(group: u64) -> HistoryId {
    let id = id(1, group, 0);
    HistoryId { name: id.name.range(id.group), sharded: Some(GroupId(1)), ..id }
}

#[test]
fn reused_group_name_does_not_resolve_to_backups_of_deleted_sharded_group() {
    let inventory =
        inventory(&[(range(1), &[base(1, 1), log(2, 20), mark(20)]), (id(1, 2, 0), &[base(5, 5)])]);
    for target in [Target::Latest, Target::Before(999), Target::Time(70)] {
        let ranges = inventory.range_histories(None, &Selector::new(id(1, 1, 0).name, target)).unwrap();
        assert_eq!(ranges.candidate_instants(), [], "{target}");
    }
}

#[test]
fn log_index_found_both_in_key_range_and_before_sharding_is_reported_as_ambiguous() {
    let inventory = inventory(&[
        (id(1, 1, 0), &[base(1, 1), log(2, 50)]),
        (range(1), &[base(45, 45), log(46, 60)]),
        (range(9), &[base(1, 1), log(2, 20)]),
    ]);
    assert!(matches!(resolve(&inventory, "acme/orders", Target::Index(12)), Err(ResolveError::Ambiguous(_))));
    assert_eq!(resolve(&inventory, "acme/orders~1", Target::Index(12)), Ok(id(1, 1, 0)));
    assert_eq!(resolve(&inventory, "acme/orders", Target::Index(47)), Ok(id(1, 1, 0)));
}

#[test]
fn reused_name_refers_to_new_group_from_its_creation_not_its_first_backup() {
    let mut inventory = inventory(&[(id(1, 1, 0), &[base(1, 1), log(2, 20)]), (id(1, 2, 0), &[base(9, 9)])]);
    assert_eq!(inventory.successors(), [&inventory.histories[&id(1, 2, 0)]]);
    inventory.created_ms.insert((id(1, 2, 0).cluster, GroupId(2)), 50);
    assert_eq!(resolve(&inventory, "acme/orders", Target::Time(49)), Ok(id(1, 1, 0)));
    for target in [Target::Time(50), Target::Before(89)] {
        assert!(matches!(resolve(&inventory, "acme/orders", target), Err(ResolveError::NotCovered(..))));
    }
    let HistoryId { cluster, name, .. } = id(1, 1, 0);
    let owner = |time| inventory.last_archived_owner(cluster, &name, time);
    assert_eq!([9, 89, 90].map(owner), [None, Some(GroupId(1)), Some(GroupId(2))]);
}

#[test]
fn damaged_base_backup_falls_back_to_previous_one_only_if_log_connects_them() {
    let history = history(&sample());
    let fallback = |base: &BaseName| history.fallback_base(*base).map(HistoryPart::Base);
    assert_eq!(
        history.bases.iter().map(fallback).collect::<Vec<_>>(),
        [None, Some(base(2, 5)), Some(base(2, 9)), None]
    );
}

#[test]
fn earlier_epoch_is_reported_if_recovery_discarded_some_of_its_archived_entries() {
    for (recovered_at, expected) in [(7, Some((0, 9))), (10, None)] {
        let inventory = inventory(&[
            (id(1, 1, 0), &[base(1, 1), log(2, 9)]),
            (id(1, 1, 1), &[base(recovered_at, recovered_at)]),
        ]);
        assert_eq!(inventory.epoch_with_discarded_entries(&inventory.histories[&id(1, 1, 1)]), expected);
    }
}

#[test]
fn group_settings_are_looked_up_in_both_group_and_tenant_catalog_snapshots() {
    let (id, mut inventory) = (id(1, 1, 0), Inventory::default());
    let (group, tenant) = (Scope::Group(id.name.clone()), Scope::Tenant(id.tenant()));
    for (scope, time) in [(&tenant, 10), (&tenant, 20), (&group, 30), (&tenant, 40), (&tenant, 50)] {
        inventory.add(ObjectName::Catalog(id.cluster, scope.clone(), time), 1);
    }
    let times = |time, until| -> Vec<_> {
        inventory.candidate_snapshots(&id, time, until).iter().map(|found| found.0).collect()
    };
    assert_eq!(times(35, 99), [30, 20, 40]);
    assert_eq!(times(u64::MAX, 15), [50, 30, 10]);
}
