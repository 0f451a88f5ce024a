//! Tracks the replicas that are not hibernating, and schedules their ticks.
//!
//! With thousands of lightly used groups, ticks and heartbeats would consume most of a node. Above a
//! threshold, ticks are therefore staggered: a replica in a steady state receives several ticks in one batch,
//! and sends heartbeats only for the last. This does not affect safety, because leases are measured by the
//! clock and not in ticks.

use crate::{RaftWorkerConfig, replica::election_ticks};
use quorate_types::GroupId;
use std::{collections::BTreeMap, mem};

/// An election timeout spans at least this many tick batches plus one tick. A leader whose heartbeat for one
/// batch is lost is thus not considered dead, and a delayed heartbeat does not trigger a `Wake` message.
const BATCHES_PER_ELECTION_MIN: usize = 3;

/// The tick state of one replica.
#[derive(Default)]
struct TickState {
    /// The elapsed ticks that have not been delivered to the replica.
    pending: usize,
    /// Whether none of the replica's timers needs to be exact, so that its ticks may be batched.
    is_steady: bool,
}

#[derive(Default)]
pub(crate) struct AwakeReplicas {
    replicas: BTreeMap<GroupId, TickState>,
    /// The number of ticks so far, which determines which replicas receive their batch of ticks next.
    tick_count: u64,
}

impl AwakeReplicas {
    pub(crate) fn len(&self) -> usize {
        self.replicas.len()
    }

    pub(crate) fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.replicas.keys().copied()
    }

    /// Marks a replica as awake. Its ticks are batched only if `is_steady`, which means that none of its
    /// timers needs to be exact.
    pub(crate) fn insert(&mut self, group: GroupId, is_steady: bool) {
        self.replicas.entry(group).or_default().is_steady = is_steady;
    }

    /// Removes a replica, and returns whether it was awake.
    pub(crate) fn remove(&mut self, group: GroupId) -> bool {
        self.replicas.remove(&group).is_some()
    }

    /// Caps every replica's pending ticks at `pending_max`.
    pub(crate) fn limit_pending_ticks(&mut self, pending_max: usize) {
        self.replicas.values_mut().for_each(|ticks| ticks.pending = ticks.pending.min(pending_max));
    }

    /// Advances by one tick. Returns the replicas that must be ticked now, each with its number of pending
    /// ticks.
    pub(crate) fn tick(&mut self, config: &RaftWorkerConfig) -> impl Iterator<Item = (GroupId, usize)> {
        self.tick_count += 1;
        let tick_number = self.tick_count;
        let period_max = ((election_ticks(config) - 1) / BATCHES_PER_ELECTION_MIN).max(1);
        let period = self.len().div_ceil(config.replicas_per_tick).clamp(1, period_max);
        self.replicas.iter_mut().filter_map(move |(group, ticks)| {
            ticks.pending += 1;
            // The group ID staggers groups that were created or woken together. The second condition covers a
            // change of the batching period.
            let is_due =
                tick_number.wrapping_add(group.0).is_multiple_of(period as u64) || ticks.pending >= period;
            (is_due || !ticks.is_steady).then(|| (*group, mem::take(&mut ticks.pending)))
        })
    }
}
