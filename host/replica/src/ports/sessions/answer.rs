use quorate_types::SessionId;

/// What came of a command about a session, or of one of a session that the machine was not asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionAnswer {
    /// It is open.
    Opened(OpenedSession),
    /// The session was used.
    Kept,
    /// The session has ended, now or before.
    Closed,
    /// Nothing was done.
    Refused(SessionRefusal),
}

/// A session that was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenedSession {
    pub session: SessionId,
    /// Time of the log that may pass without a use before the session ends.
    pub timeout_ms: u64,
    /// Commands of it that may wait for the client to say that it has their answers.
    pub commands_max: u64,
}

/// Why nothing was done. The machine was not asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionRefusal {
    /// There is no such session.
    #[error("the group has no session {session}: it has ended or never existed")]
    Unknown { session: SessionId },
    /// The group has as many sessions as it may.
    #[error("the group has reached its limit of {max} sessions")]
    TooMany { max: u64 },
    /// The time-out that was asked for is none that the group allows.
    #[error("the session timeout for this group must be from {min} to {max} milliseconds")]
    Timeout { min: u64, max: u64 },
    /// Too many commands of the session wait for the client to say that it has their answers.
    #[error(
        "too many unacknowledged commands in the session: the client has acknowledged the replies below sequence \
        number {answered_below}, and may be at most {max} commands ahead"
    )]
    TooFarAhead {
        /// What it has said.
        answered_below: u64,
        /// How many there may be.
        max: u64,
    },
    /// The answers that are kept have as many bytes as they may.
    #[error("unacknowledged replies use {bytes} bytes, and the limit is {max}")]
    RepliesFull {
        bytes: u64,
        /// How many there may be.
        max: u64,
    },
    /// The client has said that it has the answer, so it was forgotten.
    #[error(
        "the client has already acknowledged all replies of this session below sequence number {answered_below}"
    )]
    Answered {
        /// What it has said.
        answered_below: u64,
    },
    /// The sequence number was used for another command.
    #[error(
        "this sequence number was already used for a different command in the session, or by another caller"
    )]
    OtherCommand,
}

impl SessionRefusal {
    /// The stable code of this refusal, as digests hold it.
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
