//! Runs one replica's queries and lifecycle callbacks on the observer pool, separately from the apply thread.

use super::{CloseSignal, live::LiveBatch, notices};
use crate::{
    RequestError, clock,
    counters::{CallKind, CallTally, CpuAccount, Metrics, TrappedCall},
    inbox::RaftInbox,
    pool::Worker,
    replicas::{Caller, EVENT_DELIVERY_COST, ReplicaShared},
    view::QueryResult,
    waiters::{PendingRead, ReadFailure, Waiters},
};
use quorate_consensus::{Command, Input};
use quorate_node::{
    ObserveEffect, ObserverDriver, QueryOutcome,
    applying::ApplyInput,
    live::{Batch, BatchReport},
    may_propose,
    quotas::Traffic,
};
use quorate_replica::{
    Observer, ReadPoint, ReplicaFault,
    ports::{Call, HostFault, LifecycleEvent, LogLine, Outcome, Trap},
};
use quorate_types::TraceContext;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

/// The time slice for a batch of queries. After it, no further query of the batch starts, so that the
/// finished ones are answered and other work can run.
const QUERY_BATCH_TIME_MAX: Duration = Duration::from_millis(1);
/// The time slice for a batch of live queries. It is longer, because each batch needs a new instance.
const LIVE_BATCH_TIME_MAX: Duration = Duration::from_millis(4);

/// A task for a worker that runs a replica's queries and lifecycle callbacks.
pub(crate) enum ObserveWork {
    /// Run queries against the state at `point`.
    Query { point: ReadPoint, ticket: PendingRead },
    /// Run live queries.
    Live(Box<LiveBatch>),
    /// Notify the plugin of a lifecycle event of its replica.
    Callback { point: ReadPoint, event: LifecycleEvent },
    /// Retry, against this newer state, the callbacks that could not run because the state that they were to
    /// read was gone.
    RetryCallbacks(ReadPoint),
    /// Replace an observer that had a host fault.
    Replace(Observer),
    /// Release the resources that can be recreated on demand.
    Release,
    /// Drop the observer permanently.
    Close(Arc<CloseSignal>),
}

/// Owns one of a replica's observers, which run queries and lifecycle callbacks, and executes its tasks.
pub(crate) struct ObserveWorker {
    observer_index: usize,
    shared: Arc<ReplicaShared>,
    inbox: Arc<RaftInbox>,
    waiters: Arc<Waiters>,
    metrics: Arc<Metrics>,
    /// `None` after the worker is closed.
    driver: Option<ObserverDriver>,
}

impl ObserveWorker {
    pub(crate) fn new(
        observer_index: usize,
        shared: Arc<ReplicaShared>,
        observer: Observer,
        inbox: Arc<RaftInbox>,
        waiters: Arc<Waiters>,
        metrics: Arc<Metrics>,
    ) -> Self {
        Self { observer_index, shared, inbox, waiters, metrics, driver: Some(ObserverDriver::new(observer)) }
    }

