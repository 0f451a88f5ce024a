//! Assigns a node's groups to its shards, and routes inputs accordingly.

use crate::{Input, RaftMessage, RaftMessageType, random::GOLDEN};
use quorate_types::GroupId;
use std::{collections::BTreeMap, mem};

/// The assignment of groups to the shards of one node. It is neither stored nor sent, so the number of shards may
/// differ between nodes and between restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition {
    shards: usize,
}

impl Partition {
    /// The shard of the catalog. It also makes the decisions that concern the whole node.
    pub const PRIMARY: usize = 0;

    /// A partition into `shards` shards, but at least one.
    #[must_use]
    pub fn new(shards: usize) -> Self {
        Self { shards: shards.max(1) }
    }

    /// The number of shards.
    #[must_use]
    pub fn shards(self) -> usize {
        self.shards
    }

    /// The index of the shard that runs `group`.
    #[must_use]
    pub fn shard_of(self, group: GroupId) -> usize {
        // Fibonacci hashing. A node often hosts or leads every nth group, and a remainder could put all of those on
        // one shard.
        let scaled = u128::from(group.0.wrapping_mul(GOLDEN)) * self.shards as u128;
        usize::try_from(scaled >> u64::BITS).unwrap_or(Self::PRIMARY)
    }

    /// Calls `deliver` with each shard that `input` concerns, and with that shard's part of it.
    pub fn route(self, input: Input, mut deliver: impl FnMut(usize, Input)) {
        let group = match input {
            Input::Tick | Input::Unreachable { .. } | Input::GiveWay(_) => {
                return (0..self.shards).for_each(|shard| deliver(shard, input.clone()));
            }
            Input::Message(beat) if beat.r#type() == RaftMessageType::Beat => {
                return self.route_beat(beat, deliver);
            }
            Input::Message(ref message) => GroupId(message.group),
            Input::Open(ref state) => state.group,
            Input::Close { group } | Input::Group { group, .. } => group,
        };
        deliver(self.shard_of(group), input);
    }

    /// Returns the inputs of each shard, by index, in their original order.
    #[must_use]
    pub fn split(self, inputs: Vec<Input>) -> Vec<Vec<Input>> {
        if self.shards == 1 {
            return vec![inputs];
        }
        let mut parts = vec![Vec::new(); self.shards];
        for input in inputs {
            self.route(input, |shard, input| parts[shard].push(input));
        }
        parts
    }

    /// Any shard that receives a beat records it for the others, so a beat wakes only the shards of its heartbeats.
    fn route_beat(self, mut beat: RaftMessage, mut deliver: impl FnMut(usize, Input)) {
        if beat.merged.is_empty() {
            return deliver(Self::PRIMARY, Input::Message(beat));
        }
        let mut parts = BTreeMap::<usize, Vec<RaftMessage>>::new();
        for heartbeat in mem::take(&mut beat.merged) {
            parts.entry(self.shard_of(GroupId(heartbeat.group))).or_default().push(heartbeat);
        }
        for (shard, merged) in parts {
            deliver(shard, Input::Message(RaftMessage { merged, ..beat.clone() }));
        }
    }
}
