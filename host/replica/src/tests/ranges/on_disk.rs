//! Tests of splits and merges of ranges whose idempotency keys are on disk.

use super::*;
use crate::{
    ports::Call,
    tests::{
        on_disk::assert_summary_is_exact,
        user_shares::{is_share_full, user_command},
    },
};
use quorate_types::Caller;
use std::fmt::Display;

/// A bound for a slice of about 1 KiB of keys: that, the keys of one more routing key, and the plugin's state.
const SLICE_BYTES_MAX: u64 = 2_048;

fn open(id: GroupId, plugin: CounterPlugin, range: RangeState, idempotency_keys_max: u64) -> Range {
    let limits = GroupLimits { idempotency_keys_max, event_retention_ms: 60_000, ..GroupLimits::default() };
    Range::open(id, plugin, Some(range), limits)
}

/// Returns a source whose tables are on disk, and an empty target whose limits keep few keys, in memory.
fn pair(partitioning: Partitioning, target_flaw: Option<Flaw>) -> (Range, Range) {
    let plugin = CounterPlugin::new(MachineKind::Store);
    let flawed = CounterPlugin { flaw: target_flaw, ..plugin };
    (
        open(SOURCE, plugin, RangeState::new(partitioning, Bounds::all()), 1 << 30),
        open(TARGET, flawed, RangeState::new(partitioning, Bounds::empty()), 10),
    )
}

fn keyed(key: impl Display, text: &'static str, route: Option<Route>) -> Command {
    Command::keyed(text, key.to_string().parse().unwrap()).with_route(route)
}

/// Returns commands with three idempotency keys for each of many routes. Most are rejected, so that the plugin's
/// state alone would fit into few slices.
fn commands() -> Vec<Command> {
    let unusual = ["", "\0", "a", "a\0", "a\0\0", "a\x01"].map(String::from);
    let keys = unusual.into_iter().chain((0..20).map(|number| format!("k{number:02}")));
    let routes = keys.flat_map(|key| [true, false].map(|before| Route { before, ..route(&key) }));
    let commands = routes.zip(0..).flat_map(|(route, number)| {
        let text = if number % 10 == 1 { "add" } else { "reject" };
        (0..3).map(move |key| keyed(key, text, Some(route.clone())))
    });
    commands.collect()
}

impl Range {
    fn apply_all(&mut self, commands: &[Command]) -> Vec<Call> {
        self.0.append(EntryBody::commands(NOW_MS, commands.to_vec())).unwrap().commands
    }

    fn keys(&self) -> u64 {
        self.point().tables.keys.count()
    }

    /// Releases the next slice at or above `floor`, for which 1 KiB is requested. Returns its size.
    fn release_small(&mut self, floor: &str) -> Option<u64> {
        self.order(RangeOrder::Release(self.next_release(floor, 1_024)));
        self.state().outgoing.as_ref().map(|slice| slice.bytes)
    }

    fn expire_keys(&mut self) {
        let time_ms = NOW_MS + self.0.replica.limits().idempotency_retention_ms + 1;
        self.0.append(EntryBody::Timers { time_ms }).unwrap();
    }
}

/// Checks that one range repeats the first outcome of each command, and that the other redirects it.
fn assert_repeated_once(ranges: [&mut Range; 2], commands: &[Command], first: &[Call]) {
    let [lower, upper] = ranges.map(|range| range.apply_all(commands));
    for ((lower, upper), first) in lower.into_iter().zip(upper).zip(first) {
        let (owner, other) = if lower.duplicate_of.is_some() { (lower, upper) } else { (upper, lower) };
        assert!(owner.duplicate_of.is_some() && owner.outcome == first.outcome, "{owner:?}");
        assert_eq!(text(other.outcome), "WrongRange");
    }
}

#[test]
fn keys_of_users_move_with_their_budget() {
    let (mut source, mut target) = pair(Partitioning::Ordered, None);
    let commands = [None, Some("ada"), Some("bob")].map(|subject| {
        let user = subject.map(|subject| Caller::user("shop", "login", subject, "{}"));
        keyed("key", "add", Some(route("m"))).with_caller(user)
    });
    let first = source.apply_all(&commands);
    source.release_small("k").unwrap();
    source.settle(source.deliver(&mut target).unwrap());
    assert_eq!((source.keys(), target.keys(), target.point().tables.keys.highest_usage().0), (0, 3, 2));
    assert_summary_is_exact(&source.0);
    assert_summary_is_exact(&target.0);
    assert_repeated_once([&mut source, &mut target], &commands, &first);
}

#[test]
fn user_shares_follow_their_keys_through_a_split_and_a_merge() {
    for idempotency_bytes_max in [1 << 20, 1 << 30] {
        let limits =
            GroupLimits { idempotency_keys_max: 12, idempotency_bytes_max, ..GroupLimits::default() };
        let [mut source, mut target] =
            [(SOURCE, Bounds::all()), (TARGET, Bounds::empty())].map(|(id, bounds)| {
                let range = RangeState::new(Partitioning::Ordered, bounds);
                Range::open(id, CounterPlugin::new(MachineKind::Store), Some(range), limits.clone())
            });
        let add = |subject, number, key| user_command(subject, number, "add").with_route(Some(route(key)));
        for (key, floor) in [("z", "m"), ("a", "")] {
            let refused = [0, 1, 2, 3, 4].map(|number| is_share_full(&source.apply(add("ada", number, key))));
            assert_eq!(refused, [false, false, false, false, true]);
            source.split(&mut target, floor);
            target.replace();
            assert!(!source.point().tables.keys.has_shares());
            assert!(is_share_full(&target.apply(add("ada", 4, key))));
            assert_eq!(
                [add("ada", 3, key), add("bob", 0, key)].map(|command| text(target.apply(command))),
                ["4", "5"]
            );
            if limits.needs_disk() {
                assert_summary_is_exact(&source.0);
                assert_summary_is_exact(&target.0);
            }
        }
    }
}

