//! Explains the placement of one group, with the same checks that the rules use.

use crate::{
    ClusterFacts, Explanation, GroupPhase, LeaderHold, NodeFacts, NodeHealth, NodeVerdict, Obstacle,
    PlanOptions, Problem, Wait, disk_warnings,
    model::{Assignment, Measure, Model, Replica},
    placement_warnings, plan,
    rules::{catalog::Voters, evacuate, leaders, spread},
    targets::{Targets, hard_obstacle, no_target},
    topology::{Crowding, spread_keys},
    warnings::shared_domains,
};
use quorate_types::{
    GroupId, GroupPlacement, Member, MemberRole, PlacementAction, PlacementDecision, ReplicaId,
};

/// Explains the placement of a group or the catalog: its problems, the planner's decision, and why each other
/// node is not chosen.
///
/// Returns `None` for an unknown group. The cost is about that of two plans.
#[must_use]
pub fn explain(facts: &ClusterFacts, group: GroupId) -> Option<Explanation> {
    let model = Model::new(facts);
    let index = match group {
        GroupId::CATALOG => None,
        _ => Some(model.groups.binary_search_by_key(&group, |group| group.facts.id).ok()?),
    };
    let plan = plan(facts, PlanOptions::all(&facts.settings));
    let decision = plan.decisions.into_iter().find(|decision| decision.group == group);
    let mut explanation = match index {
        Some(index) => explain_group(&model, index, decision),
        None => explain_catalog(&model, decision),
    };
    if explanation.decision.is_none() && !explanation.problems.is_empty() {
        explanation.waits = plan.waits.into_iter().filter(Wait::delays_all_groups).collect();
    }
    Some(explanation)
}

/// Returns the problems with each group's quorum, nodes and disks. Unknown groups are omitted.
#[must_use]
pub fn availability_problems(
    facts: &ClusterFacts,
    groups: impl Iterator<Item = GroupId>,
) -> Vec<(GroupId, Vec<Problem>)> {
    use Problem::{DeadMember, DrainingMember, FullDisk, NoQuorum, NoTarget, SilentMember};
    let model = Model::new(facts);
    let group_problems = |id| {
        let index = model.groups.binary_search_by_key(&id, |group| group.facts.id).ok()?;
        let mut problems = explain_group(&model, index, None).problems;
        problems.retain(|problem| {
            matches!(
                problem,
                NoQuorum
                    | DeadMember { .. }
                    | SilentMember { .. }
                    | DrainingMember { .. }
                    | FullDisk { .. }
                    | NoTarget { .. }
            )
        });
        Some((id, problems))
    };
    groups.filter_map(group_problems).collect()
}

fn registered_nodes<'m>(model: &'m Model<'_>) -> impl Iterator<Item = usize> + 'm {
    (0..model.nodes.len()).filter(|node| model.nodes[*node].is_registered)
}

fn member_problem(node: &NodeFacts) -> Option<Problem> {
    match node.health {
        NodeHealth::Dead => Some(Problem::DeadMember { node: node.id }),
        _ if node.is_draining() => Some(Problem::DrainingMember { node: node.id }),
        NodeHealth::Silent => Some(Problem::SilentMember { node: node.id }),
        NodeHealth::Live => None,
    }
}

fn member_problems(model: &Model<'_>, members: &[Member]) -> Vec<Problem> {
    members
        .iter()
        .filter_map(|member| member_problem(&model.nodes[model.index(member.node)?].facts))
        .collect()
}

fn explain_catalog(model: &Model<'_>, decision: Option<PlacementDecision>) -> Explanation {
    let (catalog, voters) = (&model.facts.catalog, Voters::new(model));
    let chosen = match decision.as_ref().map(|decision| &decision.action) {
        Some(PlacementAction::SetCatalogVoters(nodes)) => nodes.clone(),
        _ => voters.nodes.iter().map(|node| model.id(*node)).collect(),
    };
    let members = voters.nodes.iter().map(|node| Member {
        replica: ReplicaId(0),
        node: model.id(*node),
        role: MemberRole::Voter,
    });
    let members: Vec<_> = members.collect();
    let mut problems = member_problems(model, &members);
    let leaving = voters.nodes.iter().copied().find(|node| model.nodes[*node].is_leaving());
    if catalog.wanted.is_some() {
        problems.push(Problem::ChangeInFlight);
    } else if decision.is_none() {
        problems.extend(leaving.map(|node| voters.no_target(node)));
    }
    problems.extend(placement_warnings(&model.facts.nodes, &members, &GroupPlacement::default()));
    problems.extend(catalog.is_pinned.then_some(Problem::Pinned));
    let nodes = registered_nodes(model).map(|index| {
        let (node, is_voter) = (model.id(index), voters.nodes.contains(&index));
        let is_skipped = !is_voter && !chosen.contains(&node);
        let obstacle = is_skipped.then(|| voters.obstacle(index).unwrap_or(Obstacle::NoVoteNeeded));
        NodeVerdict { node, role: is_voter.then_some(MemberRole::Voter), obstacle }
    });
    let replaced = members.iter().map(|member| member.node).find(|node| !chosen.contains(node));
    let replacing = replaced.or(leaving.map(|node| model.id(node)));
    Explanation { problems, decision, waits: Vec::new(), replacing, nodes: nodes.collect() }
}

