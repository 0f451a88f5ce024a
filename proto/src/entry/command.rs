//! Commands as entries of the log hold them.

use super::{ConsumerCommand, EntryError, KeyedCommand, Routing, callers::CALLER_FRAME_BYTES_MAX};
use crate::log::v1 as wire;
use bytes::Bytes;
use quorate_types::{Caller, IdempotencyKey, Level, Route, SessionId};

/// What a client has a group do, by way of its log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Bytes for the group's machine.
    Apply {
        /// The bytes.
        bytes: Bytes,
        /// A command with a ticket is applied once, however often it is in the log.
        ticket: Option<Ticket>,
        /// The token that submitted the command.
        caller: Option<Caller>,
        /// The routing key, if any.
        routing: Routing,
    },
    /// Bytes for the group's machine, with an idempotency key. Boxed to keep all other commands small.
    ApplyKeyed(Box<KeyedCommand>),
    /// A change of a consumer.
    Consumer(ConsumerCommand),
    /// A session begins.
    OpenSession {
        /// The session ends when so much of the log's time has passed since it was last used, in
        /// milliseconds.
        timeout_ms: u64,
        /// Makes the ID differ from those of other groups: see [`SessionId::term`]. 0 before level 10.
        scope: u32,
    },
    /// A session is used, without a command for the machine.
    KeepSession {
        /// The session.
        session: SessionId,
        /// As in [`Ticket`].
        answered_below: u64,
    },
    /// A session ends, if it has not.
    CloseSession {
        /// The session.
        session: SessionId,
    },
}

/// Which command of a session one is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ticket {
    /// The session.
    pub session: SessionId,
    /// Which of its commands, counted from 1.
    pub sequence: u64,
    /// The client has the answers of all commands of the session before this one, so they need not be kept.
    /// At most `sequence`.
    pub answered_below: u64,
}

/// What protobuf adds to a command at most where one of its entry has to do with a session: its frame and
/// that of the command within, the session, two numbers.
pub(super) const SESSION_FRAME_BYTES_MAX: usize = 80;

impl Command {
    /// A command for the machine that is applied as often as it is in the log.
    #[must_use]
    pub fn new(bytes: impl Into<Bytes>) -> Self {
        Self::Apply { bytes: bytes.into(), ticket: None, caller: None, routing: Routing::Unrouted }
    }

    /// A command that a range's own plugin proposes.
    #[must_use]
    pub fn local(bytes: impl Into<Bytes>) -> Self {
        Self::Apply { bytes: bytes.into(), ticket: None, caller: None, routing: Routing::Local }
    }

    /// A command for the machine that is applied once if it has a ticket.
    #[must_use]
    pub fn ticketed(bytes: impl Into<Bytes>, ticket: Option<Ticket>) -> Self {
        Self::Apply { bytes: bytes.into(), ticket, caller: None, routing: Routing::Unrouted }
    }

    /// A command for the machine that is applied once while the group retains `key`.
    #[must_use]
    pub fn keyed(bytes: impl Into<Bytes>, key: IdempotencyKey) -> Self {
        Self::ApplyKeyed(Box::new(KeyedCommand {
            bytes: bytes.into(),
            key,
            routing: Routing::Unrouted,
            caller: None,
        }))
    }

    /// The token that submitted the command, if the leader recorded one.
    #[must_use]
    pub fn caller(&self) -> Option<&Caller> {
        match self {
            Self::Apply { caller, .. } => caller.as_ref(),
            Self::ApplyKeyed(keyed) => keyed.caller.as_ref(),
            _ => None,
        }
    }

    /// Replaces the caller. Operations on sessions and consumers never reach the plugin, and have none.
    ///
    /// A caller must not enter the log before [`Level::CALLERS`].
    pub fn set_caller(&mut self, new: Option<Caller>) {
        match self {
            Self::Apply { caller, .. } => *caller = new,
            Self::ApplyKeyed(keyed) => keyed.caller = new,
            _ => {}
        }
    }

    /// The command after [`set_caller`](Self::set_caller).
    #[must_use]
    pub fn with_caller(mut self, caller: Option<Caller>) -> Self {
        self.set_caller(caller);
        self
    }

    /// How the command relates to the bounds of a range. Operations on sessions and consumers are unrouted.
    #[must_use]
    pub fn routing(&self) -> &Routing {
        static UNROUTED: Routing = Routing::Unrouted;
        match self {
            Self::Apply { routing, .. } => routing,
            Self::ApplyKeyed(keyed) => &keyed.routing,
            _ => &UNROUTED,
        }
    }

    /// The route, if the command has a routing key.
    #[must_use]
    pub fn route(&self) -> Option<&Route> {
        self.routing().route()
    }

    /// Replaces the routing of a command for the machine.
    pub fn set_routing(&mut self, new: Routing) {
        match self {
            Self::Apply { routing, .. } => *routing = new,
            Self::ApplyKeyed(keyed) => keyed.routing = new,
            _ => {}
        }
    }

    /// Makes the group store the routing key, if there is one, with the command's retained events.
    ///
    /// Such a command must not enter the log before [`Level::RELEASE_0_4`].
    pub fn retain_key(&mut self) {
        if let Routing::Key(route) = self.routing() {
            self.set_routing(Routing::RetainedKey(route.clone()));
        }
    }

    /// The command with this route, or without any.
    #[must_use]
    pub fn with_route(mut self, route: Option<Route>) -> Self {
        self.set_routing(route.into());
        self
    }

    /// The level that the cluster must have reached before this kind of command is proposed.
    #[must_use]
    pub fn level(&self) -> Level {
        match self {
            _ if matches!(self.routing(), Routing::RetainedKey(_)) => Level::RELEASE_0_4,
            _ if !matches!(self.routing(), Routing::Unrouted) => Level::RANGES,
            Self::ApplyKeyed(_) | Self::Consumer(_) => Level::RETENTION,
            _ => Level::FIRST,
        }
    }

    /// The size of all variable-length fields, in bytes: the payload, keys and names. A caller counts in full,
    /// although commands of one entry may share it.
    #[must_use]
    pub fn stored_size(&self) -> usize {
        let own = match self {
            Self::ApplyKeyed(keyed) => keyed.bytes.len() + keyed.key.as_str().len(),
            Self::Consumer(consumer) => consumer.name.as_str().len(),
            _ => self.size(),
        };
        own + self.routing().stored_size()
            + self.caller().map_or(0, |caller| CALLER_FRAME_BYTES_MAX + caller.size())
    }

    /// The bytes for the machine; none if the command manages a session or a consumer.
    #[must_use]
    pub fn bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Apply { bytes, .. } => Some(bytes),
            Self::ApplyKeyed(keyed) => Some(&keyed.bytes),
            Self::Consumer(_)
            | Self::OpenSession { .. }
            | Self::KeepSession { .. }
            | Self::CloseSession { .. } => None,
        }
    }

    /// How many bytes the machine is given.
    #[must_use]
    pub fn size(&self) -> usize {
        self.bytes().map_or(0, Bytes::len)
    }

    /// Whether it keeps a session alive or closes it. Refusing it would expire a live session, or leave an unused one.
    #[must_use]
    pub fn is_sign_of_life(&self) -> bool {
        matches!(self, Self::KeepSession { .. } | Self::CloseSession { .. })
    }

    /// Whether the command involves a session, an idempotency key or a consumer. Its entry then needs the larger
    /// encoding, and even a frozen group may be able to answer it.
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
        let what = match command {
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
        Self { what: Some(what) }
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
