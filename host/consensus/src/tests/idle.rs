//! Tests of the cost of thousands of idle groups, measured in work and messages instead of time.

use super::cluster::voters;
use crate::{
    Effect, EntryBody, GroupInput, HardState, Input, LogEntry, LogPoint, Now, RaftMessageType, RaftState,
    RaftWorker, RaftWorkerConfig, RaftWorkerStats, Request, Role,
};
use quorate_types::{GroupId, NodeId};
use std::{mem, time::Duration};

const NODES: u64 = 3;

/// Returns the vector index of the node with this ID.
fn node_index(node: u64) -> usize {
    usize::try_from(node - 1).expect("a node")
}

/// A cluster with one Raft worker per node, whose disks, state machines and network have no latency.
struct ZeroLatencyCluster {
    group_count: usize,
    now: Duration,
    raft_workers: Vec<RaftWorker>,
    inputs: Vec<Vec<Input>>,
    beat_count: u64,
    other_message_count: u64,
}

fn raft_worker(node: u64, seed: u64) -> RaftWorker {
    let mut config = RaftWorkerConfig::new(NodeId(node), seed);
    config.hibernate_after = Some(Duration::from_millis(300));
    RaftWorker::new(config).expect("the configuration is valid")
}

impl ZeroLatencyCluster {
    fn new(groups: u64) -> Self {
        let inputs = (1..=NODES).map(|node| {
            let open = |group| {
                Input::Open(Box::new(RaftState::bootstrap(GroupId(group), node.into(), voters(1..=NODES))))
            };
            (1..=groups).map(open).collect()
        });
        let inputs = inputs.collect();
        let raft_workers = (1..=NODES).map(|node| raft_worker(node, node)).collect();
        let group_count = usize::try_from(groups).expect("small");
        Self { group_count, now: Duration::ZERO, raft_workers, inputs, beat_count: 0, other_message_count: 0 }
    }

    /// Advances by one tick, and processes all resulting work.
    fn tick(&mut self) {
        self.now += Duration::from_millis(100);
        let mut due: Vec<usize> = (0..self.raft_workers.len()).collect();
        while !due.is_empty() {
            for position in mem::take(&mut due) {
                let now = Now { monotonic: self.now, wall_ms: 1 };
                let mut effects = Vec::new();
                self.raft_workers[position].step(now, &mut self.inputs[position], &mut effects);
                for effect in effects {
                    self.execute(position, effect);
                }
            }
            due.extend((0..self.raft_workers.len()).filter(|position| !self.inputs[*position].is_empty()));
        }
    }

    fn execute(&mut self, position: usize, effect: Effect) {
        match effect {
            Effect::Persist(persist) => {
                let (group, sequence) = (persist.group, persist.sequence);
                self.inputs[position].push(Input::group(group, GroupInput::Persisted { sequence }));
            }
            Effect::Apply { group, entries } => {
                assert!(entries.iter().all(|(entry, _)| entry.body == EntryBody::Empty));
                let index = entries.last().expect("an entry").0.index;
                self.inputs[position].push(Input::group(group, GroupInput::Applied { index }));
            }
            Effect::Send(message) => {
                let is_beat = message.r#type() == RaftMessageType::Beat;
                *if is_beat { &mut self.beat_count } else { &mut self.other_message_count } += 1;
                self.inputs[node_index(message.to_node)].push(Input::Message(message));
            }
            _ => {}
        }
    }

    /// Runs until all groups are hibernating.
    fn wait_for_hibernation(&mut self) {
        let mut ticks = 0;
        while self.stats().iter().any(|stats| stats.hibernating < self.group_count) {
            self.tick();
            ticks += 1;
            assert!(ticks < 300, "the groups did not hibernate: {:?}", self.stats());
        }
    }

    /// Restarts a node with the persistent state of its replicas.
    fn restart(&mut self, node: u64) {
        let old = mem::replace(&mut self.raft_workers[node_index(node)], raft_worker(node, node + 100));
        self.inputs[node_index(node)] = old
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

    fn stats(&self) -> Vec<RaftWorkerStats> {
        self.raft_workers.iter().map(RaftWorker::stats).collect()
    }
}

#[test]
fn idle_groups_cost_only_one_coalesced_heartbeat_per_node_pair() {
    let mut cluster = ZeroLatencyCluster::new(2_000);
    let groups = cluster.group_count;
    cluster.wait_for_hibernation();
    let leads = |status: crate::ReplicaStatus| usize::from(status.role == Role::Leader);
    let leaders: usize = cluster.raft_workers.iter().flat_map(RaftWorker::statuses).map(leads).sum();
    assert_eq!(leaders, groups, "every group has a leader");

    let before = cluster.stats();
    (cluster.beat_count, cluster.other_message_count) = (0, 0);
    const TICKS: u64 = 600;
    for _ in 0..TICKS {
        cluster.tick();
    }
    assert_eq!(cluster.stats(), before, "no replica is ticked or polled");
    assert_eq!(cluster.other_message_count, 0);
    assert_eq!(cluster.beat_count, TICKS * NODES * (NODES - 1), "one beat per tick, node pair and direction");

    // Waking one group causes work only for that group.
    let group = GroupId(1_000);
    let position = cluster
        .raft_workers
        .iter()
        .position(|raft_worker| raft_worker.status(group).is_some_and(|status| status.role == Role::Leader));
    let position = position.expect("a leader");
    let (request, mode) = (crate::RequestId(1), crate::ReadMode::Linearizable);
    cluster.inputs[position].push(Input::request(group, request, Request::Read(mode)));
    cluster.tick();
    for (stats, before) in cluster.stats().into_iter().zip(before) {
        assert_eq!((stats.awake, stats.hibernating), (1, groups - 1));
        assert!(stats.replica_polls - before.replica_polls < 10, "{stats:?} after {before:?}");
    }
}

#[test]
fn restarted_node_wakes_its_groups_gradually() {
    let mut cluster = ZeroLatencyCluster::new(4_000);
    cluster.wait_for_hibernation();
    let terms = |cluster: &ZeroLatencyCluster| -> Vec<u64> {
        cluster.raft_workers.iter().flat_map(RaftWorker::statuses).map(|status| status.term).collect()
    };
    let leads = |status: crate::ReplicaStatus| usize::from(status.role == Role::Leader);
    // Restart a node that leads no group, so that no election is needed.
    let position = cluster
        .raft_workers
        .iter()
        .position(|raft_worker| raft_worker.statuses().map(leads).sum::<usize>() == 0);
    let node = u64::try_from(position.expect("a node without leaders") + 1).expect("small");
    let before = terms(&cluster);
    cluster.restart(node);
    let mut awake_max = 0;
    for _ in 0..150 {
        cluster.tick();
        awake_max = cluster.stats().iter().map(|stats| stats.awake).max().unwrap_or(0).max(awake_max);
    }
    assert!(
        (1..cluster.group_count / 2).contains(&awake_max),
        "{awake_max} groups were awake at the same time"
    );
    cluster.wait_for_hibernation();
    assert_eq!(terms(&cluster), before, "no election took place");
}