fn explain_group(model: &Model<'_>, group: usize, decision: Option<PlacementDecision>) -> Explanation {
    let (facts, mut targets) = (model.groups[group].facts, Targets::new(model));
    let (moving, chosen) = match decision.as_ref().map(|decision| &decision.action) {
        Some(PlacementAction::Move { from, to }) => {
            (model.index(*from).and_then(|node| model.assignment_on(group, node)), model.index(*to))
        }
        _ => (None, None),
    };
    let due = moving
        .or_else(|| member_to_move(model, &mut targets, group))
        .map(|assignment| model.replica(group, assignment));
    let best = due.and_then(|replica| match chosen {
        Some(node) => Some(model.crowding(&replica, node)),
        None => targets.best_unbounded(model, replica).map(|tier| tier.crowding),
    });

    let mut problems = Vec::from_iter((!model.has_quorum(group)).then_some(Problem::NoQuorum));
    problems.extend(member_problems(model, &facts.members));
    problems.extend(disk_warnings(
        &model.facts.nodes,
        facts.wanted(),
        model.facts.settings.disk_evict_percent,
    ));
    problems.extend(due.filter(|_| best.is_none()).map(|replica| no_target(model, &replica)));
    let warnings = placement_warnings(&model.facts.nodes, facts.wanted(), &facts.placement);
    let additional = [
        member_problems(model, facts.wanted()),
        unmet_preferences(model, &mut targets, group),
        warnings,
        restrictions(model, group),
    ];
    for problem in additional.into_iter().flatten() {
        if !problems.contains(&problem) {
            problems.push(problem);
        }
    }

    let nodes = registered_nodes(model).map(|index| {
        let node = model.id(index);
        let role = facts
            .wanted()
            .iter()
            .chain(&facts.members)
            .find(|member| member.node == node)
            .map(|member| member.role);
        let obstacle = match due {
            _ if role.is_some() || chosen == Some(index) => None,
            Some(replica) => Some(
                obstacle(model, &replica, index, best.unwrap_or(Crowding::MAX))
                    .unwrap_or_else(|| runner_up_reason(model, &replica, index, chosen)),
            ),
            None => Some(obstacle_without_move(model, group, index)),
        };
        NodeVerdict { node, role, obstacle }
    });
    let replacing = due.map(|replica| model.id(replica.assignment.node));
    Explanation { problems, decision, waits: Vec::new(), replacing, nodes: nodes.collect() }
}

/// Returns the member that the rule with the highest precedence would move.
fn member_to_move(model: &Model<'_>, targets: &mut Targets, group: usize) -> Option<Assignment> {
    let assignments = || model.assignments(group).iter().copied();
    let dead = assignments().filter(|assignment| model.nodes[assignment.node].facts.is_dead());
    dead.min_by_key(|assignment| evacuate::urgency(model, group, *assignment))
        .or_else(|| assignments().find(|assignment| model.nodes[assignment.node].is_leaving()))
        .or_else(|| {
            assignments().find(|assignment| {
                !assignment.role.is_witness() && evacuate::overfull_percent(model, assignment.node).is_some()
            })
        })
        .or_else(|| spread::best_improvement(model, targets, group).map(|tier| tier.replica.assignment))
        .or_else(|| spread::preferred_move(model, targets, group).map(|tier| tier.replica.assignment))
}

