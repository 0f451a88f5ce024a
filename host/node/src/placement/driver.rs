//! Runs the placement driver's loop: survey the nodes, plan, propose the decisions, and dispatch leader
//! transfers.

use super::{
    DriverEffect, DriverInput, DriverMetrics, DriverPolicy, DriverView, Inspection,
    facts::Observations,
    ranges::{RangePlan, Streaks, plan_ranges},
    schedule::{PlanClock, Schedule, Staleness},
    surveys::Surveys,
};
use crate::planted::planted;
use quorate_catalog::{CatalogState, limits::DECISIONS_PER_CHANGE_MAX};
use quorate_placement::{ClusterFacts, NodeHealth, NodeIntent, PlanOptions, plan};
use quorate_types::{
    LeaderTransfer, Level, Member, NodeId, NodeReport, PlacementAction, PlacementDecision, PlacementMode,
    PlacementRule,
};
use std::time::Duration;

/// If a round is overdue by this many rounds, the driver was stalled, and needs new reports before it plans.
const STALL_ROUNDS: u32 = 2;
/// The maximum time that a new driver postpones balancing while the size or load of a group is unknown.
const MEASUREMENT_WAIT_MAX: Duration = Duration::from_secs(60);

/// Places replicas and leaders during one term of the catalog's leader.
///
/// All times are monotonic. While nothing changes, the cost of a round does not depend on the number of groups.
#[derive(Debug)]
pub struct Driver {
    node: NodeId,
    policy: DriverPolicy,
    /// The catalog and its members as last seen, to detect changes.
    catalog: CatalogState,
    catalog_members: Vec<Member>,
    surveys: Surveys,
    observed: Observations,
    schedule: Schedule,
    streaks: Streaks,
    next_round_at: Duration,
    /// When the driver started, or resumed after a stall. It does not plan on older reports.
    running_since: Duration,
    /// The proposal in flight: for each decision, the transfer that it authorizes and the node to send that to.
    proposal: Option<Vec<Option<(NodeId, LeaderTransfer)>>>,
    full_nodes: Vec<NodeId>,
    metrics: DriverMetrics,
}

impl Driver {
    /// Creates a driver for `node`, which has just become the catalog's leader.
    #[must_use]
    pub fn new(node: NodeId, policy: DriverPolicy, now: Duration) -> Self {
        Self {
            node,
            policy,
            catalog: CatalogState::default(),
            catalog_members: Vec::new(),
            surveys: Surveys::default(),
            observed: Observations::default(),
            schedule: Schedule::default(),
            streaks: Streaks::new(),
            next_round_at: now,
            running_since: now,
            proposal: None,
            full_nodes: Vec::new(),
            metrics: DriverMetrics::default(),
        }
    }

    /// Handles the result of an effect. Call [`decide`](Self::decide) afterward.
    pub fn handle(&mut self, now: Duration, input: DriverInput) {
        match input {
            DriverInput::Reported { node, report } => self.on_report(now, node, report.as_ref()),
            DriverInput::Decided { accepted } => self.on_decided(now, &accepted.unwrap_or_default()),
        }
    }

    /// Adds the effects that are due, and returns the time of the next call. Also call it when the catalog changes.
    /// Does nothing below [`Level::PLACEMENT`].
    pub fn decide(
        &mut self,
        now: Duration,
        view: &DriverView<'_>,
        effects: &mut Vec<DriverEffect>,
    ) -> Duration {
        if view.catalog.level() < Level::PLACEMENT {
            return now + self.policy.survey_interval;
        }
        self.sync_with_catalog(now, view);
        if now >= self.next_round_at {
            self.begin_round(now);
        }
        let settings = view.catalog.placement_settings();
        self.schedule.mark_stale(self.observed.liveness.announce(&settings, effects));
        if self.plan_due_at().is_some_and(|at| at <= now) {
            let decisions = self.plan(now, view);
            self.propose(decisions, effects);
        }
        let survey_at = self.surveys.send(now, &self.policy, &self.full_nodes, effects);
        survey_at.into_iter().chain(self.plan_due_at()).fold(self.next_round_at, Duration::min)
    }

    /// Makes the next [`decide`](Self::decide) survey all nodes, unless it has done so at `now` already.
    pub fn refresh(&mut self, now: Duration) {
        self.surveys.request_all(now);
    }

