//! The state that the shards of one node share.
//!
//! Shards send each other no messages. Each one reads and updates this state once per tick, and records the beats
//! that it receives. The lock is never held while a replica runs, so a stuck shard does not block the others.

use crate::{ClockReport, Partition, peers::Contact};
use quorate_types::NodeId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// What a shard last reported about itself.
#[derive(Clone, Default)]
pub(crate) struct ShardReport {
    /// When its next report is due, by the monotonic clock. `None` until any shard has stepped.
    pub(crate) due: Option<Duration>,
    /// The longest time for which one of its replicas has been waiting for the disk, in ticks.
    pub(crate) unwritten_ticks: usize,
    /// The peers that need a beat in every tick.
    pub(crate) beats_to: Vec<NodeId>,
}

#[derive(Default)]
pub(crate) struct NodeState {
    /// By shard index.
    pub(crate) reports: Vec<ShardReport>,
    /// The latest contact of any shard with each peer.
    pub(crate) contacts: BTreeMap<NodeId, Contact>,
    /// The primary shard's ticks since any shard reported a completed write.
    pub(crate) unfinished_ticks: usize,
    /// Decided by the primary shard.
    pub(crate) is_disk_stalled: bool,
    /// Decided by the primary shard.
    pub(crate) clocks: Arc<ClockReport>,
}

impl NodeState {
    /// Whether the report of any shard is more than `patience` overdue.
    pub(crate) fn has_stuck_shard(&mut self, now: Duration, patience: Duration) -> bool {
        self.reports.iter_mut().any(|report| now > *report.due.get_or_insert(now) + patience)
    }

    /// The ticks for which the disk has completed no write although a replica was waiting. One write alone may wait
    /// long behind those of other groups.
    pub(crate) fn stalled_ticks(&self) -> usize {
        let waited = self.reports.iter().map(|report| report.unwritten_ticks).max();
        waited.unwrap_or(0).min(self.unfinished_ticks)
    }
}

/// A handle to a node's state. Clones refer to the same state.
#[derive(Clone)]
pub(crate) struct SharedNodeState(Arc<Mutex<NodeState>>);

impl SharedNodeState {
    pub(crate) fn new(partition: Partition) -> Self {
        let reports = vec![ShardReport::default(); partition.shards()];
        Self(Arc::new(Mutex::new(NodeState { reports, ..NodeState::default() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, NodeState> {
        // Each field is valid on its own, so a panic leaves the state usable.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
