//! Injects events that affect a whole node: a graceful shutdown, which first transfers its leaderships, and
//! running out of capacity for plugin instances.

use crate::{checks::Invariant, cluster::Simulation, events::Event};
use quorate_consensus::{Configuration, Input, Request};
use quorate_node::successor_on_shutdown;
use quorate_types::{GroupId, NodeId};
use std::{sync::atomic::Ordering, time::Duration};

/// The longest time that a graceful shutdown takes.
const SHUTDOWN_MS_MAX: u64 = 500;
/// The longest time for which a node has no capacity for more plugin instances.
const AT_CAPACITY_MS_MAX: u64 = 1_500;

impl Simulation {
    /// Temporarily exhausts a random node's capacity for plugin instances.
    pub(super) fn exhaust_instance_capacity(&mut self) {
        let id = NodeId(self.random.operators.between(1, self.plan.nodes));
        let (incarnation, after) =
            (self.node(id).incarnation, self.random.operators.between(10, AT_CAPACITY_MS_MAX));
        self.coverage.nodes_at_capacity += 1;
        self.set_at_capacity(id, true);
        self.schedule(Duration::from_millis(after), Event::CapacityRestored { node: id, incarnation });
    }

    pub(crate) fn set_at_capacity(&mut self, id: NodeId, is_at_capacity: bool) {
        if let Some(running) = self.running(id) {
            running.is_at_capacity.store(is_at_capacity, Ordering::Relaxed);
        }
    }

    /// Shuts a node down gracefully. The node restarts later.
    pub(crate) fn stop_gracefully(&mut self, id: NodeId) {
        let reachable = self.reachable(id);
        let Some(running) = self.running(id) else { return };
        let clocks = running.clock_report.clone();
        let leading = running.replicas.iter().filter(|(_, local)| local.is_leader());
        let led: Vec<(GroupId, Configuration)> =
            leading.map(|(group, local)| (*group, local.applied().configuration.clone())).collect();
        self.coverage.graceful_shutdowns += 1;
        for (group, configuration) in led {
            let successor =
                successor_on_shutdown(&configuration, id, &clocks, |node| reachable.contains(&node));
            let Some(successor) = successor else { continue };
            if configuration.priority(successor.replica) == 0 {
                let description = format!(
                    "node {id} transfers group {group} to {successor:?}, which is not allowed to lead"
                );
                self.checks.violate(Invariant::SuccessorEligible, description);
            }
            let request = self.register_request(id);
            let transfer = Request::TransferLeader { to: Some(successor.replica) };
            self.notify_raft(id, [Input::request(group, request, transfer)]);
        }
        let (incarnation, after) =
            (self.node(id).incarnation, self.random.operators.between(1, SHUTDOWN_MS_MAX));
        self.schedule(Duration::from_millis(after), Event::Crash { node: id, incarnation });
    }
}
