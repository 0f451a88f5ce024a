//! Tests of resharders against a real catalog and real replicas without Raft, with a fault injected at every
//! step.

use super::*;
use crate::placement::{range_report, tests::cluster::Cluster};
use bytes::Bytes;
use quorate_catalog::{RangeChange, RangeNodes, RangePolicyEdit, ReshardingGoal};
use quorate_consensus::Configuration;
use quorate_replica::{
    Command, EntryBody, KeySample, StoredSize,
    in_memory::{InMemoryReplica, MemoryDisk},
    ports::{Outcome, QuotaFull},
};
use quorate_replica_testing::CounterPlugin;
use quorate_types::{MachineKind, NodeId, Route};
use std::collections::BTreeMap;

const KEYS: [&str; 4] = ["a", "g", "p", "z"];
const LOWER: GroupId = GroupId(1);
const UPPER: GroupId = GroupId(2);
/// An upper bound on the number of steps in any resharding of [`KEYS`].
const STEPS: usize = 18;

struct World {
    cluster: Cluster,
    ranges: BTreeMap<GroupId, InMemoryReplica>,
    resharders: BTreeMap<GroupId, Resharder>,
    unreachable: Option<GroupId>,
    loses_replies: bool,
}

fn nodes() -> RangeNodes {
    RangeNodes { voters: vec![NodeId(1)], witnesses: Vec::new() }
}

impl World {
    /// Creates a world with one range, in which each key has a count of 1.
    fn new() -> Self {
        let (ranges, resharders) = Default::default();
        let mut world = Self {
            cluster: Cluster::new(3, &[[1, 2, 3]]),
            ranges,
            resharders,
            unreachable: None,
            loses_replies: false,
        };
        world.change(RangeChange::Shard {
            name: "acme/g1".parse().unwrap(),
            edit: RangePolicyEdit::default(),
        });
        for key in KEYS {
            world.submit(Command::new("add").with_route(Some(Route::to(key))));
        }
        world
    }

    /// Creates a world in which a split or a merge of three keys has just been requested.
    fn resharding(is_merge: bool) -> Self {
        let mut world = Self::new();
        world.begin(ReshardingGoal::At(if is_merge { "t" } else { "c" }.into()));
        if is_merge {
            world.settle();
            world.begin(ReshardingGoal::Merge);
        }
        world
    }

    fn sharded(&self) -> &ShardedGroup {
        self.cluster.catalog.sharded(LOWER).unwrap()
    }

    fn wall_ms(&self) -> u64 {
        self.cluster.now.as_millis().try_into().unwrap()
    }

    fn submit(&mut self, command: Command) {
        let entry = EntryBody::commands(self.wall_ms(), [command]);
        self.ranges.get_mut(&LOWER).unwrap().append(entry).unwrap();
    }

    fn open(&self, id: GroupId) -> InMemoryReplica {
        let (group, disk) = (self.cluster.catalog.group(id).unwrap(), MemoryDisk::default());
        let mut start =
            disk.start(Arc::new(CounterPlugin::new(MachineKind::Store)), group.digest, group.limits.clone());
        (start.group, start.initial.range) = (group.info(), group.initial_range());
        InMemoryReplica::open_on(start, disk).unwrap()
    }

    fn change(&mut self, change: RangeChange) {
        self.apply(Change::Ranges(change));
    }

    fn apply(&mut self, change: Change) {
        self.cluster.apply(change);
        let ids: Vec<_> = self.sharded().groups().collect();
        self.ranges = ids
            .into_iter()
            .map(|id| (id, self.ranges.remove(&id).unwrap_or_else(|| self.open(id))))
            .collect();
    }

    fn begin(&mut self, goal: ReshardingGoal) {
        let (range, generation) =
            (self.sharded().record.name.range(LOWER), self.sharded().ranges[0].generation);
        self.change(RangeChange::Begin { range, generation, goal, nodes: nodes() });
    }

    /// Recovers a range from a replica that lacks its last entries.
    fn recover(&mut self, id: GroupId, lost_entries: u64) {
        let (old, mut new) = (self.ranges.remove(&id).unwrap(), self.open(id));
        for index in new.index() + 1..=old.index().saturating_sub(lost_entries) {
            new.apply(&old.disk.history.entry(index).unwrap()).unwrap();
        }
        let configuration = Configuration { epoch: 1, ..new.replica.applied().configuration.clone() };
        new.append(EntryBody::Configuration(configuration)).unwrap();
        self.ranges.insert(id, new);
        self.resharders.remove(&id);
    }