    fn query(&mut self, point: &ReadPoint, ticket: PendingRead) {
        // Skip the queries if the caller has stopped waiting.
        if ticket.reply.is_closed() {
            return;
        }
        let Some(driver) = &mut self.driver else { return };
        if point.applied().range.is_some() {
            self.shared.key_sample().record(&ticket.routes, Option::as_ref);
        }
        let (started, mut calls, mut unanswered) =
            (clock::monotonic(), Vec::with_capacity(ticket.requests.len()), None);
        let mut now = started;
        for (position, request) in ticket.requests.iter().enumerate() {
            let route = ticket.routes.get(position).and_then(Option::as_ref);
            match driver.query(point, request, ticket.caller.as_ref(), route) {
                QueryOutcome::Answered(call) => {
                    self.shared.limiter.charge_query(
                        (ticket.caller.as_ref(), request),
                        &call,
                        now,
                        clock::monotonic,
                    );
                    calls.push(call);
                }
                outcome => unanswered = Some(outcome),
            }
            now = clock::monotonic();
            if unanswered.is_some() || now >= started + QUERY_BATCH_TIME_MAX {
                break;
            }
        }
        let failure = match unanswered {
            None | Some(QueryOutcome::Answered(_)) => None,
            Some(QueryOutcome::ReadPointMissed) if calls.is_empty() => {
                let read =
                    ApplyInput::Read { index: 0, waiter: Caller::Read(vec![ticket]), runs_query: true };
                return self.shared.send_to_apply(read);
            }
            Some(QueryOutcome::ReadPointMissed) => None,
            Some(QueryOutcome::NoCapacity) => {
                Some(ReadFailure::Error(RequestError::Overloaded { queue: "the plugin instance pool" }))
            }
            Some(QueryOutcome::Replacing) => Some(query_failed("the observer instance is restarting")),
            Some(QueryOutcome::Failed(fault)) => {
                tracing::warn!(group = %self.shared.info.name, %fault, "query failed with a host fault");
                let failure = query_failed(&fault.to_string());
                self.request_replacement(fault);
                Some(failure)
            }
        };
        match failure {
            Some(failure) if calls.is_empty() => ticket.fail(failure),
            // The caller resubmits the queries that have no result yet.
            _ => self.send_results(point.applied().index, calls, ticket),
        }
    }

    /// Runs live queries for one time slice, or until the tenant's fuel is exhausted. Returns `None` after a fault.
    fn run_live(&mut self, batch: &mut Batch) -> Option<BatchReport> {
        let (started, cpu_before, mut report) =
            (Instant::now(), clock::thread_cpu_time(), BatchReport::default());
        let mut delivery_cost = Duration::ZERO;
        while started.elapsed() < LIVE_BATCH_TIME_MAX {
            match batch.run_next(clock::monotonic, self.driver.as_mut()?, &mut report) {
                Ok(Some(call)) => {
                    self.record_metrics(&CallTally::from_calls([call]));
                    self.log_query(batch.applied(), call, None);
                    delivery_cost += EVENT_DELIVERY_COST;
                }
                Ok(None) => break,
                Err(fault) => {
                    tracing::warn!(group = %self.shared.info.name, %fault, "live query failed with a host fault");
                    self.request_replacement(fault);
                    return None;
                }
            }
        }
        self.shared.meter.load().record_work(delivery_cost);
        report.cpu_time = clock::thread_cpu_time().saturating_sub(cpu_before) + delivery_cost;
        Some(report)
    }

    fn record_metrics(&self, queries: &CallTally) {
        if self.metrics.measures_requests {
            self.metrics.record_calls(CallKind::Query, queries);
        }
    }

    fn log_query(&self, applied: u64, call: &Call, trace: Option<&TraceContext>) {
        self.shared.log.write_lines(applied, None, &call.logs, trace);
        if let Outcome::Trapped(trap) = &call.outcome {
            self.record_trap("query", applied, trap, &call.logs);
        }
    }

    fn record_trap(&self, call: &'static str, index: u64, trap: &Trap, logs: &[LogLine]) {
        let trapped = TrappedCall { call, index, log_time_ms: None, trap, logs };
        notices::record_trap(&self.shared, &self.metrics, &trapped);
    }

    fn send_results(&self, applied: u64, calls: Vec<Call>, ticket: PendingRead) {
        self.record_metrics(&CallTally::from_calls(&calls));
        let results = calls.into_iter().map(|call| {
            self.log_query(applied, &call, ticket.trace.as_ref());
            // Live queries omit this line, because their reruns would flood the node's log.
            if let Outcome::Trapped(trap) = &call.outcome {
                tracing::info!(group = %self.shared.info.name, %trap, "query trapped");
            }
            QueryResult { applied, fuel: call.fuel_used(), outcome: call.outcome }
        });
        let results = results.collect();
        // The caller may have stopped waiting.
        let _ = ticket.reply.send(Ok(results));
    }