#[test]
fn split_and_merge_carry_the_keys_in_bounded_slices_whatever_the_targets_limits() {
    for partitioning in [Partitioning::Ordered, Partitioning::Hashed] {
        let ((mut source, mut target), commands) = (pair(partitioning, None), commands());
        let first = source.apply_all(&commands);
        let mut slices = 0;
        // The second resharding merges the rest of the source into the target.
        for (resharding, floor) in [(1, "k10"), (2, "")] {
            while source.state().bounds.ends_above(floor.as_bytes()) {
                let bytes = source.release_small(floor).unwrap();
                assert!(bytes <= SLICE_BYTES_MAX, "{bytes}");
                source.restart();
                source.settle(source.deliver(&mut target).unwrap());
                slices += 1;
                assert_repeated_once([&mut source, &mut target], &commands, &first);
                assert_eq!(source.keys() + target.keys(), commands.len() as u64);
                assert_summary_is_exact(&source.0);
                assert_summary_is_exact(&target.0);
            }
            source.order(RangeOrder::Close { resharding });
            target.replace();
        }
        assert!((8..30).contains(&slices), "{slices}");
        assert_eq!((source.keys(), target.keys()), (0, commands.len() as u64));
        assert_eq!(source.point().tables.events.as_ref().unwrap().count(), 18, "events stay");
        target.expire_keys();
        assert_eq!(target.point().tables.stored_bytes(), 0);
    }
}

#[test]
fn keys_in_memory_join_keys_on_disk_in_either_direction() {
    let plugin = CounterPlugin::new(MachineKind::Store);
    for (source_max, target_max) in [(10, 1 << 30), (1 << 30, 10)] {
        let range = |start: &'static str, end: Option<&'static str>| {
            RangeState::new(Partitioning::Ordered, Bounds { start: start.into(), end: end.map(Into::into) })
        };
        let mut source = open(SOURCE, plugin, range("", Some("m")), source_max);
        let mut target = open(TARGET, plugin, range("m", None), target_max);
        let commands = ["a", "z"].map(|key| keyed("once", "add", Some(route(key))));
        let first = [source.apply_all(&commands).remove(0), target.apply_all(&commands).remove(1)];
        source.split(&mut target, "");
        target.restart();
        assert_repeated_once([&mut source, &mut target], &commands, &first);
        assert_summary_is_exact(&target.0);
        assert_eq!(target.point().tables.events.as_ref().unwrap().count(), 1);
    }
}

#[test]
fn keys_without_a_routing_key_are_copied_once() {
    let (mut source, mut target) = pair(Partitioning::Ordered, None);
    source.apply(keyed("once", "add", None));
    source.split(&mut target, "x");
    source.release("m");
    assert!(source.state().outgoing.as_ref().unwrap().bytes < 50);
    source.settle(source.deliver(&mut target).unwrap());
    for (range, key) in [(&mut source, "a"), (&mut target, "z")] {
        assert!(range.apply_all(&[keyed("once", "add", Some(route(key)))])[0].duplicate_of.is_some());
        assert_summary_is_exact(&range.0);
    }
}

#[test]
fn refused_slice_returns_its_keys() {
    let (mut source, mut target) = pair(Partitioning::Ordered, Some(Flaw::AdoptFails(1)));
    let commands = [commands(), vec![keyed("unrouted", "add", None)]].concat();
    source.apply_all(&commands);
    let before = source.0.disk.state.pairs();
    source.release_small("k10");
    assert!(source.keys() < commands.len() as u64);
    source.replace();
    source.settle(source.deliver(&mut target).unwrap());
    assert!(source.failure().contains("not today"), "{}", source.failure());
    assert_eq!((source.0.disk.state.pairs(), target.keys()), (before, 0));
    assert_summary_is_exact(&source.0);
    target.restart();
}

#[test]
fn split_fails_until_keys_that_cannot_be_divided_have_expired() {
    for (route, cause) in [(None, "without a routing key"), (Some(route("z")), "of one routing key")] {
        let (mut source, mut target) = pair(Partitioning::Ordered, None);
        let commands: Vec<_> = (0..1_000).map(|key| keyed(key, "add", route.clone())).collect();
        source.apply_all(&commands);
        // The empty part above the routing key can still move.
        while source.state().closed_through == 0 && source.release_small("m").is_some() {
            source.settle(source.deliver(&mut target).unwrap());
        }
        assert!(source.failure().contains(cause), "{}", source.failure());
        assert_eq!((source.keys(), target.keys()), (1_000, 0));
        assert!(source.apply_all(&commands).iter().all(|call| call.duplicate_of.is_some()));

        source.expire_keys();
        source.split(&mut target, "m");
        assert_eq!(target.get("z"), if route.is_some() { "1000" } else { "0" });
    }
}
