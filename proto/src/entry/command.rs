//! Defines the commands that log entries contain, and their protobuf encoding.

use super::{
    ConsumerCommand, EntryError, KeyedCommand, MessageCommand, Routing,
    callers::{CALLER_FRAME_BYTES_MAX, CLAIMS_FRAME_BYTES_MAX},
};
use crate::log::v1 as wire;
use bytes::Bytes;
use quorate_types::{Caller, IdempotencyKey, Level, Route, SessionId};

/// A client request that is replicated through a group's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// A command for the group's state machine.
    Apply {
        /// The payload that is passed to the plugin.
        bytes: Bytes,
        /// Deduplicates retries: a command with a ticket is applied once, however often it appears in the
        /// log.
        ticket: Option<Ticket>,
        /// The identity of the access token with which the command was submitted.
        caller: Option<Caller>,
        /// The routing key, if any.
        routing: Routing,
    },
    /// A command for the state machine, with an idempotency key. Boxed to keep the other variants small.
    ApplyKeyed(Box<KeyedCommand>),
    /// An operation on an event consumer.
    Consumer(ConsumerCommand),
    /// A step in the delivery of messages between groups.
    Message(Box<MessageCommand>),
    /// Opens a session.
    OpenSession {
        /// The session's idle timeout, in milliseconds of log time.
        timeout_ms: u64,
        /// Distinguishes the session ID from those of other groups: see [`SessionId::term`]. Always 0 before
        /// cluster protocol level 10.
        scope: u32,
    },
    /// A keep-alive, which resets a session's idle timeout without calling the state machine.
    KeepSession {
        /// The session to keep alive.
        session: SessionId,
        /// Acknowledges the replies to all commands with a lower sequence number, as in [`Ticket`].
        answered_below: u64,
    },
    /// Closes a session, if it is still open.
    CloseSession {
        /// The session to close.
        session: SessionId,
    },
}

/// Identifies a command within a session, so that retries can be deduplicated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// The session that the command belongs to.
    pub session: SessionId,
    /// The command's sequence number in the session, starting at 1.
    pub sequence: u64,
    /// Acknowledges the replies to all commands with a lower sequence number, so that the group can discard
    /// them. At most `sequence`.
    pub answered_below: u64,
}

/// The maximum protobuf overhead of a command in a `SessionCommands` entry: the outer and inner framing, the
/// session ID, `sequence` and `answered_below`.
pub(super) const SESSION_FRAME_BYTES_MAX: usize = 80;

