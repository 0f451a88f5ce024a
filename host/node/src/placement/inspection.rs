//! Answers operator queries from a snapshot of the driver's facts.

use super::{
    DriverView, DriverWait, GroupExplanation, NodeOverview, Overview, RebalancePlan, liveness::Liveness,
    millis, moves::move_in_flight, ranges::RangePlan,
};
use quorate_catalog::{CatalogState, ShardedGroup};
use quorate_placement::{
    ClusterFacts, DrainMove, GroupFacts, NodeHealth, PlanOptions, Problem, Wait, availability_problems,
    explain, plan, plan_drain, rebalance_leaders,
};
use quorate_types::{GroupId, Member, MemberRole, NodeId, PlacementMode, ReplicaId};
use std::collections::BTreeSet;

/// A snapshot of what the driver knows. Its methods run the planner, and change nothing.
#[derive(Clone, Debug)]
pub struct Inspection {
    pub facts: ClusterFacts,
    /// The catalog that the facts were built from.
    pub catalog: CatalogState,
    driver: NodeId,
    ranges: RangePlan,
    paused_until_ms: Option<u64>,
    has_enough_reports: bool,
    /// One entry per node, in the order of `facts.nodes`, which is sorted by ID.
    conditions: Vec<NodeCondition>,
}

/// The fields of a [`NodeOverview`] that the planner does not know.
#[derive(Clone, Copy, Debug, Default)]
struct NodeCondition {
    uptime_ms: Option<u64>,
    silent_ms: u64,
    is_failed: bool,
}

impl Inspection {
    pub(super) fn new(
        driver: NodeId,
        view: &DriverView<'_>,
        ranges: RangePlan,
        facts: ClusterFacts,
        liveness: &Liveness,
        has_enough_reports: bool,
    ) -> Self {
        let conditions = facts.nodes.iter().map(|node| {
            liveness.node(node.id).map_or_else(NodeCondition::default, |observed| NodeCondition {
                uptime_ms: observed.live_vitals().map(|vitals| vitals.uptime_ms),
                silent_ms: millis(observed.silence),
                is_failed: observed.is_failed,
            })
        });
        Self {
            conditions: conditions.collect(),
            facts,
            ranges,
            catalog: view.catalog.clone(),
            driver,
            paused_until_ms: view.catalog.placement_paused_until(view.wall_ms),
            has_enough_reports,
        }
    }

    /// Returns the state of the cluster and the next decisions.
    #[must_use]
    pub fn overview(&self) -> Overview {
        let plan = plan(&self.facts, PlanOptions::all(&self.facts.settings));
        let nodes = self.facts.nodes.iter().zip(plan.nodes).zip(&self.conditions);
        let nodes = nodes.map(|((facts, stats), &NodeCondition { uptime_ms, silent_ms, is_failed })| {
            NodeOverview { facts: facts.clone(), stats, uptime_ms, silent_ms, is_failed }
        });
        Overview {
            driver: self.driver,
            settings: self.facts.settings,
            paused_until_ms: self.paused_until_ms,
            decisions: [plan.decisions, self.ranges.decisions.clone()].concat(),
            waits: self.waits(&plan.waits),
            counts: plan.counts,
            nodes: nodes.collect(),
            moves: self.catalog.changing_groups().filter_map(move_in_flight).collect(),
        }
    }

    /// Explains the placement of a group or of the catalog. Returns `None` for an unknown group.
    #[must_use]
    pub fn explain(&self, group: GroupId) -> Option<GroupExplanation> {
        let mut explanation = explain(&self.facts, group)?;
        if let Some(sharded) = self.catalog.group(group).and_then(|range| self.catalog.sharded_of(range)) {
            explanation
                .problems
                .retain(|problem| *problem != Problem::Cooldown || sharded.resharding_of(group).is_none());
            explanation.problems.extend(self.range_problems(sharded, group));
        } else {
            explanation.problems.extend(self.planned_problems(group));
        }
        let planned = self.ranges.decisions.iter().find(|decision| decision.group == group);
        explanation.decision = explanation.decision.or_else(|| planned.cloned());
        let facts = self.facts.groups.iter().find(|facts| facts.id == group);
        Some(GroupExplanation {
            facts: facts.cloned().unwrap_or_else(|| self.catalog_as_group()),
            waits: self.waits(&explanation.waits),
            explanation,
            in_flight: self.catalog.group(group).and_then(move_in_flight),
        })
    }

