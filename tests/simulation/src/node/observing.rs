//! Drives each replica's observer, which runs queries and lifecycle callbacks.

use super::{ApplyInput, Waiter};
use crate::{
    checks::{Invariant, parse_number},
    cluster::Simulation,
    disk::lock,
    events::Event,
    history::PendingOperation,
    network::delay,
    planted::Bug,
};
use bytes::Bytes;
use quorate_consensus::{Command, Input, RequestId, Role};
use quorate_node::{ObserveEffect, ObserverDriver, QueryOutcome, live::Batch, may_propose};
use quorate_replica::{
    Observer, ReadPoint, ReplicaFault,
    ports::{EmptyView, LifecycleEvent, Outcome},
};
use quorate_types::{GroupId, NodeId};
use std::{sync::Arc, time::Duration};

/// The longest time until a busy applier learns that its observer has failed.
const FAILURE_NOTICE_MS_MAX: u64 = 500;

/// A work item for an observer.
pub(crate) enum ObserveWork {
    /// A query. `request` is `None` if no client waits for the result.
    Query {
        point: ReadPoint,
        request: Option<RequestId>,
        query: Bytes,
    },
    Callback {
        point: ReadPoint,
        event: LifecycleEvent,
    },
    RetryCallbacks(ReadPoint),
    Live(Batch),
    Replace(Observer),
    Release,
}

impl Simulation {
    /// Appends a work item to the queue of a replica's observer.
    pub(crate) fn enqueue_observe(&mut self, id: NodeId, group: GroupId, work: ObserveWork) {
        let delay = delay(&mut self.random.work, self.faults.work_delay_us_max);
        let incarnation = self.node(id).incarnation;
        if let Some(local) = self.local_replica(id, group).filter(|local| local.plugin.is_some()) {
            local.observe_queue.push_back(work);
            self.schedule(delay, Event::Observe { node: id, incarnation, group });
        }
    }

    /// Processes the next queued work item of a replica's observer.
    pub(crate) fn observe_next(&mut self, id: NodeId, group: GroupId) {
        let Some(work) = self.local_replica(id, group).and_then(|local| local.observe_queue.pop_front())
        else {
            return;
        };
        match work {
            ObserveWork::Query { point, request, query } => {
                self.run_query(id, group, &point, request, &query);
            }
            ObserveWork::Callback { point, event } => {
                self.call_on_apply_instance(id, group, Bug::CallbackOnApplyInstance, |instance| {
                    let _ = instance.lifecycle(point.applied().position(), &event, Arc::new(EmptyView));
                });
                self.run_callbacks(id, group, |driver, effects| driver.callback(&point, event, effects));
            }
            ObserveWork::RetryCallbacks(point) => {
                self.run_callbacks(id, group, |driver, effects| {
                    driver.run_pending_callbacks(&point, effects);
                });
            }
            ObserveWork::Live(batch) => self.run_live_batch(id, group, batch),
            ObserveWork::Replace(observer) => {
                self.run_callbacks(id, group, |driver, effects| driver.replace_observer(observer, effects));
            }
            ObserveWork::Release => {
                if let Some(local) = self.local_replica(id, group) {
                    local.observer.release();
                }
            }
        }
        if let Some(local) = self.local_replica(id, group).filter(|local| local.observe_queue.is_empty()) {
            local.observer.end_sharing();
        }
    }

    /// If `bug` is planted, runs `call` on the apply instance, which only the applier may call.
    fn call_on_apply_instance(
        &mut self,
        id: NodeId,
        group: GroupId,
        bug: Bug,
        call: impl FnOnce(&mut dyn quorate_replica::ports::Instance),
    ) {
        let planted = self.settings.bug == Some(bug);
        let plugin = self.local_replica(id, group).and_then(|local| local.plugin.clone()).filter(|_| planted);
        if let Some(instance) = plugin.and_then(|plugin| plugin.apply_instance()) {
            call(lock(&instance).as_mut());
        }
    }

