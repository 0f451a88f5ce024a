//! Spreads a group's voters over failure domains, and moves one voter to a node with the preferred leader
//! label.

use crate::{
    GroupPhase,
    model::{Assignment, Filter, Measure, Model},
    plan::Planner,
    targets::{TargetTier, Targets},
    topology::Crowding,
};
use quorate_types::{MemberRole, PlacementRule};
use std::cmp::Reverse;

/// Counts the badly spread groups, and returns those that need a further move, the largest improvement first.
pub(crate) fn badly_spread(planner: &mut Planner<'_>) -> Vec<usize> {
    let model = &planner.model;
    let mut found = Vec::new();
    for (index, group) in model.groups.iter().enumerate() {
        let facts = group.facts;
        if !group.is_movable && (facts.phase != GroupPhase::Active || facts.placement.is_pinned) {
            continue;
        }
        let tier = best_improvement(model, &mut planner.targets, index);
        let is_improving = !group.is_movable
            && facts.change.as_ref().is_some_and(|change| change.rule == Some(PlacementRule::Spread));
        planner.plan.counts.badly_spread += u64::from(tier.is_some() || is_improving);
        found.extend(tier.map(|tier| (Reverse(gain(model, &tier)), index)));
    }
    found.sort_unstable();
    found.into_iter().map(|(_, group)| group).collect()
}

fn gain(model: &Model<'_>, tier: &TargetTier) -> Crowding {
    model.crowding(&tier.replica, tier.replica.assignment.node) - tier.crowding
}

/// Counts the voters that are known to be in the same top-level failure domain as `assignment`, including
/// itself.
pub(crate) fn voters_in_domain(model: &Model<'_>, group: usize, assignment: Assignment) -> usize {
    let topology = model.pools.topology(model.groups[group].pool);
    model
        .assignments(group)
        .iter()
        .filter(|other| other.role.is_voting() && topology.share_domain(assignment.node, other.node))
        .count()
}

/// Returns the move that improves the group's spread most.
///
/// A missing label alone triggers no move. Otherwise, labeling the nodes one by one would draw every group to
/// the first few.
pub(crate) fn best_improvement(model: &Model<'_>, targets: &mut Targets, group: usize) -> Option<TargetTier> {
    let crowded = model.assignments(group).iter().filter(|assignment| {
        voters_in_domain(model, group, **assignment) > 1
            && model.nodes[assignment.node].facts.accepts_replicas()
    });
    let tiers = crowded.filter_map(|assignment| {
        let replica = model.replica(group, *assignment);
        targets.best_within(model, replica, model.crowding(&replica, assignment.node).checked_sub(1)?)
    });
    tiers.max_by_key(|tier| move_score(model, tier))
}

/// Ranks a group's possible moves; higher is better.
fn move_score(model: &Model<'_>, tier: &TargetTier) -> impl Ord + use<> {
    let (group, node) = (tier.replica.group, tier.replica.assignment.node);
    let is_needed = model.decides_preference(&tier.replica) && model.is_preferred(group, node);
    let is_leader = model.groups[group].leader == Some(node);
    (gain(model, tier), !is_needed, model.nodes[node].usage[Measure::Count], !is_leader, node)
}

pub(crate) fn improve(planner: &mut Planner<'_>, badly_spread: &[usize]) {
    for group in badly_spread.iter().copied() {
        if planner.is_saturated() {
            break;
        }
        if planner.model.groups[group].is_movable
            && let Some(tier) = best_improvement(&planner.model, &mut planner.targets, group)
        {
            planner.try_move(&tier, PlacementRule::Spread, |model| spread_reason(model, &tier));
        }
    }
}

fn spread_reason(model: &Model<'_>, tier: &TargetTier) -> String {
    let (group, node) = (tier.replica.group, tier.replica.assignment.node);
    let topology = model.pools.topology(tier.replica.pool);
    let key = topology.differing_key(model.crowding(&tier.replica, node), tier.crowding).unwrap_or_default();
    let voters: Vec<_> =
        model.assignments(group).iter().filter(|assignment| assignment.role.is_voting()).collect();
    let labels =
        voters.iter().map(|assignment| model.nodes[assignment.node].facts.label(key).unwrap_or("(none)"));
    format!(
        "the {} voters have the {key} labels {}; replacing the one on node {} spreads them better",
        voters.len(),
        labels.collect::<Vec<_>>().join(", "),
        model.id(node),
    )
}

/// Whether the group has a leader preference that none of its data voters meets.
pub(crate) fn lacks_preferred_voter(model: &Model<'_>, group: usize) -> bool {
    model.groups[group].pool.leader_label != Filter::ANY
        && !model.assignments(group).iter().any(|assignment| {
            assignment.role == MemberRole::Voter && model.is_preferred(group, assignment.node)
        })
}

/// Returns the move that gives the group a voter on a preferred node without worsening its spread.
pub(crate) fn preferred_move(model: &Model<'_>, targets: &mut Targets, group: usize) -> Option<TargetTier> {
    // Explicit priorities outrank the preference.
    if !lacks_preferred_voter(model, group) || !model.groups[group].facts.outranked.is_empty() {
        return None;
    }
    let voters = model.assignments(group).iter().filter(|assignment| {
        assignment.role == MemberRole::Voter && model.nodes[assignment.node].facts.accepts_replicas()
    });
    let tiers = voters.filter_map(|assignment| {
        let mut replica = model.replica(group, *assignment);
        replica.pool = model.groups[group].pool;
        targets.best_within(model, replica, model.crowding(&replica, assignment.node))
    });
    tiers.max_by_key(|tier| move_score(model, tier))
}

pub(crate) fn move_to_preferred_nodes(planner: &mut Planner<'_>) {
    for group in 0..planner.model.groups.len() {
        if planner.is_saturated() {
            break;
        }
        if planner.model.groups[group].is_movable
            && let Some(tier) = preferred_move(&planner.model, &mut planner.targets, group)
            && let Some(label) = &planner.model.groups[group].facts.placement.leader_label
        {
            planner.try_move(&tier, PlacementRule::LeaderPreference, |_| {
                format!("the leader should have the label {label}, and no voter has it")
            });
        }
    }
}
