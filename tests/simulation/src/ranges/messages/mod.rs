//! The messages scenario, in which the real couriers carry transfers between banks.
//!
//! It extends the ranges scenario. One bank is split and merged, and two are unsharded. Transfers pass through several
//! accounts, in cycles and within one bank. Batches are lost, partly refused, and repeated seconds later, while an
//! operator pauses banks, and holds and drops messages. Once the cluster has healed, its history is restored to joint
//! cuts and forked, and two standalone banks reach the size limits.
//!
//! Some transfers end as payments at an endpoint. Its gateways come and go, while leaders are suspended, and whole
//! banks restart and replay their logs slowly.

mod actions;
mod batches;
mod bugs;
mod convergence;
mod couriers;
mod cuts;
mod endpoints;
mod forks;
mod limits;
mod model;
mod outbox_changes;
mod sending;
mod standalone;

use super::{calls::RangeEvent, key, resharding::Leader};
use crate::{Scenario, cluster::Simulation};
use batches::{BatchId, Submission};
use quorate_consensus::RequestId;
use quorate_node::{
    applying::AppliedEntry,
    courier::{CallResult, InheritedCalls, Response},
};
use quorate_replica::{Command, EntryBody, ports::AppliedPoint};
use quorate_types::{GroupId, GroupName, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

/// The name of the bank that is split and merged.
pub(super) const SHARDED_BANK: &str = "sharded";
const BANKS: [&str; 3] = [SHARDED_BANK, "memory", "store"];
/// A name that no group has. Messages to it wait until they are dropped.
const MISSING_BANK: &str = "missing";
/// The destination of payments, which take money out of the banks.
const ENDPOINT: &str = "endpoint:pay";

/// The state of the scenario. Other scenarios leave it unused.
#[derive(Default)]
pub(super) struct Messages {
    model: model::Model,
    /// The entries of all banks, in the order in which they were first applied.
    entries: Vec<(model::Bank, model::EntryId)>,
    /// The virtual time at which each of those entries was first applied.
    applied_at: BTreeMap<model::EntryId, Duration>,
    nodes_without_gateway: BTreeSet<NodeId>,
    changes: BTreeMap<model::Bank, outbox_changes::RunningChange>,
    /// Whether each bank is held, unless its last hold or release is incomplete.
    holds: BTreeMap<model::Bank, bool>,
    couriers: BTreeMap<Leader, couriers::RunningCourier>,
    /// The last status that each replica has published.
    published: BTreeMap<Leader, Arc<AppliedPoint>>,
    inherited_calls: BTreeMap<Leader, InheritedCalls>,
    /// The idempotency keys of the calls that a gateway has started.
    attempted: BTreeSet<String>,
    submissions: BTreeMap<BatchId, Submission>,
    /// The batch of each proposed command, and its place in that batch.
    proposals: BTreeMap<RequestId, (BatchId, usize)>,
}

/// An event of the messages scenario.
#[derive(Debug)]
pub(crate) enum MessageEvent {
    /// A courier's timer fires, unless it was set to another time since.
    Poll(Leader),
    /// A batch reaches a node.
    Arrive {
        id: BatchId,
        node: NodeId,
        range: GroupId,
        commands: Vec<Command>,
    },
    /// A late copy of a batch reaches a range of the same bank.
    Duplicate(GroupId, Vec<Command>),
    /// A response reaches its courier, or the batch times out.
    Return(BatchId, Response),
    /// A gateway is ready for a courier's call.
    StartCall(Leader, RequestId),
    EndCall(Leader, RequestId, CallResult),
}

pub(super) fn group_name(name: &str) -> GroupName {
    format!("acme/{name}").parse().expect("a name")
}

/// Returns an account's routing key. The first one is empty, which an unsharded group receives without a route.
fn account_key(number: u64) -> String {
    if number == 0 { String::new() } else { key(number) }
}

impl Simulation {
    pub(crate) fn has_messages(&self) -> bool {
        self.settings.scenario == Scenario::Messages
    }

    /// Returns the bank that a range or an unsharded group belongs to.
    pub(super) fn bank_of(&self, group: GroupId) -> Option<&'static str> {
        let name = self.ranges.catalog.group(group)?.name.logical();
        BANKS.into_iter().find(|bank| *bank == name.name())
    }

    /// Returns the ranges and unsharded groups of all banks.
    fn bank_groups(&self) -> Vec<GroupId> {
        self.ranges.catalog.groups().map(|group| group.id).collect()
    }

    /// Returns the group that owns an account according to the catalog.
    pub(super) fn owner_of(&self, bank: &str, key: &str) -> Option<GroupId> {
        let (catalog, name) = (&self.ranges.catalog, group_name(bank));
        match catalog.sharded_named(&name) {
            Some(sharded) => Some(sharded.range_of(&sharded.partitioning.locate_key(key.as_bytes())).group),
            None => catalog.group_named(&name).map(|group| group.id),
        }
    }

    /// Returns the newest point that any replica of the group has applied.
    fn newest_point(&self, group: GroupId) -> Option<&AppliedPoint> {
        self.checks.point_at(group, self.checks.applied_up_to(group))
    }

    fn push_message_event(&mut self, after: Duration, event: MessageEvent) {
        self.push_range_event(after, RangeEvent::Messages(event));
    }

    pub(super) fn handle_message_event(&mut self, event: MessageEvent) {
        match event {
            MessageEvent::StartCall(leader, id) => self.start_endpoint_call(leader, id),
            MessageEvent::EndCall(leader, id, result) => self.end_endpoint_call(leader, id, result),
            MessageEvent::Poll(leader) => self.poll_courier(leader),
            MessageEvent::Arrive { id, node, range, commands } => {
                self.receive_batch(id, node, range, commands);
            }
            MessageEvent::Duplicate(range, commands) => self.receive_duplicate_batch(range, commands),
            MessageEvent::Return(id, response) => self.complete_batch(id, response),
        }
    }

    /// Checks an entry of a bank when the first replica applies it.
    pub(super) fn check_bank_entry(&mut self, group: GroupId, applied: &AppliedEntry, point: &AppliedPoint) {
        let Some(bank) = self.bank_of(group) else { return };
        if let Some(before) = self.checks.point_at(group, point.index - 1)
            && before.range != point.range
        {
            let (before, after) = (&before.tables.messages, &point.tables.messages);
            self.coverage.outboxes_moved += u64::from(after.outbox.bytes() > before.outbox.bytes());
            self.coverage.records_moved += u64::from(after.received_count() > before.received_count());
            self.repeat_moved_deliveries(&applied.entry.body, point);
            self.drop_moving_messages(bank, group, point);
        }
        self.check_hold(bank, group, point);
        self.ranges.messages.applied_at.insert((group, point.index), self.now);
        self.ranges.messages.entries.push((bank, (group, point.index)));
        let EntryBody::Commands { commands, .. } = &applied.entry.body else { return };
        let calls = &applied.result.commands;
        if let Err((invariant, detail)) =
            self.ranges.messages.model.apply(bank, group, commands, calls, point, &mut self.coverage)
        {
            self.checks.violate(invariant, format!("group {group}, entry {}: {detail}", point.index));
        }
    }

    /// Records that a recovery has lost committed entries of a group.
    pub(super) fn record_lost_bank_entries(&mut self, group: GroupId) {
        if let Some(bank) = self.bank_of(group) {
            self.ranges.messages.model.exempt(bank);
        }
    }
}
