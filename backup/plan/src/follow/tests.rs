//! Tests of the decisions of a backup service: source selection, exports, log fetches and the schedule.

use super::*;
use crate::Mark;
use quorate_types::NodeId;

fn at(index: u64) -> Position {
    Position { index, term: 1, time_ms: index }
}

/// Builds a replica's report. Node 1 is the leader.
fn report(node: u64, index: u64) -> Report {
    Report { node: NodeId(node), epoch: 0, applied: at(index), is_current: true, is_leader: node == 1 }
}

fn poll(reports: &[Report]) -> Poll {
    let mut poll = Poll::new(0);
    reports.iter().for_each(|report| poll.add(*report));
    poll
}

fn leader_at(index: u64) -> Poll {
    poll(&[report(1, index)])
}

fn fetch(after: u64) -> Action {
    Action::Fetch { after: at(after), sources: vec![NodeId(1)] }
}

fn export(holds_log: bool) -> Action {
    Action::Export { sources: vec![NodeId(1)], holds_log }
}

fn mark(index: u64, time_ms: u64) -> Option<Mark> {
    Some(Mark { index, time_ms })
}

/// A follower with a base at index 10, taken at time 100.
fn with_base(is_continuous: bool) -> Follower {
    let mut follower = Follower::new(is_continuous);
    assert_eq!(follower.polled(&leader_at(10), 100, 0), [export(is_continuous)]);
    follower.export_started(at(10));
    follower.exported(at(10), 100);
    follower
}

#[test]
fn followers_are_preferred_unless_they_lag() {
    let isolated = Report { is_current: false, ..report(4, 8_999) };
    let recovered = Report { epoch: 1, ..report(5, 9_500) };
    let poll = poll(&[report(1, 9_000), report(2, 100), report(3, 8_900), isolated, recovered]);
    assert_eq!(poll.sources(), [3, 1, 4, 2].map(NodeId));
    assert_eq!(poll.newest_sources(), [1, 4, 3, 2].map(NodeId));
    assert_eq!(poll.confirmed_index(), Some(9_000));
}

#[test]
fn an_idle_group_needs_only_a_check_when_a_backup_is_due() {
    for mut follower in [with_base(false), with_base(true)] {
        assert_eq!(follower.polled(&leader_at(10), 900, 800), [Action::Check { index: 10 }]);
        assert_eq!(follower.polled(&leader_at(10), 910, 800), []);
        follower.checked(true, 920);
        assert_eq!(follower.polled(&leader_at(10), 930, 800), []);
        assert_eq!(follower.restorable(), mark(10, 930));
    }
}

#[test]
fn a_backup_is_not_complete_until_a_lost_base_is_replaced() {
    for is_continuous in [false, true] {
        let (mut schedule, mut follower) = (Schedule::new(100, 900), with_base(is_continuous));
        follower.polled(&leader_at(10), 900, 900);
        let write = schedule.next_catalog([&follower], 900).expect("the first catalog");
        assert_eq!(write.completes_ms, None);
        schedule.catalog_written(write);

        follower.checked(false, 910);
        assert_eq!((follower.restorable(), schedule.next_catalog([&follower], 910)), (None, None));
        assert_eq!(follower.polled(&leader_at(10), 920, 900), [export(is_continuous)]);
        follower.exported(at(10), 920);
        assert_eq!(schedule.next_catalog([&follower], 930), Some(CatalogWrite { completes_ms: Some(920) }));
    }
}

#[test]
fn entries_that_continue_a_lost_base_are_not_restorable() {
    let mut follower = with_base(true);
    follower.request_check();
    assert_eq!(follower.polled(&leader_at(20), 200, 100), [fetch(10), Action::Check { index: 10 }]);
    follower.checked(false, 210);
    follower.fetched(Fetched::All(at(20)));
    assert_eq!(follower.restorable(), None);
    assert_eq!(follower.polled(&leader_at(20), 300, 100), [export(true)]);
}

#[test]
fn only_a_current_leader_extends_the_restorable_time() {
    let mut follower = with_base(true);
    let deposed = Report { is_current: false, ..report(1, 10) };
    follower.polled(&poll(&[deposed, report(2, 10)]), 900, 0);
    assert_eq!(follower.restorable(), mark(10, 100));
}

#[test]
fn without_log_archiving_changes_wait_for_the_schedule() {
    let mut follower = with_base(false);
    assert_eq!(follower.polled(&leader_at(20), 200, 100), []);
    assert_eq!((follower.cursor(), follower.restorable()), (None, mark(10, 100)));
    assert_eq!(follower.polled(&leader_at(20), 300, 300), [export(false)]);
}

