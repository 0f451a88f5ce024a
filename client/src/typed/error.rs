//! The errors of typed calls, and the decoding of outcomes into results.

use super::{Value, Variants};
use crate::{ClientError, Outcome, TrapKind};
use serde::{Deserialize, de::DeserializeOwned};
use std::fmt;

/// Why a typed call has no result. `R` is the generated enum of the plugin's rejections.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Error<R> {
    /// The plugin rejected the request, and the state is unchanged.
    Rejected(Box<Rejection<R>>),
    /// The plugin trapped, and the state is unchanged.
    Trapped {
        /// The kind of trap.
        kind: TrapKind,
        /// A human-readable description of the trap.
        message: String,
    },
    /// A reply or an event does not have the generated type. **A command with such a reply was applied.**
    Mismatch {
        /// The difference from the expected type.
        message: String,
        /// What the plugin sent.
        payload: bytes::Bytes,
    },
    /// The call failed. If [`ClientError::outcome_unknown`] returns `true`, a command may still have been applied.
    Client(Box<ClientError>),
}

/// A plugin's rejection.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Rejection<R> {
    /// The code, which is empty if the group's plugin is not typed.
    pub code: String,
    /// A human-readable explanation.
    pub message: String,
    /// The data as JSON, or `null`. For `INVALID_ARGUMENTS`, `data["field"]` is the path of the argument.
    pub data: Value,
    /// The code and data as a variant, if they match a rejection that the plugin declared at generation time.
    pub typed: Option<R>,
}

impl<R> Error<R> {
    /// Returns the rejection if it is one that the plugin declares.
    pub fn rejection(&self) -> Option<&R> {
        match self {
            Self::Rejected(rejection) => rejection.typed.as_ref(),
            _ => None,
        }
    }

    pub(super) fn mismatch(error: &serde_json::Error, payload: &bytes::Bytes) -> Self {
        Self::Mismatch { message: error.to_string(), payload: payload.clone() }
    }
}

pub(super) fn decode<T: DeserializeOwned, R: Variants>(outcome: &Outcome) -> Result<T, Error<R>> {
    #[derive(Default, Deserialize)]
    struct Envelope {
        code: String,
        message: String,
        #[serde(default)]
        data: Value,
    }
    match outcome {
        Outcome::Reply(reply) => {
            serde_json::from_slice(reply).map_err(|error| Error::mismatch(&error, reply))
        }
        Outcome::Trapped { kind, message } => Err(Error::Trapped { kind: *kind, message: message.clone() }),
        Outcome::Rejection(payload) => {
            let untyped =
                |_| Envelope { message: String::from_utf8_lossy(payload).into(), ..Envelope::default() };
            let Envelope { code, message, data } = serde_json::from_slice(payload).unwrap_or_else(untyped);
            let typed = R::decode(&code, data.to_string().as_bytes()).and_then(Result::ok);
            Err(Error::Rejected(Box::new(Rejection { code, message, data, typed })))
        }
    }
}

impl<R> From<ClientError> for Error<R> {
    fn from(error: ClientError) -> Self {
        Self::Client(Box::new(error))
    }
}

impl<R> fmt::Display for Error<R> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Rejected(rejection) if rejection.code.is_empty() => {
                write!(formatter, "rejected by a plugin that is not typed: {}", rejection.message)
            }
            Self::Rejected(rejection) => write!(formatter, "{}: {}", rejection.code, rejection.message),
            Self::Trapped { message, .. } => write!(formatter, "the plugin trapped: {message}"),
            Self::Mismatch { message, .. } => write!(
                formatter,
                "the call succeeded, but the plugin's data does not match this client ({message}); \
                 regenerate the client with `quorate client generate`"
            ),
            Self::Client(error) => error.fmt(formatter),
        }
    }
}

impl<R: fmt::Debug> std::error::Error for Error<R> {}
