//! Assigns a node's groups to its Raft workers, and routes inputs accordingly.

use crate::{Input, RaftMessage, RaftMessageType, random::GOLDEN};
use quorate_types::GroupId;
use std::{collections::BTreeMap, mem};

/// The assignment of groups to the Raft workers of one node. It is neither stored nor sent, so the number of
/// workers may differ between nodes and between restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition {
    raft_workers: usize,
}

impl Partition {
    /// The index of the Raft worker that runs the catalog. That worker also makes the decisions that concern
    /// the whole node.
    pub const PRIMARY: usize = 0;

    /// Creates a partition for `raft_workers` workers, but at least one.
    #[must_use]
    pub fn new(raft_workers: usize) -> Self {
        Self { raft_workers: raft_workers.max(1) }
    }

    /// The number of Raft workers.
    #[must_use]
    pub fn raft_workers(self) -> usize {
        self.raft_workers
    }

    /// Returns the index of the Raft worker that runs `group`.
    #[must_use]
    pub fn raft_worker_of(self, group: GroupId) -> usize {
        // Fibonacci hashing. A node often hosts or leads every nth group, and a modulo could put all of those
        // on one worker.
        let scaled = u128::from(group.0.wrapping_mul(GOLDEN)) * self.raft_workers as u128;
        usize::try_from(scaled >> u64::BITS).unwrap_or(Self::PRIMARY)
    }

    /// Calls `deliver` with the index of each Raft worker that `input` concerns, and with that worker's part
    /// of the input.
    pub fn route(self, input: Input, mut deliver: impl FnMut(usize, Input)) {
        let group = match input {
            Input::Tick | Input::Unreachable { .. } | Input::Throttle(_) => {
                return (0..self.raft_workers).for_each(|raft_worker| deliver(raft_worker, input.clone()));
            }
            Input::Message(beat) if beat.r#type() == RaftMessageType::Beat => {
                return self.route_beat(beat, deliver);
            }
            Input::Message(ref message) => GroupId(message.group),
            Input::Open(ref state) => state.group,
            Input::Close { group } | Input::Group { group, .. } => group,
        };
        deliver(self.raft_worker_of(group), input);
    }

    /// Splits `inputs` by Raft worker index, preserving their order.
    #[must_use]
    pub fn split(self, inputs: Vec<Input>) -> Vec<Vec<Input>> {
        if self.raft_workers == 1 {
            return vec![inputs];
        }
        let mut parts = vec![Vec::new(); self.raft_workers];
        for input in inputs {
            self.route(input, |raft_worker, input| parts[raft_worker].push(input));
        }
        parts
    }

    /// Splits a `Beat` (coalesced heartbeats), and delivers it only to the workers that run its heartbeats'
    /// groups. That suffices, because any worker that receives a `Beat` records the sender's liveness for all
    /// workers.
    fn route_beat(self, mut beat: RaftMessage, mut deliver: impl FnMut(usize, Input)) {
        if beat.merged.is_empty() {
            return deliver(Self::PRIMARY, Input::Message(beat));
        }
        let mut parts = BTreeMap::<usize, Vec<RaftMessage>>::new();
        for heartbeat in mem::take(&mut beat.merged) {
            parts.entry(self.raft_worker_of(GroupId(heartbeat.group))).or_default().push(heartbeat);
        }
        for (raft_worker, merged) in parts {
            deliver(raft_worker, Input::Message(RaftMessage { merged, ..beat.clone() }));
        }
    }
}
