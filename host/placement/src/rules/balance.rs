//! Balances bytes, replica counts and command load across nodes.
//!
//! Nodes are compared in pairs, and only if a replica can move between them without a worse spread. The
//! cluster's mean would be the wrong goal: the nodes of a small zone have to hold more than those of a large
//! zone.
//!
//! Every move has a positive [`Scale::gain`](crate::model::Scale::gain), so it reduces a single sum over all
//! measures. The three rules therefore cannot undo each other's moves, and balancing converges.

use crate::{
    LeaderHold, Wait,
    domain_tree::{DomainTrees, SearchLimits},
    model::{Measure, Model, Replica},
    plan::Planner,
    reasons::{bytes_text, load_text},
};
use quorate_types::{MemberRole, PlacementRule};
use std::{cmp::Reverse, collections::BinaryHeap};

/// The search from one node may reject every other node once, plus this many targets per replica. This keeps a plan
/// linear when many nodes are low in one measure and high in another. The emptiest targets are tried first.
const REJECTIONS_PER_REPLICA_MAX: usize = 8;
/// A follower's move needs no leadership transfer, so the leader's replica has to be a clearly better fit.
const LEADER_MERIT_FACTOR: f64 = 0.9;

pub(crate) fn plan(planner: &mut Planner<'_>) {
    for measure in Measure::ALL {
        // The pending moves of an earlier rule will change the nodes' usage, and need the move slots.
        if !planner.has_backlog() {
            balance_measure(planner, measure);
        }
    }
}

fn balance_measure(planner: &mut Planner<'_>, measure: Measure) {
    let nodes = &planner.model.nodes;
    let Some(mut lowest) = nodes.iter().filter(|node| node.is_target()).map(|node| node.usage[measure]).min()
    else {
        return;
    };
    let mut trees = DomainTrees::new(&planner.model, |node| node.usage[measure]);
    let open = nodes.iter().enumerate().filter(|(_, node)| node.facts.accepts_replicas());
    let mut sources: BinaryHeap<_> =
        open.map(|(index, node)| (node.usage[measure], Reverse(index))).collect();
    while let Some((_, Reverse(node))) = sources.pop()
        && !planner.is_saturated()
    {
        let source = Source::new(&planner.model, node, measure);
        if source.usage.saturating_sub(lowest) <= source.margin {
            continue;
        }
        match source.search(&mut trees) {
            SearchResult::Nothing => {}
            SearchResult::Wait(Wait::MoveSlots) => {
                planner.record_wait(Wait::MoveSlots);
                // From here on, only a target with a free slot is worth a search.
                let model = &planner.model;
                let free =
                    (0..model.nodes.len()).filter(|to| model.nodes[*to].is_target() && model.has_slot(*to));
                lowest = free.map(|to| model.nodes[to].usage[measure]).min().unwrap_or(u64::MAX);
            }
            SearchResult::Wait(wait) => planner.record_wait(wait),
            SearchResult::Target(to) => {
                let Some(replica) = source.best_replica(to) else { continue };
                let (rule, reason) = source.describe(&replica, to);
                planner.start_move(&replica, to, rule, reason);
                sources.push((planner.model.nodes[node].usage[measure], Reverse(node)));
            }
        }
    }
}

enum SearchResult {
    Nothing,
    Wait(Wait),
    Target(usize),
}

/// A node from which a replica might be moved.
struct Source<'a> {
    model: &'a Model<'a>,
    node: usize,
    measure: Measure,
    usage: u64,
    margin: u64,
}

impl<'a> Source<'a> {
    fn new(model: &'a Model<'a>, node: usize, measure: Measure) -> Self {
        let usage = model.nodes[node].usage[measure];
        Self {
            model,
            node,
            measure,
            usage,
            margin: measure.margin(usage, model.facts.settings.tolerance_percent),
        }
    }

    /// Returns the replicas worth moving, with the search limits for their targets.
    fn replicas(&self) -> impl Iterator<Item = (Replica, SearchLimits)> {
        let (model, node) = (self.model, &self.model.nodes[self.node]);
        // Skip replicas far below the node's average. Otherwise a node with one huge group would shed all its
        // small groups, to little effect.
        let weight_min = (self.usage / node.usage[Measure::Count].max(1) / 2).max(1);
        node.groups.iter().filter_map(move |index| {
            let group = &model.groups[*index];
            // A move would pass the replica's leader priority to another node.
            let has_priorities = !group.facts.outranked.is_empty();
            if !group.is_movable
                || has_priorities
                || group.weight(MemberRole::Voter)[self.measure] < weight_min
            {
                return None;
            }
            let mut replica = model.replica(*index, model.assignment_on(*index, self.node)?);
            if model.decides_preference(&replica) && model.is_preferred(*index, self.node) {
                replica.pool = group.pool;
            }
            let weight = Some(replica.weight[self.measure]).filter(|weight| *weight > 0)?;
            // The target must stay clearly below the source's previous usage, or noise could reverse the
            // move.
            let gap_min = (self.margin + 1).max(weight.saturating_add(self.margin.div_ceil(2)));
            Some((
                replica,
                SearchLimits {
                    rank: self.usage.checked_sub(gap_min)?,
                    crowding: model.crowding(&replica, self.node),
                },
            ))
        })
    }