impl Command {
    /// Creates a command without deduplication: it is applied each time it appears in the log.
    #[must_use]
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self::Apply { bytes: bytes.into(), ticket: None, caller: None, routing: Routing::Unrouted }
    }

    /// Creates a command that a range's own plugin proposes, and that therefore needs no routing key.
    #[must_use]
    pub fn local(bytes: impl Into<Bytes>) -> Self {
        Self::Apply { bytes: bytes.into(), ticket: None, caller: None, routing: Routing::Local }
    }

    /// Creates a command that is applied at most once if `ticket` is set.
    #[must_use]
    pub fn ticketed(bytes: impl Into<Bytes>, ticket: Option<Ticket>) -> Self {
        Self::Apply { bytes: bytes.into(), ticket, caller: None, routing: Routing::Unrouted }
    }

    /// Creates a command with the idempotency key `key`. Duplicates are not applied for as long as the group
    /// remembers the key.
    #[must_use]
    pub fn keyed(bytes: impl Into<Bytes>, key: IdempotencyKey) -> Self {
        Self::ApplyKeyed(Box::new(KeyedCommand {
            bytes: bytes.into(),
            key,
            routing: Routing::Unrouted,
            caller: None,
            has_user_share: false,
        }))
    }

    /// The identity of the access token with which the command was submitted, if the leader recorded one.
    #[must_use]
    pub fn caller(&self) -> Option<&Caller> {
        match self {
            Self::Apply { caller, .. } => caller.as_ref(),
            Self::ApplyKeyed(keyed) => keyed.caller.as_ref(),
            Self::Message(message) => message.caller.as_ref(),
            _ => None,
        }
    }

    /// Whether an end user submitted the command.
    #[must_use]
    pub fn is_from_user(&self) -> bool {
        self.caller().is_some_and(Caller::is_user)
    }

    /// Replaces the recorded identity of the command's submitter. Has no effect on session and consumer
    /// operations, which never reach the plugin and record none.
    ///
    /// A command with this identity must not enter the log before the cluster has reached [`Level::CALLERS`].
    pub fn set_caller(&mut self, new: Option<Caller>) {
        match self {
            Self::Apply { caller, .. } => *caller = new,
            Self::ApplyKeyed(keyed) => keyed.caller = new,
            Self::Message(message) => message.caller = new,
            _ => {}
        }
    }

    /// Returns the command with its caller replaced, as by [`set_caller`](Self::set_caller).
    #[must_use]
    pub fn with_caller(mut self, caller: Option<Caller>) -> Self {
        self.set_caller(caller);
        self
    }

    /// Returns the command's routing, which determines the range of a sharded group that may apply it.
    /// Operations on sessions and event consumers have no routing key.
    #[must_use]
    pub fn routing(&self) -> &Routing {
        static UNROUTED: Routing = Routing::Unrouted;
        match self {
            Self::Apply { routing, .. } => routing,
            Self::ApplyKeyed(keyed) => &keyed.routing,
            Self::Message(message) => &message.routing,
            _ => &UNROUTED,
        }
    }

    /// The route, if the command has a routing key.
    #[must_use]
    pub fn route(&self) -> Option<&Route> {
        self.routing().route()
    }

    /// Replaces the routing. Has no effect on session and consumer operations.
    pub fn set_routing(&mut self, new: Routing) {
        match self {
            Self::Apply { routing, .. } => *routing = new,
            Self::ApplyKeyed(keyed) => keyed.routing = new,
            Self::Message(message) => message.routing = new,
            _ => {}
        }
    }

    /// Makes the group store the command's routing key, if there is one, with the events that the command
    /// emits.
    ///
    /// Such a command must not enter the log before the cluster has reached [`Level::RELEASE_0_4`].
    pub fn retain_key(&mut self) {
        if let Routing::Key(route) = self.routing() {
            self.set_routing(Routing::RetainedKey(route.clone()));
        }
    }

    /// Limits an end user's command to the user's share of the idempotency keys, if the cluster's `level` allows it.
    pub fn enforce_user_share(&mut self, level: Level) {
        if let Self::ApplyKeyed(keyed) = self {
            keyed.has_user_share =
                level >= Level::RELEASE_0_5 && keyed.caller.as_ref().is_some_and(Caller::is_user);
        }
    }

    /// Returns the command with its route replaced. `None` makes the command unrouted.
    #[must_use]
    pub fn with_route(mut self, route: Option<Route>) -> Self {
        self.set_routing(route.into());
        self
    }

    /// The protocol level that the cluster must have reached before this kind of command is proposed.
    #[must_use]
    pub fn level(&self) -> Level {
        match self {
            Self::ApplyKeyed(keyed) if keyed.has_user_share => Level::RELEASE_0_5,
            Self::Message(_) => Level::RELEASE_0_4,
            _ if self.is_from_user() => Level::RELEASE_0_4,
            _ if matches!(self.routing(), Routing::RetainedKey(_)) => Level::RELEASE_0_4,
            _ if !matches!(self.routing(), Routing::Unrouted) => Level::RANGES,
            Self::ApplyKeyed(_) | Self::Consumer(_) => Level::RETENTION,
            _ => Level::FIRST,
        }
    }

    /// The size of all variable-length fields, in bytes: the payload, keys and names. The caller's identity
    /// is counted in full, although an entry stores it only once for all commands that share it.
    #[must_use]
    pub fn stored_size(&self) -> usize {
        let content_bytes = match self {
            Self::ApplyKeyed(keyed) => keyed.bytes.len() + keyed.key.as_str().len(),
            Self::Consumer(consumer) => consumer.name.as_str().len(),
            Self::Message(message) => message.action.encoded_len(),
            _ => self.size(),
        };
        content_bytes
            + self.routing().stored_size()
            + self.caller().map_or(0, |caller| CALLER_FRAME_BYTES_MAX + caller.size())
            + self.caller().and_then(Caller::claims).map_or(0, |_| CLAIMS_FRAME_BYTES_MAX)
    }

    /// Returns the payload for the state machine, or `None` if the command never reaches the plugin.
    #[must_use]
    pub fn bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Apply { bytes, .. } => Some(bytes),
            Self::ApplyKeyed(keyed) => Some(&keyed.bytes),
            Self::Message(message) => message.plugin_input(),
            Self::Consumer(_)
            | Self::OpenSession { .. }
            | Self::KeepSession { .. }
            | Self::CloseSession { .. } => None,
        }
    }

    /// Returns the size of the payload in bytes, or 0 if there is no payload.
    #[must_use]
    pub fn size(&self) -> usize {
        self.bytes().map_or(0, Bytes::len)
    }

    /// Returns whether the command is a session keep-alive or closes a session. Refusing such a command would
    /// expire a live session, or leave an unused session open.
    #[must_use]
    pub fn is_sign_of_life(&self) -> bool {
        matches!(self, Self::KeepSession { .. } | Self::CloseSession { .. })
    }

    /// Whether the command involves a session, an idempotency key, a consumer or a message. Its entry then needs
    /// the larger `SessionCommands` encoding, and even a group that is frozen after repeated traps may be
    /// able to answer it.
    #[must_use]
    pub fn has_session(&self) -> bool {
        !matches!(self, Self::Apply { ticket: None, .. })
    }
}

