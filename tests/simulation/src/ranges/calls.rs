//! Delivers calls to replicas over a network that drops and delays them, and that duplicates proposals much
//! later.

use super::{live::CatalogRead, messages::MessageEvent, resharding::Leader, route};
use crate::{
    Bug,
    cluster::Simulation,
    events::Event,
    faults::FaultKind,
    network::delay,
    node::{ApplyInput, Waiter},
};
use quorate_consensus::{Command, Input, ReadMode, Request, RequestId};
use quorate_node::{QueryOutcome, applying::Answer, live::LiveId};
use quorate_replica::{RangeOrder, ReadPoint, ports::Outcome};
use quorate_types::{GroupId, NodeId, RangeState};
use std::{sync::Arc, time::Duration};

const CALL_TIMEOUT: Duration = Duration::from_millis(500);
/// The share of proposals that the network delivers a second time.
pub(super) const DUPLICATED_PER_MILLE: u64 = 200;
pub(super) const DUPLICATE_DELAY_MS_MAX: u64 = 3_000;

/// An event of the ranges scenario.
#[derive(Debug)]
pub(crate) enum RangeEvent {
    Tick,
    Step(Leader),
    /// A call reaches its node.
    Arrive(Call),
    /// A duplicate of a proposal reaches the group's current leader.
    Duplicate(GroupId, Payload),
    Return(CallOrigin, Reply),
    Expire(RequestId),
    LoseMajority(GroupId),
    Messages(MessageEvent),
    /// A replica's live queries have work to do.
    PollLive(NodeId, GroupId),
}

