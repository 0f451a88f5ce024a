//! Previews the whole drain of one node.

use crate::{
    ClusterFacts, DrainMove, DrainStep, Problem,
    model::{Assignment, Model, only_in},
    rules::catalog::Voters,
    targets::{Targets, no_target},
};
use quorate_types::{GroupId, MemberRole, NodeId};

/// Returns the destination of each replica on `node`, ignoring the limits on concurrent moves and the node's
/// intent.
///
/// The groups are ordered by ID. The catalog comes last, if the node votes in it. The driver plans each move
/// again just before it starts the move, and may then choose another target.
#[must_use]
pub fn plan_drain(facts: &ClusterFacts, node: NodeId) -> Vec<DrainMove> {
    let mut model = Model::new(facts);
    let Some(index) = model.index(node) else { return Vec::new() };
    (model.moves_left, model.moves_per_node_max) = (u32::MAX, u32::MAX);
    let mut targets = Targets::new(&model);
    let mut moves = Vec::new();
    for group in 0..model.groups.len() {
        let facts = model.groups[group].facts;
        if let Some(assignment) = model.assignment_on(group, index) {
            moves.push(DrainMove {
                group: facts.id,
                role: assignment.role,
                step: step(&mut model, &mut targets, group, assignment),
            });
        } else if let Some(member) = facts.members.iter().find(|member| member.node == node) {
            let new_member = only_in(facts.wanted(), &facts.members).find(|other| other.role == member.role);
            let step = DrainStep::InFlight(new_member.map(|new_member| new_member.node));
            moves.push(DrainMove { group: facts.id, role: member.role, step });
        }
    }
    moves.extend(catalog_step(&model, index).map(|step| DrainMove {
        group: GroupId::CATALOG,
        role: MemberRole::Voter,
        step,
    }));
    moves
}

fn step(model: &mut Model<'_>, targets: &mut Targets, group: usize, assignment: Assignment) -> DrainStep {
    if !model.has_quorum(group) {
        return DrainStep::Blocked(Problem::NoQuorum);
    }
    let replica = model.replica(group, assignment);
    let Some(to) = targets.best_unbounded(model, replica).and_then(|tier| targets.choose(model, &tier))
    else {
        return DrainStep::Blocked(no_target(model, &replica));
    };
    model.apply_move(&replica, to);
    DrainStep::MoveTo(model.id(to))
}

fn catalog_step(model: &Model<'_>, node: usize) -> Option<DrainStep> {
    let (voters, current) = (Voters::new(model), &model.facts.catalog.voters);
    if !voters.nodes.contains(&node) {
        let new_member = voters.nodes.iter().map(|node| model.id(*node)).find(|id| !current.contains(id));
        return current.contains(&model.id(node)).then_some(DrainStep::InFlight(new_member));
    }
    let Some(after) = voters.after_drain(node) else {
        return Some(DrainStep::Blocked(voters.no_target(node)));
    };
    let new_member = after.into_iter().find(|node| !voters.nodes.contains(node));
    Some(new_member.map_or(DrainStep::Remove, |node| DrainStep::MoveTo(model.id(node))))
}
