//! Provides in-memory ranges for the resharding tests, and the steps that move a slice between two of them.

mod durability;
mod failures;
mod full;
mod moving;
mod on_disk;
mod timers;

use crate::{
    Command, EntryBody, RangeOrder, Release, ReplicaStart,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{AppliedPoint, GroupLimits, Outcome},
    testing::{CounterPlugin, Flaw},
};
use bytes::Bytes;
use quorate_types::{
    Bounds, GroupId, MachineKind, Partitioning, PluginDigest, RangeRefusal, RangeState, Route, Verdict,
};
use std::sync::Arc;

const KINDS: [MachineKind; 2] = [MachineKind::Store, MachineKind::Memory];
const SOURCE: GroupId = GroupId(1);
const TARGET: GroupId = GroupId(2);
const NOW_MS: u64 = 1_000;

struct Range(InMemoryReplica);

fn text(outcome: Outcome) -> String {
    match outcome {
        Outcome::Reply(reply) => String::from_utf8_lossy(&reply).into(),
        Outcome::Range(RangeRefusal::WrongRange(_)) => "WrongRange".into(),
        Outcome::Range(refusal) => format!("{refusal:?}"),
        other => format!("{other:?}"),
    }
}

fn route(key: &str) -> Route {
    Route::to(key.to_owned())
}

impl Range {
    fn open(id: GroupId, plugin: CounterPlugin, range: Option<RangeState>, limits: GroupLimits) -> Self {
        let disk = MemoryDisk::default();
        let mut start = disk.start(Arc::new(plugin), PluginDigest::of(b"counters"), limits);
        (start.group.id, start.initial.range) = (id, range.map(Arc::new));
        Self(InMemoryReplica::open_on(start, disk).unwrap())
    }

    /// Creates an ordered range that owns all keys, with a count of 1 for the keys `a`, `m` and `z`.
    fn source(plugin: CounterPlugin) -> Self {
        let mut source = Self::open(SOURCE, plugin, None, GroupLimits::default());
        assert_eq!(["a", "m", "z"].map(|key| source.add(key)), ["1"; 3]);
        source.order(RangeOrder::Shard);
        source
    }

    fn target(plugin: CounterPlugin) -> Self {
        Self::open(
            TARGET,
            plugin,
            Some(RangeState::new(Partitioning::Ordered, Bounds::empty())),
            GroupLimits::default(),
        )
    }

    fn pair(kind: MachineKind) -> (Self, Self) {
        (Self::source(CounterPlugin::new(kind)), Self::target(CounterPlugin::new(kind)))
    }

    fn point(&self) -> &AppliedPoint {
        self.0.replica.applied()
    }

    fn state(&self) -> &RangeState {
        self.point().range.as_ref().unwrap()
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.0.append(EntryBody::commands(NOW_MS, [command])).unwrap().commands.remove(0).outcome
    }

    fn submit(&mut self, key: &str, command: Command) -> String {
        text(self.apply(command.with_route(Some(route(key)))))
    }

    fn add(&mut self, key: &str) -> String {
        self.submit(key, Command::new("add"))
    }

    fn get(&mut self, key: &str) -> String {
        text(self.0.query_routed(&Bytes::new(), None, Some(&route(key))).unwrap().outcome)
    }

    fn order(&mut self, order: RangeOrder) {
        let body = EntryBody::Order { time_ms: NOW_MS, order: order.into() };
        assert!(EntryBody::decode(&body.encode()).unwrap() == body);
        self.0.append(body).unwrap();
        assert_eq!(AppliedPoint::decode(&self.point().encode()).unwrap().range, self.point().range);
    }

    fn next_release(&self, floor: &str, bytes: u32) -> Release {
        let slice = self.state().next_slice(self.state().closed_through + 1).unwrap();
        Release {
            slice,
            target: TARGET,
            floor: floor.to_owned().into(),
            bytes,
            may_empty: true,
            is_exempt: true,
            relaxes_timers: true,
        }
    }

    /// Releases all keys at or above `floor`.
    fn release(&mut self, floor: &str) {
        self.order(RangeOrder::Release(self.next_release(floor, u32::MAX)));
    }

    /// Delivers the next part of the outgoing slice to `target`. Returns whether the target adopted or
    /// refused the slice, or `None` if it has not decided yet.
    fn deliver(&self, target: &mut Self) -> Option<Verdict> {
        let slice = self.state().outgoing.as_ref().unwrap();
        target.order(RangeOrder::Adopt(
            self.point().outgoing_part(target.state().received_bytes(slice.id)).unwrap(),
        ));
        target.state().verdict_on(slice)
    }

    fn settle(&mut self, verdict: Verdict) {
        self.order(RangeOrder::Settle { slice: self.state().outgoing.as_ref().unwrap().id, verdict });
    }

    fn split(&mut self, target: &mut Self, floor: &str) {
        self.release(floor);
        self.settle(self.deliver(target).unwrap());
    }

    fn failure(&self) -> String {
        self.state().progress.failure.as_ref().unwrap().to_string()
    }

    /// Reopens the replica, and checks that it reaches the same applied point.
    fn restart(&mut self) {
        let before = self.point().clone();
        self.0.reopen().unwrap();
        self.0.catch_up().unwrap();
        assert!(*self.point() == before);
    }

    /// Replaces the replica with a new one that has only received a snapshot.
    fn replace(&mut self) {
        self.0.append(EntryBody::Checkpoint { time_ms: NOW_MS }).unwrap();
        self.0.write_snapshot().unwrap();
        let disk = MemoryDisk::default();
        let ReplicaStart { plugin, plugin_digest, limits, group, .. } = self.0.start.clone();
        let start = ReplicaStart {
            group,
            initial: AppliedPoint::joining(),
            ..disk.start(plugin, plugin_digest, limits)
        };
        let mut new = InMemoryReplica::open_on(start, disk).unwrap();
        new.install_newest(&self.0.disk.snapshots).unwrap();
        let mut tables = self.point().tables.without_rows();
        tables.decode(self.point().tables.encode()).unwrap();
        assert!(new.replica.applied() == self.point() && tables == self.point().tables);
        self.0 = new;
    }
}
