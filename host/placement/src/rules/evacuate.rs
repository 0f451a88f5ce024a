//! Moves replicas off dead nodes, draining nodes and full disks. These rules outrank spread.

use crate::{
    GroupPhase, NodeIntent, Wait,
    facts::DISK_BYTES_PER_STATE_BYTE,
    model::{Assignment, Measure, Model, Node, only_in},
    plan::Planner,
    reasons::{bytes_text, count_text},
    topology::Crowding,
};
use quorate_types::{Member, MemberRole, PlacementAction, PlacementRule};
use std::cmp::Reverse;

/// Cancels the driver's moves that cannot finish. From the next plan on, they no longer count against the
/// limits on concurrent moves.
pub(crate) fn cancel(planner: &mut Planner<'_>) {
    for group in 0..planner.model.groups.len() {
        let model = &planner.model;
        if model.groups[group].is_movable {
            continue;
        }
        let facts = model.groups[group].facts;
        let Some(change) = &facts.change else { continue };
        let Some(rule) = change.rule else { continue };
        // A repair may have amended an operator's change, which adds members of its own.
        let targets = only_in(&change.wanted, &facts.members).filter_map(|member| model.index(member.node));
        let is_dead = |node: &usize| model.nodes[*node].facts.is_dead();
        let reason = match targets.min_by_key(is_dead).filter(is_dead) {
            Some(dead) => format!("the move's target, node {}, is dead", model.id(dead)),
            None if change.is_stalled => "the move makes no progress".to_owned(),
            None => continue,
        };
        planner.decide(group, PlacementAction::CancelMove, rule, reason);
    }
}

/// Replaces the members on dead nodes, starting with the groups that are closest to losing their quorum.
pub(crate) fn repair(planner: &mut Planner<'_>) {
    let model = &planner.model;
    let mut queue = Vec::new();
    for (index, group) in model.groups.iter().enumerate().filter(|(_, group)| !group.is_movable) {
        // Only the driver's own move is awaited. An operator's change may be stuck on the dead node.
        if group.facts.change.as_ref().is_some_and(|change| change.rule.is_some()) || !model.has_quorum(index)
        {
            continue;
        }
        let dead = || {
            model.assignments(index).iter().filter(|assignment| model.nodes[assignment.node].facts.is_dead())
        };
        // A change cannot complete while it waits for a dead node to catch up, so such new members are
        // replaced first.
        let is_blocking = |assignment: &Assignment| {
            group.facts.change.is_some()
                && assignment.role.is_voting()
                && group.facts.members.iter().all(|member| member.node != model.id(assignment.node))
        };
        let is_blocked = dead().any(is_blocking);
        for assignment in dead().filter(|assignment| !is_blocked || is_blocking(assignment)) {
            queue.push((urgency(model, index, *assignment), index, *assignment));
        }
    }
    queue.sort_by_key(|(urgency, ..)| *urgency);
    let (mut stranded, mut waiting) = (0, 0);
    for (_, group, assignment) in queue {
        if planner.model.groups[group].is_decided || awaits_leader(planner, group) {
            continue;
        }
        let Some(tier) =
            planner.targets.best_unbounded(&planner.model, planner.model.replica(group, assignment))
        else {
            stranded += 1;
            continue;
        };
        planner.try_move(&tier, PlacementRule::Repair, |model| {
            let (live, all) =
                (model.count_voters(group, |node, _| node.is_live()), model.count_voters(group, |_, _| true));
            format!("node {} is dead; {live} of {all} voters are live", model.id(assignment.node))
        });
        waiting += usize::from(!planner.model.groups[group].is_decided);
    }
    record_stranded(planner, PlacementRule::Repair, stranded);
    preempt(planner, waiting);
}

/// Cancels the optional moves that delay a repair, because copying a large state can take hours. These are
/// the moves of groups with a dead member, and one move to a busy node for each of the `waiting` repairs.
fn preempt(planner: &mut Planner<'_>, mut waiting: usize) {
    for group in 0..planner.model.groups.len() {
        let model = &planner.model;
        if model.groups[group].is_movable || model.groups[group].is_decided {
            continue;
        }
        let facts = model.groups[group].facts;
        let rule = facts.change.as_ref().and_then(|change| change.rule);
        let Some(rule) = rule.filter(|rule| *rule > PlacementRule::Disk) else { continue };
        let is_dead =
            |member: &Member| model.index(member.node).is_some_and(|node| model.nodes[node].facts.is_dead());
        let is_contended =
            |member: &Member| model.index(member.node).is_some_and(|node| !model.has_slot(node));
        // A move off a dead node is as good as a repair.
        if only_in(&facts.members, facts.wanted()).any(is_dead) {
            continue;
        }
        let reason = if facts.wanted().iter().any(is_dead) {
            "the group needs a repair first"
        } else if waiting > 0 && only_in(facts.wanted(), &facts.members).any(is_contended) {
            waiting -= 1;
            "a repair is waiting for a free slot"
        } else {
            continue;
        };
        planner.decide(group, PlacementAction::CancelMove, rule, reason.to_owned());
    }
}

/// Returns the sort key for repairs. A lower key is more urgent.
pub(crate) fn urgency(model: &Model<'_>, group: usize, assignment: Assignment) -> impl Ord + Copy + use<> {
    let quorum = model.count_voters(group, |_, _| true) / 2 + 1;
    let spare_voters = model.count_voters(group, |node, _| node.is_live()).saturating_sub(quorum);
    let copies = model.count_voters(group, |node, role| node.is_live() && role == MemberRole::Voter);
    let is_deleted = model.groups[group].facts.phase == GroupPhase::Deleted;
    (is_deleted, !assignment.role.is_voting(), spare_voters, copies, assignment.role.is_witness())
}

