//! Carries the batches of couriers to leaders and their receipts back, over a faulty network.

use super::MessageEvent;
use crate::{
    cluster::Simulation,
    faults::FaultKind,
    network::delay,
    ranges::{
        calls::{DUPLICATE_DELAY_MS_MAX, DUPLICATED_PER_MILLE, Reply},
        resharding::Leader,
    },
};
use quorate_consensus::RequestId;
use quorate_node::{courier::Response, requests::delivery_obstacle};
use quorate_replica::{Command, EntryBody, Obstacle, Receipt, ports::AppliedPoint};
use quorate_types::{GroupId, NodeId};
use std::time::Duration;

const BATCH_TIMEOUT: Duration = Duration::from_millis(700);
/// The share of deliveries that a rate limit refuses, while the rest of their batch is proposed.
const THROTTLED_PER_MILLE: u64 = 50;
/// The share of responses that lack their last receipts, as if they had reached their size limit.
const TRUNCATED_PER_MILLE: u64 = 50;
/// The number of earlier deliveries that follow a slice to its target.
const REPEATS_PER_SLICE_MAX: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct BatchId {
    pub(super) courier: Leader,
    pub(super) number: u64,
}

/// A batch whose commands a node has proposed.
pub(super) struct Submission {
    node: NodeId,
    range: GroupId,
    /// `None` while the command is in flight.
    receipts: Vec<Option<Receipt>>,
}

impl Simulation {
    pub(super) fn send_batch(&mut self, id: BatchId, range: GroupId, mut commands: Vec<Command>) {
        self.apply_bug_to_batch(id.courier.group, &mut commands);
        if self.faults.is_enabled(FaultKind::Duplicate) && self.ranges.random.chance(DUPLICATED_PER_MILLE) {
            let after = Duration::from_millis(self.ranges.random.below(DUPLICATE_DELAY_MS_MAX));
            self.push_message_event(after, MessageEvent::Duplicate(range, commands.clone()));
        }
        self.push_message_event(BATCH_TIMEOUT, MessageEvent::Return(id, Response::default()));
        if let Some(node) = self.leader_of(range) {
            self.transmit_between(id.courier.node, node, MessageEvent::Arrive { id, node, range, commands });
        }
    }

    fn transmit_between(&mut self, from: NodeId, to: NodeId, event: MessageEvent) {
        if (from == to || self.can_deliver(from, to))
            && !self.ranges.random.chance(self.faults.drop_per_mille)
        {
            let after = delay(&mut self.ranges.random, self.faults.message_delay_us_max);
            self.push_message_event(after, event);
        }
    }

    /// Proposes a late batch where its last key is now, as a deposed leader with a current catalog would.
    pub(super) fn receive_duplicate_batch(&mut self, range: GroupId, commands: Vec<Command>) {
        let route = commands.last().and_then(|command| command.routing().route());
        let owner =
            route.and_then(|route| self.owner_of(self.bank_of(range)?, str::from_utf8(&route.key).ok()?));
        for command in commands {
            self.propose_to_bank(owner.unwrap_or(range), command);
        }
    }

    /// If the entry adopts a slice, repeats the last deliveries to its keys. Random duplicates would rarely arrive
    /// before the next floor, which hides what the slice lacks.
    pub(super) fn repeat_moved_deliveries(&mut self, body: &EntryBody, point: &AppliedPoint) -> Option<()> {
        let EntryBody::Order { order, .. } = body else { return None };
        let slice = &order.slice_part().filter(|_| self.faults.is_enabled(FaultKind::Duplicate))?.slice;
        let partitioning = point.range.as_ref()?.partitioning;
        let has_moved = |command: &&Command| {
            command.is_delivery()
                && command
                    .routing()
                    .route()
                    .is_some_and(|route| slice.bounds.contains_location(&partitioning.locate(route)))
        };
        let commands = self.checks.bodies(slice.source).flat_map(|body| match body {
            EntryBody::Commands { commands, .. } => &commands[..],
            _ => &[],
        });
        let moved: Vec<_> = commands.filter(has_moved).cloned().collect();
        for command in moved.into_iter().rev().take(REPEATS_PER_SLICE_MAX) {
            self.propose_to_bank(slice.target, command);
        }
        Some(())
    }

    pub(super) fn receive_batch(
        &mut self,
        id: BatchId,
        node: NodeId,
        range: GroupId,
        commands: Vec<Command>,
    ) {
        let obstacle = delivery_obstacle(&self.node_catalog(node), range, &commands);
        let mut receipts = vec![None; commands.len()];
        for (ordinal, command) in commands.into_iter().enumerate() {
            let is_throttled =
                self.faults.is_enabled(FaultKind::Drop) && self.ranges.random.chance(THROTTLED_PER_MILLE);
            let obstacle =
                obstacle.or(is_throttled.then_some(Obstacle::Throttled)).filter(|_| command.is_delivery());
            match obstacle.map_or_else(|| self.propose_within_limits(node, range, command), Err) {
                Ok(request) => _ = self.ranges.messages.proposals.insert(request, (id, ordinal)),
                Err(obstacle) => receipts[ordinal] = Some(Receipt::Blocked(obstacle)),
            }
        }
        self.ranges.messages.submissions.insert(id, Submission { node, range, receipts });
        self.respond_if_complete(id);
    }

    /// Records the result of a request, if it belongs to a batch in flight.
    pub(in crate::ranges) fn record_receipt(&mut self, request: RequestId, reply: &Reply) {
        let Some((id, ordinal)) = self.ranges.messages.proposals.remove(&request) else { return };
        let Some(submission) = self.ranges.messages.submissions.get_mut(&id) else { return };
        submission.receipts[ordinal] = Some(match reply {
            Reply::Outcome(outcome) => outcome.receipt(),
            Reply::State(_) | Reply::Failed => Receipt::Blocked(Obstacle::Unavailable),
        });
        self.respond_if_complete(id);
    }

    fn respond_if_complete(&mut self, id: BatchId) -> Option<()> {
        let &Submission { node, range, ref receipts } = self.ranges.messages.submissions.get(&id)?;
        let mut receipts = receipts.iter().cloned().collect::<Option<Vec<_>>>()?;
        if self.faults.is_enabled(FaultKind::Drop) && self.ranges.random.chance(TRUNCATED_PER_MILLE) {
            receipts.truncate(receipts.len().div_ceil(2));
        }
        let applied = self.local_replica(node, range)?.applied();
        let response = Response { receipts, index: applied.index, range: applied.range.clone() };
        self.transmit_between(node, id.courier.node, MessageEvent::Return(id, response));
        Some(())
    }
}
