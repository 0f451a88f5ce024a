//! Rebalances the cluster after a node has joined, by executing plans until the planner has no more
//! decisions.

use super::cluster::ZONES;
use quorate_placement::{ClusterFacts, PlanOptions, plan};
use quorate_types::{NodeId, PlacementAction};

/// The planner has failed to converge after this many plans.
const PLANS_MAX: usize = 2_000;

/// The cost and the result of rebalancing after a new node has joined.
#[derive(Clone, Copy, Debug, Default)]
pub struct JoinResult {
    /// The number of replicas that moved.
    pub moves: u64,
    /// The fewest moves that bring the new node's replicas within the tolerance of its zone's mean.
    pub moves_min: u64,
    /// The number of leadership transfers.
    pub transfers: u64,
    /// The largest deviation of a node's number of replicas from its zone's mean, at the end. Every zone has one
    /// replica of each group, so the nodes of a larger zone must hold fewer.
    pub replica_deviation_percent: f64,
    /// The largest deviation of a node's number of leaders from the cluster's mean.
    pub leader_deviation_percent: f64,
}

/// Executes plans until the cluster is balanced. There is no cooldown, so a needless second move of a group
/// is counted.
pub(super) fn balance(mut facts: ClusterFacts, new_node: NodeId) -> Result<JoinResult, String> {
    let zone_nodes = facts.nodes.iter().filter(|node| node.id.0 % ZONES == new_node.0 % ZONES).count();
    let share_percent = 100 - u64::from(facts.settings.tolerance_percent);
    let moves_min = (facts.groups.len() as u64 * share_percent).div_ceil(100 * zone_nodes as u64);
    let mut join = JoinResult { moves_min, ..JoinResult::default() };
    for _ in 0..PLANS_MAX {
        let plan = plan(&facts, PlanOptions::all(&facts.settings));
        if plan.decisions.is_empty() {
            let in_zone = |zone| {
                let mut nodes = plan.nodes.clone();
                nodes.retain(|node| node.node.0 % ZONES == zone);
                deviation_percent(&nodes, |node| node.replicas)
            };
            join.replica_deviation_percent = (0..ZONES).map(in_zone).fold(0.0, f64::max);
            join.leader_deviation_percent = deviation_percent(&plan.nodes, |node| node.leaders);
            return Ok(join);
        }
        for decision in plan.decisions {
            match (&decision.action, facts.groups.iter_mut().find(|group| group.id == decision.group)) {
                (&PlacementAction::Move { from, to }, Some(group)) => {
                    join.moves += 1;
                    if group.leader == Some(from) {
                        group.leader =
                            group.members.iter().map(|member| member.node).find(|node| *node != from);
                    }
                    group
                        .members
                        .iter_mut()
                        .filter(|member| member.node == from)
                        .for_each(|member| member.node = to);
                }
                (&PlacementAction::TransferLeader { to, .. }, Some(group)) => {
                    join.transfers += 1;
                    group.leader = Some(to);
                }
                _ => return Err(format!("the join of node {new_node} leads to {decision:?}")),
            }
        }
    }
    Err(format!("the planner still decides {PLANS_MAX} plans after node {new_node} joined"))
}

/// Returns the largest deviation of a node's `metric` from the mean of all nodes, in percent.
pub fn deviation_percent<Node>(nodes: &[Node], metric: impl Fn(&Node) -> u64) -> f64 {
    let mean = nodes.iter().map(&metric).sum::<u64>() as f64 / nodes.len() as f64;
    nodes.iter().map(|node| (metric(node) as f64 - mean).abs() * 100.0 / mean).fold(0.0, f64::max)
}
