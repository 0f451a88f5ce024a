//! Transfers leaderships: to the preferred nodes, then to even out query load, then to even out counts.

use super::leader_graph::{Edge, LeaderGraph, Transfer, Vertex};
use crate::{
    ClusterFacts, GroupPhase, LeaderHold, NodeFacts, PlannedTransfer, Rebalance, Wait,
    model::{Assignment, Model},
    plan::Planner,
    reasons::load_text,
};
use quorate_types::{GroupId, MemberRole, PlacementAction, PlacementRule};

/// Returns whether the driver may transfer leaderships to the node.
fn receives_leaders(node: &NodeFacts) -> bool {
    node.accepts_replicas() && node.can_lead && node.is_warm
}

/// Returns the voters that may take over from `leader`. If the leader or any of them is on a preferred node,
/// only voters on preferred nodes are returned.
fn successors<'m>(
    model: &'m Model<'_>,
    group: usize,
    leader: usize,
    can_take_over: impl Fn(&NodeFacts) -> bool + Copy + 'm,
) -> impl Iterator<Item = usize> + 'm {
    let facts = model.groups[group].facts;
    let is_eligible = move |assignment: &&Assignment| {
        let node = &model.nodes[assignment.node].facts;
        assignment.role == MemberRole::Voter
            && assignment.node != leader
            && can_take_over(node)
            && !facts.outranked.contains(&node.id)
            && !facts.lagging.contains(&node.id)
    };
    let eligible = model.assignments(group).iter().filter(is_eligible).map(|assignment| assignment.node);
    let can_meet_preference =
        model.is_preferred(group, leader) || eligible.clone().any(|node| model.is_preferred(group, node));
    eligible.filter(move |node| !can_meet_preference || model.is_preferred(group, *node))
}

/// Returns the group's leader, if the driver may replace it now. An outranked leader is excluded, because it
/// steps down by itself.
fn replaceable_leader(model: &Model<'_>, index: usize) -> Option<usize> {
    let group = &model.groups[index];
    let (facts, leader) = (group.facts, &model.nodes[group.leader?].facts);
    let is_steady = group.is_movable
        || (!group.is_decided
            && facts.phase == GroupPhase::Active
            && facts.change.is_none()
            && model.has_quorum(index));
    group.leader.filter(|_| {
        is_steady
            && leader.is_live()
            && facts.leader_hold != LeaderHold::Busy
            && !facts.outranked.contains(&leader.id)
    })
}

/// Adds a leadership transfer to the plan. Returns `false` if the plan has reached its transfer limit.
fn transfer(
    planner: &mut Planner<'_>,
    group: usize,
    (from, to): (usize, usize),
    rule: PlacementRule,
    reason: String,
) -> bool {
    if planner.transfers_left == 0 {
        planner.record_wait(Wait::TransferRate);
        return false;
    }
    planner.transfers_left -= 1;
    let model = &mut planner.model;
    let load = model.groups[group].facts.query_load;
    model.nodes[from].leaders -= 1;
    model.nodes[from].query_load = model.nodes[from].query_load.saturating_sub(load);
    model.nodes[to].leaders += 1;
    model.nodes[to].query_load = model.nodes[to].query_load.saturating_add(load);
    let action = PlacementAction::TransferLeader { from: model.id(from), to: model.id(to) };
    planner.decide(group, action, rule, reason);
    true
}

/// Returns the preferred voter with the fewest leaderships that can take over from `leader`.
pub(crate) fn preferred_successor(model: &Model<'_>, group: usize, leader: usize) -> Option<usize> {
    let preferred =
        successors(model, group, leader, receives_leaders).filter(|node| model.is_preferred(group, *node));
    preferred.min_by_key(|node| (model.nodes[*node].leaders, *node))
}

pub(crate) fn apply_preferences(planner: &mut Planner<'_>) {
    for group in 0..planner.model.groups.len() {
        let model = &planner.model;
        if model.groups[group].leader.is_some_and(|leader| !model.is_preferred(group, leader))
            && let Some(label) = &model.groups[group].facts.placement.leader_label
            && let Some(from) = replaceable_leader(model, group)
            && let Some(to) = preferred_successor(model, group, from)
        {
            let reason =
                format!("the leader should have the label {label}, which node {} lacks", model.id(from));
            if !transfer(planner, group, (from, to), PlacementRule::LeaderPreference, reason) {
                return;
            }
        }
    }
}

