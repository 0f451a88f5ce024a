//! The simulation of a whole cluster on one thread: its state and its event loop.

mod deliver;
mod handshakes;
mod heal;
mod lifecycle;

use crate::{
    Scenario,
    actions::{Backups, QuorumLoss, Reads, Recreation, RetainedWatchers, Sessions, Watcher},
    checks::{Checks, Invariant},
    control::ControlRequest,
    events::{Event, EventQueue},
    faults::{FaultKind, Faults},
    history::History,
    network::Network,
    node::{Node, NodeProcess, Transfers},
    placement::Placement,
    plan::Plan,
    random::RandomStreams,
    ranges::Ranges,
    report::{Coverage, Outcome, Settings},
    trace::Trace,
};
use quorate_catalog::CatalogState;
use quorate_consensus::{Refusal, RequestId};
use quorate_node::requests::{PendingRequests, RequestOutcome, Unanswered};
use quorate_types::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The time before the first fault, other than message faults. It lets the cluster build up some state to
/// disrupt.
const WARM_UP: Duration = Duration::from_secs(2);

/// The origin of a pending Raft request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestOrigin {
    node: NodeId,
    incarnation: u64,
    /// The client read for which this request is an attempt, if any.
    pub(crate) read: Option<RequestId>,
}

/// A simulated cluster, with its event queue, fault settings and invariant checks.
pub(crate) struct Simulation {
    pub(crate) settings: Settings,
    pub(crate) plan: Plan,
    pub(crate) faults: Faults,
    /// The maximum clock drift of this run, in parts per million.
    pub(crate) drift_ppm_max: u64,
    pub(crate) now: Duration,
    pub(crate) queue: EventQueue,
    pub(crate) nodes: BTreeMap<NodeId, Node>,
    pub(crate) network: Network,
    pub(crate) random: RandomStreams,
    pub(crate) checks: Checks,
    pub(crate) history: History,
    pub(crate) sessions: Sessions,
    pub(crate) reads: Reads,
    pub(crate) recreation: Recreation,
    pub(crate) backups: Backups,
    pub(crate) placement: Placement,
    pub(crate) ranges: Ranges,
    /// Disconnected watchers, which will resume their watches later.
    pub(crate) disconnected_watchers: Vec<Watcher>,
    pub(crate) retained_watchers: RetainedWatchers,
    pub(crate) transfers: Transfers,
    /// The number of session commands so far, from which each derives a unique amount to add to a counter.
    pub(crate) session_commands: u64,
    pub(crate) trace: Trace,
    pub(crate) coverage: Coverage,
    /// Whether the faults have ended.
    pub(crate) is_healing: bool,
    /// Whether nodes may roll back to the previous release: the cluster started with it, and the upgrade is
    /// not finalized.
    pub(crate) may_roll_back: bool,
    /// Whether the last fault, which isolates every node, has begun.
    pub(crate) in_final_isolation: bool,
    last_request_id: u64,
    /// The requests of controllers whose results have not been delivered yet.
    pub(crate) control_requests: BTreeMap<RequestId, ControlRequest>,
    pending: PendingRequests<RequestOrigin>,
    /// The last replica ID that was allocated without the catalog.
    pub(crate) last_replica_id: u64,
    /// The number of operations on each group so far, which selects the keys that clients use.
    pub(crate) operation_counts: BTreeMap<GroupId, u64>,
    pub(crate) groups_created: u64,
    /// The group that has lost a majority of its voters. There is at most one at a time.
    pub(crate) quorum_loss: Option<QuorumLoss>,
    /// The pending requests to recover a healthy group, all of which must be refused.
    pub(crate) needless_recoveries: BTreeSet<RequestId>,
    /// The last time at which a fault disrupted the communication between nodes.
    pub(crate) last_disruption: Duration,
    /// The node that the operator is removing.
    pub(crate) node_to_remove: Option<NodeId>,
    /// The nodes that have been removed and have learned of it.
    pub(crate) removed_nodes: BTreeSet<NodeId>,
}