    /// Returns whether `to` is a suitable target. The pool, the spread, the cooldown and the move limits are
    /// not checked.
    fn is_suitable_target(&self, replica: &Replica, limits: SearchLimits, to: usize) -> bool {
        let model = self.model;
        let (source, target) = (&model.nodes[self.node], &model.nodes[to]);
        let stays_balanced = |earlier: Measure| {
            let weight = replica.weight[earlier];
            let higher = target.usage[earlier].saturating_add(weight);
            let gap = higher.saturating_sub(source.usage[earlier].saturating_sub(weight));
            // Always allow a gap of two replicas: between nodes with equal counts, such a move is the first
            // half of exchanging a busy replica for an idle replica.
            weight == 0
                || higher <= source.usage[earlier]
                || gap <= earlier.margin(higher, model.facts.settings.tolerance_percent).max(2)
        };
        target.usage[self.measure] <= limits.rank
            && target.has_space_for(replica.weight)
            && model.scale.gain(replica.weight, source.usage, target.usage) > 0.0
            && Measure::ALL.into_iter().take_while(|earlier| *earlier < self.measure).all(stays_balanced)
            && !model.has_replica(replica.group, to)
            && !model.is_failed_target(replica.group, to)
    }

    fn is_on_hold(&self, replica: &Replica) -> bool {
        let group = &self.model.groups[replica.group];
        group.facts.is_cooling_down
            || (group.leader == Some(self.node) && group.facts.leader_hold != LeaderHold::Free)
    }

    /// Finds the emptiest node that can take one of the replicas. If that node is busy, the source waits for it:
    /// a fuller target might have to pass the replica on.
    fn search(&self, trees: &mut DomainTrees) -> SearchResult {
        let model = self.model;
        let order = |node: usize| (model.nodes[node].usage[self.measure], !model.has_slot(node));
        let mut rejections_left =
            model.nodes.len() + REJECTIONS_PER_REPLICA_MAX * model.nodes[self.node].groups.len();
        let (mut best, mut is_cooling_down) = (None, false);
        for (replica, mut limits) in self.replicas() {
            if let Some(best) = best {
                let Some(rank) = order(best).0.checked_sub(1) else { break };
                limits.rank = limits.rank.min(rank);
            }
            while let Some((to, _)) = trees.find(model, &replica, limits, |to| {
                let is_suitable = best.is_none_or(|best| order(to) < order(best))
                    && self.is_suitable_target(&replica, limits, to);
                rejections_left = rejections_left.saturating_sub(usize::from(!is_suitable));
                is_suitable
            }) {
                if self.is_on_hold(&replica) {
                    is_cooling_down = true;
                    break;
                }
                (best, limits.rank) = (Some(to), order(to).0);
            }
            if best.is_some_and(|to| !model.has_slot(to)) {
                return SearchResult::Wait(Wait::MoveSlots);
            }
            if rejections_left == 0 {
                break;
            }
        }
        match best {
            Some(to) => SearchResult::Target(to),
            None if is_cooling_down => SearchResult::Wait(Wait::Cooldown),
            None => SearchResult::Nothing,
        }
    }

    /// Returns the replica whose proportions best match the difference between the nodes, so that one series
    /// of moves closes the gap in all measures.
    fn best_replica(&self, to: usize) -> Option<Replica> {
        let model = self.model;
        let suitable = self.replicas().filter(|(replica, limits)| {
            model.pools.contains(replica.pool, to)
                && model.crowding(replica, to) <= limits.crowding
                && self.is_suitable_target(replica, *limits, to)
                && !self.is_on_hold(replica)
        });
        let rated = suitable.map(|(replica, _)| {
            let gain = model.scale.gain(replica.weight, model.nodes[self.node].usage, model.nodes[to].usage);
            let factor =
                if model.groups[replica.group].leader == Some(self.node) { LEADER_MERIT_FACTOR } else { 1.0 };
            (factor * gain / model.scale.dot_product(replica.weight, replica.weight).sqrt(), replica)
        });
        rated.min_by(|left, right| right.0.total_cmp(&left.0)).map(|(_, replica)| replica)
    }

    fn describe(&self, replica: &Replica, to: usize) -> (PlacementRule, String) {
        let amounts = [self.usage, self.model.nodes[to].usage[self.measure], replica.weight[self.measure]];
        let (from, to) = (self.model.id(self.node), self.model.id(to));
        match self.measure {
            Measure::Bytes => {
                let [high, low, own] = amounts.map(bytes_text);
                let reason =
                    format!("node {from} holds {high} and node {to} holds {low}; the replica holds {own}");
                (PlacementRule::BalanceBytes, reason)
            }
            Measure::Count => {
                let [high, low, _] = amounts;
                (
                    PlacementRule::BalanceReplicas,
                    format!("node {from} has {high} replicas and node {to} has {low}"),
                )
            }
            Measure::Load => {
                let [high, low, own] = amounts.map(load_text);
                let reason = format!(
                    "commands use {high} on node {from} and {low} on node {to}; the replica uses {own}"
                );
                (PlacementRule::BalanceLoad, reason)
            }
        }
    }
}
