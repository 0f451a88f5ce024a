//! Checks that no leader sends a message that is finished, dropped or held, or presents a repeated call as new.
//!
//! A leader must know its own state and all entries of earlier terms. For a call, which no replica checks, it must also
//! know every entry that was applied anywhere more than [`CALL_ALLOWANCE`] ago, even by its successor.

use crate::{checks::Invariant, cluster::Simulation};
use bytes::Bytes;
use quorate_node::{
    LeadingReplica,
    courier::{Batch, Call},
};
use quorate_replica::{Command, ports::AppliedPoint};
use quorate_types::NodeId;
use std::time::Duration;

/// A confirmation lasts for 500 ms plus the duration of its read barrier, which times out after another 500 ms. The
/// rest is for the drift of the leader's clock.
const CALL_ALLOWANCE: Duration = Duration::from_millis(1_050);

impl Simulation {
    pub(super) fn check_deliveries(
        &mut self,
        node: NodeId,
        leader: &LeadingReplica,
        term: u64,
        batch: &Batch,
    ) {
        for command in
            batch.commands.iter().filter(|command| command.is_delivery()).filter_map(Command::bytes)
        {
            self.check_sent(node, leader, term, Duration::MAX, command);
        }
    }

    pub(super) fn check_call(&mut self, node: NodeId, leader: &LeadingReplica, call: &Call) {
        let term = self.local_replica(node, leader.group).expect("the replica leads").term;
        self.check_sent(node, leader, term, CALL_ALLOWANCE, &call.message.sent.command);
        let key = call.message.idempotency_key(&call.sender);
        let is_repeat = !self.ranges.messages.attempted.insert(key.clone());
        if is_repeat && call.failures == 0 {
            let description =
                format!("node {node}, group {}: it repeats call {key} as a first attempt", leader.group);
            self.checks.violate(Invariant::RepeatsDeclared, description);
        }
    }

    fn check_sent(
        &mut self,
        node: NodeId,
        leader: &LeadingReplica,
        term: u64,
        allowance: Duration,
        command: &Bytes,
    ) {
        let (group, messages) = (leader.group, &self.ranges.messages);
        if self.bank_of(group).is_none_or(|bank| messages.model.has_lost_entries(bank)) {
            return;
        }
        let must_know = |point: &&AppliedPoint| {
            point.term < term
                || messages.applied_at.get(&(group, point.index)).is_some_and(|at| self.now - *at > allowance)
        };
        let later = (leader.applied.index + 1..).map_while(|index| self.checks.point_at(group, index));
        let known = later.take_while(must_know).last().unwrap_or(&leader.applied);
        let outbox = &known.tables.messages.outbox;
        let is_newest = known.index == self.checks.applied_up_to(group);
        let state = match outbox.messages().find(|message| message.sent.command == command) {
            None => "has left the outbox",
            Some(message) if message.is_dropped => "is dropped",
            Some(_) if outbox.is_held() => "is held",
            Some(_) if is_newest && messages.model.has_ended(command) => "has ended in the model",
            Some(_) => return,
        };
        let description = format!(
            "node {node}, group {group}: in term {term} at entry {}, it sends {command:?}, which {state} at {}",
            leader.applied.index, known.index
        );
        self.checks.violate(Invariant::OnlyPendingSent, description);
    }
}
