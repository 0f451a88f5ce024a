//! Delivers and answers pending messages, with the commands that a node's courier submits.

use super::ScriptGroups;
use crate::checks::{describe_outcome, format_logs};
use crate::data::DisplayBytes;
use crate::same_json;
use bytes::Bytes;
use quorate_replica::ports::{Call, Outcome, SentMessage};
use quorate_replica::tables::{PendingMessage, SenderIdentity};
use quorate_replica::{Command, MessageAction, MessageOutcome, Obstacle, Receipt, ReplicaFault};
use quorate_types::Destination;
use serde_json::Value;
use std::fmt;

/// The number of consecutive deliveries after which the groups are assumed to send in a loop.
const DELIVERIES_MAX: usize = 1_000;

/// A message in a group's outbox. It stays valid when its origin moves to another range.
#[derive(Clone, Debug)]
pub struct Message {
    /// The index of the sending group.
    pub sender: usize,
    pub pending: PendingMessage,
}

/// Describes messages by their fields. A field that is `None` matches any value.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MessagePattern {
    pub origin: Option<Bytes>,
    pub to: Option<Bytes>,
    pub key: Option<Bytes>,
    pub command: Option<Bytes>,
    pub tag: Option<Bytes>,
}

impl MessagePattern {
    fn fields(&self) -> [(&'static str, Option<&[u8]>); 5] {
        let Self { origin, to, key, command, tag } = self;
        [("origin", origin), ("to", to), ("key", key), ("command", command), ("tag", tag)]
            .map(|(name, value)| (name, value.as_deref()))
    }

    #[must_use]
    pub fn matches(&self, sent: &SentMessage) -> bool {
        let actual: [&[u8]; 5] =
            [&sent.origin, sent.destination.as_bytes(), &sent.key, &sent.command, &sent.tag];
        let mut fields = self.fields().into_iter().zip(actual);
        fields.all(|((_, expected), actual)| {
            expected.is_none_or(|expected| expected == actual || is_same_request(expected, actual))
        })
    }
}

/// Whether both are the same typed request. The order of its fields depends on the SDK.
fn is_same_request(expected: &[u8], actual: &[u8]) -> bool {
    let parse = |bytes| serde_json::from_slice::<Value>(bytes).ok().filter(|json| json["method"].is_string());
    parse(expected).zip(parse(actual)).is_some_and(|(expected, actual)| same_json(&actual, &expected))
}

impl From<&SentMessage> for MessagePattern {
    fn from(sent: &SentMessage) -> Self {
        let SentMessage { origin, destination, key, command, tag } = sent.clone();
        let [origin, to, key, command, tag] = [origin, destination.into(), key, command, tag].map(Some);
        Self { origin, to, key, command, tag }
    }
}

impl fmt::Display for MessagePattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format =
            |(name, value): (&str, Option<&[u8]>)| Some(format!(" {name} = {}", DisplayBytes(value?)));
        let fields: Vec<_> = self.fields().into_iter().filter_map(format).collect();
        write!(formatter, "{{{} }}", fields.join(","))
    }
}

/// The reason why a message cannot be delivered or answered. Each `message` describes it and its sender.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error("{message} has no receiver; add its group to `[groups]`, or give it an outcome with `answer`")]
    NoSuchGroup { message: String },
    #[error("{message} cannot be delivered: {obstacle}")]
    Blocked { message: String, obstacle: Obstacle },
    #[error("`answered` failed for {message}, so a node would repeat the call forever: it gave {result}")]
    AnswerFailed { message: String, result: String },
    #[error(
        "messages are still pending after {DELIVERIES_MAX} deliveries, so they probably form a loop; the next is \
         {message}"
    )]
    Loop { message: String },
    #[error("the group has no pending message")]
    NonePending,
    #[error("no pending message matches {pattern}; the oldest is {message}")]
    NoMatch { pattern: String, message: String },
    #[error(transparent)]
    Host(#[from] ReplicaFault),
}

impl ScriptGroups {
    /// Iterates over a group's pending messages. Those from one origin to one group are in the order of sending.
    pub fn pending(&self, sender: usize) -> impl Iterator<Item = &PendingMessage> {
        self.groups[sender].ranges.iter().flat_map(|range| range.outbox().messages())
    }

    fn oldest(&self, sender: usize, is_wanted: impl Fn(&SentMessage) -> bool) -> Option<Message> {
        let matching = self.pending(sender).filter(|pending| is_wanted(&pending.sent));
        Some(Message { sender, pending: matching.min_by_key(|pending| pending.number)?.clone() })
    }