/// Empties the nodes whose drain an operator requested.
pub(crate) fn drain(planner: &mut Planner<'_>) {
    let mut stranded = 0;
    for node in 0..planner.model.nodes.len() {
        let facts = &planner.model.nodes[node].facts;
        let NodeIntent::Drain { concurrent_moves_max } = facts.intent else { continue };
        if facts.is_dead() && !planner.drains_only {
            continue;
        }
        let mut groups = planner.model.nodes[node].groups.clone();
        groups.sort_by_key(|group| planner.model.groups[*group].facts.phase == GroupPhase::Deleted);
        for group in groups {
            let model = &planner.model;
            let Some(assignment) = model.assignment_on(group, node) else { continue };
            // A change in flight finishes first, unless it is an operator's and may be stuck on this node.
            let change = model.groups[group].facts.change.as_ref();
            let is_busy =
                change.is_some_and(|change| change.rule.is_some() || model.nodes[node].facts.is_live());
            if is_busy || model.groups[group].is_decided || !model.has_quorum(group) {
                continue;
            }
            if awaits_leader(planner, group) {
                continue;
            }
            let model = &planner.model;
            match planner.targets.best_unbounded(model, model.replica(group, assignment)) {
                None => stranded += 1,
                Some(_) if model.nodes[node].moves_out >= concurrent_moves_max => {
                    planner.record_wait(Wait::MoveSlots);
                }
                Some(tier) => planner.try_move(&tier, PlacementRule::Drain, |model| {
                    let left = count_text(model.nodes[node].usage[Measure::Count], "replica");
                    format!("node {} is draining and has {left} left", model.id(node))
                }),
            }
        }
    }
    record_stranded(planner, PlacementRule::Drain, stranded);
    if planner.plan.counts.without_quorum > 0 {
        planner.record_wait(Wait::NoQuorum { groups: planner.plan.counts.without_quorum });
    }
}

/// Returns the disk's usage in percent, if it is over the eviction limit even without the replicas that are
/// leaving.
pub(crate) fn overfull_percent(model: &Model<'_>, node: usize) -> Option<u64> {
    let node = &model.nodes[node];
    let disk = node.facts.disk.filter(|_| node.facts.accepts_replicas())?;
    let remaining = disk.used_bytes.saturating_sub(node.bytes_out.saturating_mul(DISK_BYTES_PER_STATE_BYTE));
    (remaining > disk.limit(model.facts.settings.disk_evict_percent)).then(|| disk.used_percent())
}

/// Moves replicas off the disks that are over the eviction limit, the fullest disk first.
pub(crate) fn relieve_disks(planner: &mut Planner<'_>) {
    let model = &planner.model;
    if !model.nodes.iter().any(Node::is_target) {
        return;
    }
    let mut nodes: Vec<_> = (0..model.nodes.len())
        .filter_map(|node| Some((Reverse(overfull_percent(model, node)?), node)))
        .collect();
    nodes.sort_unstable();
    for (Reverse(percent), node) in nodes {
        if planner.is_saturated() {
            break;
        }
        relieve_disk(planner, node, percent);
    }
}

/// Moves replicas off one node, starting with the largest that can leave without worsening their group's
/// spread.
fn relieve_disk(planner: &mut Planner<'_>, node: usize, percent: u64) {
    let model = &planner.model;
    let mut queue = Vec::new();
    for group in model.nodes[node].groups.iter().copied().filter(|group| model.groups[*group].is_movable) {
        let Some(assignment) = model.assignment_on(group, node) else { continue };
        let replica = model.replica(group, assignment);
        if replica.weight[Measure::Bytes] > 0
            && let Some(tier) = planner.targets.best_within(model, replica, Crowding::MAX)
        {
            queue.push((tier.crowding > model.crowding(&replica, node), tier));
        }
    }
    queue.sort_by_key(|(is_worse, tier)| (*is_worse, Reverse(tier.replica.weight[Measure::Bytes])));
    for (_, tier) in queue {
        // Earlier moves may have used up the targets' disk space.
        let Some(tier) = planner.targets.best_within(&planner.model, tier.replica, tier.crowding) else {
            continue;
        };
        planner.try_move(&tier, PlacementRule::Disk, |model| {
            format!(
                "the disk of node {} is {percent}% full, over the limit of {}%; the replica holds {}",
                model.id(node),
                model.facts.settings.disk_evict_percent,
                bytes_text(tier.replica.weight[Measure::Bytes]),
            )
        });
        let is_waiting = !planner.model.groups[tier.replica.group].is_decided;
        if is_waiting || overfull_percent(&planner.model, node).is_none() {
            break;
        }
    }
}

/// Returns whether the group has no known leader, and records the wait if so. Until a leader reports, the
/// group's size may be unknown, and no node would execute the move.
fn awaits_leader(planner: &mut Planner<'_>, group: usize) -> bool {
    let is_leaderless = planner.model.groups[group].leader.is_none();
    if is_leaderless {
        planner.record_wait(Wait::Election);
    }
    is_leaderless
}

fn record_stranded(planner: &mut Planner<'_>, rule: PlacementRule, replicas: u64) {
    if replicas > 0 {
        planner.record_wait(Wait::NoTarget { rule, replicas });
    }
}
