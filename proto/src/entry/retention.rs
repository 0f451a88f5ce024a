//! Commands that use an idempotency key or change a consumer.

use super::{EntryError, Routing, command::damaged};
use crate::log::v1::{self as wire, consumer_command::Change};
use bytes::Bytes;
use quorate_types::{Caller, ConsumerName, Cursor, IdempotencyKey};

/// A command for the plugin that is applied once while the group retains its key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedCommand {
    /// The payload.
    pub bytes: Bytes,
    /// The idempotency key that the caller chose.
    pub key: IdempotencyKey,
    /// The routing key, which scopes the idempotency key. The stored outcome moves between ranges with the
    /// routing key.
    pub routing: Routing,
    /// The token that submitted the command.
    pub caller: Option<Caller>,
    /// Whether the caller is an end user who is limited to a share of the keys. Recorded in the log, because
    /// nodes before level 18 have no shares.
    pub has_user_share: bool,
}

/// An operation on one event consumer. The plugin is not called.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerCommand {
    /// The name of the consumer.
    pub name: ConsumerName,
    /// The operation to perform.
    pub change: ConsumerChange,
}

/// The operations on a consumer. Each is idempotent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumerChange {
    /// Creates the consumer, unless it exists.
    Create {
        /// Whether the consumer starts at the oldest retained event, instead of after the newest.
        from_oldest: bool,
    },
    /// Advances the consumer to a cursor.
    Acknowledge(Cursor),
    /// Deletes the consumer, if it exists.
    Delete,
}

impl From<&KeyedCommand> for wire::KeyedCommand {
    fn from(KeyedCommand { bytes, key, has_user_share, .. }: &KeyedCommand) -> Self {
        Self { key: key.to_string(), command: bytes.clone(), has_user_share: *has_user_share }
    }
}

impl TryFrom<wire::KeyedCommand> for KeyedCommand {
    type Error = EntryError;

    fn try_from(message: wire::KeyedCommand) -> Result<Self, EntryError> {
        let key = message.key.parse().map_err(|_| damaged("invalid idempotency key"))?;
        Ok(Self {
            bytes: message.command,
            key,
            routing: Routing::Unrouted,
            caller: None,
            has_user_share: message.has_user_share,
        })
    }
}

impl From<&ConsumerCommand> for wire::ConsumerCommand {
    fn from(command: &ConsumerCommand) -> Self {
        let change = match command.change {
            ConsumerChange::Create { from_oldest } => Change::Create(wire::CreateConsumer { from_oldest }),
            ConsumerChange::Acknowledge(Cursor { stream, number, stamp }) => {
                Change::Acknowledge(wire::Cursor { stream, number, stamp })
            }
            ConsumerChange::Delete => Change::Delete(wire::DeleteConsumer {}),
        };
        Self { name: command.name.to_string(), change: Some(change) }
    }
}

impl TryFrom<wire::ConsumerCommand> for ConsumerCommand {
    type Error = EntryError;

    fn try_from(message: wire::ConsumerCommand) -> Result<Self, EntryError> {
        let change = match message.change.ok_or_else(|| damaged("unknown consumer operation"))? {
            Change::Create(wire::CreateConsumer { from_oldest }) => ConsumerChange::Create { from_oldest },
            Change::Acknowledge(wire::Cursor { stream, number, stamp }) => {
                ConsumerChange::Acknowledge(Cursor { stream, number, stamp })
            }
            Change::Delete(_) => ConsumerChange::Delete,
        };
        Ok(Self { name: message.name.parse().map_err(|_| damaged("invalid consumer name"))?, change })
    }
}
