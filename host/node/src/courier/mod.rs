//! Delivers the messages in a range's outbox, and logs their outcomes.
//!
//! The range's leader runs a [`Courier`] while its outbox has messages. Every command that a courier submits is
//! harmless if it is repeated, late or lost, because replicas check it when they apply it. A new leader therefore
//! starts from the applied state alone, and a deposed leader needs no fencing.
//!
//! No replica checks a [`Call`] to an endpoint. It therefore carries an idempotency key, and starts only shortly after
//! a quorum has confirmed the leader's state.

mod answers;
mod calls;
mod change;
mod confirmation;
mod deliveries;
mod inherited;
mod retry;

use crate::{LeadingReplica, planted::planted};
use answers::Answers;
use bytes::Bytes;
use calls::Calls;
pub use calls::{Call, CallAdmission, CallResult};
pub use change::{ChangeStep, OutboxChange, Owners};
pub use confirmation::ValidUntil;
use deliveries::Deliveries;
pub use inherited::InheritedCalls;
use quorate_catalog::CatalogState;
use quorate_replica::{
    Command, MessageAction, Obstacle, Receipt,
    ports::AppliedPoint,
    tables::{Outbox, PendingMessage},
};
use quorate_types::{GroupId, GroupName, RangeState};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The number of a destination's oldest messages that the courier considers. It bounds the work of one poll.
const WINDOW_MESSAGES: usize = 1_024;
/// The maximum number of commands in a batch.
const BATCH_COMMANDS_MAX: usize = 256;
/// The size at which a batch, or its receipts, are complete, in bytes.
pub const BATCH_BYTES_MAX: usize = 512 << 10;
/// The maximum time between two polls. It bounds how late a courier notices a change of the catalog.
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(500);

/// Whether a leader must run a courier. Ask when a courier has ended, and whenever [`may_become_needed`] holds.
#[must_use]
pub fn is_needed(leader: &LeadingReplica) -> bool {
    !leader.applied.tables.messages.outbox.is_empty()
}

/// Whether a replica that has advanced from `previous` to `current` may need a courier that does not run yet.
#[must_use]
pub fn may_become_needed(previous: &AppliedPoint, current: &AppliedPoint) -> bool {
    let is_successor = current.term != previous.term && !planted!(NewLeaderWithoutCourier);
    !current.tables.messages.outbox.is_empty() && (is_successor || previous.tables.messages.outbox.is_empty())
}

/// The local state from which a courier decides. A courier ends when its replica no longer leads.
#[derive(Clone, Copy)]
pub struct Facts<'a> {
    catalog: &'a CatalogState,
    /// The sending range, or the unsharded group.
    group: GroupId,
    applied: &'a AppliedPoint,
}

impl<'a> Facts<'a> {
    #[must_use]
    pub fn new(catalog: &'a CatalogState, leader: &'a LeadingReplica) -> Self {
        Self { catalog, group: leader.group, applied: &leader.applied }
    }

    fn outbox(&self) -> &'a Outbox {
        &self.applied.tables.messages.outbox
    }

    /// Returns the name under which the range sends, or the reason why it neither delivers nor logs outcomes.
    fn sender(&self) -> Result<GroupName, Obstacle> {
        let group = self.catalog.group(self.group).filter(|group| !self.catalog.is_paused(&group.name));
        let name = group.ok_or(Obstacle::SenderPaused)?.name.logical();
        let is_blocked = self.applied.is_fenced() || self.applied.poison.is_frozen();
        if is_blocked { Err(Obstacle::SenderBlocked) } else { Ok(name) }
    }
}

/// Identifies a message within a destination's queue, by its number and origin.
type MessageId = (u64, Bytes);

fn message_id(message: &PendingMessage) -> MessageId {
    (message.number, message.sent.origin.clone())
}

/// Commands to submit to the leader of a range, in order. Pass the batch to [`Courier::complete`] afterwards.
#[derive(Clone, Debug)]
pub struct Batch {
    pub range: GroupId,
    pub commands: Vec<Command>,
    /// The messages that the last commands deliver.
    delivered: Vec<MessageId>,
    bytes: usize,
}

impl Batch {
    fn new(range: GroupId) -> Self {
        Self { range, commands: Vec::new(), delivered: Vec::new(), bytes: 0 }
    }

    fn is_full(&self) -> bool {
        self.commands.len() >= BATCH_COMMANDS_MAX || self.bytes >= BATCH_BYTES_MAX
    }

    fn push(&mut self, command: Command) {
        self.bytes += command.stored_size();
        self.commands.push(command);
    }
}

/// The result of a [`Batch`]. The default means that no leader responded.
#[derive(Clone, Debug, Default)]
pub struct Response {
    /// The results of the commands, in order. A command without one is repeated.
    pub receipts: Vec<Receipt>,
    /// The highest log index on which the receipts depend.
    pub index: u64,
    /// The state of the responding range, by which the courier follows keys during a split or merge.
    pub range: Option<Arc<RangeState>>,
}