pub(crate) fn balance(planner: &mut Planner<'_>) {
    let mut graph = graph(&planner.model);
    loop {
        let (next, rule, reason) = if let Some(next) = graph.next_by_load() {
            (next, PlacementRule::BalanceQueries, load_reason(&planner.model, next))
        } else if let Some(next) = graph.next_by_count() {
            (next, PlacementRule::BalanceLeaders, count_reason(&planner.model, next))
        } else {
            return;
        };
        if !transfer(planner, next.edge.group, (next.from, next.edge.to), rule, reason) {
            return;
        }
        graph.apply(next);
    }
}

fn graph(model: &Model<'_>) -> LeaderGraph {
    let nodes = model.nodes.iter().map(|node| Vertex {
        leaders: node.leaders,
        query_load: node.query_load,
        edges: Vec::with_capacity(node.groups.len()),
    });
    let mut nodes: Vec<_> = nodes.collect();
    for (group, facts) in model.groups.iter().map(|group| group.facts).enumerate() {
        if facts.leader_hold == LeaderHold::Free
            && let Some(leader) = replaceable_leader(model, group)
        {
            let targets = successors(model, group, leader, receives_leaders);
            nodes[leader].edges.extend(targets.map(|to| Edge { group, to, query_load: facts.query_load }));
        }
    }
    let total_load = nodes.iter().map(|node| node.query_load).fold(0, u64::saturating_add);
    let eligible_nodes =
        model.nodes.iter().filter(|node| receives_leaders(&node.facts) && !node.groups.is_empty()).count();
    LeaderGraph::new(nodes, total_load / eligible_nodes.max(1) as u64, model.facts.settings.tolerance_percent)
}

fn load_reason(model: &Model<'_>, Transfer { from, edge, .. }: Transfer) -> String {
    let [high, low, own] =
        [model.nodes[from].query_load, model.nodes[edge.to].query_load, edge.query_load].map(load_text);
    let (from, to) = (model.id(from), model.id(edge.to));
    format!("queries use {high} on node {from} and {low} on node {to}; the group uses {own}")
}

fn count_reason(model: &Model<'_>, Transfer { origin, from, edge }: Transfer) -> String {
    let (high, low) = (model.nodes[origin].leaders, model.nodes[edge.to].leaders);
    let summary =
        format!("node {} leads {high} groups and node {} leads {low}", model.id(origin), model.id(edge.to));
    if origin == from {
        summary
    } else {
        format!("{summary}; a chain of transfers connects them through node {}", model.id(from))
    }
}

/// Plans at most `transfers_max` transfers that even out the leader counts of the `selected` active groups.
///
/// An operator requests this rebalance, so it ignores the tolerance, query load, warm-up and cooldowns. It
/// respects priorities and leader preferences. No prefix of the transfers makes the counts less even.
#[must_use]
pub fn rebalance_leaders(
    facts: &ClusterFacts,
    selected: impl Fn(GroupId) -> bool,
    transfers_max: usize,
) -> Rebalance {
    let model = Model::new(facts);
    let can_take_over = |node: &NodeFacts| node.is_live() && node.can_lead && !node.is_draining();
    let mut nodes = vec![Vertex::default(); model.nodes.len()];
    let mut participates = vec![false; nodes.len()];
    for (index, group) in model.groups.iter().enumerate() {
        let Some(leader) =
            group.leader.filter(|_| group.facts.phase == GroupPhase::Active && selected(group.facts.id))
        else {
            continue;
        };
        nodes[leader].leaders += 1;
        participates[leader] = true;
        for to in successors(&model, index, leader, can_take_over).filter(|_| group.facts.change.is_none()) {
            nodes[leader].edges.push(Edge { group: index, to, query_load: 0 });
            participates[to] = true;
        }
    }
    let leaders =
        (0..nodes.len()).filter(|node| participates[*node]).map(|node| (model.id(node), nodes[node].leaders));
    let mut rebalance = Rebalance { leaders: leaders.collect(), transfers: Vec::new() };
    let mut graph = LeaderGraph::new(nodes, 0, 0);
    while rebalance.transfers.len() < transfers_max
        && let Some(next) = graph.next_by_count()
    {
        graph.apply(next);
        let group = model.groups[next.edge.group].facts.id;
        rebalance.transfers.push(PlannedTransfer {
            group,
            from: model.id(next.from),
            to: model.id(next.edge.to),
        });
    }
    rebalance
}
