//! Handles a Raft worker's share of node-wide concerns: liveness, wall clock skew and disk stalls.

use super::RaftWorker;
use crate::{
    ClockReport, Effect, Now, Partition, RaftMessage,
    clocks::ClockMonitor,
    coalesced_heartbeats,
    node_state::{RaftWorkerReport, SharedNodeState},
    replica::{Replica, saturating_u32},
    slot::Slot,
};
use quorate_types::{GroupId, NodeId};
use std::{mem, sync::Arc, time::Duration};

/// A Raft worker's copy of the shared node state, and the updates that it has yet to publish.
pub(super) struct NodeView {
    shared: SharedNodeState,
    /// Compares the cluster's wall clocks. Used only by the primary worker.
    clock_monitor: ClockMonitor,
    pub(super) clocks: Arc<ClockReport>,
    pub(super) is_disk_stalled: bool,
    has_stuck_raft_worker: bool,
    /// Whether a write has completed since the last report.
    pub(super) has_persisted: bool,
    /// The value of [`RaftWorkerReport::disk_wait_ticks`] at the last tick.
    pub(super) disk_wait_ticks: usize,
    idle_until: Option<Duration>,
}

impl NodeView {
    pub(super) fn new(shared: SharedNodeState) -> Self {
        Self {
            shared,
            clock_monitor: ClockMonitor::default(),
            clocks: Arc::default(),
            is_disk_stalled: false,
            has_stuck_raft_worker: false,
            has_persisted: false,
            disk_wait_ticks: 0,
            idle_until: None,
        }
    }
}

impl RaftWorker {
    /// Returns the monotonic time until which this worker needs no step unless it has input, at most an
    /// election timeout after its last step. Returns `None` if it needs every tick, because it is the primary
    /// worker, or has replicas that are awake or queued to wake.
    #[must_use]
    pub fn idle_until(&self) -> Option<Duration> {
        self.node.idle_until
    }

    /// Whether another Raft worker of the node was more than an election timeout overdue at this worker's
    /// last tick.
    #[must_use]
    pub fn sees_stuck_raft_worker(&self) -> bool {
        self.node.has_stuck_raft_worker
    }

    fn is_primary(&self) -> bool {
        self.index == Partition::PRIMARY
    }

    fn is_idle(&self) -> bool {
        !self.is_primary() && self.awake.len() == 0 && !self.peers.has_pending_wakes()
    }

    /// Records a peer's beat (coalesced heartbeat) for all Raft workers.
    pub(super) fn record_beat(&mut self, beat: &RaftMessage, now: Duration) {
        let node = NodeId(beat.from_node);
        self.peers.record_beat(node, beat.run, now);
        self.peers.record_wall_clock(node, beat.wall_ms, now);
        self.node.shared.lock().contacts.entry(node).or_default().merge(self.peers.contact(node));
    }

    /// Merges the peer contacts that other Raft workers have recorded.
    pub(super) fn read_contacts(&mut self) {
        let contacts = self.node.shared.lock().contacts.clone();
        for (node, contact) in contacts {
            self.peers.merge(node, contact);
        }
    }

    /// Detects the nodes whose wall clocks are wrong. Only the primary worker does this, because it knows the
    /// catalog's nodes.
    pub(super) fn compare_clocks(&mut self, now: Now, effects: &mut Vec<Effect>) {
        self.node.clock_monitor.detect_pause(now.monotonic, self.config.heartbeat_interval);
        if !self.is_primary() || !self.node.clock_monitor.is_due(now.monotonic) {
            return;
        }
        if let Some(Slot::Running(catalog)) = self.slots.get(&GroupId::CATALOG) {
            self.peers.set_catalog_nodes(&catalog.nodes());
        }
        let mut readings = self.peers.wall_clocks(now.monotonic);
        readings.retain(|node, _| self.peers.has_beat_since(*node, self.node.clock_monitor.backlog_until));
        readings.insert(self.config.node, Duration::from_millis(now.wall_ms));
        if self.node.clock_monitor.compare(&readings, now.monotonic) {
            let report = self.node.clock_monitor.reported().clone();
            self.node.shared.lock().clocks = report.clone();
            effects.push(Effect::ClockReportChanged(report.as_ref().clone()));
            self.set_clocks(report);
        }
    }