impl Simulation {
    pub(crate) fn new(settings: Settings) -> Self {
        let mut plan = Plan::draw(settings.seed);
        let placement = Placement::new(settings.seed);
        let mut without = settings.disabled_faults.clone();
        if settings.scenario == Scenario::Placement {
            placement.profile.adapt(&mut plan);
            without.extend(placement.profile.excluded_faults());
        }
        let mut ranges = Ranges::new(settings.seed);
        if settings.scenario.has_ranges() {
            without.extend(ranges.adapt_plan(&mut plan));
        }
        if settings.scenario == Scenario::Live {
            // A recovery may lose entries, so that answers do go back.
            without.insert(FaultKind::QuorumLoss);
        }
        if settings.scenario == Scenario::Quotas {
            // The groups must recover without an operator.
            without.extend([FaultKind::QuorumLoss, FaultKind::Members, FaultKind::Priorities]);
        }
        let faults = Faults::draw(settings.seed, &without);
        plan.backups = plan.backups.filter(|_| faults.is_enabled(FaultKind::Backups));
        let mut simulation = Self {
            drift_ppm_max: faults.drift_ppm_max,
            faults,
            now: Duration::ZERO,
            queue: EventQueue::default(),
            nodes: BTreeMap::new(),
            network: Network::default(),
            random: RandomStreams::new(settings.seed),
            checks: Checks::default(),
            history: History::default(),
            sessions: Sessions::default(),
            reads: Reads::default(),
            recreation: Recreation::default(),
            backups: Backups::default(),
            placement,
            ranges,
            disconnected_watchers: Vec::new(),
            retained_watchers: RetainedWatchers::new(),
            transfers: Transfers::default(),
            session_commands: 0,
            trace: Trace::new(settings.keeps_trace),
            coverage: Coverage::default(),
            is_healing: false,
            may_roll_back: plan.starts_on_old_release,
            in_final_isolation: false,
            last_request_id: 0,
            control_requests: BTreeMap::new(),
            pending: PendingRequests::default(),
            last_replica_id: 1_000_000,
            operation_counts: BTreeMap::new(),
            groups_created: 0,
            quorum_loss: None,
            needless_recoveries: BTreeSet::new(),
            last_disruption: Duration::ZERO,
            node_to_remove: None,
            removed_nodes: BTreeSet::new(),
            plan,
            settings,
        };
        for id in simulation.plan.node_ids() {
            simulation.add_node(id);
        }
        if simulation.has_ranges() {
            simulation.checks.is_sharded = true;
            simulation.tick_ranges();
        } else {
            simulation.schedule(Duration::ZERO, Event::RunAction);
        }
        simulation.schedule(WARM_UP, Event::InjectFault);
        if simulation.plan.backups.is_some() {
            simulation.schedule(Duration::ZERO, Event::BackupRound);
        }
        if simulation.settings.scenario == Scenario::Placement {
            simulation.schedule(Duration::ZERO, Event::RunPlacementAction);
        }
        simulation
    }

    /// Runs the simulation to its end, or to the first violation.
    pub(crate) fn run(mut self) -> Outcome {
        for step in 1..=self.settings.steps {
            self.checks.step = step;
            let mut events = 0..self.settings.scenario.events_per_step();
            if events.any(|_| self.checks.violation().is_some() || !self.run_next_event()) {
                break;
            }
        }
        if self.checks.violation().is_none() {
            self.run_final_isolation();
        }
        if self.checks.violation().is_none() && self.settings.scenario == Scenario::Placement {
            self.finish_placement();
        }
        if self.checks.violation().is_none() && self.has_quotas() {
            self.finish_quotas();
        }
        if self.checks.violation().is_none() {
            self.heal();
        }
        if self.checks.violation().is_none()
            && !self.has_ranges()
            && self.run_final_disk_stall()
            && self.checks.violation().is_none()
        {
            self.heal();
        }
        if self.checks.violation().is_none() && self.has_messages() {
            self.finish_messages();
        }
        if self.checks.violation().is_none() {
            self.checks.check_early_acks();
            self.verify_archive();
            self.check_range_restores();
            let (histories, undecided) = self.history.check(&mut self.checks);
            self.coverage.histories += histories;
            self.coverage.histories_undecided += undecided;
        }
        self.coverage.steps = self.checks.step;
        self.coverage.traps = self.checks.trap_count();
        for group in self.operation_counts.keys() {
            self.trace.add(&[self.checks.digest(*group)]);
        }
        let (trace_hash, trace) = self.trace.into_parts();
        let (violation, coverage) = (self.checks.into_violation(), self.coverage);
        Outcome { violation, trace_hash, trace, coverage }
    }