impl From<Bytes> for Command {
    fn from(bytes: Bytes) -> Self {
        Self::new(bytes)
    }
}

impl From<SessionId> for wire::SessionId {
    fn from(SessionId { term, number }: SessionId) -> Self {
        Self { term, number }
    }
}

fn session(id: Option<wire::SessionId>) -> Result<SessionId, EntryError> {
    let wire::SessionId { term, number } =
        id.ok_or_else(|| damaged("a session command has no session ID"))?;
    Ok(SessionId { term, number })
}

pub(super) fn damaged(cause: &str) -> EntryError {
    EntryError::Damaged { cause: cause.into() }
}

impl From<&Command> for wire::SessionCommand {
    fn from(command: &Command) -> Self {
        use wire::session_command::What;
        let kind = match command {
            Command::Apply { bytes, ticket: None, .. } => What::Plain(bytes.clone()),
            Command::Apply { bytes, ticket: Some(Ticket { session, sequence, answered_below }), .. } => {
                What::Once(wire::CommandOnce {
                    session: Some((*session).into()),
                    sequence: *sequence,
                    answered_below: *answered_below,
                    command: bytes.clone(),
                })
            }
            Command::ApplyKeyed(keyed) => What::Keyed(keyed.as_ref().into()),
            Command::Consumer(consumer) => What::Consumer(consumer.into()),
            Command::Message(message) => What::Message(message.as_ref().into()),
            Command::OpenSession { timeout_ms, scope } => {
                What::Open(wire::OpenSession { timeout_ms: *timeout_ms, scope: *scope })
            }
            Command::KeepSession { session, answered_below } => What::Keep(wire::KeepSession {
                session: Some((*session).into()),
                answered_below: *answered_below,
            }),
            Command::CloseSession { session } => {
                What::Close(wire::CloseSession { session: Some((*session).into()) })
            }
        };
        Self { what: Some(kind) }
    }
}

impl TryFrom<wire::SessionCommand> for Command {
    type Error = EntryError;

    fn try_from(message: wire::SessionCommand) -> Result<Self, EntryError> {
        use wire::session_command::What;
        let unknown = || damaged("unknown command kind");
        Ok(match message.what.ok_or_else(unknown)? {
            What::Plain(bytes) => Self::new(bytes),
            What::Keyed(keyed) => Self::ApplyKeyed(Box::new(keyed.try_into()?)),
            What::Consumer(consumer) => Self::Consumer(consumer.try_into()?),
            What::Message(message) => message.try_into()?,
            What::Once(wire::CommandOnce { session: id, sequence, answered_below, command: bytes }) => {
                let ticket = Ticket { session: session(id)?, sequence, answered_below };
                Self::ticketed(bytes, Some(ticket))
            }
            What::Open(wire::OpenSession { timeout_ms, scope }) => Self::OpenSession { timeout_ms, scope },
            What::Keep(wire::KeepSession { session: id, answered_below }) => {
                Self::KeepSession { session: session(id)?, answered_below }
            }
            What::Close(wire::CloseSession { session: id }) => Self::CloseSession { session: session(id)? },
        })
    }
}