fn unmet_preferences(model: &Model<'_>, targets: &mut Targets, group: usize) -> Vec<Problem> {
    let (facts, assignments) = (model.groups[group].facts, model.assignments(group));
    let voters: Vec<_> = assignments
        .iter()
        .filter(|assignment| assignment.role.is_voting())
        .map(|assignment| &*model.nodes[assignment.node].facts)
        .collect();
    // Five voters in three zones must share zones, but still survive the loss of any one zone.
    let is_at_risk = assignments
        .iter()
        .any(|assignment| spread::voters_in_domain(model, group, *assignment) * 2 >= voters.len());
    let mut problems = Vec::new();
    if is_at_risk
        || facts.placement.spread.is_some()
        || spread::best_improvement(model, targets, group).is_some()
    {
        problems = shared_domains(&voters, &spread_keys(&facts.placement));
    }
    let Some(label) = facts.placement.leader_label.clone() else { return problems };
    let Some(leader) = model.groups[group].leader.filter(|leader| !model.is_preferred(group, *leader)) else {
        return problems;
    };
    problems.push(Problem::MisplacedLeader { node: model.id(leader), label: label.clone() });
    problems
        .extend(spread::lacks_preferred_voter(model, group).then_some(Problem::NoPreferredVoter { label }));
    if !facts.outranked.is_empty() && leaders::preferred_successor(model, group, leader).is_none() {
        problems.push(Problem::Priorities);
    }
    problems
}

/// Returns the conditions that exempt the group from some placement rules, such as pinning or a cooldown.
fn restrictions(model: &Model<'_>, group: usize) -> Vec<Problem> {
    let facts = model.groups[group].facts;
    let is_active = facts.phase == GroupPhase::Active;
    let all = [
        (is_active && model.groups[group].leader.is_none(), Problem::NoLeader),
        (!facts.lagging.is_empty(), Problem::LaggingMembers { nodes: facts.lagging.clone() }),
        (facts.change.is_some(), Problem::ChangeInFlight),
        (!is_active, Problem::NotActive),
        (facts.placement.is_pinned, Problem::Pinned),
        (facts.is_cooling_down, Problem::Cooldown),
        (facts.leader_hold == LeaderHold::Manual, Problem::HeldLeader),
        (facts.leader_hold == LeaderHold::Busy, Problem::RecentTransfer),
    ];
    all.into_iter().filter_map(|(applies, problem)| applies.then_some(problem)).collect()
}

/// Returns the reason why the node is not among the replica's targets with a crowding of at most `best`.
fn obstacle(model: &Model<'_>, replica: &Replica, node: usize, best: Crowding) -> Option<Obstacle> {
    let crowding = model.crowding(replica, node);
    let key = model.pools.topology(replica.pool).differing_key(crowding, best).filter(|_| crowding > best);
    let spread = key.map(|key| match model.nodes[node].facts.label(key) {
        Some(value) => Obstacle::WorseSpread { key: key.to_owned(), value: value.to_owned() },
        None => Obstacle::Unlabelled { key: key.to_owned() },
    });
    hard_obstacle(model, replica, node)
        .or(spread)
        .or(model.is_failed_target(replica.group, node).then_some(Obstacle::RecentFailure))
}

/// Returns the reason why an eligible node does not receive a replica that is due to move.
fn runner_up_reason(model: &Model<'_>, replica: &Replica, node: usize, chosen: Option<usize>) -> Obstacle {
    let is_preferred = |node: usize| model.is_preferred(replica.group, node);
    match chosen {
        Some(chosen) if model.decides_preference(replica) && is_preferred(chosen) && !is_preferred(node) => {
            Obstacle::NotPreferred
        }
        _ if model.nodes[node].moves_in >= model.moves_per_node_max => Obstacle::Busy,
        Some(chosen) => {
            Obstacle::RunnerUp { chosen: model.id(chosen), replicas: model.nodes[node].usage[Measure::Count] }
        }
        None => Obstacle::MoveWaits,
    }
}

/// Returns the reason why the node receives no replica of a group that has no move due. The node is evaluated
/// as a replacement for the member that suits it best.
fn obstacle_without_move(model: &Model<'_>, group: usize, node: usize) -> Obstacle {
    let obstacles = model.assignments(group).iter().map(|assignment| {
        let replica = model.replica(group, *assignment);
        obstacle(model, &replica, node, model.crowding(&replica, assignment.node))
    });
    let mildest = obstacles.min_by_key(Option::is_some).flatten();
    mildest.unwrap_or(Obstacle::NoMoveNeeded { replicas: model.nodes[node].usage[Measure::Count] })
}