    /// Processes the next event. Returns `false` if the queue is empty.
    pub(crate) fn run_next_event(&mut self) -> bool {
        let Some((at, event)) = self.queue.pop() else { return false };
        self.now = self.now.max(at);
        self.trace.add(&[u64::try_from(self.now.as_nanos()).unwrap_or(u64::MAX)]);
        if self.trace.keeps_lines() {
            let (step, now) = (self.checks.step, self.now);
            self.trace.log(format_args!("{step:>6} {:>12.6}s {event:?}", now.as_secs_f64()));
        }
        match event.target_node().and_then(|node| self.nodes[&node].suspended_until) {
            Some(until) => self.queue.push(until, event),
            None => self.handle_event(event),
        }
        true
    }

    fn handle_event(&mut self, event: Event) {
        match event {
            Event::Tick { node, incarnation } if self.is_current_incarnation(node, incarnation) => {
                self.tick(node);
            }
            Event::StepRaftWorkers { node, incarnation }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.step_raft_workers(node);
            }
            Event::Deliver { from, message } => self.deliver(from, *message),
            Event::SnapshotArrives { transfer, snapshot, message } => {
                self.on_snapshot_arrived(transfer, *snapshot, *message);
            }
            Event::RaftInput { node, incarnation, input }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.notify_raft(node, [*input]);
            }
            Event::LogWritten { node, incarnation } if self.is_current_incarnation(node, incarnation) => {
                self.on_log_written(node);
            }
            Event::FetchLogEntries { node, incarnation, group, first, last, bytes_max }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.fetch_log_entries(node, group, first, last, bytes_max);
            }
            Event::Apply { node, incarnation, group } if self.is_current_incarnation(node, incarnation) => {
                self.apply_next(node, group);
            }
            Event::Observe { node, incarnation, group } if self.is_current_incarnation(node, incarnation) => {
                self.observe_next(node, group);
            }
            Event::ObserverFailed { node, incarnation, group }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_observer_failed(node, group);
            }
            Event::SnapshotWritten { node, incarnation, group }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_snapshot_written(node, group);
            }
            Event::StateSynced { node, incarnation, group }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_state_synced(node, group);
            }
            Event::StateMeasured { node, incarnation, group }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_state_measured(node, group);
            }
            Event::CheckpointPrepared { node, incarnation, group }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_checkpoint_prepared(node, group);
            }
            Event::PluginCompiled { node, incarnation, plugin }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_plugin_compiled(node, plugin);
            }
            Event::PluginFetched { node, incarnation, plugin, from }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_plugin_fetched(node, plugin, &from);
            }
            Event::BreakReplicaDuringChange { group } if !self.is_healing => {
                self.break_replica_during_change(group);
            }
            Event::DamageStates { node } if !self.is_healing && !self.in_final_isolation => {
                self.damage_states(node);
            }
            Event::MoveLeader { group, to } if !self.is_healing => self.move_leader(group, to),
            Event::Reconcile { node, incarnation } if self.is_current_incarnation(node, incarnation) => {
                self.reconcile(node);
            }
            Event::RunReplicaOperation { node, incarnation, group, replica, operation }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.run_replica_operation(node, &group, replica, operation);
            }
            Event::Crash { node, incarnation }
                if self.is_current_incarnation(node, incarnation)
                    && !self.is_healing
                    && !self.in_final_isolation =>
            {
                self.crash_and_restart(node);
            }
            Event::Restart { node, incarnation } if self.is_current_incarnation(node, incarnation) => {
                self.crash_and_restart(node);
            }
            Event::Start { node, incarnation } if self.is_current_incarnation(node, incarnation) => {
                self.start_node(node);
            }
            Event::Resume { node, incarnation, since } if self.is_current_incarnation(node, incarnation) => {
                self.resume(node, since);
            }
            Event::CapacityRestored { node, incarnation }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.set_at_capacity(node, false);
            }
            Event::DeliverAttestation { from, to, attestation } => {
                self.deliver_attestation(from, to, attestation);
            }
            Event::ApplierTimer { node, incarnation, group, wake, generation }
                if self.is_current_incarnation(node, incarnation) =>
            {
                self.on_applier_timer(node, group, wake, generation);
            }
            Event::ControlResult { request, .. } => self.deliver_control_result(request),
            Event::ReadTimer { read, generation: step_generation, .. } => {
                self.on_read_timer(read, step_generation);
            }
            Event::PollRecovery => self.poll_recovery(),
            Event::BackupRound => self.backup_round(),
            Event::Driver { node, event } => self.handle_driver_event(node, *event),
            Event::RunPlacementAction => self.run_placement_action(),
            Event::Ranges(event) => self.handle_range_event(*event),
            Event::RunAction => self.run_action(),
            Event::InjectFault => self.inject_fault(),
            // The event was scheduled before its node last crashed or restarted, or is a fault that came
            // after the faults ended.
            _ => {}
        }
    }

    /// Schedules `event` to happen after the delay `after`.
    pub(crate) fn schedule(&mut self, after: Duration, event: Event) {
        self.queue.push(self.now + after, event);
    }

    fn is_current_incarnation(&self, node: NodeId, incarnation: u64) -> bool {
        self.nodes[&node].incarnation == incarnation
    }

    pub(crate) fn node(&mut self, id: NodeId) -> &mut Node {
        self.nodes.get_mut(&id).expect("a node of the cluster")
    }

    pub(crate) fn running(&mut self, id: NodeId) -> Option<&mut NodeProcess> {
        self.node(id).running.as_mut()
    }

    /// Allocates and registers the ID of a request to this node. Unless the node crashes, it must answer the
    /// request exactly once.
    pub(crate) fn register_request(&mut self, id: NodeId) -> RequestId {
        self.register_request_for(id, None)
    }

    /// Like `register_request`, but optionally records the client read for which the request is an attempt.
    pub(crate) fn register_request_for(&mut self, id: NodeId, read: Option<RequestId>) -> RequestId {
        let (request, incarnation) = (self.next_request_id(), self.node(id).incarnation);
        self.pending.register(request, RequestOrigin { node: id, incarnation, read });
        request
    }

    /// Allocates a unique request ID.
    pub(crate) fn next_request_id(&mut self) -> RequestId {
        self.last_request_id += 1;
        RequestId(self.last_request_id)
    }

    /// Completes a request that Raft has fulfilled, and returns its origin.
    pub(crate) fn complete_request(&mut self, request: RequestId) -> Option<RequestOrigin> {
        let origin = self.pending.remove(request);
        self.check_answered_once(request, origin.is_some());
        self.finish_control_request(request, true);
        origin
    }

    /// Completes a request that Raft has refused. Returns its origin, and whether it certainly failed or has
    /// an unknown outcome.
    pub(crate) fn fail_request(
        &mut self,
        request: RequestId,
        refusal: Refusal,
    ) -> Option<(RequestOrigin, Unanswered)> {
        let ended = self.pending.complete(request, RequestOutcome::Refused(refusal));
        self.check_answered_once(request, ended.is_some());
        self.finish_control_request(request, false);
        ended.and_then(|(origin, answer)| Some((origin, answer.err()?)))
    }

    fn check_answered_once(&mut self, request: RequestId, is_first: bool) {
        if !is_first {
            self.checks.violate(Invariant::AnsweredOnce, format!("{request:?} is answered again"));
        }
    }

    /// Returns whether the request is still waiting for an answer from a running node.
    pub(crate) fn is_request_pending(&self, request: RequestId) -> bool {
        self.pending
            .get(request)
            .is_some_and(|origin| self.is_current_incarnation(origin.node, origin.incarnation))
    }

    /// Returns the node whose replica leads the group in the highest term.
    pub(crate) fn leader_of(&self, group: GroupId) -> Option<NodeId> {
        let local = |node: &Node| {
            node.running.as_ref()?.replicas.get(&group).map(|local| (local.is_leader(), local.term))
        };
        let leads = |node: &Node| local(node).filter(|(leads, _)| *leads).map(|(_, term)| (term, node.id));
        self.nodes.values().filter_map(leads).max().map(|(_, id)| id)
    }

    /// Returns the newest catalog that any running node has.
    pub(crate) fn catalog(&self) -> Arc<CatalogState> {
        let running = self.nodes.values().filter_map(|node| node.running.as_ref());
        let catalogs = running.filter_map(|running| {
            let local = running.replicas.get(&GroupId::CATALOG)?;
            Some((local.applied().index, running))
        });
        let newest = catalogs.max_by_key(|(index, _)| *index);
        newest.map_or_default(|(_, running)| running.catalog.state())
    }

    /// Returns the nodes on which a replica of the group runs.
    pub(crate) fn replica_nodes(&self, group: GroupId) -> BTreeSet<NodeId> {
        let holds =
            |node: &&Node| node.running.as_ref().is_some_and(|running| running.replicas.contains_key(&group));
        self.nodes.values().filter(holds).map(|node| node.id).collect()
    }
}
