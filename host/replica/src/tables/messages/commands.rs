//! Builds the commands that deliver and answer the messages of an outbox.

use super::{Outbox, PendingMessage};
use bytes::Bytes;
use quorate_proto::entry::{Cause, Command, Delivery, Floor, MessageAction, MessageAnswer, MessageOutcome};
use quorate_types::{Bounds, Caller, GroupName, Partitioning, Route};

/// In an unsharded group, the empty key means that a command has no routing key.
fn route(key: &Bytes, is_sharded: bool) -> Option<Route> {
    (is_sharded || !key.is_empty()).then(|| Route::to(key.clone()))
}

impl PendingMessage {
    /// Returns the command that runs the message at its receiver. `partitioning` is the sender's. `after` is the
    /// number of the message between the same keys that must run first, or 0.
    #[must_use]
    pub fn delivery_command(
        &self,
        sender: &GroupName,
        partitioning: Partitioning,
        after: u64,
        is_receiver_sharded: bool,
        cause: Option<Cause>,
    ) -> Command {
        let delivery = Delivery {
            sender: sender.name().to_owned(),
            origin: partitioning.position(&self.sent.origin),
            number: self.number,
            after,
            command: self.sent.command.clone(),
        };
        Command::message(MessageAction::Deliver(delivery), cause)
            .with_route(route(&self.sent.key, is_receiver_sharded))
            .with_caller(Some(Caller::group(sender)))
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
            sender: sender.name().to_owned(),
            start: bounds.start.clone(),
            end: bounds.end.clone(),
            number: self.floor(destination),
        }
    }
}
