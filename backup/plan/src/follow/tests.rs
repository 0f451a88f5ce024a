//! Tests of the decisions of a backup service: source selection, exports, log fetches and the schedule.

use super::*;
use crate::Mark;
use quorate_types::NodeId;

fn position(index: u64) -> Position {
    Position { index, term: 1, time_ms: index }
}

/// Builds a replica's report. Node 1 is the leader.
fn report(node: u64, index: u64) -> PositionReport {
    PositionReport {
        node: NodeId(node),
        epoch: 0,
        applied: position(index),
        is_current: true,
        is_leader: node == 1,
    }
}

fn poll(reports: &[PositionReport]) -> Poll {
    let mut poll = Poll::new(0);
    reports.iter().for_each(|report| poll.add(*report));
    poll
}

fn leader_at(index: u64) -> Poll {
    poll(&[report(1, index)])
}

fn fetch(after: u64) -> Action {
    Action::Fetch { after: position(after), sources: vec![NodeId(1)] }
}

fn export(holds_log: bool) -> Action {
    Action::Export { sources: vec![NodeId(1)], holds_log }
}

fn mark(index: u64, time_ms: u64) -> Option<Mark> {
    Some(Mark { index, time_ms })
}

/// A follower with a base at index 10, taken at time 100.
fn follower_with_base(is_continuous: bool) -> HistoryFollower {
    let mut follower = HistoryFollower::new(is_continuous);
    assert_eq!(follower.on_poll(&leader_at(10), 100, 0), [export(is_continuous)]);
    follower.on_export_started(position(10));
    follower.on_export_finished(position(10), 100);
    follower
}

#[test]
fn follower_replicas_are_preferred_as_backup_sources_unless_they_lag() {
    let isolated = PositionReport { is_current: false, ..report(4, 8_999) };
    let recovered = PositionReport { epoch: 1, ..report(5, 9_500) };
    let poll = poll(&[report(1, 9_000), report(2, 100), report(3, 8_900), isolated, recovered]);
    assert_eq!(poll.sources(), [3, 1, 4, 2].map(NodeId));
    assert_eq!(poll.newest_sources(), [1, 4, 3, 2].map(NodeId));
    assert_eq!(poll.confirmed_index(), Some(9_000));
}

#[test]
fn log_is_archived_once_group_uses_messages() {
    let (mut follower, mut poll) = (follower_with_base(false), leader_at(20));
    assert_eq!(follower.on_poll(&poll, 200, 0), []);
    poll.uses_messages = true;
    assert_eq!(follower.on_poll(&poll, 300, 0), [export(true)]);
    follower.on_export_finished(position(20), 300);
    assert_eq!(follower.on_poll(&leader_at(30), 400, 0), [fetch(20)]);
}

#[test]
fn existing_base_backup_of_idle_group_is_checked_instead_of_exported_again() {
    for mut follower in [follower_with_base(false), follower_with_base(true)] {
        assert_eq!(follower.on_poll(&leader_at(10), 900, 800), [Action::Check { index: 10 }]);
        assert_eq!(follower.on_poll(&leader_at(10), 910, 800), []);
        follower.on_check_finished(true, 920);
        assert_eq!(follower.on_poll(&leader_at(10), 930, 800), []);
        assert_eq!(follower.restorable(), mark(10, 930));
    }
}

#[test]
fn backup_is_incomplete_until_lost_base_snapshot_is_exported_again() {
    for is_continuous in [false, true] {
        let (mut schedule, mut follower) = (Schedule::new(100, 900), follower_with_base(is_continuous));
        follower.on_poll(&leader_at(10), 900, 900);
        let write = schedule.next_catalog_write([&follower], 900).expect("the first catalog");
        assert_eq!(write.completes_ms, None);
        schedule.catalog_written(write);

        follower.on_check_finished(false, 910);
        assert_eq!((follower.restorable(), schedule.next_catalog_write([&follower], 910)), (None, None));
        assert_eq!(follower.on_poll(&leader_at(10), 920, 900), [export(is_continuous)]);
        follower.on_export_finished(position(10), 920);
        assert_eq!(
            schedule.next_catalog_write([&follower], 930),
            Some(CatalogWrite { completes_ms: Some(920) })
        );
    }
}

