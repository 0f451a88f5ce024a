//! Runs the driver at the catalog's leader, and executes its effects in place of the runtime.

use super::profile::POLICY;
use crate::{Bug, Scenario, cluster::Simulation, events::Event, network::delivery_delays};
use quorate_catalog::{CatalogCommand, CatalogReply, CatalogState, Change, PlacementChange};
use quorate_consensus::{Command, Input, RequestId};
use quorate_node::{
    applying::{Answer, AppliedCommand},
    placement::{Driver, DriverEffect, DriverInput, DriverView, Inspection},
};
use quorate_types::{GroupId, NodeId, Survey};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

const SURVEY_TIMEOUT: Duration = POLICY.survey_interval.saturating_mul(2);
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(2);
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);
/// The age that the catalog can reach with [`Bug::StaleDriver`].
const STALE_CATALOG_AGE_MAX: Duration = Duration::from_secs(3);

/// The driver of one term.
pub(crate) struct LocalDriver {
    driver: Driver,
    term: u64,
    wakes_at: Option<Duration>,
    /// The time until which the driver's task does not run, while the rest of its node does.
    pub(super) stalled_until: Duration,
    /// The surveys and the proposal in flight. The reply or the timeout ends each, whichever comes first.
    calls: BTreeSet<RequestId>,
    /// The disk usage in each node's last report.
    pub(super) reported_disk_bytes: BTreeMap<NodeId, u64>,
    /// For [`Bug::StaleDriver`]: the catalog that the driver sees, and until when.
    stale_catalog: Option<(Arc<CatalogState>, Duration)>,
}

/// A placement driver event at one node.
#[derive(Debug)]
pub(crate) enum DriverEvent {
    Timer,
    Survey { from: NodeId, call: RequestId, survey: Survey },
    Result { call: RequestId, input: DriverInput },
}

impl Simulation {
    /// Starts, runs or stops a node's driver, according to its role in the catalog.
    pub(crate) fn run_driver(&mut self, id: NodeId) {
        if self.settings.scenario != Scenario::Placement && !self.has_quotas() {
            return;
        }
        let (now, monotonic) = (self.now, self.clocks(id).monotonic);
        let stalled_until = self.placement.new_drivers_stalled_until;
        let Some(running) = self.running(id) else { return };
        let catalog_replica = running.replicas.get(&GroupId::CATALOG);
        let term = catalog_replica
            .and_then(|local| local.leading(GroupId::CATALOG))
            .map(|leader| leader.applied.term);
        if running.driver.as_ref().map(|local| local.term) != term {
            running.driver = term.map(|term| LocalDriver {
                driver: Driver::new(id, POLICY, monotonic),
                term,
                wakes_at: None,
                stalled_until,
                calls: BTreeSet::new(),
                reported_disk_bytes: BTreeMap::new(),
                stale_catalog: None,
            });
            if term.is_some() && now < stalled_until {
                self.push_driver_event(stalled_until - now, id, DriverEvent::Timer);
            }
        }
        let mut effects = Vec::new();
        let Some(next) = self.with_driver(id, |driver, view| driver.decide(monotonic, view, &mut effects))
        else {
            return;
        };
        let after = self.nodes[&id].clock.true_time(next.saturating_sub(monotonic)).max(TIMER_RESOLUTION);
        if let Some(local) = self.driver(id)
            && local.wakes_at.is_none_or(|at| at <= now || now + after + TIMER_RESOLUTION < at)
        {
            local.wakes_at = Some(now + after);
            self.push_driver_event(after, id, DriverEvent::Timer);
        }
        effects.into_iter().for_each(|effect| self.execute_driver_effect(id, effect));
    }

    pub(super) fn driver(&mut self, id: NodeId) -> Option<&mut LocalDriver> {
        self.running(id)?.driver.as_mut()
    }

    /// Returns the driver's inspection, from which `quorate placement plan` would be answered.
    pub(super) fn inspect_driver(&mut self) -> Option<Inspection> {
        let id = self.leader_of(GroupId::CATALOG)?;
        let now = self.clocks(id).monotonic;
        self.with_driver(id, |driver, view| driver.inspect(now, view))
    }

