//! What befalls a node as a whole: a planned stop, before which it hands over what it leads, and too many
//! instances of plugins.

use crate::{checks::Invariant, cluster::Simulation, events::Event};
use quorate_consensus::{Configuration, Input, Request};
use quorate_node::successor_at_stop;
use quorate_types::{GroupId, NodeId};
use std::{sync::atomic::Ordering, time::Duration};

/// So many milliseconds a node takes to stop.
const STOP_MS_MAX: u64 = 500;
/// So many milliseconds a node has no room for further instances.
const FULL_MS_MAX: u64 = 1_500;

impl Simulation {
    /// There is no room for further instances on some node, for a while.
    pub(super) fn fill_some(&mut self) {
        let id = NodeId(self.random.operators.between(1, self.plan.nodes));
        let (life, after) = (self.node(id).life, self.random.operators.between(10, FULL_MS_MAX));
        self.coverage.filled += 1;
        self.fill(id, true);
        self.push(Duration::from_millis(after), Event::RoomAgain { node: id, life });
    }

    pub(crate) fn fill(&mut self, id: NodeId, is_full: bool) {
        if let Some(running) = self.running(id) {
            running.is_full.store(is_full, Ordering::Relaxed);
        }
    }

    /// A node is told to stop, and starts again later.
    pub(crate) fn stop(&mut self, id: NodeId) {
        let reachable = self.reachable(id);
        let Some(running) = self.running(id) else { return };
        let clocks = running.clocks.clone();
        let leading = running.replicas.iter().filter(|(_, local)| local.leads());
        let led: Vec<(GroupId, Configuration)> =
            leading.map(|(group, local)| (*group, local.applied().configuration.clone())).collect();
        self.coverage.stops += 1;
        for (group, configuration) in led {
            let successor = successor_at_stop(&configuration, id, &clocks, |node| reachable.contains(&node));
            let Some(successor) = successor else { continue };
            if configuration.priority(successor.replica) == 0 {
                let what = format!("node {id} hands group {group} to {successor:?}, which may never lead");
                self.checks.violate(Invariant::Successor, what);
            }
            let request = self.request(id);
            let transfer = Request::TransferLeader { to: Some(successor.replica) };
            self.tell(id, [Input::request(group, request, transfer)]);
        }
        let (life, after) = (self.node(id).life, self.random.operators.between(1, STOP_MS_MAX));
        self.push(Duration::from_millis(after), Event::Crash { node: id, life });
    }
}