    /// Returns whether every node has reported in full, or failed to, since the [`refresh`](Self::refresh) at
    /// `since`.
    #[must_use]
    pub fn is_refreshed(&self, since: Duration) -> bool {
        self.surveys.are_complete(since)
    }

    /// Takes a snapshot of the driver's facts, for operator queries. Its cost is linear in the number of
    /// groups.
    pub fn inspect(&mut self, now: Duration, view: &DriverView<'_>) -> Inspection {
        self.sync_with_catalog(now, view);
        let mut clock = PlanClock::new(now, view.wall_ms);
        let facts = self.facts(view, &mut clock);
        let mut ranges = RangePlan::default();
        if view.catalog.sharded_groups().next().is_some()
            || view.catalog.groups().any(|group| group.compare_replicas().is_ne())
        {
            let moves = plan(&facts, PlanOptions::all(&facts.settings));
            ranges = plan_ranges(
                (view.catalog, &facts, &moves),
                &self.observed.stats,
                &mut self.streaks.clone(),
                &mut clock,
            );
        }
        Inspection::new(self.node, view, ranges, facts, &self.observed.liveness, self.has_enough_reports())
    }

    /// Returns the current metrics, without planning.
    #[must_use]
    pub fn metrics(&self) -> DriverMetrics {
        let count = |health| self.observed.liveness.count(health, &self.catalog.placement_settings());
        DriverMetrics {
            live_nodes: count(NodeHealth::Live),
            silent_nodes: count(NodeHealth::Silent),
            dead_nodes: count(NodeHealth::Dead),
            moves_in_flight: self.observed.moves.count(),
            failed_transfers: self.observed.transfers.failed,
            ..self.metrics
        }
    }

    fn sync_with_catalog(&mut self, now: Duration, view: &DriverView<'_>) {
        // The catalog's shared parts compare by pointer, so an unchanged catalog costs nothing per group.
        if self.catalog != *view.catalog || self.catalog_members != view.catalog_members {
            self.catalog_members = view.catalog_members.to_vec();
            self.surveys.sync_with_catalog(view.catalog);
            self.observed.liveness.sync_with_catalog(view.catalog);
            // Track moves here, because a quick move can begin and end between two plans.
            self.observed.moves.sync_with_catalog(now, view.catalog, &self.observed.stats, &self.policy);
            self.schedule.mark_stale(Staleness::Changed);
        }
        self.catalog.clone_from(view.catalog);
    }

    fn begin_round(&mut self, now: Duration) {
        if now > self.next_round_at + self.policy.rounds(STALL_ROUNDS) && !planted!(CountDriverStall) {
            self.running_since = now;
        }
        self.next_round_at = now + self.policy.survey_interval;
        self.surveys.request_all(now);
        let settings = self.catalog.placement_settings();
        self.full_nodes = self.observed.liveness.full_nodes(&settings);
        if !self.has_enough_reports() {
            return;
        }
        let Observations { liveness, stats, moves, transfers } = &mut self.observed;
        liveness.count_round(now, self.policy.survey_interval);
        self.schedule.mark_stale(moves.count_round(now, &self.policy, liveness, stats));
        let leader_of = |group| stats.leader(group, liveness).map(|(_, node)| node);
        let cooldown = Duration::from_millis(settings.cooldown_ms);
        self.schedule.mark_stale(transfers.count_round(now, &self.policy, cooldown, leader_of));
    }

    fn on_report(&mut self, now: Duration, node: NodeId, report: Option<&NodeReport>) {
        if !self.surveys.end(now, node, report) {
            return;
        }
        let Observations { liveness, stats, transfers, .. } = &mut self.observed;
        self.schedule.mark_stale(liveness.observe(
            now,
            node,
            report.map(|report| report.vitals.clone()),
            &self.catalog,
        ));
        let Some(report) = report else { return };
        self.schedule.mark_stale(stats.merge(now, node, report, liveness));
        for (group, age_ms) in &report.manual_transfers {
            transfers.record_manual(now, *group, Duration::from_millis(*age_ms));
            self.schedule.mark_stale(Staleness::Changed);
        }
    }

    fn has_enough_reports(&self) -> bool {
        self.surveys.are_complete(self.running_since)
            && self.observed.liveness.has_quorum(&self.catalog_members)
    }