#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// The caller that waits for the reply, or `None` for a duplicate.
    origin: Option<CallOrigin>,
    pub(super) node: NodeId,
    pub(super) group: GroupId,
    pub(super) payload: Payload,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum CallOrigin {
    Client(usize),
    /// The read barrier before a live query.
    Subscriber(LiveId),
    Resharder(Leader),
    /// The first half of a resharder's refresh of its catalog: a read barrier on the catalog group.
    CatalogBarrier(Leader),
    /// The read barrier that a courier began at this virtual time.
    Courier(Leader, Duration),
    /// A step of a bank's hold, release or drop, at this range.
    OutboxChange(&'static str, GroupId),
    Consumer(usize),
    Authorizer(CatalogRead),
}

#[derive(Clone, Debug)]
pub(crate) enum Payload {
    Command(Command),
    Order(RangeOrder),
    Query(String, ReadMode),
    Barrier,
}

#[derive(Debug)]
pub(crate) enum Reply {
    Outcome(Outcome),
    /// The range's state after a control entry or a read barrier.
    State(Option<Arc<RangeState>>),
    /// The call failed, or its outcome is unknown.
    Failed,
}

impl Simulation {
    pub(super) fn push_range_event(&mut self, after: Duration, event: RangeEvent) {
        self.schedule(after, Event::Ranges(Box::new(event)));
    }

    pub(crate) fn handle_range_event(&mut self, event: RangeEvent) {
        match event {
            RangeEvent::Tick => self.tick_ranges(),
            RangeEvent::Step(leader) => self.step_resharder(leader),
            RangeEvent::Arrive(call) => self.receive_call(call),
            RangeEvent::Duplicate(group, payload) => {
                if let Some(node) = self.leader_of(group) {
                    self.receive_call(Call { origin: None, node, group, payload });
                }
            }
            RangeEvent::Return(CallOrigin::Client(client), reply) => self.handle_client_reply(client, reply),
            RangeEvent::Return(CallOrigin::CatalogBarrier(leader), Reply::State(_)) => {
                self.start_range_call(
                    CallOrigin::Resharder(leader),
                    Some(leader.node),
                    leader.group,
                    Payload::Barrier,
                );
            }
            RangeEvent::Return(CallOrigin::Resharder(leader) | CallOrigin::CatalogBarrier(leader), reply) => {
                self.handle_resharder_reply(leader, reply);
            }
            RangeEvent::Return(CallOrigin::Subscriber(id), reply) => self.handle_live_barrier(id, &reply),
            RangeEvent::Return(CallOrigin::Courier(leader, started), reply) => {
                self.complete_courier_barrier(leader, started, &reply);
            }
            RangeEvent::Return(CallOrigin::OutboxChange(bank, range), reply) => {
                self.handle_outbox_reply(bank, range, &reply);
            }
            RangeEvent::Return(CallOrigin::Consumer(index), reply) => {
                self.ranges.consumers[index].handle_reply(&reply);
            }
            RangeEvent::Return(CallOrigin::Authorizer(read), reply) => self.finish_catalog_read(read, &reply),
            RangeEvent::PollLive(node, group) => self.poll_live(node, group),
            RangeEvent::Expire(request) => self.end_range_call(request, Reply::Failed),
            RangeEvent::LoseMajority(group) => self.lose_majority(group),
            RangeEvent::Messages(event) => self.handle_message_event(event),
        }
    }

    /// Starts a call whose reply reaches `origin` exactly once. The call fails if `node` is `None`.
    pub(super) fn start_range_call(
        &mut self,
        origin: CallOrigin,
        node: Option<NodeId>,
        group: GroupId,
        payload: Payload,
    ) {
        let is_proposal = matches!(payload, Payload::Command(_) | Payload::Order(_));
        // These changes have no protection against a copy that arrives after the opposite change.
        let is_reversible = matches!(origin, CallOrigin::OutboxChange(..) | CallOrigin::Consumer(_));
        if is_proposal
            && !is_reversible
            && self.faults.is_enabled(FaultKind::Duplicate)
            && self.ranges.random.chance(DUPLICATED_PER_MILLE)
        {
            let after = Duration::from_millis(self.ranges.random.below(DUPLICATE_DELAY_MS_MAX));
            self.push_range_event(after, RangeEvent::Duplicate(group, payload.clone()));
        }
        match node {
            Some(node) => {
                self.transmit(
                    origin,
                    RangeEvent::Arrive(Call { origin: Some(origin), node, group, payload }),
                );
            }
            None => self.transmit(origin, RangeEvent::Return(origin, Reply::Failed)),
        }
    }

    fn transmit(&mut self, origin: CallOrigin, event: RangeEvent) {
        if self.ranges.random.chance(self.faults.drop_per_mille) {
            return self.push_range_event(CALL_TIMEOUT, RangeEvent::Return(origin, Reply::Failed));
        }
        let after = delay(&mut self.ranges.random, self.faults.message_delay_us_max);
        self.push_range_event(after, event);
    }

    fn receive_call(&mut self, mut call: Call) {
        let early_reply = self.apply_bug_to_call(&mut call);
        let (request, Call { origin, node, group, payload }) =
            (self.register_request(call.node), call.clone());
        self.ranges.calls.insert(request, call);
        if let Some(reply) = early_reply {
            return self.end_range_call(request, reply);
        }
        if let (Some(CallOrigin::Client(client)), Payload::Command(command)) = (origin, &payload)
            && command.is_from_user()
            && self.admit_user_command(node, client, request, command).is_none()
        {
            return self.end_range_call(request, Reply::Failed);
        }
        let input = match payload {
            Payload::Command(command) => Input::command(group, request, command),
            Payload::Order(order) => Input::request(group, request, Request::ProposeOrder(order.into())),
            Payload::Query(_, mode) => Input::request(group, request, Request::Read(mode)),
            Payload::Barrier => Input::request(group, request, Request::Read(ReadMode::Linearizable)),
        };
        self.notify_raft(node, [input]);
        self.push_range_event(CALL_TIMEOUT, RangeEvent::Expire(request));
    }

    /// Sends `reply` to the caller, if `request` is a call of this scenario that is still in flight.
    pub(crate) fn end_range_call(&mut self, request: RequestId, reply: Reply) {
        self.record_receipt(request, &reply);
        self.ranges.quotas.writes.remove(&request);
        self.finish_user_command(request, &reply);
        if let Some(origin) = self.ranges.calls.remove(&request).and_then(|call| call.origin) {
            self.transmit(origin, RangeEvent::Return(origin, reply));
        }
    }

    /// Completes a proposal with its answer. `range` is the range's state after the proposal's entry.
    pub(crate) fn answer_range_call(
        &mut self,
        request: RequestId,
        answer: &Answer,
        range: Option<&Arc<RangeState>>,
    ) {
        let reply = match answer.clone() {
            Answer::Applied(submitted) => Reply::Outcome(submitted.outcome),
            Answer::RangeRefused(refusal) => Reply::Outcome(Outcome::Range(refusal)),
            Answer::SessionRefused(refusal) => {
                Reply::Outcome(Outcome::Session(quorate_replica::tables::SessionAnswer::Refused(refusal)))
            }
            Answer::OrderApplied => Reply::State(range.cloned()),
            _ => Reply::Failed,
        };
        self.end_range_call(request, reply);
    }

    /// Makes a confirmed read wait until its replica has applied `index`.
    pub(crate) fn confirm_range_read(&mut self, request: RequestId, index: u64) {
        if let Some(&Call { node, group, .. }) = self.ranges.calls.get(&request) {
            self.enqueue_apply(
                node,
                group,
                ApplyInput::Read { index, waiter: Waiter::Range(request), runs_query: true },
            );
        }
    }

    pub(crate) fn serve_range_read(&mut self, request: RequestId, point: &ReadPoint) {
        let reply = match self.ranges.calls.get(&request).cloned() {
            Some(Call { node, group, payload: Payload::Query(key, _), .. }) => {
                self.read_counter(node, group, point, &key).map_or(Reply::Failed, Reply::Outcome)
            }
            _ => Reply::State(point.applied().range.clone()),
        };
        self.end_range_call(request, reply);
    }

    pub(super) fn read_counter_at_leader(&mut self, group: GroupId, key: &str) -> Option<Outcome> {
        let node = self.leader_of(group)?;
        let point = self.local_replica(node, group)?.replica().read_point().ok()?;
        self.read_counter(node, group, &point, key)
    }

    fn read_counter(
        &mut self,
        node: NodeId,
        group: GroupId,
        point: &ReadPoint,
        key: &str,
    ) -> Option<Outcome> {
        let route = (self.settings.bug != Some(Bug::BoundsBeforeReadIndex)).then(|| route(key));
        match self.local_replica(node, group)?.observer.query(
            point,
            &format!("@{key}").into(),
            None,
            route.as_ref(),
        ) {
            QueryOutcome::Answered(call) => Some(call.outcome),
            QueryOutcome::Failed(fault) => {
                self.enqueue_apply(node, group, ApplyInput::ObserverFailed { slot: 0, fault });
                None
            }
            QueryOutcome::ReadPointMissed | QueryOutcome::NoCapacity | QueryOutcome::Replacing => None,
        }
    }
}
