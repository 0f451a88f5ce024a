//! Holds the state that the Raft workers of one node share.
//!
//! Workers send each other no messages. Each worker reads and updates this state once per tick, and records
//! the beats (coalesced heartbeats) that it receives. The lock is never held while a replica runs, so a stuck
//! worker does not block the others.

use crate::{ClockReport, Partition, peers::Contact};
use quorate_types::NodeId;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The status that a Raft worker last reported.
#[derive(Clone, Default)]
pub(crate) struct RaftWorkerReport {
    /// The monotonic time at which the worker's next report is due. `None` until any worker has stepped.
    pub(crate) due: Option<Duration>,
    /// The longest time for which one of the worker's replicas has been waiting for the disk, in ticks.
    pub(crate) disk_wait_ticks: usize,
    /// The peers that need a beat (a coalesced heartbeat) in every tick.
    pub(crate) beat_targets: Vec<NodeId>,
}

#[derive(Default)]
pub(crate) struct NodeState {
    /// The latest report of each Raft worker, by worker index.
    pub(crate) reports: Vec<RaftWorkerReport>,
    /// The latest contact of any Raft worker with each peer.
    pub(crate) contacts: BTreeMap<NodeId, Contact>,
    /// The primary worker's ticks since any worker reported a completed write.
    pub(crate) ticks_since_write: usize,
    /// Whether the log's disk has stalled, as determined by the primary worker.
    pub(crate) is_disk_stalled: bool,
    /// The wall clock skew in the cluster, as determined by the primary worker.
    pub(crate) clocks: Arc<ClockReport>,
}

impl NodeState {
    /// Whether the report of any Raft worker is more than `timeout` overdue.
    pub(crate) fn has_stuck_raft_worker(&mut self, now: Duration, timeout: Duration) -> bool {
        self.reports.iter_mut().any(|report| now > *report.due.get_or_insert(now) + timeout)
    }

    /// Returns the ticks for which the disk has completed no write although a replica was waiting. A long
    /// wait of one write does not prove a stall, because it may be queued behind the writes of other groups.
    pub(crate) fn stalled_ticks(&self) -> usize {
        let waited = self.reports.iter().map(|report| report.disk_wait_ticks).max();
        waited.unwrap_or(0).min(self.ticks_since_write)
    }
}

/// A handle to a node's state. Clones refer to the same state.
#[derive(Clone)]
pub(crate) struct SharedNodeState(Arc<Mutex<NodeState>>);

impl SharedNodeState {
    pub(crate) fn new(partition: Partition) -> Self {
        let reports = vec![RaftWorkerReport::default(); partition.raft_workers()];
        Self(Arc::new(Mutex::new(NodeState { reports, ..NodeState::default() })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, NodeState> {
        // Each field is valid on its own, so a panic leaves the state usable.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
