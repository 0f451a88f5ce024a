//! Starts, wakes and stops couriers under the same conditions as the runtime.

use super::{MessageEvent, batches::BatchId};
use crate::{
    cluster::Simulation, faults::FaultKind, network::delay, planted::Bug, ranges::resharding::Leader,
};
use quorate_consensus::RequestId;
use quorate_node::{
    LeadingReplica,
    courier::{self, Batch, Call, Courier, Facts, Response},
};
use quorate_replica::{Obstacle, ports::AppliedPoint};
use quorate_types::{GroupId, NodeId};
use std::{collections::BTreeMap, time::Duration};

/// The share of polls at which a deposed leader continues with its last state. Couriers must be safe without fencing.
const STALE_POLLS_PER_MILLE: u64 = 900;

#[derive(Debug, Default)]
pub(super) struct RunningCourier {
    pub(super) courier: Courier,
    /// The state at the last poll.
    applied: Option<LeadingReplica>,
    /// The term in which the replica led at that poll.
    term: u64,
    in_flight: BTreeMap<BatchId, Batch>,
    pub(super) calls: BTreeMap<RequestId, Call>,
    /// The virtual time at which the read barrier in flight began.
    pub(super) barrier: Option<Duration>,
    /// The virtual time of the next poll.
    poll_at: Option<Duration>,
}

impl Simulation {
    /// Reacts to a replica's new status. Nothing else starts a courier, so a missed change leaves messages pending.
    pub(crate) fn notify_courier(&mut self, node: NodeId, group: GroupId) {
        let leader = Leader { node, incarnation: self.nodes[&node].incarnation, group };
        let Some(local) = self.local_replica(node, group) else { return };
        let Some(replica) = local.applier.replica() else { return };
        let (current, leading) = (replica.applied_point(), local.leading(group));
        let is_replaying = local.is_leader() && local.is_replaying();
        self.coverage.replays_while_leading +=
            u64::from(is_replaying && !current.tables.messages.outbox.is_empty());
        let messages = &mut self.ranges.messages;
        let previous = messages
            .published
            .insert(leader, current.clone())
            .unwrap_or_else(|| AppliedPoint::joining().into());
        if self.settings.bug != Some(Bug::ForgetInheritedCalls) {
            messages.inherited_calls.entry(leader).or_default().advance(&previous, &current);
        }
        if courier::may_become_needed(&previous, &current) && leading.as_ref().is_some_and(courier::is_needed)
        {
            self.coverage.couriers_succeeded += u64::from(current.term != previous.term);
            messages.couriers.entry(leader).or_default();
        } else if current.tables.messages.outbox.is_clone_of(&previous.tables.messages.outbox) {
            return;
        }
        self.wake_courier(leader, Duration::ZERO);
    }

    /// Schedules a poll of a running courier, unless an earlier one is scheduled.
    pub(super) fn wake_courier(&mut self, leader: Leader, after: Duration) {
        let Some(running) = self.ranges.messages.couriers.get_mut(&leader) else { return };
        let after = after + delay(&mut self.ranges.random, self.faults.work_delay_us_max);
        if running.poll_at.is_none_or(|at| self.now + after < at) {
            running.poll_at = Some(self.now + after);
            self.push_message_event(after, MessageEvent::Poll(leader));
        }
    }

    pub(super) fn poll_courier(&mut self, leader: Leader) {
        let running = self.ranges.messages.couriers.get_mut(&leader);
        if running.and_then(|running| running.poll_at.take_if(|at| *at <= self.now)).is_none() {
            return;
        }
        let after = match self.nodes[&leader.node].suspended_until {
            Some(until) => Some(until.saturating_sub(self.now)),
            None => self.step_courier(leader),
        };
        match after {
            Some(after) => self.wake_courier(leader, after),
            None => drop(self.ranges.messages.couriers.remove(&leader)),
        }
    }

    /// Returns the state from which a courier decides, or `None` once it notices that its replica no longer leads.
    fn courier_point(&mut self, leader: Leader) -> Option<LeadingReplica> {
        let current = self.leading(leader);
        let term = self.local_replica(leader.node, leader.group).map_or(0, |local| local.term);
        let may_lag = self.faults.is_enabled(FaultKind::Slow)
            && self.nodes[&leader.node].incarnation == leader.incarnation;
        let running = self.ranges.messages.couriers.get_mut(&leader)?;
        if current.is_some() || !may_lag || !self.ranges.random.chance(STALE_POLLS_PER_MILLE) {
            (running.applied, running.term) = (current, term);
        }
        running.applied.clone()
    }

    /// Sends a courier's batches and calls. Returns the time until its next poll, or `None` if it stops.
    fn step_courier(&mut self, leader: Leader) -> Option<Duration> {
        let Leader { node, group, .. } = leader;
        let applied = self.courier_point(leader)?;
        let (catalog, now) = (self.node_catalog(node), self.clocks(node).monotonic);
        let facts = Facts::new(&catalog, &applied);
        let running = self.ranges.messages.couriers.get_mut(&leader)?;
        let (batches, term) = (running.courier.poll(now, &facts), running.term);
        self.queue_endpoint_calls(leader, now, &facts);
        let courier = &self.ranges.messages.couriers.get(&leader)?.courier;
        let next_poll = courier.next_poll(now, &facts);
        for obstacle in courier.obstacles(&facts).into_values() {
            self.coverage.couriers_without_gateway += u64::from(obstacle == Obstacle::NoGateway);
            self.coverage.couriers_held += u64::from(obstacle == Obstacle::Held);
            self.coverage.couriers_paused +=
                u64::from(matches!(obstacle, Obstacle::Paused | Obstacle::SenderPaused));
        }
        self.coverage.couriers_finished += u64::from(next_poll.is_none());
        for batch in batches {
            self.check_deliveries(node, &applied, term, &batch);
            self.coverage.batches_of_deposed_leaders += u64::from(self.leader_of(group) != Some(node));
            let id = BatchId { courier: leader, number: self.next_request_id().0 };
            self.send_batch(id, batch.range, batch.commands.clone());
            self.ranges.messages.couriers.get_mut(&leader)?.in_flight.insert(id, batch);
        }
        Some(self.nodes[&node].clock.true_time(next_poll? - now))
    }

    /// Passes a response to its courier, unless the batch has already ended.
    pub(super) fn complete_batch(&mut self, id: BatchId, response: Response) {
        self.ranges.messages.submissions.remove(&id);
        let now = self.clocks(id.courier.node).monotonic;
        let Some(running) = self.ranges.messages.couriers.get_mut(&id.courier) else { return };
        let Some(batch) = running.in_flight.remove(&id) else { return };
        self.coverage.batches_failed += u64::from(response.receipts.is_empty());
        let response = super::bugs::apply_to_response(self.settings.bug, &batch, response);
        running.courier.complete(now, batch, response);
        self.wake_courier(id.courier, Duration::ZERO);
    }
}
