//! Converts the driver's plans and explanations to messages.

use super::messages::{self, note, problems};
use crate::convert::{member_role, node_or_zero};
use quorate_catalog::{CatalogState, catalog_group};
use quorate_proto::v1;
use quorate_runtime::placement::{
    DrainMove, DrainStep, DriverWait, GroupExplanation, Inspection, MoveInFlight, NodeHealth, NodeIntent,
    NodeOverview, Problem, Rebalance,
};
use quorate_types::{GroupId, GroupName, NodeId, PlacementDecision};
use std::collections::BTreeMap;

/// The number of past decisions in an explanation.
const EXPLAINED_DECISIONS_MAX: usize = 5;

pub(super) fn cluster(inspection: &Inspection) -> v1::ClusterPlan {
    let (overview, catalog) = (inspection.overview(), &inspection.catalog);
    v1::ClusterPlan {
        driver_node: overview.driver.0,
        status: Some(messages::status(catalog)),
        nodes: overview.nodes.iter().map(node).collect(),
        moves: overview.moves.iter().map(|moving| in_flight(moving, catalog)).collect(),
        decisions: overview.decisions.iter().map(|decision| planned(decision, catalog)).collect(),
        waits: waits(&overview.waits),
        groups_under_replicated: overview.counts.under_replicated,
        groups_without_quorum: overview.counts.without_quorum,
        groups_badly_spread: overview.counts.badly_spread,
        misplaced_leaders: overview.counts.misplaced_leaders,
    }
}

/// Converts the plan for draining a node. Returns `None` if the node is not registered.
pub(super) fn drain(inspection: &Inspection, node: NodeId) -> Option<v1::DrainPlan> {
    let facts = inspection.facts.nodes.iter().find(|facts| facts.id == node)?;
    let (moves, catalog) = (inspection.drain(node), &inspection.catalog);
    Some(v1::DrainPlan {
        moves: moves.iter().map(|planned| drain_move(planned, group_name(catalog, planned.group))).collect(),
        requested: matches!(facts.intent, NodeIntent::Drain { .. }),
        paused_until_ms: messages::status(catalog).paused_until_ms,
    })
}

/// Converts one move of a drain, given the name of its group.
#[must_use]
pub fn drain_move(planned: &DrainMove, group: String) -> v1::DrainMove {
    let (state, to, problem) = match &planned.step {
        DrainStep::MoveTo(to) => (v1::DrainState::Planned, Some(*to), None),
        DrainStep::Remove => (v1::DrainState::Planned, None, None),
        DrainStep::InFlight(to) => (v1::DrainState::InFlight, *to, None),
        DrainStep::Blocked(problem @ Problem::NoQuorum) => (v1::DrainState::NoQuorum, None, Some(problem)),
        DrainStep::Blocked(problem) => (v1::DrainState::NoTarget, None, Some(problem)),
    };
    v1::DrainMove {
        group,
        group_id: planned.group.0,
        role: member_role(planned.role).into(),
        state: state.into(),
        to_node: node_or_zero(to),
        problem: problem.map_or_default(ToString::to_string),
    }
}

pub(super) fn rebalance(inspection: &Inspection, tenant: Option<&str>, max: usize) -> v1::RebalancePlan {
    let plan = inspection.rebalance(tenant, max);
    rebalance_plan(&plan.rebalance, &plan.silent_nodes, |group| group_name(&inspection.catalog, group))
}

/// Converts a leader rebalance, given the names of its groups.
pub fn rebalance_plan(
    rebalance: &Rebalance,
    silent_nodes: &[NodeId],
    name: impl Fn(GroupId) -> String,
) -> v1::RebalancePlan {
    let transfers = rebalance.transfers.iter().map(|transfer| v1::LeaderTransfer {
        group: name(transfer.group),
        from_node: transfer.from.0,
        to_node: transfer.to.0,
    });
    v1::RebalancePlan {
        transfers: transfers.collect(),
        nodes: rebalance
            .leaders
            .iter()
            .map(|&(NodeId(node), leaders)| v1::LeaderCount { node, leaders })
            .collect(),
        silent_nodes: silent_nodes.iter().map(|node| node.0).collect(),
    }
}

