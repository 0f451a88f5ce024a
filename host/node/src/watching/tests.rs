//! Tests of starting, resuming and reading watches of a single group.

use super::{
    retained::{BACKLOG_DELAY, PAGE_EVENTS_MAX, SKIPPED_BYTES_MAX},
    *,
};
use bytes::Bytes;
use quorate_consensus::{Command, EntryBody};
use quorate_replica::{
    in_memory::{InMemoryReplica, MemoryStore},
    ports::{AppliedPoint, GroupLimits},
    tables::{RetentionRefusal, StreamError},
};
use quorate_replica_testing::NativePlugin;
use quorate_types::{MachineKind, PluginDigest, Position};
use std::time::Duration;

const RETENTION_MS: u64 = 1_000;
const PAGE: usize = PAGE_EVENTS_MAX as usize;

fn replica(event_retention_ms: u64) -> InMemoryReplica {
    replica_with(GroupLimits { event_retention_ms, ..GroupLimits::default() })
}

fn replica_with(limits: GroupLimits) -> InMemoryReplica {
    InMemoryReplica::open(
        Arc::new(NativePlugin::new(MachineKind::Store)),
        PluginDigest::of(b"plugin"),
        limits,
    )
    .unwrap()
}

/// Applies one entry with a command for each topic, and returns the new state.
fn emit(replica: &mut InMemoryReplica, time_ms: u64, topics: &[&str]) -> Arc<AppliedPoint> {
    let commands = topics.iter().map(|topic| Command::new(format!("emit {topic} 1"))).collect();
    replica.append(EntryBody::Commands { time_ms, commands }).unwrap();
    replica.replica.applied_point()
}

fn spec(start: WatchStart) -> WatchSpec {
    WatchSpec { start, is_strict: true, ..WatchSpec::default() }
}

/// Opens a watch of events in memory, which must not need the store.
fn opening(spec: &WatchSpec, point: &AppliedPoint, is_current: bool) -> Result<Opening, StreamError> {
    spec.open(point, &MemoryStore::default(), is_current)
}

/// Reads events in memory, which must not need the store.
fn read(reader: &mut RetainedReader, point: &AppliedPoint) -> Result<EventPage, StreamError> {
    assert!(!reader.needs_disk(point));
    reader.read(point, &MemoryStore::default())
}

fn open(spec: &WatchSpec, point: &AppliedPoint) -> (RetainedReader, Vec<WatchMessage>) {
    match opening(spec, point, true) {
        Ok(Opening::Retained { reader, first }) => (reader, first),
        other => panic!("{other:?}"),
    }
}

fn read_topics(reader: &mut RetainedReader, point: &AppliedPoint) -> Vec<String> {
    topics_of(read(reader, point).unwrap())
}

fn topics_of(page: EventPage) -> Vec<String> {
    let topic = |message| match message {
        WatchMessage::Event { event, .. } => event.topic,
        other => panic!("{other:?}"),
    };
    page.messages.into_iter().map(topic).collect()
}

#[test]
fn lagging_replica_refuses_unknown_cursor_only_after_linearizable_read() {
    let mut replica = replica(RETENTION_MS);
    let before_retention = replica.replica.applied_point();
    let (behind, current) = (emit(&mut replica, 1, &["a"]), emit(&mut replica, 2, &["b"]));
    let newest = WatchCursor::Retained(current.tables.events.as_ref().unwrap().newest());
    for spec in [WatchStart::After(newest), WatchStart::AfterIndex(current.index)].map(spec) {
        assert!(matches!(opening(&spec, &before_retention, false), Ok(Opening::Confirm)));
        assert!(matches!(opening(&spec, &behind, false), Ok(Opening::Confirm)));
        let refused = opening(&spec, &behind, true);
        assert!(matches!(refused, Err(StreamError::Refused(RetentionRefusal::CursorUnknown))));
        assert!(matches!(opening(&spec, &current, false), Ok(Opening::Retained { .. })));
    }
}

