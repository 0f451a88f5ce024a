//! Carries the calls of couriers through gateways to an endpoint that takes payments.

use super::MessageEvent;
use crate::{
    cluster::Simulation,
    faults::FaultKind,
    network::delay,
    ranges::{
        calls::{CallOrigin, Payload, Reply},
        resharding::Leader,
    },
};
use quorate_consensus::RequestId;
use quorate_node::{
    courier::{Call, CallAdmission, CallResult, Facts},
    quotas::Limiter,
};
use quorate_types::NodeId;
use std::{sync::Arc, time::Duration};

const BARRIER_TIMEOUT: Duration = Duration::from_millis(500);
/// The usual bound for a call's wait for a worker, for its duration, and for the delay before its retry.
const CALL_DELAY_US_MAX: u64 = 300_000;
/// The shares of ticks at which a node's gateway disconnects, and reconnects.
const DISCONNECTS_PER_MILLE: u64 = 10;
const RECONNECTS_PER_MILLE: u64 = 30;
/// The share of calls just before which their node is suspended. It may resume as a deposed leader.
const SUSPENSIONS_PER_MILLE: u64 = 15;
/// The share of calls that fail before they reach the endpoint.
const FAILED_PER_MILLE: u64 = 300;
/// The share of responses that are lost after the endpoint has acted.
const LOST_PER_MILLE: u64 = 150;

struct Admission {
    has_gateway: bool,
    limiter: Arc<Limiter>,
    now: Duration,
}

impl CallAdmission for Admission {
    fn is_served(&self, _: &str, _: &str) -> bool {
        self.has_gateway
    }

    fn try_charge(&self) -> bool {
        self.limiter.admit_call(|| self.now).is_ok()
    }
}

impl Simulation {
    pub(super) fn churn_gateways(&mut self) {
        for node in self.plan.node_ids() {
            if self.faults.is_enabled(FaultKind::Clients) && self.ranges.random.chance(DISCONNECTS_PER_MILLE)
            {
                self.ranges.messages.nodes_without_gateway.insert(node);
            } else if self.ranges.random.chance(RECONNECTS_PER_MILLE) {
                self.ranges.messages.nodes_without_gateway.remove(&node);
            }
        }
    }

    fn has_gateway(&self, node: NodeId) -> bool {
        !self.ranges.messages.nodes_without_gateway.contains(&node)
    }

    /// Queues a courier's calls that are due, and starts the read barrier that they need.
    pub(super) fn queue_endpoint_calls(
        &mut self,
        leader: Leader,
        now: Duration,
        facts: &Facts<'_>,
    ) -> Option<()> {
        let limiter = self.local_replica(leader.node, leader.group)?.limiter.clone();
        let knows_catalog = self.running(leader.node)?.access.age.is_confirmed();
        let admission = Admission { has_gateway: self.has_gateway(leader.node), limiter, now };
        let inherited = self.ranges.messages.inherited_calls.get(&leader).copied().unwrap_or_default();
        let running = self.ranges.messages.couriers.get_mut(&leader)?;
        let calls = running.courier.poll_calls(now, facts, inherited, &admission);
        if let Some(group) = running.courier.poll_barrier(now, facts, || knows_catalog) {
            running.barrier = Some(self.now);
            self.start_range_call(
                CallOrigin::Courier(leader, self.now),
                Some(leader.node),
                group,
                Payload::Barrier,
            );
        }
        for call in calls {
            let (id, after) = (self.next_request_id(), delay(&mut self.ranges.random, CALL_DELAY_US_MAX));
            self.ranges.messages.couriers.get_mut(&leader)?.calls.insert(id, call);
            self.push_message_event(after, MessageEvent::StartCall(leader, id));
        }
        Some(())
    }

    pub(in crate::ranges) fn complete_courier_barrier(
        &mut self,
        leader: Leader,
        started: Duration,
        reply: &Reply,
    ) {
        let now = self.clocks(leader.node).monotonic;
        let Some(running) = self.ranges.messages.couriers.get_mut(&leader) else { return };
        if running.barrier.take_if(|own| *own == started).is_some() {
            let has_succeeded = matches!(reply, Reply::State(_)) && self.now <= started + BARRIER_TIMEOUT;
            running.courier.complete_barrier(now, has_succeeded);
            self.wake_courier(leader, Duration::ZERO);
        }
    }

    pub(super) fn start_endpoint_call(&mut self, leader: Leader, id: RequestId) {
        let (node, running) = (leader.node, self.ranges.messages.couriers.get(&leader));
        let Some(call) = running.and_then(|running| running.calls.get(&id)).cloned() else { return };
        if self.faults.is_enabled(FaultKind::Suspend)
            && !self.in_final_isolation
            && self.ranges.random.chance(SUSPENSIONS_PER_MILLE)
        {
            self.suspend_node(node);
        }
        if let Some(until) = self.nodes[&node].suspended_until {
            return self
                .push_message_event(until.saturating_sub(self.now), MessageEvent::StartCall(leader, id));
        }
        let (catalog, now) = (self.node_catalog(node), self.clocks(node).monotonic);
        let state = self.leading(leader).filter(|state| call.may_start(now, &Facts::new(&catalog, state)));
        self.coverage.calls_withdrawn += u64::from(state.is_none());
        let Some(state) = state.filter(|_| self.has_gateway(node)) else {
            return self.end_endpoint_call(leader, id, CallResult::NotStarted);
        };
        self.check_call(node, &state, &call);
        let (result, after) = (self.call_endpoint(&call), delay(&mut self.ranges.random, CALL_DELAY_US_MAX));
        self.push_message_event(after, MessageEvent::EndCall(leader, id, result));
    }

    fn call_endpoint(&mut self, call: &Call) -> CallResult {
        self.coverage.calls_started += 1;
        let (may_fail, random) = (self.faults.is_enabled(FaultKind::Drop), &mut self.ranges.random);
        if may_fail && random.chance(FAILED_PER_MILLE) {
            return CallResult::RetryAfter(delay(random, CALL_DELAY_US_MAX));
        }
        let key = call.message.idempotency_key(&call.sender);
        match self.ranges.messages.model.pay(key, &call.message.sent.command, &mut self.coverage) {
            Ok(_) if may_fail && random.chance(LOST_PER_MILLE) => CallResult::Lost,
            Ok(outcome) => CallResult::Outcome(outcome),
            Err((invariant, detail)) => {
                self.checks.violate(invariant, detail);
                CallResult::Lost
            }
        }
    }

    pub(super) fn end_endpoint_call(&mut self, leader: Leader, id: RequestId, result: CallResult) {
        let now = self.clocks(leader.node).monotonic;
        let Some(running) = self.ranges.messages.couriers.get_mut(&leader) else { return };
        let Some(call) = running.calls.remove(&id) else { return };
        running.courier.complete_call(now, &call, result);
        self.wake_courier(leader, Duration::ZERO);
    }
}