    fn run_query(
        &mut self,
        id: NodeId,
        group: GroupId,
        point: &ReadPoint,
        request: Option<RequestId>,
        query: &Bytes,
    ) {
        self.call_on_apply_instance(id, group, Bug::QueryOnApplyInstance, |instance| {
            let _ = instance.query(point.applied().position(), query, Arc::new(EmptyView));
        });
        let Some(local) = self.local_replica(id, group) else { return };
        let Some(plugin) = local.plugin.clone() else { return };
        match plugin.as_observer(|| local.observer.query(point, query, None, None)) {
            QueryOutcome::Answered(call) => {
                self.coverage.queries += 1;
                if let Some(request) = request.filter(|_| self.is_corrupted(id, group)) {
                    return self.history.record_refused(request);
                }
                if let (Some(request), Outcome::Reply(reply)) = (request, call.outcome) {
                    // A replica that a recovery has excluded from its group may still answer
                    // bounded-staleness reads.
                    if !self.history.pending(request).is_some_and(PendingOperation::allows_stale) {
                        self.check_fenced(id, group, Role::Leader);
                    }
                    self.complete_read(group, point.applied().index, request, parse_number(&reply));
                }
            }
            QueryOutcome::ReadPointMissed => {
                self.coverage.read_points_missed += 1;
                if let Some(request) = request {
                    let waiter = Waiter::Client(request);
                    self.enqueue_apply(id, group, ApplyInput::Read { index: 0, waiter, runs_query: true });
                }
            }
            QueryOutcome::NoCapacity | QueryOutcome::Replacing => {
                request.into_iter().for_each(|request| self.history.record_refused(request));
            }
            QueryOutcome::Failed(fault) => {
                request.into_iter().for_each(|request| self.history.record_refused(request));
                self.enqueue_apply(id, group, ApplyInput::ObserverFailed { slot: 0, fault });
            }
        }
    }

    /// Makes a replica's observer, which runs queries and callbacks, fail. The applier replaces the observer
    /// once it learns of the failure, which takes a while if the applier is busy.
    pub(crate) fn fail_observer(&mut self, id: NodeId, group: GroupId) {
        let Some(local) = self.local_replica(id, group) else { return };
        let (Some(plugin), Ok(point)) = (local.plugin.clone(), local.replica().read_point()) else { return };
        // Drop the observer's plugin instance, so that the next query must start a new one, which is made to
        // fail.
        local.observer.release();
        let outcome = plugin
            .with_start_failure(|| local.observer.query(&point, &Bytes::from_static(b"sum"), None, None));
        if matches!(outcome, QueryOutcome::Failed(_)) {
            self.coverage.observers_recreated += 1;
            let (incarnation, after) =
                (self.node(id).incarnation, self.random.work.below(FAILURE_NOTICE_MS_MAX));
            self.schedule(
                Duration::from_millis(after),
                Event::ObserverFailed { node: id, incarnation, group },
            );
        }
    }

    pub(crate) fn on_observer_failed(&mut self, id: NodeId, group: GroupId) {
        let fault = ReplicaFault::Stopped { cause: "the observer was dropped".to_owned() };
        self.enqueue_apply(id, group, ApplyInput::ObserverFailed { slot: 0, fault });
    }

    fn complete_read(&mut self, group: GroupId, index: u64, request: RequestId, value: Option<i64>) {
        let Some(pending) = self.history.completed(request, value) else { return };
        self.coverage.reads_done += 1;
        if pending.allows_stale() {
            self.checks.check_bounded_read(group, pending.floor_index, index);
        } else {
            self.checks.check_completed(group, pending.floor_index, index, true);
        }
    }

    /// Checks the order of callbacks. A failed callback may be skipped, but none may be delivered after the
    /// callback of a later event.
    fn check_callback_order(&mut self, id: NodeId, group: GroupId, event: &LifecycleEvent) {
        let Some(local) = self.local_replica(id, group) else { return };
        while let Some(next) = local.expected_callbacks.pop_front() {
            if next == *event {
                return;
            }
        }
        let description = format!("node {id}, group {group}: {event:?} is delivered after a later event");
        self.checks.violate(Invariant::CallbacksInOrder, description);
    }

    fn run_callbacks(
        &mut self,
        id: NodeId,
        group: GroupId,
        run: impl FnOnce(&mut ObserverDriver, &mut Vec<ObserveEffect>),
    ) {
        let Some(local) = self.local_replica(id, group) else { return };
        let Some(plugin) = local.plugin.clone() else { return };
        let mut effects = Vec::new();
        plugin.as_observer(|| run(&mut local.observer, &mut effects));
        let role = local.raft_role();
        for effect in effects {
            match effect {
                ObserveEffect::Called { event, callback, .. } => {
                    self.coverage.callbacks += 1;
                    self.check_callback_order(id, group, &event);
                    for command in callback.proposals.into_iter().filter(|_| may_propose(&event, role)) {
                        let request = self.register_request(id);
                        let command = Command::new(command);
                        self.notify_raft(id, [Input::command(group, request, command)]);
                    }
                }
                ObserveEffect::CallbackReadPointMissed => {
                    self.enqueue_apply(id, group, ApplyInput::CallbackReadPointMissed);
                }
                ObserveEffect::Failed(fault) => {
                    self.enqueue_apply(id, group, ApplyInput::ObserverFailed { slot: 0, fault });
                }
            }
        }
    }
}
