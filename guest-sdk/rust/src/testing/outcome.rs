//! The outcome of a call in the test harnesses: a reply, a rejection or a trap.

use crate::{MessageOutcome, Rejection, Reply};
use std::any::Any;
use std::panic::{self, AssertUnwindSafe};

/// The maximum size of a reply or rejection that returns to the sender of a message.
pub const ANSWER_BYTES_MAX: usize = 32 << 10;

/// The result of a command or query.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Outcome {
    /// The machine replied.
    Reply(Reply),
    /// The machine rejected the request. The state is unchanged.
    Rejection(Rejection),
    /// The machine panicked with this message. The state is unchanged.
    Trapped(String),
}

impl Outcome {
    /// Runs the machine, and turns a panic into an outcome.
    pub(super) fn capture(action: impl FnOnce() -> Result<Reply, Rejection>) -> Self {
        match panic::catch_unwind(AssertUnwindSafe(action)) {
            Ok(Ok(reply)) => Self::Reply(reply),
            Ok(Err(rejection)) => Self::Rejection(rejection),
            Err(payload) => Self::Trapped(panic_message(payload.as_ref())),
        }
    }

    /// Returns the reply.
    ///
    /// # Panics
    /// Panics if the outcome is a different variant.
    #[track_caller]
    pub fn reply(self) -> Vec<u8> {
        match self {
            Self::Reply(reply) => reply.into_bytes(),
            other => panic!("expected a reply, found {other:?}"),
        }
    }

    /// Returns the reply as text.
    ///
    /// # Panics
    /// Panics if the outcome is a different variant, or the payload is not valid UTF-8.
    #[track_caller]
    pub fn reply_text(self) -> String {
        text(self.reply())
    }

    /// Returns the rejection.
    ///
    /// # Panics
    /// Panics if the outcome is a different variant.
    #[track_caller]
    pub fn rejection(self) -> Vec<u8> {
        match self {
            Self::Rejection(rejection) => rejection.into_bytes(),
            other => panic!("expected a rejection, found {other:?}"),
        }
    }

    /// Returns the rejection as text.
    ///
    /// # Panics
    /// Panics if the outcome is a different variant, or the payload is not valid UTF-8.
    #[track_caller]
    pub fn rejection_text(self) -> String {
        text(self.rejection())
    }

    /// Returns the machine's panic message.
    ///
    /// # Panics
    /// Panics if the machine did not panic.
    #[track_caller]
    pub fn panic_message(self) -> String {
        match self {
            Self::Trapped(message) => message,
            other => panic!("expected a panic, found {other:?}"),
        }
    }
}

/// Like a node, omits a long reply and truncates a long rejection.
impl From<Outcome> for MessageOutcome {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Reply(reply) if reply.as_bytes().len() > ANSWER_BYTES_MAX => Self::LongReply,
            Outcome::Reply(reply) => Self::Reply(reply.into_bytes()),
            Outcome::Rejection(rejection) => {
                let mut payload = rejection.into_bytes();
                payload.truncate(ANSWER_BYTES_MAX);
                Self::Rejection(payload)
            }
            Outcome::Trapped(_) => Self::Trapped,
        }
    }
}

#[track_caller]
fn text(bytes: Vec<u8>) -> String {
    match String::from_utf8(bytes) {
        Ok(text) => text,
        Err(error) => panic!("expected UTF-8, found \"{}\"", error.as_bytes().escape_ascii()),
    }
}

/// Extracts the message from a panic payload.
pub(super) fn panic_message(payload: &(dyn Any + Send)) -> String {
    let literal = payload.downcast_ref::<&str>().map(|text| (*text).to_owned());
    literal.or_else(|| payload.downcast_ref::<String>().cloned()).unwrap_or_else(|| "a panic".into())
}

/// Converts the outcome of a migration into a `Result` with the error or panic message.
pub(super) fn migration_result(outcome: Outcome) -> Result<(), String> {
    match outcome {
        Outcome::Reply(_) => Ok(()),
        Outcome::Rejection(rejection) => Err(text(rejection.into_bytes())),
        Outcome::Trapped(message) => Err(format!("panicked: {message}")),
    }
}