/// Decides which messages of one outbox to deliver or answer next. All times are monotonic.
#[derive(Debug, Default)]
pub struct Courier {
    deliveries: Deliveries,
    calls: Calls,
    answers: Answers,
}

impl Courier {
    /// Returns the batches to submit now, which may run concurrently. Call it after the outbox has changed, after
    /// a batch has completed, and at [`next_poll`](Self::next_poll).
    pub fn poll(&mut self, now: Duration, facts: &Facts<'_>) -> Vec<Batch> {
        self.answers.forget_answered(facts.outbox());
        self.deliveries.forget_idle(now, facts);
        let Ok(sender) = facts.sender() else { return Vec::new() };
        let mut batches = Vec::new();
        if !facts.outbox().is_held() && !self.answers.is_full() {
            batches = self.deliveries.next_batches(now, facts, &sender, &self.answers);
        }
        batches.extend(self.answers.next_batch(now, facts));
        batches
    }

    /// Records the result of a batch. Every batch must be completed, if necessary with an empty response.
    pub fn complete(&mut self, now: Duration, batch: Batch, response: Response) {
        match batch.commands.first().and_then(Command::message_action) {
            Some(MessageAction::Answer(_)) => self.answers.complete(now, &batch, &response),
            _ => self.deliveries.complete(now, batch, response, &mut self.answers),
        }
    }

    /// Returns the calls to hand to gateways now, which may run concurrently. Call it after each
    /// [`poll`](Self::poll).
    pub fn poll_calls(
        &mut self,
        now: Duration,
        facts: &Facts<'_>,
        inherited: InheritedCalls,
        admission: &impl CallAdmission,
    ) -> Vec<Call> {
        let Ok(sender) = facts.sender() else { return Vec::new() };
        let calls = self.calls.poll(now, facts.outbox(), &sender, &self.answers, admission);
        calls.into_iter().map(|call| inherited.mark(call)).collect()
    }

    /// Returns the group on which calls need a read barrier now. Ask after each [`poll_calls`](Self::poll_calls).
    /// `knows_catalog` says whether a quorum has confirmed the local catalog since the node started.
    pub fn poll_barrier(
        &mut self,
        now: Duration,
        facts: &Facts<'_>,
        knows_catalog: impl FnOnce() -> bool,
    ) -> Option<GroupId> {
        self.calls.poll_barrier(now, facts.group, knows_catalog)
    }

    /// Records the end of that barrier. Every barrier must be completed.
    pub fn complete_barrier(&mut self, now: Duration, has_succeeded: bool) {
        self.calls.confirmation.complete(now, has_succeeded);
    }

    /// Records the result of a call. Every call must be completed.
    pub fn complete_call(&mut self, now: Duration, call: &Call, result: CallResult) {
        self.calls.complete(now, call, result, &mut self.answers);
    }

    /// Returns the latest time for the next poll, or `None` if the courier has finished. `now` is the time of the
    /// last poll.
    #[must_use]
    pub fn next_poll(&self, now: Duration, facts: &Facts<'_>) -> Option<Duration> {
        // It outlasts a recent barrier, which the next call can use too.
        let is_finished =
            facts.outbox().is_empty() && self.deliveries.is_idle() && self.calls.confirmation.renew_at <= now;
        let retries = self
            .deliveries
            .retry_times()
            .chain(self.answers.retry_times())
            .chain(self.calls.retry_times())
            .chain([self.calls.confirmation.renew_at])
            .filter(|at| *at > now);
        (!is_finished).then(|| retries.fold(now + POLL_INTERVAL_MAX, Duration::min))
    }

    /// Returns the reason why messages wait, for each destination that has one.
    #[must_use]
    pub fn obstacles(&self, facts: &Facts<'_>) -> BTreeMap<String, Obstacle> {
        let (sender, failures) = (facts.sender(), self.deliveries.obstacles());
        let common = self.answers.common_obstacle();
        let obstacle = |destination: &str| match &sender {
            Err(obstacle) => Some(*obstacle),
            Ok(_) if facts.outbox().is_held() => Some(Obstacle::Held),
            Ok(_) if calls::endpoint_name(destination).is_some() => {
                self.answers.obstacle(destination).or_else(|| self.calls.obstacle(destination)).or(common)
            }
            Ok(sender) => (self.answers.obstacle(destination))
                .or_else(|| deliveries::resolve(facts.catalog, sender, destination).err())
                .or_else(|| failures.get(destination).copied())
                .or(common),
        };
        let destinations = facts.outbox().backlogs().map(|backlog| backlog.destination);
        destinations
            .filter_map(|destination| Some((destination.to_owned(), obstacle(destination)?)))
            .collect()
    }
}
