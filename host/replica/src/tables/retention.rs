//! The host's answers to commands that involve retained events, consumers, idempotency keys or the outbox.

use crate::ports::Outcome;

/// The result of a command that left the plugin's state unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetentionAnswer {
    /// The consumer was created, advanced or deleted.
    Changed,
    /// The consumer was already in the requested state.
    Unchanged,
    /// The command had no effect.
    Refused(RetentionRefusal),
}

/// The reason for refusing a command or a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RetentionRefusal {
    /// Reported to clients as `EVENTS_NOT_RETAINED`.
    #[error("the group does not retain events")]
    NotRetained,
    /// Reported to clients as `EVENTS_GONE`.
    #[error("events after this position are no longer retained")]
    EventsGone,
    /// Reported to clients as `CURSOR_UNKNOWN`.
    #[error("this position is not in the group's history")]
    CursorUnknown,
    /// Reported to clients as `CONSUMER_NOT_FOUND`.
    #[error("the group has no such consumer")]
    ConsumerNotFound,
    /// Reported to clients as `CONSUMERS_FULL`.
    #[error("the group has reached its limit of {} consumers", super::CONSUMERS_MAX)]
    ConsumersFull,
    /// Reported to clients as `STREAM_FULL`.
    #[error(
        "the command emits events, and unacknowledged events have reached the limit of {bytes_max} bytes"
    )]
    StreamFull { bytes_max: u64 },
    /// Reported to clients as `IDEMPOTENCY_KEY_REUSED`.
    #[error("this idempotency key was already used for a different command or by another caller")]
    KeyReused,
    /// Reported to clients as `IDEMPOTENCY_KEYS_FULL`.
    #[error("the group cannot retain more than its {keys} idempotency keys, which use {bytes} bytes")]
    KeysFull { keys: u64, bytes: u64 },
    /// Reported to clients as `IDEMPOTENCY_KEYS_FULL`.
    #[error(
        "this user's share of the idempotency keys is full: {keys} keys and {bytes} bytes count toward it"
    )]
    UserShareFull { keys: u64, bytes: u64 },
    /// Reported to clients as `IDEMPOTENCY_KEYS_FULL`.
    #[error("the outcome has {bytes} bytes, and a user's idempotency key can store at most {bytes_max}")]
    UserOutcomeTooLarge { bytes: u64, bytes_max: u64 },
    /// Reported to clients as `OUTBOX_FULL`.
    #[error("the command sends messages, and too many earlier ones are still pending")]
    OutboxFull,
}

impl RetentionAnswer {
    /// Returns the stable code that represents this answer in digests.
    pub(crate) fn code(self) -> u8 {
        match self {
            Self::Changed => 1,
            Self::Unchanged => 2,
            Self::Refused(RetentionRefusal::NotRetained) => 3,
            Self::Refused(RetentionRefusal::EventsGone) => 4,
            Self::Refused(RetentionRefusal::CursorUnknown) => 5,
            Self::Refused(RetentionRefusal::ConsumerNotFound) => 6,
            Self::Refused(RetentionRefusal::ConsumersFull) => 7,
            Self::Refused(RetentionRefusal::StreamFull { .. }) => 8,
            Self::Refused(RetentionRefusal::KeyReused) => 9,
            Self::Refused(RetentionRefusal::KeysFull { .. }) => 10,
            Self::Refused(RetentionRefusal::OutboxFull) => 11,
            Self::Refused(RetentionRefusal::UserShareFull { .. }) => 12,
            Self::Refused(RetentionRefusal::UserOutcomeTooLarge { .. }) => 13,
        }
    }
}

impl From<RetentionRefusal> for Outcome {
    fn from(refusal: RetentionRefusal) -> Self {
        Self::Retention(RetentionAnswer::Refused(refusal))
    }
}