    /// Calls the node's driver, unless it has none or it is stalled.
    fn with_driver<T>(
        &mut self,
        id: NodeId,
        call: impl FnOnce(&mut Driver, &DriverView<'_>) -> T,
    ) -> Option<T> {
        let (now, wall_ms, bug) = (self.now, self.clocks(id).wall_ms, self.settings.bug);
        let running = self.running(id)?;
        let local = running.driver.as_mut().filter(|local| local.stalled_until <= now)?;
        let catalog_members = &running.replicas.get(&GroupId::CATALOG)?.applied().configuration.members;
        let mut catalog = running.catalog.state();
        if bug == Some(Bug::StaleDriver) {
            local.stale_catalog.take_if(|(_, until)| *until <= now);
            catalog = local.stale_catalog.get_or_insert((catalog, now + STALE_CATALOG_AGE_MAX)).0.clone();
        }
        Some(call(&mut local.driver, &DriverView { catalog: &catalog, catalog_members, wall_ms }))
    }

    fn execute_driver_effect(&mut self, id: NodeId, effect: DriverEffect) {
        self.trace.log(format_args!("    driver {id}: {effect:?}"));
        match effect {
            DriverEffect::Survey { node, survey } => {
                let call = self.next_request_id();
                self.begin_call(id, call, SURVEY_TIMEOUT, DriverInput::Reported { node, report: None });
                self.send_driver_event(id, node, DriverEvent::Survey { from: id, call, survey });
            }
            DriverEffect::Decide(mut decisions) => {
                if self.settings.bug == Some(Bug::StaleDriver) {
                    let catalog = self.node_catalog(id);
                    for decision in &mut decisions {
                        decision.membership_changes = catalog
                            .group(decision.group)
                            .map_or(catalog.catalog_members().changes, |group| group.membership_changes);
                    }
                }
                self.check_proposal(id, &decisions);
                let change = Change::Placement(PlacementChange::Decide(decisions));
                let command = CatalogCommand { actor: "driver".into(), change, requester: None };
                let call = self.register_request(id);
                self.begin_call(id, call, PROPOSAL_TIMEOUT, DriverInput::Decided { accepted: None });
                self.notify_raft(
                    id,
                    [Input::command(GroupId::CATALOG, call, Command::new(command.encode()))],
                );
            }
            DriverEffect::HealthChanged { .. } => {}
        }
    }

    fn begin_call(&mut self, id: NodeId, call: RequestId, timeout: Duration, failure: DriverInput) {
        if let Some(local) = self.driver(id) {
            local.calls.insert(call);
        }
        self.push_driver_event(timeout, id, DriverEvent::Result { call, input: failure });
    }

    /// Passes the catalog's answer to the node's driver, if the request is its proposal.
    pub(crate) fn answer_driver(&mut self, id: NodeId, call: RequestId, answer: &Answer) {
        if self.driver(id).is_some_and(|local| local.calls.contains(&call))
            && let Answer::Applied(AppliedCommand { outcome, .. }) = answer
            && let Ok(CatalogReply::Decided { accepted }) = CatalogReply::from_outcome(outcome)
        {
            let input = DriverInput::Decided { accepted: Some(accepted) };
            self.push_driver_event(Duration::ZERO, id, DriverEvent::Result { call, input });
        }
    }

    pub(crate) fn handle_driver_event(&mut self, id: NodeId, event: DriverEvent) {
        let (now, monotonic) = (self.now, self.clocks(id).monotonic);
        let stall = self.driver(id).map_or(Duration::ZERO, |local| local.stalled_until.saturating_sub(now));
        match event {
            DriverEvent::Survey { from, call, survey } => {
                let input = DriverInput::Reported { node: id, report: self.answer_survey(id, &survey) };
                self.send_driver_event(id, from, DriverEvent::Result { call, input });
            }
            _ if !stall.is_zero() => self.push_driver_event(stall, id, event),
            DriverEvent::Timer => self.run_driver(id),
            DriverEvent::Result { call, input } => {
                let Some(local) = self.driver(id) else { return };
                if !local.calls.remove(&call) {
                    return;
                }
                if let DriverInput::Reported { node, report: Some(report) } = &input {
                    local.reported_disk_bytes.insert(*node, report.vitals.disk_used_bytes);
                }
                local.driver.handle(monotonic, input);
                self.run_driver(id);
            }
        }
    }

    /// Sends the request or the response of a call, which can be lost or delayed, but is never duplicated.
    fn send_driver_event(&mut self, from: NodeId, to: NodeId, event: DriverEvent) {
        if from == to {
            self.push_driver_event(Duration::ZERO, to, event);
        } else if self.can_deliver(from, to)
            && let Some(after) = delivery_delays(&mut self.random.network, &self.faults).pop()
        {
            self.push_driver_event(after, to, event);
        }
    }

    fn push_driver_event(&mut self, after: Duration, node: NodeId, event: DriverEvent) {
        self.schedule(after, Event::Driver { node, event: Box::new(event) });
    }
}
