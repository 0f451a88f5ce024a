//! Tests of merging the events of a sharded group's ranges, and of its cursors.

use super::*;
use crate::watching::{GroupEvent, WatchMessage, WatchSpec, WatchStart};
use quorate_replica::tables::RetentionRefusal;
use quorate_types::{Cursor, GroupId, Position};

const GONE: Option<MergeRefusal> = Some(MergeRefusal::Retention(RetentionRefusal::EventsGone));

fn set(ranges: &[u64], retired: &[u64], removed: u64) -> RangeSet {
    let ids = |ids: &[u64]| ids.iter().copied().map(GroupId).collect();
    RangeSet { group: GroupId(1), ranges: ids(ranges), retired: ids(retired), removed }
}

fn spec(start: WatchStart) -> WatchSpec {
    WatchSpec { start, is_strict: true, ..WatchSpec::default() }
}

fn after(cursor: &str) -> WatchSpec {
    spec(WatchStart::after(cursor).expect("a cursor"))
}

/// Delivers a page with one event per element of `times`, which gives both its log time and its sequence
/// number.
fn deliver(merge: &mut Merge, range: u64, generation: u64, round: u64, times: &[u64]) {
    let cursor = |number| Cursor { stream: range, number, stamp: 0 }.to_string();
    let mut messages = vec![WatchMessage::Started { cursor: cursor(0), retained: true }];
    for &time_ms in times {
        let position = Position { time_ms, ..Position::default() };
        let event = GroupEvent {
            id: cursor(time_ms).parse().unwrap(),
            key: None,
            position,
            topic: String::new(),
            payload: Default::default(),
        };
        messages.push(WatchMessage::Event { event, cursor: cursor(time_ms), range: None });
    }
    merge.push_page(GroupId(range), FeedPage { messages, generation, round });
}

fn times(merge: &mut Merge) -> Vec<u64> {
    let time = |message| match message {
        WatchMessage::Event { event, .. } => Some(event.position.time_ms),
        _ => None,
    };
    merge.messages().into_iter().filter_map(time).collect()
}

/// Returns a watch of the ranges 1 and 2 that has completed its first round.
fn running_merge() -> Merge {
    let set = set(&[1, 2], &[], 0);
    let mut merge = Merge::open(&spec(WatchStart::Oldest), &set).expect("opens");
    deliver(&mut merge, 1, 1, 0, &[5]);
    deliver(&mut merge, 2, 1, 0, &[]);
    assert!(times(&mut merge).is_empty());
    merge.update_ranges(&set, 1).expect("no gap");
    (1..=2).for_each(|range| deliver(&mut merge, range, 1, 1, &[]));
    assert_eq!(times(&mut merge), [5]);
    merge.effects();
    merge
}

#[test]
fn idle_range_delays_no_events_while_no_keys_move_between_ranges() {
    let mut merge = running_merge();
    deliver(&mut merge, 2, 1, 1, &[10, 11]);
    assert_eq!(times(&mut merge), [10, 11]);
    assert_eq!(merge.effects(), [MergeEffect::Read { range: GroupId(2), round: 1 }]);
}

#[test]
fn events_of_moved_key_wait_for_events_from_all_its_earlier_ranges() {
    let mut merge = running_merge();
    // The key moved from 1 through 3, which this watch does not know yet, to 2.
    deliver(&mut merge, 2, 9, 1, &[30]);
    assert!(times(&mut merge).is_empty());
    assert!(merge.effects().contains(&MergeEffect::ReadCatalog { round: 2 }));
    deliver(&mut merge, 1, 1, 2, &[10]);
    assert_eq!(times(&mut merge), [10]);
    merge.update_ranges(&set(&[1, 2, 3], &[], 0), 2).expect("no gap");
    assert!(times(&mut merge).is_empty());
    assert!(merge.effects().contains(&MergeEffect::Open { range: GroupId(3), start: FeedStart::Beginning }));
    deliver(&mut merge, 3, 8, 0, &[20]);
    assert!(times(&mut merge).is_empty());
    merge.update_ranges(&set(&[1, 2, 3], &[], 0), 3).expect("no gap");
    deliver(&mut merge, 1, 1, 3, &[]);
    deliver(&mut merge, 3, 8, 3, &[]);
    assert_eq!(times(&mut merge), [20, 30]);
}

#[test]
fn deleted_range_causes_event_gap_unless_all_its_events_were_read() {
    let mut merge = running_merge();
    merge.update_ranges(&set(&[1, 2], &[1], 0), 0).expect("no gap");
    merge.messages();
    let unfinished = after(&merge.report_cursor());
    deliver(&mut merge, 1, 2, 2, &[]);
    merge.messages();
    let finished = after(&merge.report_cursor());
    assert_eq!(Merge::open(&unfinished, &set(&[2], &[], 1)).err(), GONE);
    assert_eq!(Merge::open(&finished, &set(&[2], &[], 1)).err(), None);
    assert_eq!(Merge::open(&finished, &set(&[2], &[], 2)).err(), GONE, "another range came and went");

    let lenient = WatchSpec { is_strict: false, ..unfinished };
    let mut merge = Merge::open(&lenient, &set(&[2], &[], 1)).expect("opens");
    deliver(&mut merge, 2, 1, 0, &[]);
    assert_eq!(merge.messages().last(), Some(&WatchMessage::Missed { count: 0 }));
}

#[test]
fn new_watch_reports_no_gap_when_already_retired_range_is_deleted() {
    for (start, has_started) in
        [(WatchStart::Oldest, false), (WatchStart::Now, false), (WatchStart::Now, true)]
    {
        let mut merge = Merge::open(&spec(start), &set(&[1, 2], &[1], 0)).expect("opens");
        deliver(&mut merge, 2, 1, 0, &[]);
        if has_started {
            deliver(&mut merge, 1, 1, 0, &[]);
        }
        let mut messages = merge.messages();
        merge.update_ranges(&set(&[2], &[], 1), 0).expect("no gap");
        messages.extend(merge.messages());
        assert!(matches!(messages[..], [WatchMessage::Started { .. }]), "{messages:?}");
    }
}

#[test]
fn watch_cursor_cannot_open_ranges_of_another_group() {
    let mut merge = Merge::open(&after("s1-1-0_1-0.0.0_77f-0.0.0_z"), &set(&[1], &[], 0)).expect("opens");
    assert!(
        !merge.effects().iter().any(|effect| matches!(effect, MergeEffect::Open { range: GroupId(77), .. }))
    );
    let other = RangeSet { group: GroupId(9), ..set(&[9], &[], 0) };
    let refusal = Merge::open(&after(&running_merge().report_cursor()), &other).err();
    assert_eq!(refusal, Some(MergeRefusal::Retention(RetentionRefusal::CursorUnknown)));
}

#[test]
fn only_a_complete_cursor_parses() {
    let text = running_merge().report_cursor();
    assert_eq!(text.parse::<ShardedCursor>().expect("a cursor").ranges.len(), 2);
    assert!((0..text.len()).all(|length| text[..length].parse::<ShardedCursor>().is_err()));
}
