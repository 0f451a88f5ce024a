//! The host's answers to session operations, and its reasons for refusing a session's command.

use quorate_types::SessionId;

/// The result of a session operation, or of a session's command that did not reach the plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionAnswer {
    /// The session was opened.
    Opened(OpenedSession),
    /// A keep-alive renewed the session.
    Kept,
    /// The session was closed, or had already ended.
    Closed,
    /// The operation or command had no effect.
    Refused(SessionRefusal),
}

/// The parameters of a newly opened session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenedSession {
    pub session: SessionId,
    /// The log time without any use after which the session expires, in milliseconds.
    pub timeout_ms: u64,
    /// The maximum number of commands whose replies the client has not acknowledged yet.
    pub commands_max: u64,
}

/// Why a session operation or command was refused without calling the plugin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionRefusal {
    /// The session has ended or never existed.
    #[error("the group has no session {session}: it has ended or never existed")]
    Unknown { session: SessionId },
    /// The group has reached its limit on open sessions.
    #[error("the group has reached its limit of {max} sessions")]
    TooMany { max: u64 },
    /// The requested timeout is outside the range that the group allows.
    #[error("the session timeout for this group must be from {min} to {max} milliseconds")]
    Timeout { min: u64, max: u64 },
    /// The session has too many commands whose replies the client has not acknowledged.
    #[error(
        "too many unacknowledged commands in the session: the client has acknowledged the replies below sequence \
        number {answered_below}, and may be at most {max} commands ahead"
    )]
    TooFarAhead {
        /// The client has acknowledged all replies below this sequence number.
        answered_below: u64,
        /// The limit on unacknowledged commands.
        max: u64,
    },
    /// The cached replies of the session, or of all sessions together, have reached their size limit.
    #[error("unacknowledged replies use {bytes} bytes, and the limit is {max}")]
    RepliesFull {
        bytes: u64,
        /// The limit in bytes.
        max: u64,
    },
    /// The client has already acknowledged this command's reply, which is therefore no longer cached.
    #[error(
        "the client has already acknowledged all replies of this session below sequence number {answered_below}"
    )]
    Answered {
        /// The client has acknowledged all replies below this sequence number.
        answered_below: u64,
    },
    /// The sequence number was already used for a different command, or by a different caller.
    #[error(
        "this sequence number was already used for a different command in the session, or by another caller"
    )]
    OtherCommand,
}

impl SessionRefusal {
    /// Returns the stable code that represents this refusal in digests.
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Unknown { .. } => 1,
            Self::TooMany { .. } => 2,
            Self::Timeout { .. } => 3,
            Self::TooFarAhead { .. } => 4,
            Self::RepliesFull { .. } => 5,
            Self::Answered { .. } => 6,
            Self::OtherCommand => 7,
        }
    }
}