    /// Lets each range take a step. Returns whether any had work.
    fn step(&mut self) -> bool {
        self.cluster.now += Duration::from_millis(50);
        let (now, time_ms, mut is_busy) = (self.cluster.now, self.wall_ms(), false);
        for group in self.ranges.keys().copied().collect::<Vec<_>>() {
            let mut resharder = self.resharders.remove(&group).unwrap_or_default();
            let (applied, move_rate) =
                (self.ranges[&group].replica.applied(), MoveRate { slice_bytes: 1, time_percent: 100 });
            let outcome = match resharder.next(
                now,
                &Facts { catalog: &self.cluster.catalog, group, applied, wall_ms: time_ms, move_rate },
            ) {
                Step::Done => continue,
                Step::Wait(_) => None,
                Step::Refresh | Step::Inherit(_) => Some(StepOutcome::Done),
                Step::Change(change) => {
                    self.apply(change);
                    Some(StepOutcome::Done)
                }
                Step::Call { group, .. } if self.unreachable == Some(group) => Some(StepOutcome::Failed),
                Step::Call { group, order } => {
                    let called = self.ranges.get_mut(&group).unwrap();
                    if let Some(order) = order {
                        called.append(EntryBody::Order { time_ms, order: order.into() }).unwrap();
                    }
                    called.replica.applied().range.clone().map(StepOutcome::Range)
                }
            };
            if let Some(outcome) = outcome {
                resharder.record_outcome(now, if self.loses_replies { StepOutcome::Failed } else { outcome });
            }
            self.resharders.insert(group, resharder);
            is_busy = true;
        }
        assert!(KEYS.iter().all(|key| self.replies(key).len() <= 1), "a key has two owners");
        is_busy
    }

    fn run(&mut self, steps: usize) {
        (0..steps).for_each(|_| _ = self.step());
    }

    fn replies(&mut self, key: &'static str) -> Vec<(GroupId, Bytes)> {
        let outcomes = self.ranges.iter_mut().map(|(id, range)| {
            (*id, range.query_routed(&Bytes::new(), None, Some(&Route::to(key))).unwrap().outcome)
        });
        outcomes
            .filter_map(
                |(id, outcome)| if let Outcome::Reply(reply) = outcome { Some((id, reply)) } else { None },
            )
            .collect()
    }

    /// Runs until no work is left, checks that the map names the one owner of each key, and returns the counts.
    fn settle(&mut self) -> [Bytes; 4] {
        assert!((0..150).any(|_| !self.step()), "work remains: {:?}", self.resharders);
        assert_eq!(self.sharded().reshardings, []);
        KEYS.map(|key| {
            let (owner, count) = self.replies(key).pop().expect("every key is served");
            assert_eq!(owner, self.sharded().range_at(key.as_bytes(), false).group);
            count
        })
    }
}

/// Yields a split and a merge, each interrupted after every possible number of steps.
fn at_every_step() -> impl Iterator<Item = World> {
    (0..2 * STEPS).map(|case| {
        let mut world = World::resharding(case >= STEPS);
        world.run(case % STEPS);
        assert!(case % STEPS < STEPS - 1 || world.sharded().reshardings.is_empty(), "raise STEPS");
        world
    })
}

#[test]
fn resharding_survives_a_lost_reply_or_new_leader_at_any_step() {
    for is_deposed in [false, true] {
        for mut world in at_every_step() {
            world.loses_replies = true;
            world.run(1);
            world.loses_replies = false;
            world.resharders.retain(|_, _| !is_deposed);
            assert_eq!(world.settle(), ["1"; 4]);
            assert_eq!(world.replies("g")[0].0, UPPER);
            assert!(world.sharded().finished.iter().all(|finished| finished.failure.is_none()));
        }
    }
}

#[test]
fn stopping_a_resharding_at_any_step_keeps_every_key() {
    for mut world in at_every_step() {
        world.change(RangeChange::Stop(world.sharded().record.name.clone()));
        assert_eq!(world.settle(), ["1"; 4]);
    }
}

#[test]
fn unreachable_target_range_leaves_keys_available_and_resharding_can_be_stopped() {
    let mut world = World::resharding(false);
    world.unreachable = Some(UPPER);
    world.run(STEPS);
    assert_eq!(world.replies("z"), [(LOWER, "1".into())]);
    assert!(world.resharders[&LOWER].waits_for().is_some_and(|obstacle| obstacle.contains("target")));
    world.change(RangeChange::Stop(world.sharded().record.name.clone()));
    assert_eq!(world.settle(), ["1"; 4]);
}

