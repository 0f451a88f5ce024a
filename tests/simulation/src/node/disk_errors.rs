//! Handles injected disk errors, which stop a replica, or all replicas of a node, until the node restarts.

use crate::{cluster::Simulation, events::Event, network::delay};
use quorate_consensus::Input;
use quorate_types::{GroupId, NodeId};

/// The longest time until an operator restarts a node on which a replica has stopped.
const RESTART_US_MAX: u64 = 2_000_000;

impl Simulation {
    /// Records that a read or write for the group failed on this node.
    pub(crate) fn record_disk_error(&mut self, id: NodeId, group: GroupId) {
        self.coverage.disk_errors += 1;
        if let Some(running) = self.running(id) {
            running.disk_error_groups.insert(group);
        }
    }

    /// Returns whether an injected disk error explains the failure of this replica.
    pub(crate) fn had_disk_error(&mut self, id: NodeId, group: GroupId) -> bool {
        self.running(id).is_some_and(|running| running.disk_error_groups.contains(&group))
    }

    /// Closes a failed replica, and keeps it from being reopened until its node restarts.
    pub(crate) fn close_failed_replica(&mut self, id: NodeId, group: GroupId) {
        self.close_replica(id, group);
        if let Some(running) = self.running(id) {
            running.failed_groups.insert(group);
        }
        self.notify_raft(id, [Input::Close { group }]);
    }

    /// Stops a replica, and schedules a restart of its node.
    pub(crate) fn stop_replica(&mut self, id: NodeId, group: GroupId) {
        self.last_disruption = self.now;
        self.close_failed_replica(id, group);
        let after = delay(&mut self.random.disk, RESTART_US_MAX);
        let incarnation = self.node(id).incarnation;
        self.schedule(after, Event::Restart { node: id, incarnation });
    }
}
