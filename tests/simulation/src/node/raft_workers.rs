//! The Raft workers of a simulated node.

use quorate_consensus::{
    ConfigError, Effect, Input, Now, Partition, RaftWorker, RaftWorkerConfig, RaftWorkerStats, ReplicaStatus,
};
use quorate_types::GroupId;
use std::mem;

pub(crate) struct RaftWorkers {
    partition: Partition,
    raft_workers: Vec<RaftWorker>,
    /// The index of the worker that steps first. It rotates, because real threads run in any order.
    first: usize,
}

impl RaftWorkers {
    pub(crate) fn new(config: RaftWorkerConfig, partition: Partition) -> Result<Self, ConfigError> {
        Ok(Self { partition, raft_workers: RaftWorker::for_node(config, partition)?, first: 0 })
    }

    /// Steps the workers whose threads would wake: those with input and, in a tick, those that are not idle.
    pub(crate) fn step(&mut self, now: Now, inputs: &mut Vec<Input>, effects: &mut Vec<Effect>) {
        let mut parts = self.partition.split(mem::take(inputs));
        self.first = (self.first + 1) % parts.len();
        for index in (self.first..parts.len()).chain(0..self.first) {
            let (raft_worker, inputs) = (&mut self.raft_workers[index], &mut parts[index]);
            let is_idle = raft_worker.idle_until().is_some_and(|until| now.monotonic < until);
            if inputs.iter().any(|input| !is_idle || !matches!(input, Input::Tick)) {
                raft_worker.step(now, inputs, effects);
            }
        }
    }

    pub(crate) fn status(&self, group: GroupId) -> Option<ReplicaStatus> {
        self.raft_workers[self.partition.raft_worker_of(group)].status(group)
    }

    pub(crate) fn work(&self) -> RaftWorkerStats {
        self.raft_workers.iter().map(RaftWorker::stats).sum()
    }

    pub(crate) fn held_logs(&self) -> Vec<(GroupId, u64)> {
        self.raft_workers.iter().flat_map(RaftWorker::held_logs).collect()
    }
}