    fn run_callbacks(&mut self, call: impl FnOnce(&mut ObserverDriver, &mut Vec<ObserveEffect>)) {
        let mut effects = Vec::new();
        if let Some(driver) = &mut self.driver {
            call(driver, &mut effects);
        }
        for effect in effects {
            match effect {
                ObserveEffect::Called { event, applied, callback } => {
                    self.shared.log.write_lines(applied, None, &callback.logs, None);
                    let tally = CallTally::from_callback(callback.failure.as_ref());
                    self.metrics.record_calls(CallKind::Callback, &tally);
                    if let Some(trap) = callback.failure {
                        self.record_trap("callback", applied, &trap, &callback.logs);
                        tracing::warn!(group = %self.shared.info.name, ?event, %trap, "callback trapped");
                    }
                    if may_propose(&event, self.shared.raft_role()) {
                        callback.proposals.into_iter().for_each(|command| self.propose(command));
                    }
                }
                ObserveEffect::CallbackReadPointMissed => {
                    self.shared.send_to_apply(ApplyInput::CallbackReadPointMissed);
                }
                ObserveEffect::Failed(fault) => {
                    tracing::warn!(group = %self.shared.info.name, %fault, "callback failed with a host fault");
                    self.request_replacement(fault);
                }
            }
        }
    }

    /// Proposes a command from a callback. Raft drops it if the replica no longer leads.
    fn propose(&self, command: bytes::Bytes) {
        self.shared.meter.charge_commands(Traffic::Plugin, 1);
        let command = if self.shared.applied_point().range.is_some() {
            Command::local(command)
        } else {
            Command::new(command)
        };
        let propose = Input::command(self.shared.group, self.waiters.next_request_id(), command);
        let name = &self.shared.info.name;
        if self.inbox.push_request(name.tenant(), propose).is_err() {
            tracing::warn!(group = %name, "dropped a plugin's proposal: the node is overloaded");
        }
    }

    fn request_replacement(&self, fault: ReplicaFault) {
        self.shared.send_to_apply(ApplyInput::ObserverFailed { slot: self.observer_index, fault });
    }
}

fn query_failed(detail: &str) -> ReadFailure {
    ReadFailure::Error(RequestError::QueryFailed { detail: detail.to_owned() })
}

impl Worker for ObserveWorker {
    type Work = ObserveWork;

    fn account(&self) -> Option<CpuAccount> {
        Some(CpuAccount::Observe(self.shared.activity.clone()))
    }

    fn weight(work: &ObserveWork) -> usize {
        match work {
            ObserveWork::Query { ticket, .. } => ticket.requests.len(),
            _ => 1,
        }
    }

    fn process(&mut self, work: ObserveWork) {
        let had_instance = self.driver.as_ref().is_some_and(ObserverDriver::keeps_instance);
        match work {
            ObserveWork::Query { point, ticket } => self.query(&point, ticket),
            ObserveWork::Live(mut live) => live.report = self.run_live(&mut live.batch),
            ObserveWork::Callback { point, event } => {
                self.run_callbacks(|driver, effects| driver.callback(&point, event, effects));
            }
            ObserveWork::RetryCallbacks(point) => {
                self.run_callbacks(|driver, effects| driver.run_pending_callbacks(&point, effects));
            }
            ObserveWork::Replace(observer) => {
                self.run_callbacks(|driver, effects| driver.replace_observer(observer, effects));
            }
            ObserveWork::Release => {
                if let Some(driver) = &mut self.driver {
                    driver.release();
                }
            }
            ObserveWork::Close(signal) => {
                self.driver = None;
                drop(signal);
            }
        }
        // If the tenant exceeds its memory quota, release a newly created instance. The next call creates
        // another.
        if !had_instance
            && self.shared.meter.exceeds_memory()
            && let Some(driver) = &mut self.driver
        {
            driver.release();
        }
    }

    fn end_turn(&mut self) {
        // Drop the instance that was kept for further queries, because it occupies a pool slot that other
        // replicas may be waiting for.
        if let Some(driver) = &mut self.driver {
            driver.end_sharing();
        }
    }

    fn on_panic(&mut self, message: String) {
        tracing::error!(group = %self.shared.info.name, message, "observer panicked; restarting it");
        let fault = HostFault::from_message(message);
        self.request_replacement(ReplicaFault::Host { operation: "observing", fault });
    }
}