    /// Exchanges state with the other Raft workers after a tick, or when this worker becomes idle or active.
    pub(super) fn sync_node_state(&mut self, now: Duration, ticks: u32, effects: &mut Vec<Effect>) {
        if ticks == 0 && self.is_idle() == self.node.idle_until.is_some() {
            return;
        }
        let (interval, timeout) = (self.config.heartbeat_interval, self.config.election_timeout);
        let next_tick = now + interval;
        // Stepping as soon as a peer could time out keeps failover as fast as with a step in every tick.
        let idle_until = self.peers.next_timeout().unwrap_or(Duration::MAX).clamp(next_tick, now + timeout);
        let report = RaftWorkerReport {
            due: Some(if self.is_idle() { idle_until } else { next_tick }),
            disk_wait_ticks: if self.is_idle() { 0 } else { self.node.disk_wait_ticks },
            beat_targets: self.peers.beat_targets().collect(),
        };

        let mut shared = self.node.shared.lock();
        shared.reports[self.index] = report;
        if mem::take(&mut self.node.has_persisted) {
            shared.ticks_since_write = 0;
        }
        if self.is_primary() {
            shared.ticks_since_write = shared.ticks_since_write.saturating_add(ticks as usize);
            let is_stalled = interval.saturating_mul(saturating_u32(shared.stalled_ticks()))
                >= self.config.disk_stall_timeout;
            if mem::replace(&mut shared.is_disk_stalled, is_stalled) != is_stalled {
                effects.push(Effect::DiskStalled(is_stalled));
            }
        }
        self.node.has_stuck_raft_worker = shared.has_stuck_raft_worker(now, timeout);
        let (clocks, is_disk_stalled) = (shared.clocks.clone(), shared.is_disk_stalled);
        drop(shared);

        self.set_clocks(clocks);
        self.set_disk_stalled(is_disk_stalled);
        self.node.idle_until = self.is_idle().then_some(idle_until);
    }

    /// Coalesces the heartbeats in `effects[first..]` into one `Beat` message per node. In a tick, the
    /// primary worker also sends empty `Beat`s on behalf of all workers.
    pub(super) fn send_beats(&self, now: Now, ticks: u32, first: usize, effects: &mut Vec<Effect>) {
        // A `Beat` implies that every hibernating leader on this node is alive. Without `Beat`s, the
        // followers of a stuck worker's groups wake and elect new leaders, while active groups continue with
        // individual heartbeats.
        if self.node.has_stuck_raft_worker {
            return;
        }
        let mut due: Vec<NodeId> = Vec::new();
        if ticks > 0 && self.is_primary() {
            due.extend(self.node.shared.lock().reports.iter().flat_map(|report| &report.beat_targets));
        }
        coalesced_heartbeats::coalesce(
            self.config.node,
            self.peers.incarnation(),
            now,
            due.into_iter(),
            first,
            effects,
        );
    }

    /// Passes a new clock report to all replicas, so that leaders on a node with a wrong clock transfer
    /// leadership.
    fn set_clocks(&mut self, report: Arc<ClockReport>) {
        if self.node.clocks == report {
            return;
        }
        self.running_replicas().for_each(|replica| replica.set_clocks(report.clone()));
        // A corrected clock may give the leaders on a node with a stalled disk an eligible successor.
        if report.is_wrong(self.config.node) || self.node.is_disk_stalled {
            self.peers.wake_local_leaders();
        }
        self.node.clocks = report;
    }

    /// Passes the disk's state to all replicas, so that leaders on a node with a stalled disk transfer
    /// leadership.
    fn set_disk_stalled(&mut self, is_stalled: bool) {
        if mem::replace(&mut self.node.is_disk_stalled, is_stalled) == is_stalled {
            return;
        }
        self.running_replicas().for_each(|replica| replica.set_disk_stalled(is_stalled));
        if is_stalled {
            self.peers.wake_local_leaders();
        }
    }

    fn running_replicas(&mut self) -> impl Iterator<Item = &mut Replica> {
        self.slots.values_mut().filter_map(|slot| match slot {
            Slot::Running(replica) => Some(replica.as_mut()),
            Slot::Failed(_) => None,
        })
    }
}