/// Converts the explanation of a group's placement. Returns `None` if the group does not exist.
pub(super) fn explanation(
    inspection: &Inspection,
    group: GroupId,
    name: &GroupName,
) -> Option<v1::ExplainPlacementResponse> {
    let explained = match inspection.catalog.sharded_named(name).filter(|sharded| sharded.record.id == group)
    {
        Some(sharded) => inspection.explain_sharded(sharded),
        None => inspection.explain(group),
    }?;
    let GroupExplanation { facts, explanation, .. } = &explained;
    let nodes: BTreeMap<_, _> = inspection.facts.nodes.iter().map(|node| (node.id, node)).collect();
    let verdicts = explanation.nodes.iter().map(|verdict| {
        let node = nodes.get(&verdict.node);
        v1::NodeVerdict {
            node: verdict.node.0,
            labels: node.map_or_default(|node| messages::labels(&node.labels)),
            health: health(node.map_or(NodeHealth::Dead, |node| node.health)).into(),
            role: verdict.role.map_or_default(member_role).into(),
            obstacle: verdict.obstacle.as_ref().map(|obstacle| note(obstacle.name(), obstacle)),
        }
    });
    Some(v1::ExplainPlacementResponse {
        placement: Some(messages::preferences(&facts.placement)),
        leader_node: node_or_zero(facts.leader),
        state_bytes: facts.bytes,
        command_load: facts.command_load,
        query_load: facts.query_load,
        problems: problems(&explanation.problems),
        in_flight: explained.in_flight.map(|moving| in_flight(&moving, &inspection.catalog)),
        decision: explanation.decision.as_ref().map(|decision| planned(decision, &inspection.catalog)),
        waits: waits(&explained.waits),
        replacing_node: node_or_zero(explanation.replacing),
        nodes: verdicts.collect(),
        history: messages::history(
            &inspection.catalog,
            Some(&(group, name.clone())),
            EXPLAINED_DECISIONS_MAX,
        ),
    })
}

fn group_name(catalog: &CatalogState, group: GroupId) -> String {
    if group == GroupId::CATALOG {
        return catalog_group().name.to_string();
    }
    catalog.group(group).map_or_default(|group| group.name.to_string())
}

fn planned(decision: &PlacementDecision, catalog: &CatalogState) -> v1::PlacementDecision {
    messages::decision(decision, group_name(catalog, decision.group))
}

fn in_flight(moving: &MoveInFlight, catalog: &CatalogState) -> v1::PlacementMove {
    v1::PlacementMove {
        group: group_name(catalog, moving.group),
        from_node: moving.from.0,
        to_node: moving.to.0,
        rule: moving.rule.to_string(),
        began_ms: moving.began_ms,
    }
}

fn waits(waits: &[DriverWait]) -> Vec<v1::PlacementNote> {
    waits.iter().map(|wait| note(wait.name(), wait)).collect()
}

fn health(health: NodeHealth) -> v1::NodeHealth {
    match health {
        NodeHealth::Live => v1::NodeHealth::Live,
        NodeHealth::Silent => v1::NodeHealth::Silent,
        NodeHealth::Dead => v1::NodeHealth::Dead,
    }
}

fn node(node: &NodeOverview) -> v1::PlacementNode {
    let NodeOverview { facts, stats, .. } = node;
    v1::PlacementNode {
        id: facts.id.0,
        labels: messages::labels(&facts.labels),
        health: health(facts.health).into(),
        failed: node.is_failed,
        closed: facts.intent != NodeIntent::Open,
        draining: matches!(facts.intent, NodeIntent::Drain { .. }),
        uptime_ms: node.uptime_ms.unwrap_or_default(),
        silent_ms: node.silent_ms,
        replicas: stats.replicas,
        leaders: stats.leaders,
        state_bytes: stats.bytes,
        command_load: stats.command_load,
        query_load: stats.query_load,
        disk_capacity_bytes: facts.disk.map_or(0, |disk| disk.capacity_bytes),
        disk_used_bytes: facts.disk.map_or(0, |disk| disk.used_bytes),
    }
}
