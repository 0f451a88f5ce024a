//! Simulates the network: partitions, and the loss, delay and duplication of messages.

use crate::{faults::Faults, random::Random};
use quorate_types::NodeId;
use std::{collections::BTreeSet, time::Duration};

/// The current network partitions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Network {
    /// The directed links that are cut, as `(from, to)`.
    cut: BTreeSet<(NodeId, NodeId)>,
}

impl Network {
    pub(crate) fn can_reach(&self, from: NodeId, to: NodeId) -> bool {
        !self.cut.contains(&(from, to))
    }

    /// Returns whether no link is cut.
    pub(crate) fn is_fully_connected(&self) -> bool {
        self.cut.is_empty()
    }

    pub(crate) fn heal(&mut self) {
        self.cut.clear();
    }

    /// Cuts all links between the nodes in `side` and the other nodes, in both directions.
    pub(crate) fn partition(&mut self, side: &BTreeSet<NodeId>, all: &[NodeId]) {
        for (from, to) in pairs(all) {
            if side.contains(&from) != side.contains(&to) {
                self.cut.insert((from, to));
            }
        }
    }

    /// Cuts all outgoing links of `node` if `cuts_outgoing` is set, and otherwise all of its incoming links.
    pub(crate) fn partition_one_way(&mut self, node: NodeId, all: &[NodeId], cuts_outgoing: bool) {
        let cut = pairs(all).filter(|(from, to)| if cuts_outgoing { *from == node } else { *to == node });
        self.cut.extend(cut);
    }

    /// Cuts the link from one node to another, in that direction only.
    pub(crate) fn cut(&mut self, from: NodeId, to: NodeId) {
        self.cut.insert((from, to));
    }
}

fn pairs(all: &[NodeId]) -> impl Iterator<Item = (NodeId, NodeId)> {
    all.iter().flat_map(|from| all.iter().filter(move |to| *to != from).map(|to| (*from, *to)))
}

/// Returns the delay of each copy of a message that arrives. The result is empty if the message is lost.
pub(crate) fn delivery_delays(random: &mut Random, faults: &Faults) -> Vec<Duration> {
    // Always draw all values, so that disabling one kind of fault does not change the others.
    let (dropped, duplicated) = (random.below(1_000), random.below(1_000));
    let delays = [delay(random, faults.message_delay_us_max), delay(random, faults.message_delay_us_max)];
    let copies = match (dropped < faults.drop_per_mille, duplicated < faults.duplicate_per_mille) {
        (true, _) => 0,
        (false, false) => 1,
        (false, true) => 2,
    };
    delays.into_iter().take(copies).collect()
}

/// Draws a delay of up to `us_max` microseconds, or occasionally up to ten times as long.
pub(crate) fn delay(random: &mut Random, us_max: u64) -> Duration {
    let factor = if random.below(100) == 0 { 10 } else { 1 };
    Duration::from_micros(1 + random.below(us_max) * factor)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ids(numbers: &[u64]) -> Vec<NodeId> {
        numbers.iter().map(|number| NodeId(*number)).collect()
    }

    #[test]
    fn partition_blocks_both_directions_between_sides_but_not_traffic_within_a_side() {
        let mut network = Network::default();
        network.partition(&[NodeId(1)].into(), &ids(&[1, 2, 3]));
        assert!(!network.can_reach(NodeId(1), NodeId(2)) && !network.can_reach(NodeId(3), NodeId(1)));
        assert!(network.can_reach(NodeId(2), NodeId(3)));
        network.heal();
        assert!(network.can_reach(NodeId(1), NodeId(2)));
    }

    #[test]
    fn one_way_partition_cuts_one_direction() {
        let mut network = Network::default();
        network.partition_one_way(NodeId(1), &ids(&[1, 2]), true);
        assert!(!network.can_reach(NodeId(1), NodeId(2)) && network.can_reach(NodeId(2), NodeId(1)));
    }
}
