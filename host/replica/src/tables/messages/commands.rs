//! Builds the commands that deliver and answer the messages of an outbox.

use super::{Outbox, PendingMessage, rows::tenant_of};
use bytes::Bytes;
use quorate_proto::entry::{Cause, Command, Delivery, Floor, MessageAction, MessageAnswer, MessageOutcome};
use quorate_types::{Bounds, Caller, GroupName, Partitioning, Route};

/// In an unsharded group, the empty key means that a command has no routing key.
fn route(key: &Bytes, is_sharded: bool) -> Option<Route> {
    (is_sharded || !key.is_empty()).then(|| Route::to(key.clone()))
}

/// Returns the name under which the receiver keeps the sender's records and floors. It has a tenant if `destination`
/// has one: the two spellings of a group have separate queues, so they must not share a floor.
fn sender_name(sender: &GroupName, destination: &str) -> String {
    if tenant_of(destination).is_some() { sender.to_string() } else { sender.name().to_owned() }
}

/// A sending group as one destination sees it.
#[derive(Clone, Debug)]
pub struct SenderIdentity {
    name: String,
    caller: Caller,
    is_foreign: bool,
}

impl SenderIdentity {
    /// `sender` names a whole group, and `destination` is the text that its plugin passed to `send`.
    #[must_use]
    pub fn new(sender: &GroupName, destination: &str) -> Self {
        let is_foreign = tenant_of(destination).is_some_and(|tenant| tenant != sender.tenant());
        let caller = if is_foreign { Caller::foreign_group(sender) } else { Caller::group(sender) };
        Self { name: sender_name(sender, destination), caller, is_foreign }
    }

    /// Whether the sender and the destination belong to different tenants.
    #[must_use]
    pub fn is_foreign(&self) -> bool {
        self.is_foreign
    }
}

impl PendingMessage {
    /// Returns the command that runs the message at its receiver. `partitioning` is the sender's. `after` is the
    /// number of the message between the same keys that must run first, or 0.
    #[must_use]
    pub fn delivery_command(
        &self,
        sender: &SenderIdentity,
        partitioning: Partitioning,
        after: u64,
        is_receiver_sharded: bool,
        cause: Option<Cause>,
    ) -> Command {
        let delivery = Delivery {
            sender: sender.name.clone(),
            origin: partitioning.position(&self.sent.origin),
            number: self.number,
            after,
            command: self.sent.command.clone(),
        };
        Command::message(MessageAction::Deliver(delivery), cause)
            .with_route(route(&self.sent.key, is_receiver_sharded))
            .with_caller(Some(sender.caller.clone()))
    }

    /// Returns the command that logs the message's outcome at its sender.
    #[must_use]
    pub fn answer_command(
        &self,
        outcome: &MessageOutcome,
        is_sender_sharded: bool,
        cause: Option<Cause>,
    ) -> Command {
        let sent = &self.sent;
        let answer = MessageAnswer {
            destination: sent.destination.clone(),
            number: self.number,
            origin: sent.origin.clone(),
            tag: sent.tag.clone(),
            kind: outcome.kind,
            payload: if sent.tag.is_empty() { Bytes::new() } else { outcome.payload.clone() },
        };
        // The route gives the callback's events their routing key.
        Command::message(MessageAction::Answer(answer), cause)
            .with_route(route(&sent.origin, is_sender_sharded))
    }
}

impl Outbox {
    /// Returns the floor to send to `destination`. `bounds` must come from the same applied point as the outbox, so
    /// that the floor stays true after keys have moved.
    #[must_use]
    pub fn floor_within(&self, bounds: &Bounds, sender: &GroupName, destination: &str) -> Floor {
        Floor {
            sender: sender_name(sender, destination),
            start: bounds.start.clone(),
            end: bounds.end.clone(),
            number: self.floor(destination),
        }
    }
}