#[test]
fn only_a_strict_watch_needs_a_quorum_to_start() {
    let resume = WatchStart::After(WatchCursor::Live(EventId::default()));
    for (retention_ms, start) in [(0, WatchStart::Now), (0, resume), (RETENTION_MS, WatchStart::Now)] {
        let point = emit(&mut replica(retention_ms), 1, &["a"]);
        for is_strict in [false, true] {
            let opened = opening(&WatchSpec { is_strict, ..spec(start.clone()) }, &point, false);
            assert_eq!(matches!(opened, Ok(Opening::Confirm)), is_strict, "{start:?}");
        }
    }
}

#[test]
fn an_event_id_resumes_exactly_or_reports_a_gap() {
    let point = emit(&mut replica(RETENTION_MS), 7, &["a", "b", "c"]);
    let resume = |id: &str| open(&spec(WatchStart::After(id.parse().unwrap())), &point);
    let (mut reader, first) = resume(&format!("{}.1.1.7", point.index));
    assert_eq!(first.len(), 1);
    assert_eq!(read_topics(&mut reader, &point), ["c"]);
    for cursor in ["0.0.0".to_owned(), format!("{}.1.1.8", point.index), format!("{}.1.2", point.index)] {
        let (mut reader, first) = resume(&cursor);
        assert_eq!(
            first,
            [WatchMessage::Started { cursor, retained: true }, WatchMessage::Missed { count: 0 }]
        );
        assert!(read_topics(&mut reader, &point).is_empty());
    }
}

#[test]
fn reader_continues_across_snapshot_install_and_fails_when_unread_events_expire() {
    let (mut leader, mut follower) = (replica(RETENTION_MS), replica(RETENTION_MS));
    emit(&mut leader, 1, &["a"]);
    let (mut reader, _) = open(&spec(WatchStart::Now), &emit(&mut follower, 1, &["a"]));
    let mut slow = reader.clone();
    emit(&mut leader, 2, &["b", "c"]);
    leader.write_snapshot().unwrap();
    follower.install_newest(&leader.disk.snapshots).unwrap();
    assert_eq!(read_topics(&mut reader, follower.replica.applied()), ["b", "c"]);

    let expired = emit(&mut leader, 2 * RETENTION_MS, &["d"]);
    assert_eq!(read_topics(&mut reader, &expired), ["d"]);
    assert!(matches!(read(&mut slow, &expired), Err(StreamError::Refused(RetentionRefusal::EventsGone))));
}

#[test]
fn backlog_reading_is_delayed_only_under_load_and_new_events_are_not_delayed() {
    let mut replica = replica(RETENTION_MS);
    let point = emit(&mut replica, 1, &["a"; 3 * PAGE]);
    let topics = Topics::from_iter(["other".to_owned()]);
    let (mut reader, _) = open(&WatchSpec { topics, ..spec(WatchStart::Oldest) }, &point);
    let page = read(&mut reader, &point).unwrap();
    assert_eq!((page.scanned, page.messages.len(), page.ends_with_skip), (PAGE_EVENTS_MAX, 0, true));
    assert_eq!(page.next, NextPage::Backlog { delay: Duration::ZERO });

    let point = emit(&mut replica, 2, &["a"; 2 * PAGE]);
    for next in [NextPage::Now, NextPage::Now, NextPage::Backlog { delay: BACKLOG_DELAY }, NextPage::OnChange]
    {
        assert_eq!(read(&mut reader, &point).unwrap().next, next);
    }
}

#[test]
fn resuming_after_overflow_amid_one_commands_events_repeats_no_event() {
    let event = |index| GroupEvent {
        id: WatchCursor::Live(EventId::default()),
        key: None,
        position: Position { index, ordinal: 0, time_ms: 1 },
        topic: String::new(),
        payload: Bytes::new(),
    };
    let mut recent = RecentEvents::default();
    recent.push(&[event(5), event(5), event(5)]);
    recent.push(&[event(6)]);
    let (mut reader, _) = LiveReader::start(Topics::default(), None, Some(Vec::new()));
    reader.on_overflow(2);
    reader.on_event(event(5));
    assert_eq!(recent.after(reader.cursor(), |_| true), None);
    reader.on_event(event(6));
    assert_eq!(recent.after(reader.cursor(), |_| true), Some(Vec::new()));
}

