//! Executes the steps of an operator's holds, releases and drops, and checks that they reach every range.

use super::{group_name, model::Bank};
use crate::{
    checks::Invariant,
    cluster::Simulation,
    ranges::calls::{CallOrigin, Payload, Reply},
};
use quorate_node::courier::{ChangeStep, OutboxChange, Owners};
use quorate_replica::{
    Command, MessageAction, Receipt,
    ports::{AppliedPoint, Outcome},
};
use quorate_types::GroupId;
use std::time::Duration;

/// The time after which a change is left incomplete.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// The share of slices with messages that are delayed by `SLICE_DELAY`, while the operator drops one of those.
const DROPPED_SLICES_PER_MILLE: u64 = 250;
const SLICE_DELAY: Duration = Duration::from_secs(1);

pub(super) struct RunningChange {
    change: OutboxChange,
    action: MessageAction,
    /// The number of messages that all banks had sent when the change began.
    sent_before: usize,
    deadline: Duration,
    is_waiting: bool,
}

impl Simulation {
    pub(super) fn owners(&self, bank: Bank) -> Option<Owners> {
        Owners::find(&self.ranges.catalog, &group_name(bank))
    }

    /// Begins a change, unless the bank has one in progress.
    pub(super) fn change_outbox(&mut self, bank: Bank, action: MessageAction) {
        let (owners, messages) = (self.owners(bank), &mut self.ranges.messages);
        let Some(owners) = owners.filter(|_| !messages.changes.contains_key(bank)) else { return };
        if matches!(action, MessageAction::Hold(_)) {
            messages.holds.remove(bank);
        }
        let running = RunningChange {
            change: OutboxChange::new(&action, owners),
            action,
            sent_before: messages.model.sent_count(),
            deadline: self.now + CHANGE_TIMEOUT,
            is_waiting: false,
        };
        messages.changes.insert(bank, running);
    }

    /// Sometimes drops a message that the entry of `point` has put into a slice. Random drops would rarely finish before
    /// the slice arrives.
    pub(super) fn drop_moving_messages(
        &mut self,
        bank: Bank,
        range: GroupId,
        point: &AppliedPoint,
    ) -> Option<()> {
        let before = &self.checks.point_at(range, point.index - 1)?.tables.messages.outbox;
        let after = &point.tables.messages.outbox;
        let moved = before.messages().find(|message| {
            after.get(&message.sent.destination, message.number, &message.sent.origin).is_none()
        })?;
        let action = MessageAction::Drop(moved.sent.destination.clone());
        if !self.is_healing && self.ranges.random.chance(DROPPED_SLICES_PER_MILLE) {
            self.ranges.resharders_stalled_until = self.now + SLICE_DELAY;
            self.change_outbox(bank, action);
        }
        Some(())
    }

    /// Takes the next step of the bank's change, unless one is in flight.
    pub(super) fn step_outbox_change(&mut self, bank: Bank) -> Option<()> {
        let (owners, changes) = (self.owners(bank)?, &mut self.ranges.messages.changes);
        let running = changes.get_mut(bank).filter(|running| !running.is_waiting)?;
        let (range, payload) = match running.change.step() {
            ChangeStep::Done => {
                return changes.remove(bank).map(|done| self.check_outbox_change(bank, &done));
            }
            ChangeStep::Replaced => panic!("no bank is deleted, but {bank} counts as replaced"),
            _ if self.now > running.deadline => return changes.remove(bank).map(drop),
            ChangeStep::ReadOwners => {
                running.change.on_owners(owners);
                return self.step_outbox_change(bank);
            }
            ChangeStep::ReadRange(range) => (range, Payload::Barrier),
            ChangeStep::Submit(ranges) => (
                self.ranges.random.pick(&ranges)?,
                Payload::Command(Command::message(running.action.clone(), None)),
            ),
        };
        running.is_waiting = true;
        self.start_range_call(CallOrigin::OutboxChange(bank, range), self.leader_of(range), range, payload);
        Some(())
    }

    pub(in crate::ranges) fn handle_outbox_reply(&mut self, bank: Bank, range: GroupId, reply: &Reply) {
        let running = self.ranges.messages.changes.get_mut(bank).expect("a change outlives its calls");
        running.is_waiting = false;
        match reply {
            Reply::Outcome(Outcome::Message(Receipt::Done)) => running.change.on_applied(range),
            Reply::State(state) => {
                self.coverage.drops_delayed += u64::from(!running.change.on_range(state.as_deref()));
            }
            Reply::Outcome(_) | Reply::Failed => {}
        }
    }

    fn check_outbox_change(&mut self, bank: Bank, done: &RunningChange) {
        let (owners, messages) = (done.change.owners(), &mut self.ranges.messages);
        if let MessageAction::Drop(destination) = &done.action {
            match messages.model.check_drop(bank, destination, done.sent_before) {
                Ok(count) => self.coverage.messages_dropped += count,
                Err((invariant, detail)) => self.checks.violate(invariant, detail),
            }
        } else {
            self.coverage.holds_resharding += u64::from(!owners.reshardings.is_empty());
            messages.holds.insert(bank, matches!(done.action, MessageAction::Hold(true)));
        }
    }

    /// Checks that a range's new entry reflects its bank's last completed hold or release.
    pub(super) fn check_hold(&mut self, bank: Bank, group: GroupId, point: &AppliedPoint) {
        let (messages, is_held) = (&self.ranges.messages, point.tables.messages.outbox.is_held());
        let has_keys = point.range.as_ref().is_none_or(|range| !range.bounds.is_empty());
        if has_keys && messages.holds.get(bank) == Some(&!is_held) && !messages.model.has_lost_entries(bank) {
            let missed = if is_held { "release" } else { "hold" };
            let description = format!("group {group} has missed a {missed} at entry {}", point.index);
            self.checks.violate(Invariant::OutboxChangesComplete, description);
        }
    }
}