#[test]
fn the_cursor_moves_only_over_durable_entries() {
    let mut follower = with_base(true);
    assert_eq!(follower.polled(&leader_at(30), 200, 0), [fetch(10)]);
    assert_eq!(follower.polled(&leader_at(30), 250, 0), []);
    assert_eq!(follower.fetched(Fetched::Failed), None);
    assert_eq!(follower.polled(&leader_at(30), 300, 0), [fetch(10)]);
    assert_eq!(follower.fetched(Fetched::Part(at(20))), Some(fetch(20)));
    assert_eq!(follower.restorable(), mark(20, 100));
    assert_eq!(follower.fetched(Fetched::All(at(30))), None);
    assert_eq!(follower.restorable(), mark(30, 300));
}

#[test]
fn a_scheduled_base_neither_delays_the_log_nor_leaves_a_gap() {
    let mut follower = with_base(true);
    assert_eq!(follower.polled(&leader_at(20), 200, 200), [fetch(10), export(false)]);
    follower.export_started(at(25));
    follower.fetched(Fetched::All(at(20)));
    assert_eq!(follower.restorable(), mark(20, 200));
    follower.exported(at(25), 210);
    assert_eq!(follower.polled(&leader_at(25), 300, 200), [fetch(20)]);
    assert!(!follower.is_flushed(300));
    follower.fetched(Fetched::All(at(25)));
    assert!(follower.is_flushed(300));
}

#[test]
fn entries_after_a_gap_are_held_until_a_new_base_is_durable() {
    let mut follower = with_base(true);
    let mut compacted = Poll::new(0);
    compacted.add_gap(NodeId(1));
    assert_eq!(follower.polled(&compacted, 200, 0), [fetch(10)]);
    follower.fetched(Fetched::Gap);
    assert_eq!(follower.polled(&leader_at(50), 300, 0), [export(true)]);
    follower.export_started(at(50));
    assert_eq!(follower.polled(&leader_at(60), 400, 0), []);
    assert_eq!((follower.cursor(), follower.restorable()), (Some(at(50)), mark(10, 100)));
    follower.exported(at(50), 300);
    assert_eq!(follower.polled(&leader_at(60), 500, 0), [fetch(50)]);
}

#[test]
fn failed_exports_back_off() {
    let mut follower = Follower::new(false);
    let mut attempts = Vec::new();
    for second in 0..16 {
        if !follower.polled(&leader_at(10), second * 1_000, 0).is_empty() {
            attempts.push(second);
            follower.export_failed(second * 1_000);
        }
    }
    assert_eq!(attempts, [0, 1, 3, 7, 15]);
}

#[test]
fn retention_follows_the_catalog_which_follows_the_bases() {
    let (mut schedule, healthy, mut new) = (Schedule::new(100, 150), with_base(false), Follower::new(false));
    new.polled(&leader_at(5), 150, 100);
    assert_eq!(schedule.next_catalog([&healthy, &new], 150), None);

    new.export_failed(160);
    let partial = schedule.next_catalog([&healthy, &new], 160).expect("the healthy group needs its catalog");
    schedule.catalog_written(partial);
    assert!(!schedule.take_retention());

    new.exported(at(5), 170);
    schedule.next_catalog([&healthy, &new], 170).expect("all groups have a base");
    schedule.catalog_failed(175);
    assert!(!schedule.take_retention());
    let complete = schedule.next_catalog([&healthy, &new], 180).expect("a retry");
    schedule.catalog_written(complete);
    assert_eq!([schedule.take_retention(), schedule.take_retention()], [true, false]);
    assert_eq!(schedule.next_catalog([&healthy, &new], 250), None, "the bases predate the next backup");
}

#[test]
fn an_entry_from_the_future_does_not_hide_lag() {
    let (mut follower, ahead) = (with_base(true), |index| Position { time_ms: 3_600_000, ..at(index) });
    follower.polled(&leader_at(30), 200, 0);
    follower.fetched(Fetched::Part(ahead(20)));
    assert_eq!(follower.restorable(), mark(20, 100));
    follower.fetched(Fetched::All(ahead(30)));
    assert_eq!(follower.restorable(), mark(30, 200));
    follower.exported(ahead(30), 300);
    assert_eq!(follower.restorable(), mark(30, 300));
}

#[test]
fn a_catalog_change_keeps_its_age_until_it_is_written() {
    let (mut schedule, follower) = (Schedule::new(100, 150), with_base(false));
    schedule.next_catalog([&follower], 160).expect("a write");
    schedule.catalog_failed(170);
    let retry = schedule.next_catalog([&follower], 180).expect("a retry");
    schedule.catalog_changed(190);
    assert_eq!(schedule.unarchived_since_ms(), Some(150));
    schedule.catalog_written(retry);
    assert_eq!(schedule.unarchived_since_ms(), Some(190));
}
