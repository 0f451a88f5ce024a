//! The commands that carry messages between groups, and their results.

use super::{Command, EntryError, Routing, command::damaged};
use crate::log::v1 as wire;
use bytes::Bytes;
use quorate_types::Caller;
use std::fmt;
pub use wire::{
    Cause, Delivery, Floor, MessageAnswer, MessageOutcome, Obstacle, OutcomeKind,
    message_command::Action as MessageAction,
};

/// A step in the delivery of messages. Only nodes propose it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageCommand {
    /// The step.
    pub action: MessageAction,
    /// The entry of another log on which the command depends, if any.
    pub cause: Option<Cause>,
    /// The receiving key of a delivery, or the sending key of an answer.
    pub routing: Routing,
    /// The sending group of a delivery.
    pub caller: Option<Caller>,
}

impl MessageCommand {
    /// Returns the command of a delivery, or the payload of an answer that the plugin asked for. Other actions
    /// never call the plugin.
    #[must_use]
    pub fn plugin_input(&self) -> Option<&Bytes> {
        match &self.action {
            MessageAction::Deliver(delivery) => Some(&delivery.command),
            MessageAction::Answer(answer) if !answer.tag.is_empty() => Some(&answer.payload),
            _ => None,
        }
    }
}

impl Command {
    /// Creates a [`MessageCommand`] without a routing key or a caller.
    #[must_use]
    pub fn message(action: MessageAction, cause: Option<Cause>) -> Self {
        Self::Message(Box::new(MessageCommand { action, cause, routing: Routing::Unrouted, caller: None }))
    }

    /// Returns the action, if this is a [`MessageCommand`].
    #[must_use]
    pub fn message_action(&self) -> Option<&MessageAction> {
        if let Self::Message(message) = self { Some(&message.action) } else { None }
    }

    /// Whether the command delivers a message from another group.
    #[must_use]
    pub fn is_delivery(&self) -> bool {
        matches!(self.message_action(), Some(MessageAction::Deliver(_)))
    }
}

impl From<&MessageCommand> for wire::MessageCommand {
    fn from(command: &MessageCommand) -> Self {
        Self { action: Some(command.action.clone()), cause: command.cause }
    }
}

impl TryFrom<wire::MessageCommand> for Command {
    type Error = EntryError;

    fn try_from(wire::MessageCommand { action, cause }: wire::MessageCommand) -> Result<Self, EntryError> {
        Ok(Self::message(action.ok_or_else(|| damaged("a message command has no action"))?, cause))
    }
}

/// The result of a [`MessageCommand`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Receipt {
    /// The final outcome of a delivered message. For an answer, the outcome of the plugin's callback.
    Outcome(MessageOutcome),
    /// The host handled a command that is not a delivery, without calling the plugin.
    Done,
    /// The command must be repeated.
    Blocked(Obstacle),
}

impl From<OutcomeKind> for Receipt {
    fn from(kind: OutcomeKind) -> Self {
        Self::Outcome(MessageOutcome { kind: kind.into(), payload: Bytes::new() })
    }
}

impl From<Receipt> for wire::Receipt {
    fn from(receipt: Receipt) -> Self {
        match receipt {
            Receipt::Outcome(outcome) => Self { outcome: Some(outcome), obstacle: None },
            Receipt::Done => Self::default(),
            Receipt::Blocked(obstacle) => Self { outcome: None, obstacle: Some(obstacle.into()) },
        }
    }
}

impl From<wire::Receipt> for Receipt {
    fn from(receipt: wire::Receipt) -> Self {
        match receipt.obstacle {
            Some(_) => Self::Blocked(receipt.obstacle()),
            None => receipt.outcome.map_or(Self::Done, Self::Outcome),
        }
    }
}

impl OutcomeKind {
    /// Returns the name that the WIT package uses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Reply => "reply",
            Self::LongReply => "long-reply",
            Self::Rejection => "rejection",
            Self::Trapped => "trapped",
            Self::Refused => "refused",
        }
    }

    /// Whether the call is known to have succeeded.
    #[must_use]
    pub fn is_applied(self) -> bool {
        matches!(self, Self::Reply | Self::LongReply)
    }
}

impl Obstacle {
    /// Returns the stable name that the client API uses, such as `no_such_group`.
    #[must_use]
    pub fn name(self) -> String {
        self.as_str_name().trim_start_matches("OBSTACLE_").to_ascii_lowercase()
    }

    /// Parses a [`name`](Self::name). Returns `None` for an obstacle of a later release.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::from_str_name(&format!("OBSTACLE_{}", name.to_ascii_uppercase()))
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Unavailable => "the receiver has no reachable leader",
            Self::OutOfOrder => "an earlier message has not run yet",
            Self::InboxFull => "the receiver holds too many outcomes that their senders have not logged",
            Self::Moving => "the receiving key is moving to another range",
            Self::Frozen => "the receiver is frozen",
            Self::QuotaFull => "the tenant has reached its storage or memory quota",
            Self::StreamFull => "the receiver has too many unacknowledged events",
            Self::Throttled => "a rate limit delays them, or the receiver is overloaded",
            Self::Paused => "the receiver is paused",
            Self::NoSuchGroup => "no group has this name",
            Self::Held => "the outbox is held",
            Self::SenderPaused => "the sender is paused",
            Self::SenderBlocked => {
                "the sender cannot log outcomes, because it is frozen, full or unavailable"
            }
            Self::AnswerFailed => "the sender's `answered` function traps or returns an error",
            Self::NotAllowed => "the receiver's tenant has not allowed these messages",
            Self::NoGateway => "no gateway serves the endpoint",
            Self::EndpointFailing => "calls to the endpoint fail, and are being retried",
        })
    }
}
