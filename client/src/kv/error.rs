//! The errors of the `kv` and `lock` clients.

use crate::{ClientError, Outcome, reason};
use bytes::Bytes;
use std::fmt;

/// The result of a `kv` or `lock` operation.
pub type Result<T> = std::result::Result<T, Error>;

/// The reason why a `kv` or `lock` operation failed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Error {
    /// The plugin rejected the request, for example because a key is too long. The state is unchanged.
    Rejected(String),
    /// The keys of an atomic batch belong to different ranges. The state is unchanged.
    BatchCrossesRanges(String),
    /// The plugin trapped, for example because a batch exceeded a limit of the group. The state is unchanged.
    Trapped(String),
    /// The reply is malformed, which suggests that the group runs another plugin. A command was applied.
    UnexpectedReply(Bytes),
    /// A write of a list failed, possibly after some items were applied.
    Partial {
        /// For each item, whether it is known to be applied. The others were not, unless the outcome is unknown.
        applied: Vec<bool>,
        /// One of the failures. A failure with an unknown outcome takes precedence.
        cause: Box<Error>,
    },
    /// A range deletion failed, possibly after it had deleted its lower keys.
    PartialRange {
        /// The keys below this one are deleted. Pass it as the start to resume.
        resume_at: Bytes,
        /// The error that stopped the deletion.
        cause: Box<Error>,
    },
    /// The lease ended before the lock was released.
    LockLost,
    /// The call failed.
    Client(Box<ClientError>),
}

impl Error {
    /// Returns `true` if a failed command may have been applied, or may be applied later.
    #[must_use]
    pub fn outcome_unknown(&self) -> bool {
        match self {
            Self::Client(error) => error.outcome_unknown(),
            Self::Partial { cause, .. } | Self::PartialRange { cause, .. } => cause.outcome_unknown(),
            _ => false,
        }
    }

    /// Returns whether the plugin rejected an `expect` command because the key has a different value.
    pub(super) fn is_mismatch(&self) -> bool {
        matches!(self, Self::Rejected(message) if message.starts_with("MISMATCH: "))
    }
}

pub(super) fn reply(outcome: Outcome) -> Result<Bytes> {
    match outcome {
        Outcome::Reply(reply) => Ok(reply),
        Outcome::Trapped { message, .. } => Err(Error::Trapped(message)),
        Outcome::Rejection(rejection) => Err(Error::Rejected(String::from_utf8_lossy(&rejection).into())),
    }
}

/// Maps a batch's rejection to `BatchCrossesRanges` if it starts with that code. Only for a batch is a
/// leading code unambiguous, because other rejections can start with a key.
pub(super) fn classify_batch_error(error: Error) -> Error {
    match error {
        Error::Rejected(message) if message.starts_with(reason::BATCH_CROSSES_RANGES) => {
            Error::BatchCrossesRanges(message)
        }
        error => error,
    }
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        Self::Client(Box::new(error))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected(message) => write!(formatter, "the plugin rejected the request: {message}"),
            Self::BatchCrossesRanges(message) => formatter.write_str(message),
            Self::Trapped(message) => write!(formatter, "the plugin trapped: {message}"),
            Self::UnexpectedReply(_) => {
                formatter.write_str("the reply is malformed; check the plugin with `quorate group describe`")
            }
            Self::Partial { applied, cause } => {
                let count = applied.iter().filter(|applied| **applied).count();
                write!(formatter, "{count} of {} writes are known to be applied: {cause}", applied.len())
            }
            Self::PartialRange { resume_at, cause } => {
                write!(formatter, "the deletion stopped at \"{}\": {cause}", resume_at.escape_ascii())
            }
            Self::LockLost => formatter.write_str("the lease ended before the lock was released"),
            Self::Client(error) => error.fmt(formatter),
        }
    }
}

impl std::error::Error for Error {}
