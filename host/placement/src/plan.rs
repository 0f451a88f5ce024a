//! Runs the placement rules in order of precedence, within the limits on moves and transfers.

use crate::{
    ClusterFacts, GroupCounts, GroupPhase, NodeHealth, NodeIntent, Plan, Wait,
    model::{Model, Node, Replica},
    rules::{balance, catalog, evacuate, leaders, spread},
    targets::{TargetTier, Targets},
};
use quorate_types::{NodeId, PlacementAction, PlacementDecision, PlacementRule, PlacementSettings};

/// A plan stops looking for a free target once this many replicas have found all their targets busy. Moves
/// are in flight in that case, and the next plan continues the search.
const BUSY_REPLICAS_MAX: usize = 4096;

/// Restrictions on one plan. The number of moves is limited by the settings instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlanOptions {
    /// The maximum number of leadership transfers.
    pub transfers_max: usize,
    /// Plan only requested drains, and the cancellation of moves that cannot finish.
    pub drains_only: bool,
}

impl PlanOptions {
    /// Returns options that enable all rules, with one second's worth of transfers.
    #[must_use]
    pub fn all(settings: &PlacementSettings) -> Self {
        Self { transfers_max: settings.transfers_per_second_max as usize, drains_only: false }
    }
}

/// Plans the next decisions, in time roughly linear in the number of replicas. The caller applies the mode and any
/// pause.
///
/// If the decisions are executed and nothing else changes, repeated planning reaches an empty plan.
#[must_use]
pub fn plan(facts: &ClusterFacts, options: PlanOptions) -> Plan {
    let mut planner = Planner::new(Model::new(facts), options);
    let badly_spread = spread::badly_spread(&mut planner);
    evacuate::cancel(&mut planner);
    if options.drains_only {
        catalog::plan(&mut planner, false);
        evacuate::drain(&mut planner);
        return planner.plan;
    }
    let is_stable = planner.record_node_waits();
    evacuate::repair(&mut planner);
    let is_repairing = planner.has_backlog();
    catalog::plan(&mut planner, is_stable);
    evacuate::drain(&mut planner);
    evacuate::relieve_disks(&mut planner);
    // A waiting repair would preempt these moves.
    if is_stable && !is_repairing {
        spread::improve(&mut planner, &badly_spread);
        spread::move_to_preferred_nodes(&mut planner);
    }
    leaders::apply_preferences(&mut planner);
    if is_stable {
        balance::plan(&mut planner);
    }
    leaders::balance(&mut planner);
    planner.plan
}

/// The state of the planner while it builds one plan.
pub(crate) struct Planner<'a> {
    pub(crate) model: Model<'a>,
    pub(crate) targets: Targets,
    pub(crate) plan: Plan,
    pub(crate) drains_only: bool,
    pub(crate) transfers_left: usize,
    busy_replicas: usize,
}

impl<'a> Planner<'a> {
    pub(crate) fn new(model: Model<'a>, options: PlanOptions) -> Self {
        let nodes = model.nodes.iter().filter(|node| node.is_registered).map(Node::stats).collect();
        Self {
            targets: Targets::new(&model),
            plan: Plan { nodes, counts: count_groups(&model), ..Plan::default() },
            model,
            drains_only: options.drains_only,
            transfers_left: options.transfers_max,
            busy_replicas: 0,
        }
    }

    pub(crate) fn record_wait(&mut self, wait: Wait) {
        if !self.plan.waits.contains(&wait) {
            self.plan.waits.push(wait);
        }
    }

    /// Returns whether a move is due, but must wait for a move in flight to finish.
    pub(crate) fn has_backlog(&self) -> bool {
        self.plan.waits.contains(&Wait::MoveSlots)
    }

    /// Whether a search for further moves is pointless.
    pub(crate) fn is_saturated(&self) -> bool {
        self.has_backlog() && (self.model.moves_left == 0 || self.busy_replicas >= BUSY_REPLICAS_MAX)
    }

