//! Tests of moving keys to another range, together with their idempotency records, deadlines and consumers.

use super::*;
use crate::{ConsumerChange, ConsumerCommand, ReplicaFault, Ticket, tables::SessionAnswer};

#[test]
fn at_most_one_range_serves_a_key_at_each_resharding_step() {
    for kind in KINDS {
        let (mut source, mut target) = Range::pair(kind);
        source.release("m");
        assert_eq!([source.add("m"), source.get("m"), target.add("m")], ["Moving", "Moving", "WrongRange"]);
        assert_eq!(source.add("a"), "2");
        let verdict = source.deliver(&mut target).unwrap();
        assert_eq!([source.add("m"), target.add("m")], ["Moving", "2"]);
        source.settle(verdict);
        assert_eq!([source.add("z"), source.get("z"), target.get("z")], ["WrongRange", "WrongRange", "1"]);
        assert_eq!(source.state().redirect().neighbor, Some(TARGET));
        assert!(target.state().generation > source.state().generation);
        assert_eq!(text(source.0.query(&Bytes::new()).unwrap().outcome), r#"["", "m")"#);
    }
}

#[test]
fn command_needs_routing_key_once_range_has_been_split() {
    let (mut source, mut target) = Range::pair(MachineKind::Store);
    assert_eq!(text(source.apply(Command::new("add"))), "1");
    source.split(&mut target, "m");
    assert_eq!(text(source.apply(Command::new("add"))), "KeyRequired");
    assert_eq!(text(source.apply(Command::local("add"))), "2");
}

#[test]
fn stale_and_duplicate_resharding_entries_are_ignored() {
    for kind in KINDS {
        let (mut source, mut target) = Range::pair(kind);
        let release = RangeOrder::Release(source.next_release("", 1));
        source.order(release.clone());
        let part = source.point().outgoing_part(0).unwrap();
        source.settle(source.deliver(&mut target).unwrap());
        assert_eq!(target.add("z"), "2");
        source.order(release);
        target.order(RangeOrder::Adopt(part.clone()));
        assert_eq!(target.state().verdict_on(&part.slice), Some(Verdict::Adopted));
        source.release("m");
        source.order(RangeOrder::Settle { slice: part.slice.id, verdict: Verdict::Adopted });
        source.settle(source.deliver(&mut target).unwrap());
        let stale = RangeOrder::Release(source.next_release("", 1));
        source.order(RangeOrder::Close { resharding: 1 });
        source.order(stale);
        assert_eq!([source.get("a"), target.get("m"), target.get("z")], ["1", "1", "2"]);
    }
}

#[test]
fn retried_session_command_keeps_its_outcome_after_key_moves() {
    let session_at = |range: &mut Range| {
        let opened = range.apply(Command::OpenSession { timeout_ms: 60_000, scope: 0 });
        let Outcome::Session(SessionAnswer::Opened(opened)) = opened else { panic!("{opened:?}") };
        move |sequence| {
            Command::ticketed("add", Some(Ticket { session: opened.session, sequence, answered_below: 1 }))
        }
    };
    for kind in KINDS {
        let (mut source, mut target) = Range::pair(kind);
        let (at_source, at_target) = (session_at(&mut source), session_at(&mut target));
        assert_eq!(target.submit("z", at_target(1)), "WrongRange");
        source.release("m");
        assert_eq!(source.submit("z", at_source(1)), "Moving");
        source.settle(Verdict::Refused("busy".into()));
        assert_eq!(source.submit("z", at_source(1)), "2", "`Moving` is not final");
        source.split(&mut target, "m");
        target.replace();
        assert_eq!(source.submit("z", at_source(1)), "2");
        assert_eq!([1, 2].map(|sequence| target.submit("z", at_target(sequence))), ["WrongRange", "3"]);
    }
}

#[test]
fn idempotency_records_move_with_their_routing_keys() {
    for partitioning in [Partitioning::Ordered, Partitioning::Hashed] {
        let [mut source, mut target] =
            [(SOURCE, Bounds::all()), (TARGET, Bounds::empty())].map(|(id, bounds)| {
                let range = Some(RangeState::new(partitioning, bounds));
                Range::open(id, CounterPlugin::new(MachineKind::Store), range, GroupLimits::default())
            });
        let keys = ["", "\0", "a", "a\0", "a\0\0", "a\x01", "ab", "b"];
        let routes = keys.iter().flat_map(|key| [true, false].map(|before| Route { before, ..route(key) }));
        let commands: Vec<_> = routes
            .map(|route| Command::keyed("add", "once".parse().unwrap()).with_route(Some(route)))
            .collect();
        let first: Vec<_> = commands.iter().map(|command| text(source.apply(command.clone()))).collect();
        while !source.state().bounds.is_empty() {
            source.order(RangeOrder::Release(source.next_release("", 1)));
            source.settle(source.deliver(&mut target).unwrap());
            for (command, first) in commands.iter().zip(&first) {
                let mut answers = [&mut source, &mut target].map(|range| text(range.apply(command.clone())));
                answers.sort();
                assert_eq!(answers, [first, "WrongRange"], "{command:?}");
            }
        }
        let limits = [63, 64]
            .map(|idempotency_keys_max| GroupLimits { idempotency_keys_max, ..GroupLimits::default() });
        assert_eq!(
            limits.map(|limits| target.point().tables.keys.crowded_until_ms(&limits) > NOW_MS),
            [true, false]
        );
        assert_eq!([source, target].map(|range| range.point().tables.keys.count()), [0, 16]);
    }
}

#[test]
fn retry_with_routing_key_is_deduplicated_against_first_attempt_without_one() {
    let (mut source, mut target) = Range::pair(MachineKind::Store);
    let command = Command::keyed("add", "once".parse().unwrap());
    source.apply(command.clone());
    source.split(&mut target, "m");
    assert_eq!([target.submit("z", command), target.get("z")], ["1", "1"]);
}

#[test]
fn timer_of_moved_key_fires_only_in_its_new_range() {
    for kind in KINDS {
        let (mut source, mut target) = Range::pair(kind);
        source.submit("z", Command::new("arm 500"));
        source.split(&mut target, "m");
        assert_eq!(
            [&source, &target].map(|range| range.point().timers.next_ms()),
            [None, Some(NOW_MS + 500)]
        );
        target.0.append(EntryBody::Timers { time_ms: NOW_MS + 500 }).unwrap();
        assert_eq!(target.get("z"), "3");
    }
}

#[test]
fn new_range_inherits_event_consumers_before_emitting_its_first_event() {
    let [mut source, mut target] =
        [(SOURCE, Bounds::all()), (TARGET, Bounds::empty())].map(|(id, bounds)| {
            let limits = GroupLimits { event_retention_ms: 60_000, ..GroupLimits::default() };
            Range::open(
                id,
                CounterPlugin::new(MachineKind::Store),
                Some(RangeState::new(Partitioning::Ordered, bounds)),
                limits,
            )
        });
    let create = ConsumerCommand {
        name: "mail".parse().unwrap(),
        change: ConsumerChange::Create { from_oldest: false },
    };
    source.apply(Command::Consumer(create.clone()));
    source.split(&mut target, "m");
    target.add("z");
    assert_eq!(
        target.point().tables.events.as_ref().unwrap().consumer(&create.name).unwrap().pending_events,
        1
    );
}

#[test]
fn query_key_is_checked_against_range_bounds_of_the_state_actually_read() {
    for kind in KINDS {
        let (mut source, _) = Range::pair(kind);
        let before = source.0.replica.read_point().unwrap();
        source.release("m");
        let after = source.0.replica.read_point().unwrap();
        let mut query = |point, route| {
            source.0.observer.query_sharing(point, &Bytes::new(), None, route).map(|call| text(call.outcome))
        };
        assert_ne!(query(&before, None).unwrap(), query(&after, None).unwrap());
        let moved = route("z");
        match query(&before, Some(&moved)) {
            Ok(count) => assert_eq!(count, "1"),
            Err(fault) => {
                assert!(kind == MachineKind::Memory && matches!(fault, ReplicaFault::StaleReadPoint { .. }));
            }
        }
    }
}