#[test]
fn log_entries_after_lost_base_backup_are_not_restorable() {
    let mut follower = follower_with_base(true);
    follower.request_check();
    assert_eq!(follower.on_poll(&leader_at(20), 200, 100), [fetch(10), Action::Check { index: 10 }]);
    follower.on_check_finished(false, 210);
    follower.on_fetch_finished(FetchResult::CaughtUp(position(20)));
    assert_eq!(follower.restorable(), None);
    assert_eq!(follower.on_poll(&leader_at(20), 300, 100), [export(true)]);
}

#[test]
fn report_from_deposed_leader_does_not_advance_latest_restorable_time() {
    let mut follower = follower_with_base(true);
    let deposed = PositionReport { is_current: false, ..report(1, 10) };
    follower.on_poll(&poll(&[deposed, report(2, 10)]), 900, 0);
    assert_eq!(follower.restorable(), mark(10, 100));
}

#[test]
fn without_log_archiving_changed_group_is_exported_only_at_next_scheduled_backup() {
    let mut follower = follower_with_base(false);
    assert_eq!(follower.on_poll(&leader_at(20), 200, 100), []);
    assert_eq!((follower.cursor(), follower.restorable()), (None, mark(10, 100)));
    assert_eq!(follower.on_poll(&leader_at(20), 300, 300), [export(false)]);
}

#[test]
fn log_cursor_advances_only_past_entries_that_were_archived() {
    let mut follower = follower_with_base(true);
    assert_eq!(follower.on_poll(&leader_at(30), 200, 0), [fetch(10)]);
    assert_eq!(follower.on_poll(&leader_at(30), 250, 0), []);
    assert_eq!(follower.on_fetch_finished(FetchResult::Failed), None);
    assert_eq!(follower.on_poll(&leader_at(30), 300, 0), [fetch(10)]);
    assert_eq!(follower.on_fetch_finished(FetchResult::Partial(position(20))), Some(fetch(20)));
    assert_eq!(follower.restorable(), mark(20, 100));
    assert_eq!(follower.on_fetch_finished(FetchResult::CaughtUp(position(30))), None);
    assert_eq!(follower.restorable(), mark(30, 300));
}

#[test]
fn scheduled_base_backup_neither_delays_log_archiving_nor_leaves_a_gap() {
    let mut follower = follower_with_base(true);
    assert_eq!(follower.on_poll(&leader_at(20), 200, 200), [fetch(10), export(false)]);
    follower.on_export_started(position(25));
    follower.on_fetch_finished(FetchResult::CaughtUp(position(20)));
    assert_eq!(follower.restorable(), mark(20, 200));
    follower.on_export_finished(position(25), 210);
    assert_eq!(follower.on_poll(&leader_at(25), 300, 200), [fetch(20)]);
    assert!(!follower.is_flushed(300));
    follower.on_fetch_finished(FetchResult::CaughtUp(position(25)));
    assert!(follower.is_flushed(300));
}

#[test]
fn entries_after_log_gap_are_kept_but_not_fetched_until_new_base_backup_finishes() {
    let mut follower = follower_with_base(true);
    let mut compacted = Poll::new(0);
    compacted.add_gap(NodeId(1));
    assert_eq!(follower.on_poll(&compacted, 200, 0), [fetch(10)]);
    follower.on_fetch_finished(FetchResult::Gap);
    assert_eq!(follower.on_poll(&leader_at(50), 300, 0), [export(true)]);
    follower.on_export_started(position(50));
    assert_eq!(follower.on_poll(&leader_at(60), 400, 0), []);
    assert_eq!((follower.cursor(), follower.restorable()), (Some(position(50)), mark(10, 100)));
    follower.on_export_finished(position(50), 300);
    assert_eq!(follower.on_poll(&leader_at(60), 500, 0), [fetch(50)]);
}

