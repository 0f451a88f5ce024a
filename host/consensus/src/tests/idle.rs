//! Tests of the cost of thousands of idle groups, measured in work and messages instead of time.

use super::cluster::voters;
use crate::{
    Effect, EntryBody, GroupInput, HardState, Input, LogEntry, LogPoint, Now, RaftMessageType, RaftState,
    Request, Role, Shard, ShardConfig, ShardWork,
};
use quorate_types::{GroupId, NodeId};
use std::{mem, time::Duration};

const NODES: u64 = 3;

/// Returns the vector index of the node with this ID.
fn place_of(node: u64) -> usize {
    usize::try_from(node - 1).expect("a node")
}

/// A cluster with one Raft worker per node, whose disks, state machines and network have no latency.
struct Instant {
    groups: usize,
    now: Duration,
    shards: Vec<Shard>,
    inputs: Vec<Vec<Input>>,
    coalesced: u64,
    messages: u64,
}

fn shard(node: u64, seed: u64) -> Shard {
    let mut config = ShardConfig::new(NodeId(node), seed);
    config.hibernate_after = Some(Duration::from_millis(300));
    Shard::new(config).expect("the configuration is valid")
}

impl Instant {
    fn new(groups: u64) -> Self {
        let inputs = (1..=NODES).map(|node| {
            let open = |group| {
                Input::Open(Box::new(RaftState::bootstrap(GroupId(group), node.into(), voters(1..=NODES))))
            };
            (1..=groups).map(open).collect()
        });
        let inputs = inputs.collect();
        let shards = (1..=NODES).map(|node| shard(node, node)).collect();
        let groups = usize::try_from(groups).expect("small");
        Self { groups, now: Duration::ZERO, shards, inputs, coalesced: 0, messages: 0 }
    }

    /// Advances by one tick, and processes all resulting work.
    fn tick(&mut self) {
        self.now += Duration::from_millis(100);
        let mut due: Vec<usize> = (0..self.shards.len()).collect();
        while !due.is_empty() {
            for place in mem::take(&mut due) {
                let now = Now { monotonic: self.now, wall_ms: 1 };
                let mut effects = Vec::new();
                self.shards[place].step(now, &mut self.inputs[place], &mut effects);
                for effect in effects {
                    self.carry_out(place, effect);
                }
            }
            due.extend((0..self.shards.len()).filter(|place| !self.inputs[*place].is_empty()));
        }
    }

    fn carry_out(&mut self, place: usize, effect: Effect) {
        match effect {
            Effect::Persist(persist) => {
                let (group, number) = (persist.group, persist.number);
                self.inputs[place].push(Input::group(group, GroupInput::Persisted { number }));
            }
            Effect::Apply { group, entries } => {
                assert!(entries.iter().all(|(entry, _)| entry.body == EntryBody::Empty));
                let index = entries.last().expect("an entry").0.index;
                self.inputs[place].push(Input::group(group, GroupInput::Applied { index }));
            }
            Effect::Send(message) => {
                let is_coalesced = message.r#type() == RaftMessageType::Beat;
                *if is_coalesced { &mut self.coalesced } else { &mut self.messages } += 1;
                self.inputs[place_of(message.to_node)].push(Input::Message(message));
            }
            _ => {}
        }
    }

    /// Runs until all groups are hibernating.
    fn hibernate(&mut self) {
        let mut ticks = 0;
        while self.work().iter().any(|work| work.hibernating < self.groups) {
            self.tick();
            ticks += 1;
            assert!(ticks < 300, "the groups did not hibernate: {:?}", self.work());
        }
    }

    /// Restarts a node with the persistent state of its replicas.
    fn restart(&mut self, node: u64) {
        let old = mem::replace(&mut self.shards[place_of(node)], shard(node, node + 100));
        self.inputs[place_of(node)] = old
            .statuses()
            .map(|status| {
                let mut start = RaftState::bootstrap(status.group, status.replica, voters(1..=NODES));
                let LogPoint { index, term } = status.last;
                start.hard_state = HardState { term: status.term, vote: None, commit: index };
                start.entries = vec![LogEntry { index, term, data: EntryBody::Empty.encode() }];
                start.applied = index;
                Input::Open(Box::new(start))
            })
            .collect();
    }

    fn work(&self) -> Vec<ShardWork> {
        self.shards.iter().map(Shard::work).collect()
    }
}

#[test]
fn idle_groups_cost_a_beat_a_node_pair_and_nothing_else() {
    let mut cluster = Instant::new(2_000);
    let groups = cluster.groups;
    cluster.hibernate();
    let leads = |status: crate::ReplicaStatus| usize::from(status.role == Role::Leader);
    let leaders: usize = cluster.shards.iter().flat_map(Shard::statuses).map(leads).sum();
    assert_eq!(leaders, groups, "every group has a leader");

    let before = cluster.work();
    (cluster.coalesced, cluster.messages) = (0, 0);
    const TICKS: u64 = 600;
    for _ in 0..TICKS {
        cluster.tick();
    }
    assert_eq!(cluster.work(), before, "no replica is ticked or polled");
    assert_eq!(cluster.messages, 0);
    assert_eq!(cluster.coalesced, TICKS * NODES * (NODES - 1), "one beat per tick, node pair and direction");

    // Waking one group causes work only for that group.
    let group = GroupId(1_000);
    let place = cluster
        .shards
        .iter()
        .position(|shard| shard.status(group).is_some_and(|status| status.role == Role::Leader));
    let place = place.expect("a leader");
    let (request, mode) = (crate::RequestId(1), crate::ReadMode::Linearizable);
    cluster.inputs[place].push(Input::request(group, request, Request::Read(mode)));
    cluster.tick();
    for (work, before) in cluster.work().into_iter().zip(before) {
        assert_eq!((work.awake, work.hibernating), (1, groups - 1));
        assert!(work.replica_settles - before.replica_settles < 10, "{work:?} after {before:?}");
    }
}

#[test]
fn a_node_that_begins_anew_does_not_wake_everything_at_once() {
    let mut cluster = Instant::new(4_000);
    cluster.hibernate();
    let terms = |cluster: &Instant| -> Vec<u64> {
        cluster.shards.iter().flat_map(Shard::statuses).map(|status| status.term).collect()
    };
    let leads = |status: crate::ReplicaStatus| usize::from(status.role == Role::Leader);
    // Restart a node that leads no group, so that no election is needed.
    let place = cluster.shards.iter().position(|shard| shard.statuses().map(leads).sum::<usize>() == 0);
    let node = u64::try_from(place.expect("a node without leaders") + 1).expect("small");
    let before = terms(&cluster);
    cluster.restart(node);
    let mut awake_max = 0;
    for _ in 0..150 {
        cluster.tick();
        awake_max = cluster.work().iter().map(|work| work.awake).max().unwrap_or(0).max(awake_max);
    }
    assert!((1..cluster.groups / 2).contains(&awake_max), "{awake_max} groups were awake at the same time");
    cluster.hibernate();
    assert_eq!(terms(&cluster), before, "no election took place");
}