#[test]
fn source_range_recovered_with_lost_entries_discards_keys_that_already_moved() {
    for lost_entries in 0..4 {
        for mut world in at_every_step() {
            // Keeps the commands, and the entry that made the group a range.
            let orders = world.ranges[&LOWER].index().saturating_sub(KEYS.len() as u64 + 2);
            world.recover(LOWER, lost_entries.min(orders));
            assert_eq!(world.settle(), ["1"; 4]);
        }
    }
}

#[test]
fn every_key_has_an_owner_again_after_a_range_has_lost_data() {
    for (range, is_replaced) in [(UPPER, false), (UPPER, true), (LOWER, true)] {
        for mut world in at_every_step() {
            let safe = KEYS.map(|key| world.replies(key).first().is_some_and(|(owner, _)| *owner != range));
            if is_replaced {
                world.change(RangeChange::Replace {
                    range: world.sharded().record.name.range(range),
                    nodes: nodes(),
                });
            } else {
                world.recover(range, 2);
            }
            assert!(world.settle().iter().zip(safe).all(|(count, is_safe)| count == "1" || !is_safe));
        }
    }
}

#[test]
fn catalog_that_lost_a_merge_in_recovery_restores_it_from_range_states() {
    for steps in 0..STEPS {
        let mut world = World::new();
        world.begin(ReshardingGoal::At("t".into()));
        world.settle();
        let before = world.cluster.catalog.clone();
        world.begin(ReshardingGoal::Merge);
        world.run(steps);
        let survivors = before.desired_catalog_members(&[]);
        world.cluster.catalog = before;
        world.apply(Change::RecordRecovery { group: GroupId::CATALOG, epoch: 1, survivors });
        assert_eq!(world.settle(), ["1"; 4], "after {steps} steps");
    }
}

#[test]
fn an_emptied_range_is_deleted_once_its_sessions_have_expired() {
    let mut world = World::resharding(true);
    world.submit(Command::OpenSession { timeout_ms: 60_000, scope: 0 });
    world.settle();
    for is_kept in [true, false] {
        world.cluster.now += Duration::from_secs(30);
        world.run(150);
        assert_eq!(world.ranges.contains_key(&LOWER), is_kept);
    }
}

#[test]
fn range_size_is_measured_when_it_may_have_crossed_a_threshold() {
    let (world, mut checks) = (World::new(), SizeChecks::default());
    let mut is_due = |seconds, written_mib: u64| {
        let size = StoredSize {
            plugin_bytes: 800 << 20,
            unverified_bytes: written_mib << 20,
            ..StoredSize::default()
        };
        checks.is_due(Duration::from_secs(seconds), world.sharded(), LOWER, size)
    };
    assert_eq!([is_due(1, 200), is_due(2, 300), is_due(3, 300)], [false, true, false]);
    assert_eq!([is_due(9_000, 0), is_due(10_000, 1), is_due(10_900, 1)], [false, false, true]);
}

#[test]
fn range_size_is_stale_after_keys_moved_or_if_it_may_have_passed_the_threshold() {
    let (world, mut range) = (World::new(), RangeState::default());
    let is_stale = |range: &RangeState, written_mib: u64, is_outdated| {
        let size = StoredSize {
            plugin_bytes: 800 << 20,
            unverified_bytes: written_mib << 20,
            ..StoredSize::default()
        };
        is_size_stale(world.sharded(), range, StoredSize { is_outdated, measured_index: 1, ..size })
    };
    assert_eq!([is_stale(&range, 200, false), is_stale(&range, 300, false)], [false, true]);
    range.progress.resharding = 1;
    assert!(is_stale(&range, 0, false), "keys are moving");
    range.closed_through = 1;
    assert_eq!([is_stale(&range, 0, true), is_stale(&range, 0, false)], [true, false]);
    let restarted = StoredSize { plugin_bytes: 800 << 20, is_outdated: true, ..StoredSize::default() };
    assert!(!is_size_stale(world.sharded(), &range, restarted), "no scan would follow");
}

#[test]
fn range_that_has_used_its_reserve_is_not_offered_for_a_split() {
    let mut world = World::new();
    world.settle();
    let is_reported = |growth_bytes| {
        let mut applied = world.ranges[&LOWER].replica.applied().clone();
        applied.full = Some(QuotaFull { growth_bytes, ..QuotaFull::new(1 << 20) });
        let leader = LeadingReplica { group: LOWER, applied: Arc::new(applied) };
        range_report(&leader, StoredSize::default(), &KeySample::default(), true, 0).is_some()
    };
    assert_eq!([-1, 0, 1].map(is_reported), [true, true, false]);
}