    /// Returns a group's oldest pending message that matches `pattern`.
    ///
    /// # Errors
    /// Fails if there is none.
    pub fn find_message(&self, sender: usize, pattern: &MessagePattern) -> Result<Message, MessageError> {
        self.oldest(sender, |sent| pattern.matches(sent)).ok_or_else(|| match self.oldest(sender, |_| true) {
            Some(oldest) => {
                MessageError::NoMatch { pattern: pattern.to_string(), message: self.describe(&oldest) }
            }
            None => MessageError::NonePending,
        })
    }

    /// Returns the oldest pending message of all groups, for a caller that has just delivered `delivered` others.
    /// Skips messages to endpoints and other tenants.
    ///
    /// # Errors
    /// Fails if that number suggests a loop.
    pub fn next_message(&self, delivered: usize) -> Result<Option<Message>, MessageError> {
        let oldest = (0..self.groups.len())
            .filter_map(|sender| self.oldest(sender, |sent| self.receiver_name(sender, sent).is_some()));
        match oldest.min_by_key(|message| message.pending.number) {
            Some(next) if delivered >= DELIVERIES_MAX => {
                Err(MessageError::Loop { message: self.describe(&next) })
            }
            next => Ok(next),
        }
    }

    /// Returns the name of the receiving group, if it belongs to the sender's tenant.
    pub(crate) fn receiver_name<'a>(&self, sender: usize, sent: &'a SentMessage) -> Option<&'a str> {
        let Ok(Destination::Group { tenant, name }) = Destination::parse(&sent.destination) else {
            return None;
        };
        tenant.is_none_or(|tenant| tenant == self.groups[sender].setup.info.name.tenant()).then_some(name)
    }

    /// Returns the index of the group to which a message is addressed.
    ///
    /// # Errors
    /// Fails if no group has that name.
    pub fn receiver(&self, message: &Message) -> Result<usize, MessageError> {
        let name = self.receiver_name(message.sender, &message.pending.sent);
        let receiver = self.groups.iter().position(|group| Some(group.setup.info.name.name()) == name);
        receiver.ok_or_else(|| MessageError::NoSuchGroup { message: self.describe(message) })
    }

    /// Runs a message at its receiver, and returns the call and the outcome. The message stays pending until it is
    /// [answered](Self::answer). The caller must deliver the messages between two keys in order.
    ///
    /// # Errors
    /// Fails if the message would wait on a node, or on a host fault.
    pub fn deliver(&mut self, message: &Message) -> Result<(Call, MessageOutcome), MessageError> {
        let (receiver, sent) = (self.receiver(message)?, &message.pending.sent);
        let sender = &self.groups[message.sender];
        let (name, source) = (&sender.setup.info.name, &sender.ranges[sender.owner(&sent.origin)]);
        let (range, is_sharded) = (source.range(), self.groups[receiver].is_sharded());
        let floor = source.outbox().floor_within(&range.bounds, name, &sent.destination);
        let identity = SenderIdentity::new(name, &sent.destination);
        let commands = vec![
            Command::message(MessageAction::Floor(floor), None),
            message.pending.delivery_command(&identity, range.partitioning, 0, is_sharded, None),
        ];
        let call = self.owner(receiver, &sent.key).apply_commands(commands)?.pop();
        let obstacle = match call.map(|call| (call.outcome.receipt(), call)) {
            Some((Receipt::Outcome(outcome), call)) => return Ok((call, outcome)),
            Some((Receipt::Blocked(obstacle), _)) => obstacle,
            Some((Receipt::Done, _)) | None => Obstacle::Unavailable,
        };
        Err(MessageError::Blocked { message: self.describe(message), obstacle })
    }

    /// Logs an outcome at the message's sender. Returns the call of `answered`, unless the message has no tag. If
    /// that call fails, the message stays pending.
    ///
    /// # Errors
    /// Fails on a host fault.
    pub fn answer(
        &mut self,
        message: &Message,
        outcome: &MessageOutcome,
    ) -> Result<Option<Call>, ReplicaFault> {
        let Message { sender, pending } = message;
        let command = pending.answer_command(outcome, self.groups[*sender].is_sharded(), None);
        let call = self.owner(*sender, &pending.sent.origin).apply_commands(vec![command])?.pop();
        Ok(call.filter(|call| call.outcome != Outcome::Message(Receipt::Done)))
    }

    /// Checks the result of [`answer`](Self::answer).
    ///
    /// # Errors
    /// Fails if `answered` did.
    pub fn check_answered(&self, message: &Message, call: Option<&Call>) -> Result<(), MessageError> {
        let Some(call) = call.filter(|call| !matches!(call.outcome, Outcome::Reply(_))) else {
            return Ok(());
        };
        let result = describe_outcome(&call.outcome) + &format_logs(&call.logs);
        Err(MessageError::AnswerFailed { message: self.describe(message), result })
    }

    pub(crate) fn describe(&self, message: &Message) -> String {
        let sender = self.groups[message.sender].setup.info.name.name();
        format!("the message {} from {sender}", MessagePattern::from(&message.pending.sent))
    }
}