    pub(crate) fn decide(
        &mut self,
        group: usize,
        action: PlacementAction,
        rule: PlacementRule,
        reason: String,
    ) {
        let group = &mut self.model.groups[group];
        (group.is_decided, group.is_movable) = (true, false);
        let (group, membership_changes) = (group.facts.id, group.facts.changes);
        self.plan.decisions.push(PlacementDecision { group, membership_changes, action, rule, reason });
    }

    pub(crate) fn start_move(&mut self, replica: &Replica, to: usize, rule: PlacementRule, reason: String) {
        self.model.apply_move(replica, to);
        let action =
            PlacementAction::Move { from: self.model.id(replica.assignment.node), to: self.model.id(to) };
        self.decide(replica.group, action, rule, reason);
    }

    /// Moves the replica to the best node in its `TargetTier`, or records that the limits on concurrent moves
    /// delay the move.
    pub(crate) fn try_move(
        &mut self,
        tier: &TargetTier,
        rule: PlacementRule,
        reason: impl FnOnce(&Model<'_>) -> String,
    ) {
        if self.is_saturated() {
            return;
        }
        if let Some(to) = self.targets.choose(&self.model, tier) {
            self.start_move(&tier.replica, to, rule, reason(&self.model));
        } else {
            self.busy_replicas += 1;
            self.record_wait(Wait::MoveSlots);
        }
    }

    /// Records the nodes that block a rule, and returns whether optional moves (for spread, leader preference
    /// or balance) may start.
    fn record_node_waits(&mut self) -> bool {
        let model = &self.model;
        // A drained node can be stopped without blocking optional moves.
        let is_relevant = |node: &Node<'_>| node.facts.intent == NodeIntent::Open || !node.groups.is_empty();
        let silent = model.ids_where(|node| is_relevant(node) && node.facts.health == NodeHealth::Silent);
        let unsettled =
            model.ids_where(|node| is_relevant(node) && node.facts.is_live() && !node.facts.is_settled);
        let cold = model
            .ids_where(|node| node.facts.accepts_replicas() && !(node.facts.is_warm && node.facts.can_lead));
        let full = model.ids_where(|node| node.facts.accepts_replicas() && node.headroom.is_none());
        let is_stable = silent.is_empty() && unsettled.is_empty();
        let mut waits = Vec::new();
        let mut record = |nodes: Vec<NodeId>, wait: &dyn Fn(Vec<NodeId>) -> Wait| {
            waits.extend((!nodes.is_empty()).then(|| wait(nodes)));
        };
        record(silent, &Wait::SilentNodes);
        record(unsettled, &Wait::UnsettledNodes);
        record(cold, &Wait::ColdNodes);
        record(full, &Wait::FullDisks);
        for level in model.pools.topologies.iter().filter_map(|topology| topology.levels.first()) {
            let nodes = model.ids_where(|node| node.is_target() && node.facts.label(level.key).is_none());
            record(nodes, &|nodes| Wait::UnlabelledNodes { key: level.key.to_owned(), nodes });
        }
        waits.into_iter().for_each(|wait| self.record_wait(wait));
        is_stable
    }
}

/// Computes all group counts except `badly_spread`, which requires a search.
fn count_groups(model: &Model<'_>) -> GroupCounts {
    let dead = model.ids_where(|node| node.facts.is_dead());
    let mut counts = GroupCounts::default();
    for (index, group) in model.groups.iter().enumerate() {
        if !group.is_movable {
            let mut members = group.facts.members.iter();
            counts.under_replicated +=
                u64::from(members.any(|member| dead.binary_search(&member.node).is_ok()));
            counts.without_quorum += u64::from(!model.has_quorum(index));
        }
        let is_misplaced = group.leader.is_some_and(|leader| !model.is_preferred(index, leader));
        counts.misplaced_leaders += u64::from(is_misplaced && group.facts.phase == GroupPhase::Active);
    }
    counts
}