    fn plan_due_at(&self) -> Option<Duration> {
        self.schedule.due_at(&self.policy).filter(|_| self.proposal.is_none() && self.has_enough_reports())
    }

    fn facts(&mut self, view: &DriverView<'_>, clock: &mut PlanClock) -> ClusterFacts {
        self.observed.stats.prune(view.catalog);
        self.observed.facts(self.node, view, &self.policy, clock)
    }

    /// Runs the planner, and returns the decisions that the placement mode and an operator's pause allow.
    fn plan(&mut self, now: Duration, view: &DriverView<'_>) -> Vec<PlacementDecision> {
        let mut clock = PlanClock::new(now, view.wall_ms);
        let facts = self.facts(view, &mut clock);
        let transfers_max =
            self.observed.transfers.budget(facts.settings.transfers_per_second_max, &mut clock);
        let mut full = plan(&facts, PlanOptions { transfers_max, drains_only: false });
        let ranges =
            plan_ranges((view.catalog, &facts, &full), &self.observed.stats, &mut self.streaks, &mut clock);
        full.decisions.extend(ranges.decisions);
        self.metrics.plans += 1;
        self.metrics.groups = full.counts;
        self.metrics.planned_decisions = full.decisions.len();

        let paused_until_ms = view.catalog.placement_paused_until(view.wall_ms);
        let has_moves = self.observed.moves.count() > 0;
        let has_drains = facts.nodes.iter().any(|node| matches!(node.intent, NodeIntent::Drain { .. }));
        let mut decisions = match facts.settings.mode {
            _ if paused_until_ms.is_some_and(|until_ms| clock.is_before_wall(until_ms)) => Vec::new(),
            PlacementMode::Act => full.decisions,
            PlacementMode::Advise if has_moves || has_drains => {
                plan(&facts, PlanOptions { transfers_max, drains_only: true }).decisions
            }
            PlacementMode::Advise => Vec::new(),
        };
        // A new driver has no earlier loads for groups that have just elected a leader, so those look idle.
        if decisions.iter().any(depends_on_stats)
            && !facts.groups.iter().all(|group| self.observed.stats.is_measured(group.id, &mut clock))
            && clock.is_before(self.running_since + MEASUREMENT_WAIT_MAX)
        {
            decisions.retain(|decision| !depends_on_stats(decision));
        }
        decisions.truncate(DECISIONS_PER_CHANGE_MAX);
        // Plan more than once per round only while moves are active, to refill the slots of finished ones.
        let interval = self.policy.plan_interval(facts.groups.len());
        let is_busy = has_moves || !decisions.is_empty();
        self.schedule
            .on_planned(&clock, if is_busy { interval } else { interval.max(self.policy.survey_interval) });
        decisions
    }

    fn propose(&mut self, decisions: Vec<PlacementDecision>, effects: &mut Vec<DriverEffect>) {
        if decisions.is_empty() {
            return;
        }
        let transfer = |decision: &PlacementDecision| {
            let PlacementAction::TransferLeader { from, to } = decision.action else { return None };
            let (term, _) = self.observed.stats.leader(decision.group, &self.observed.liveness)?;
            Some((from, LeaderTransfer { group: decision.group, term, to }))
        };
        self.proposal = Some(decisions.iter().map(transfer).collect());
        effects.push(DriverEffect::Decide(decisions));
    }

    fn on_decided(&mut self, now: Duration, accepted: &[bool]) {
        let Some(proposal) = self.proposal.take() else { return };
        self.schedule.on_decided(now, accepted.contains(&true), &self.policy);
        for (transfer, is_accepted) in proposal.into_iter().zip(accepted) {
            if let Some((leader, transfer)) = transfer.filter(|_| *is_accepted) {
                self.observed.transfers.start(now, transfer);
                self.surveys.dispatch(leader, transfer);
            }
        }
    }
}

/// Returns whether the decision depends on the sizes or loads of other groups. Every balancing move considers
/// all of these measures.
fn depends_on_stats(decision: &PlacementDecision) -> bool {
    use PlacementRule::{BalanceBytes, BalanceLoad, BalanceQueries, BalanceReplicas};
    matches!(decision.rule, BalanceBytes | BalanceReplicas | BalanceLoad | BalanceQueries)
        && decision.action != PlacementAction::CancelMove
}
