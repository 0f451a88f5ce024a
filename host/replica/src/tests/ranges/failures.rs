//! Tests of resharding failures: plugins that break the contract, refused slices, and recoveries.

use super::*;
use crate::{Activation, Configuration, Order, SetBounds};
use quorate_types::ReshardingFailure;

fn flawed(kind: MachineKind, flaw: Flaw) -> CounterPlugin {
    CounterPlugin { flaw: Some(flaw), ..CounterPlugin::new(kind) }
}

impl Range {
    fn recover(&mut self) {
        let configuration = Configuration { epoch: 1, ..self.point().configuration.clone() };
        self.0.append(EntryBody::Configuration(configuration)).unwrap();
    }

    fn set_bounds_order(&self, start: &'static str, end: Option<&'static str>) -> SetBounds {
        let (expected_generation, epoch) = (self.state().generation, self.point().configuration.epoch);
        let bounds = Bounds { start: start.into(), end: end.map(Into::into) };
        SetBounds { expected_generation, epoch, bounds, generation: 50, closed: 0, neighbor: None }
    }

    /// Upgrades the range to `plugin`, and returns the reason if that fails.
    fn upgrade(&mut self, number: u64, plugin: CounterPlugin) -> Option<String> {
        let digest = PluginDigest::of(&number.to_le_bytes());
        self.0.disk.plugins.add(digest, Arc::new(plugin));
        let order = Order::ActivateWhole(Activation { number, plugin: digest });
        self.0
            .append(EntryBody::Order { time_ms: NOW_MS, order })
            .unwrap()
            .activation
            .unwrap()
            .failure
            .clone()
    }
}

#[test]
fn failure_to_export_keys_from_source_range_keeps_data_and_ends_resharding() {
    for kind in KINDS {
        for (flaw, cause) in [
            (Flaw::NoExport, "does not export"),
            (Flaw::ReleaseFails, "not today"),
            (Flaw::Border("b"), "below the floor"),
            (Flaw::Border("x"), "not below the end"),
        ] {
            let range =
                RangeState::new(Partitioning::Ordered, Bounds { end: Some("x".into()), ..Bounds::all() });
            let mut source = Range::open(SOURCE, flawed(kind, flaw), Some(range), GroupLimits::default());
            source.add("n");
            source.release("m");
            assert!(source.failure().contains(cause), "{}", source.failure());
            assert_eq!((source.state().closed_through, source.add("n")), (1, "2".into()));
        }
    }
}

#[test]
fn split_does_not_move_all_keys_out_of_source_range() {
    let (mut source, _) = Range::pair(MachineKind::Store);
    source.order(RangeOrder::Release(Release { may_empty: false, ..source.next_release("", u32::MAX) }));
    assert_eq!(source.state().progress.failure, Some(ReshardingFailure::Indivisible));
    assert_eq!(source.add("z"), "2");
}

#[test]
fn key_too_large_to_move_is_reported_and_still_served() {
    let named = KINDS.map(|kind| (CounterPlugin::new(kind), "the first key at or above \"big\""));
    let unnamed = (flawed(MachineKind::Store, Flaw::ReleaseFails), "the range's highest keys");
    for (plugin, subject) in named.into_iter().chain([unnamed]) {
        let limits = GroupLimits { changed_bytes_per_migration_max: 2_000, ..GroupLimits::default() };
        let mut source =
            Range::open(SOURCE, plugin, Some(RangeState::new(Partitioning::Hashed, Bounds::all())), limits);
        source.submit("big", Command::new("pad 1000"));
        source.release("");
        assert_eq!(source.failure(), format!("moving {subject} takes 1043 bytes, and the limit is 1000"));
        assert_eq!(source.add("big"), "2");
    }
}

#[test]
fn keys_refused_by_target_range_return_intact_to_source_range() {
    for kind in KINDS {
        let prepared = |prepare: fn(&mut Range)| {
            let mut target = Range::target(CounterPlugin::new(kind));
            prepare(&mut target);
            target
        };
        for (mut target, cause) in [
            (Range::target(flawed(kind, Flaw::AdoptFails(2))), "not today"),
            (Range::target(flawed(kind, Flaw::AdoptIgnores)), "did not read"),
            (Range::target(CounterPlugin { state_version: 2, ..CounterPlugin::new(kind) }), "version 2"),
            (prepared(Range::recover), "recovered"),
            (prepared(|target| target.order(RangeOrder::Close { resharding: 1 })), "has left"),
            (
                prepared(|target| {
                    target.order(RangeOrder::SetBounds(target.set_bounds_order("a", Some("b"))));
                }),
                "its start",
            ),
        ] {
            let mut source = Range::source(CounterPlugin::new(kind));
            let command = Command::keyed("arm 500", "once".parse().unwrap());
            source.submit("z", command.clone());
            source.release("m");
            let verdict = source.deliver(&mut target);
            assert_eq!(source.deliver(&mut target), verdict, "a refusal is final");
            source.settle(verdict.unwrap());
            assert!(source.failure().contains(cause), "{}", source.failure());
            assert_eq!([source.submit("z", command), source.get("z")], ["2", "2"]);
            assert_eq!([source, target].map(|range| range.point().timers.len()), [1, 0]);
        }
    }
}

#[test]
fn moving_keys_that_neither_range_can_import_are_kept_until_plugin_upgrade() {
    for kind in KINDS {
        let plugin = flawed(kind, Flaw::AdoptFails(1));
        let (mut source, mut target) = (Range::source(plugin), Range::target(plugin));
        source.split(&mut target, "m");
        assert_eq!([source.add("a"), source.add("z")], ["2", "Moving"]);
        let fixed = CounterPlugin::new(kind);
        assert!(source.upgrade(1, CounterPlugin { state_version: 2, ..fixed }).unwrap().contains("slice"));
        assert_eq!(source.upgrade(2, fixed), None);
        source.settle(source.deliver(&mut target).unwrap());
        assert_eq!(source.add("z"), "2");
    }
}

#[test]
fn recovered_range_serves_nothing_until_it_discards_keys_it_no_longer_owns() {
    for kind in KINDS {
        let (mut range, _) = Range::pair(kind);
        for key in ["x", "y"] {
            range.submit(key, Command::keyed("pad 3000000", "once".parse().unwrap()));
        }
        range.submit("a", Command::new("arm 10"));
        let stale = range.set_bounds_order("", None);
        range.recover();
        range.release("m");
        range.order(RangeOrder::SetBounds(stale));
        range.order(RangeOrder::SetBounds(range.set_bounds_order("b", None)));
        for _slice in 0..2 {
            assert_eq!([range.add("a"), range.get("a")], ["Fenced"; 2]);
            assert_eq!(range.0.append(EntryBody::Timers { time_ms: NOW_MS + 10 }).unwrap().commands, []);
            range.order(RangeOrder::SetBounds(range.set_bounds_order("", Some("m"))));
        }
        assert_eq!([range.get("a"), range.get("m")], ["2", "WrongRange"]);
        assert_eq!((range.state().generation, range.point().tables.keys.count()), (50, 0));
        range.order(RangeOrder::SetBounds(range.set_bounds_order("", None)));
        assert_eq!(["m", "x", "z"].map(|key| range.get(key)), ["0"; 3]);
    }
}