#[test]
fn superseded_history_is_archived_until_it_meets_the_base_of_its_first_range() {
    let (mut unsharded, mut range) = (follower_with_base(true), HistoryFollower::new(true));
    unsharded.supersede();
    assert_eq!(unsharded.on_poll(&leader_at(20), 200, 200), [fetch(10)], "no base is due");
    unsharded.on_fetch_finished(FetchResult::CaughtUp(position(20)));
    assert!(unsharded.has_tail(&range));
    range.on_export_finished(position(25), 200);
    assert!(unsharded.has_tail(&range));

    assert_eq!(unsharded.on_poll(&leader_at(25), 300, 200), [fetch(20)]);
    unsharded.on_fetch_finished(FetchResult::CaughtUp(position(25)));
    assert!(!unsharded.has_tail(&range));
    assert!(!follower_with_base(false).has_tail(&range), "its log is not archived");
}

#[test]
fn unsharded_history_ends_just_before_a_split_and_never_after_the_poll() {
    for (began_ms, until_ms) in [(150, 149), (3_600_000, 200)] {
        let mut unsharded = follower_with_base(true);
        assert_eq!(unsharded.on_poll(&leader_at(30), 200, 200), [fetch(10), export(false)]);
        unsharded.supersede();
        assert_eq!(unsharded.on_fetch_finished(FetchResult::Split { end: position(24), began_ms }), None);
        assert_eq!(unsharded.on_poll(&leader_at(30), 300, 0), []);
        assert_eq!(unsharded.restorable(), mark(24, until_ms));
        assert!(!unsharded.has_tail(&HistoryFollower::new(true)), "the export does not count");
    }
}

#[test]
fn failed_exports_back_off() {
    let mut follower = HistoryFollower::new(false);
    let mut attempts = Vec::new();
    for second in 0..16 {
        if !follower.on_poll(&leader_at(10), second * 1_000, 0).is_empty() {
            attempts.push(second);
            follower.on_export_failed(second * 1_000);
        }
    }
    assert_eq!(attempts, [0, 1, 3, 7, 15]);
}

#[test]
fn base_backups_are_written_first_then_catalog_then_archive_is_pruned() {
    let (mut schedule, healthy, mut new) =
        (Schedule::new(100, 150), follower_with_base(false), HistoryFollower::new(false));
    new.on_poll(&leader_at(5), 150, 100);
    assert_eq!(schedule.next_catalog_write([&healthy, &new], 150), None);

    new.on_export_failed(160);
    let partial =
        schedule.next_catalog_write([&healthy, &new], 160).expect("the healthy group needs its catalog");
    schedule.catalog_written(partial);
    assert!(!schedule.take_pruning_due());

    new.on_export_finished(position(5), 170);
    schedule.next_catalog_write([&healthy, &new], 170).expect("all groups have a base");
    schedule.catalog_failed(175);
    assert!(!schedule.take_pruning_due());
    let complete = schedule.next_catalog_write([&healthy, &new], 180).expect("a retry");
    schedule.catalog_written(complete);
    assert_eq!([schedule.take_pruning_due(), schedule.take_pruning_due()], [true, false]);
    assert_eq!(schedule.next_catalog_write([&healthy, &new], 250), None, "the bases predate the next backup");
}

#[test]
fn entry_timestamp_in_the_future_does_not_advance_latest_restorable_time() {
    let (mut follower, ahead) =
        (follower_with_base(true), |index| Position { time_ms: 3_600_000, ..position(index) });
    follower.on_poll(&leader_at(30), 200, 0);
    follower.on_fetch_finished(FetchResult::Partial(ahead(20)));
    assert_eq!(follower.restorable(), mark(20, 100));
    follower.on_fetch_finished(FetchResult::CaughtUp(ahead(30)));
    assert_eq!(follower.restorable(), mark(30, 200));
    follower.on_export_finished(ahead(30), 300);
    assert_eq!(follower.restorable(), mark(30, 300));
}

#[test]
fn catalog_change_counts_as_unarchived_until_written() {
    let (mut schedule, follower) = (Schedule::new(100, 150), follower_with_base(false));
    schedule.next_catalog_write([&follower], 160).expect("a write");
    schedule.catalog_failed(170);
    let retry = schedule.next_catalog_write([&follower], 180).expect("a retry");
    schedule.catalog_changed(190);
    assert_eq!(schedule.unarchived_since_ms(), Some(150));
    schedule.catalog_written(retry);
    assert_eq!(schedule.unarchived_since_ms(), Some(190));
}