    /// Explains a sharded group: the placement of its first range, and the availability, splits and merges of all.
    #[must_use]
    pub fn explain_sharded(&self, sharded: &ShardedGroup) -> Option<GroupExplanation> {
        let first = sharded.ranges.first()?.group;
        let mut combined = self.explain(first)?;
        combined.explanation.problems.insert(0, Problem::Sharded { ranges: sharded.ranges.len(), first });
        for (range, member_problems) in availability_problems(&self.facts, sharded.owners().skip(1)) {
            let facts =
                &self.facts.groups[self.facts.groups.binary_search_by_key(&range, |facts| facts.id).ok()?];
            combined.facts.bytes += facts.bytes;
            combined.facts.command_load += facts.command_load;
            combined.facts.query_load += facts.query_load;
            let problems = facts
                .leader
                .is_none()
                .then_some(Problem::NoLeader)
                .into_iter()
                .chain(member_problems)
                .chain(self.range_problems(sharded, range));
            combined
                .explanation
                .problems
                .extend(problems.map(|problem| Problem::InRange { range, problem: Box::new(problem) }));
        }
        keep_distinct_merge_obstacles(&mut combined.explanation.problems);
        let planned = self.ranges.decisions.iter().find(|decision| sharded.range(decision.group).is_some());
        combined.explanation.decision = combined.explanation.decision.or_else(|| planned.cloned());
        Some(combined)
    }

    fn range_problems(&self, sharded: &ShardedGroup, range: GroupId) -> Vec<Problem> {
        if sharded.resharding_of(range).is_some() {
            return vec![Problem::ReshardingInFlight];
        }
        let last = sharded.finished.iter().rfind(|finished| finished.resharding.source == range);
        let failed = last
            .and_then(|last| last.failure.clone())
            .map(|failure| Problem::ReshardingFailed { reason: failure.cause });
        self.planned_problems(range).chain(failed).collect()
    }

    fn planned_problems(&self, id: GroupId) -> impl Iterator<Item = Problem> {
        self.ranges.problems.iter().filter(move |(group, _)| *group == id).map(|(_, problem)| problem.clone())
    }

    /// Plans every step of a node's drain, whether or not a drain was requested.
    #[must_use]
    pub fn drain(&self, node: NodeId) -> Vec<DrainMove> {
        plan_drain(&self.facts, node)
    }

    /// Plans at most `max` transfers that balance the leaders of the active groups of one tenant, or of all
    /// tenants.
    #[must_use]
    pub fn rebalance(&self, tenant: Option<&str>, max: usize) -> RebalancePlan {
        let is_selected = |id: GroupId| {
            self.catalog.group(id).is_some_and(|group| {
                group.phase.is_active() && tenant.is_none_or(|tenant| group.name.tenant() == tenant)
            })
        };
        let silent = self.facts.nodes.iter().filter(|node| node.health != NodeHealth::Live);
        RebalancePlan {
            rebalance: rebalance_leaders(&self.facts, is_selected, max),
            silent_nodes: silent.map(|node| node.id).collect(),
        }
    }

    fn waits(&self, planner_waits: &[Wait]) -> Vec<DriverWait> {
        let driver_waits = [
            self.paused_until_ms.map(|_| DriverWait::Paused),
            (self.facts.settings.mode == PlacementMode::Advise).then_some(DriverWait::Advising),
            (!self.has_enough_reports).then_some(DriverWait::Reports),
        ];
        driver_waits
            .into_iter()
            .flatten()
            .chain(planner_waits.iter().cloned().map(DriverWait::Planner))
            .collect()
    }

    fn catalog_as_group(&self) -> GroupFacts {
        let catalog = &self.facts.catalog;
        let voter =
            |node: &NodeId| Member { replica: ReplicaId(node.0), node: *node, role: MemberRole::Voter };
        let mut facts = GroupFacts::new(GroupId::CATALOG, catalog.voters.iter().map(voter).collect());
        (facts.leader, facts.placement.is_pinned) = (catalog.leader, catalog.is_pinned);
        facts
    }
}

/// Keeps only the first range for each obstacle to a merge, because one restarted node delays all merges.
fn keep_distinct_merge_obstacles(problems: &mut Vec<Problem>) {
    let mut seen = BTreeSet::new();
    problems.retain(|problem| {
        let problem = if let Problem::InRange { problem, .. } = problem { problem } else { problem };
        if let Problem::CannotMerge { reason } = problem { seen.insert(reason.clone()) } else { true }
    });
}
