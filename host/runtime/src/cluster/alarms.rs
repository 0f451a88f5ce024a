//! Builds the alarms about nodes: wrong clocks, and processes that run on a copied data directory.

use super::{Cluster, clock_alarm::alarm};
use crate::clock;
use quorate_types::{Member, NodeId};
use std::time::Duration;

/// How long the alarm lasts after a process with a copied data directory was refused. The process stops
/// connecting once it learns of the refusal.
const DUPLICATE_ALARM_DURATION: Duration = Duration::from_secs(600);

impl Cluster {
    /// Returns the alarms about `node`.
    pub(crate) fn alarms_of(&self, node: NodeId) -> Vec<String> {
        let copy = self.has_duplicate_process(node).then(|| {
            "a second process runs on a copy of its data directory and is being refused: find its address \
             in the logs of the nodes that refuse it, stop it, and never start it again"
                .to_owned()
        });
        alarm(&self.clocks.borrow(), node).into_iter().chain(copy).collect()
    }

    /// Whether this node has recently refused a process that runs on a copy of `node`'s data directory.
    pub(crate) fn has_duplicate_process(&self, node: NodeId) -> bool {
        self.incarnations().has_copy(node, clock::monotonic().saturating_sub(DUPLICATE_ALARM_DURATION))
    }

    /// Returns the alarms of all nodes that host one of these members.
    pub(crate) fn alarms_of_members(&self, members: &[Member]) -> Vec<(NodeId, String)> {
        let alarms = members
            .iter()
            .flat_map(|member| self.alarms_of(member.node).into_iter().map(|alarm| (member.node, alarm)));
        alarms.collect()
    }
}
