//! Tests of retained events: reading, trimming, and surviving restarts and imports.

use super::{
    activation::assert_reproducible,
    harness::{Host, KINDS, refusal},
};
use crate::{
    Command,
    ports::GroupLimits,
    random::Random,
    tables::{RetentionRefusal, Tables},
};
use quorate_types::{Cursor, MachineKind};

pub(super) const BYTES_MAX: u64 = 2_048;

pub(super) fn host_with_retention(kind: MachineKind) -> Host {
    Host::with_limits(kind, &[("event_retention_ms", 1_000), ("event_retention_bytes_max", BYTES_MAX)])
}

pub(super) fn topics(host: &Host, after: Cursor) -> Vec<String> {
    host.events_after(after).unwrap().into_iter().map(|event| event.topic).collect()
}

#[test]
fn only_events_of_successful_calls_are_retained() {
    for kind in KINDS {
        let mut host = host_with_retention(kind);
        host.apply(&["emit a 1", "reject", "trap", "emit b 2", "timer 10 50"]);
        host.fire_timers(100);
        let read = host.events_after(host.events().oldest()).unwrap();
        let found: Vec<_> = read
            .iter()
            .map(|event| (event.topic.as_str(), event.position.ordinal, event.payload.len()))
            .collect();
        assert_eq!(found, [("a", 0, 1), ("b", 3, 2), ("fired", 0, 2)]);
        assert_eq!(topics(&host, read[0].cursor), ["b", "fired"]);
        assert_reproducible(&mut host);
    }
}

#[test]
fn every_cursor_and_index_gives_all_later_events_or_an_error() {
    for (seed, kind) in (0..6).zip(KINDS.into_iter().cycle()) {
        let (mut host, mut random) = (host_with_retention(kind), Random::new(seed));
        let (mut emitted, mut points) = (Vec::new(), Vec::new());
        for _ in 0..30 {
            points.push((host.replica.applied().index, host.events().newest(), emitted.len()));
            let mut commands = vec!["add a 1".to_owned()];
            for _ in 0..random.below(9) {
                commands.push(format!("emit t{} {}", emitted.len(), random.below(90)));
                emitted.push(format!("t{}", emitted.len()));
            }
            host.apply(&commands.iter().map(String::as_str).collect::<Vec<_>>());
            let events = host.events();
            assert!(events.bytes() <= BYTES_MAX);
            for &(index, cursor, seen) in &points {
                if (emitted.len() - seen) as u64 <= events.count() {
                    assert_eq!(topics(&host, cursor), emitted[seen..]);
                    assert_eq!(host.cursor_at(index), Ok(cursor));
                } else {
                    assert_eq!(host.check_cursor(cursor), Err(RetentionRefusal::EventsGone));
                    assert_eq!(host.cursor_at(index), Err(RetentionRefusal::EventsGone));
                }
            }
        }
        assert!(host.events().oldest().number > 0 && host.events().bytes() > BYTES_MAX / 2);
        assert_reproducible(&mut host);
    }
}

#[test]
fn events_expire_by_log_time_and_the_newest_cursor_stays_valid() {
    let mut host = host_with_retention(MachineKind::Store);
    host.apply_at(100, Command::new("emit a 1"));
    let cursor = host.events().newest();
    host.apply_at(1_100, Command::new("add a 1"));
    assert_eq!(host.events().count(), 1);
    let has_expired = |time_ms| host.replica.applied().tables.has_expired(time_ms, host.replica.limits());
    assert_eq!([1_100, 1_101].map(has_expired), [false, true]);
    host.apply_at(1_101, Command::new("add a 1"));
    assert_eq!((host.events().count(), host.events().bytes()), (0, 0));
    assert_eq!(host.check_cursor(cursor), Ok(()));
}

#[test]
fn cursor_from_diverged_event_history_is_refused_as_unknown() {
    let [lost, kept] = [100, 101].map(|time_ms| {
        let mut host = host_with_retention(MachineKind::Store);
        host.apply_at(time_ms, Command::new("emit a 1"));
        host
    });
    let (lost, newest) = (lost.events(), kept.events().newest());
    assert_eq!(kept.check_cursor(lost.oldest()), Ok(()), "the histories share their start");
    for cursor in [lost.newest(), Cursor { number: u64::MAX, ..newest }, Cursor { stream: 1, ..newest }] {
        assert_eq!(kept.check_cursor(cursor), Err(RetentionRefusal::CursorUnknown));
    }
}

#[test]
fn cursors_do_not_survive_disabling_retention() {
    for kind in KINDS {
        let mut host = host_with_retention(kind);
        let (index, cursor) = (host.replica.applied().index, host.events().newest());
        host.apply(&["emit a 1"]);
        host.set_limits(&[("event_retention_ms", 0)]);
        host.apply(&["emit b 1"]);
        host.restart();
        assert_eq!(host.replica.applied().tables, Tables::default());
        host.set_limits(&[("event_retention_ms", 1_000)]);
        assert_eq!(host.check_cursor(cursor), Err(RetentionRefusal::CursorUnknown));
        assert_eq!(host.cursor_at(index), Err(RetentionRefusal::EventsGone));
    }
}

#[test]
fn an_import_keeps_cursors_and_refuses_inconsistent_rows() {
    let mut host = host_with_retention(MachineKind::Store);
    host.apply(&["emit a 1"]);
    let cursor = host.events().newest();
    host.apply(&["emit b 1"]);
    let (tables, limits) = (&host.replica.applied().tables, host.replica.limits());
    let events = Tables::import(tables.export(true), 1_000, limits).unwrap().events.unwrap();
    let state = host.replica.state();
    let topics: Vec<_> = events.after(cursor, state).unwrap().map(|event| event.unwrap().topic).collect();
    assert_eq!(topics, ["b"]);
    assert_eq!(events.at_index(999, state).map_err(refusal), Err(RetentionRefusal::EventsGone));
    assert_eq!(events.at_index(1_000, state).unwrap(), events.newest());

    assert!(Tables::import(tables.export(true), 2, limits).is_err(), "events ahead of the log");
    assert!(Tables::import(tables.export(true), 1_000, &GroupLimits::default()).is_err(), "no retention");
    for missing in 0..2 {
        let mut rows = tables.rows();
        rows.remove(missing);
        assert!(Tables::default().load(rows).is_err(), "without row {missing}");
    }
}