#[test]
fn a_client_of_an_earlier_release_continues_after_expired_events() {
    let mut replica = replica(RETENTION_MS);
    let (mut slow, _) = open(&WatchSpec::default(), &emit(&mut replica, 1, &["a"]));
    let start = WatchStart::After(WatchCursor::Retained(slow.cursor()));
    emit(&mut replica, 2, &["b"]);
    let expired = emit(&mut replica, 2 * RETENTION_MS, &["c"]);
    assert_eq!(read(&mut slow, &expired).unwrap().messages, [WatchMessage::Missed { count: 2 }]);
    let (mut resumed, first) = open(&WatchSpec { start, ..WatchSpec::default() }, &expired);
    assert_eq!(first[1..], [WatchMessage::Missed { count: 0 }]);
    let point = emit(&mut replica, 2 * RETENTION_MS, &["d"]);
    assert_eq!([read_topics(&mut slow, &point), read_topics(&mut resumed, &point)], [["d"], ["d"]]);
}

/// Returns a replica that has emitted `a` at 1 ms, and `b` and `c` at 500 ms, and has them only on disk.
fn replica_on_disk() -> InMemoryReplica {
    let mut replica = replica_with(GroupLimits {
        event_retention_ms: RETENTION_MS,
        event_retention_bytes_max: 1 << 30,
        ..GroupLimits::default()
    });
    emit(&mut replica, 1, &["a"]);
    emit(&mut replica, 500, &["b", "c"]);
    replica.reopen().unwrap();
    replica
}

fn open_on_disk(spec: &WatchSpec, replica: &InMemoryReplica) -> RetainedReader {
    match spec.open(replica.replica.applied(), replica.replica.state(), true) {
        Ok(Opening::Retained { reader, first }) if first.len() == 1 => reader,
        other => panic!("{other:?}"),
    }
}

#[test]
fn watch_catches_up_from_disk_and_then_follows_from_memory() {
    let index = replica_on_disk().index();
    for (start, expected) in [
        (WatchStart::Oldest, &["a", "b", "c", "d"][..]),
        (WatchStart::AfterIndex(index - 1), &["b", "c", "d"][..]),
        (WatchStart::After(format!("{index}.0.1.500").parse().unwrap()), &["c", "d"][..]),
    ] {
        let mut replica = replica_on_disk();
        let mut reader = open_on_disk(&spec(start), &replica);
        let point = emit(&mut replica, 501, &["d"]);
        assert!(reader.needs_disk(&point));
        assert_eq!(topics_of(reader.read(&point, replica.replica.state()).unwrap()), expected);
        assert_eq!(read_topics(&mut reader, &emit(&mut replica, 502, &["e"])), ["e"]);
    }
}

#[test]
fn store_that_is_ahead_of_the_point_causes_no_gap_and_moves_no_cursor() {
    for is_strict in [false, true] {
        let mut replica = replica_on_disk();
        let spec = WatchSpec { is_strict, ..spec(WatchStart::Oldest) };
        let (mut reader, old) = (open_on_disk(&spec, &replica), replica.replica.applied_point());
        let cursor = reader.cursor();
        emit(&mut replica, RETENTION_MS + 2, &["d"]);
        let state = replica.replica.state();
        assert!(matches!(reader.read(&old, state), Err(StreamError::Outdated)));
        assert_eq!(reader.cursor(), cursor);
        let after_first = WatchStart::After(format!("{}.0.1.1", old.index - 1).parse().unwrap());
        let opened = WatchSpec { start: after_first, ..spec }.open(&old, state, true);
        assert!(matches!(opened, Err(StreamError::Outdated)), "{opened:?}");
    }
}

#[test]
fn topic_filter_that_skips_large_events_ends_the_page_early() {
    let mut replica = replica(RETENTION_MS);
    let large = || Command::new(format!("emit other {}", SKIPPED_BYTES_MAX / 32));
    let commands = std::iter::repeat_with(large).take(40).collect();
    replica.append(EntryBody::Commands { time_ms: 1, commands }).unwrap();
    let point = emit(&mut replica, 2, &["wanted"]);
    let spec = WatchSpec { topics: ["wanted".to_owned()].into_iter().collect(), ..spec(WatchStart::Oldest) };
    let (mut reader, _) = open(&spec, &point);
    let first = read(&mut reader, &point).unwrap();
    assert_eq!((first.scanned, first.messages.len()), (32, 0));
    assert_eq!(read_topics(&mut reader, &point), ["wanted"]);
}
