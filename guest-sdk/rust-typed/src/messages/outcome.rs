//! The outcome that a callback receives. Results and rejection data are decoded on access, so that no receiver
//! can prevent a callback from running.

use super::http;
use crate::{
    HttpResponse, Never, decode,
    raw::MessageOutcome,
    wire::{self, DEPTH_MAX},
};
use serde::{Deserialize, de::DeserializeOwned};
use serde_json::{Map, Value};
use std::{fmt, marker::PhantomData};

/// The outcome of a message whose result is `T`, and whose receiver has the rejections `R`.
#[derive(Clone, Debug)]
pub enum Outcome<T, R = Never> {
    /// The receiver applied the message.
    Applied(Applied<T>),
    /// The message had no effect.
    Rejected(Rejected<R>),
    /// The message may or may not have been applied, so do not compensate for it.
    Unknown,
}

#[doc(hidden)]
pub fn outcome<T, R>(outcome: MessageOutcome) -> Outcome<T, R> {
    let applied = |reply| Outcome::Applied(Applied { reply, result: PhantomData });
    let rejected = |code, message: &str| Outcome::Rejected(Rejected::without_data(code, message.to_owned()));
    match outcome {
        MessageOutcome::Unknown => Outcome::Unknown,
        MessageOutcome::Reply(reply) => applied(Some(reply)),
        MessageOutcome::LongReply => applied(None),
        MessageOutcome::Rejection(payload) => Outcome::Rejected(Rejected::parse(&payload)),
        MessageOutcome::Trapped => rejected("$TRAPPED", "the receiver trapped"),
        MessageOutcome::Refused => rejected("$REFUSED", "the receiver's outbox is full"),
    }
}

/// The reply to a message that was applied.
#[derive(Clone, Debug)]
pub struct Applied<T> {
    reply: Option<Vec<u8>>,
    result: PhantomData<fn() -> T>,
}

impl<T> Applied<T> {
    fn reply(&self) -> Result<&[u8], DecodeError> {
        self.reply.as_deref().ok_or(DecodeError::TooLong)
    }
}

impl<T: DeserializeOwned> Applied<T> {
    /// Decodes the result, and ignores unknown fields.
    ///
    /// # Errors
    /// Fails if the reply exceeded 32 KiB or does not match `T`. The message was applied nonetheless.
    pub fn result(&self) -> Result<T, DecodeError> {
        decode_json(self.reply()?)
    }
}

impl Applied<HttpResponse> {
    /// Decodes the response.
    ///
    /// # Errors
    /// Fails if the gateway's reply does not have the format of endpoints.
    pub fn result(&self) -> Result<HttpResponse, DecodeError> {
        http::parse_response(self.reply()?)
    }
}

/// The reason why a message was not applied.
#[derive(Clone, Debug)]
pub struct Rejected<R> {
    /// The receiver's code, or `$TRAPPED`, `$REFUSED` or `$UNTYPED`.
    pub code: String,
    /// The human-readable message. With the code `$UNTYPED`, it is the whole rejection.
    pub message: String,
    /// The whole rejection, if it is a typed one.
    json: Option<String>,
    rejections: PhantomData<fn() -> R>,
}

impl<R> Rejected<R> {
    fn without_data(code: &str, message: String) -> Self {
        Self { code: code.to_owned(), message, json: None, rejections: PhantomData }
    }

    fn parse(payload: &[u8]) -> Self {
        /// serde_json skips other fields without recursion, so the data can have any depth.
        #[derive(Deserialize)]
        struct Head {
            code: String,
            message: String,
        }
        let text = String::from_utf8_lossy(payload).into_owned();
        match serde_json::from_slice(text.as_bytes()) {
            // serde would also read a struct from an array.
            Ok(Head { code, message }) if text.trim_ascii_start().starts_with('{') => {
                Self { code, message, json: Some(text), rejections: PhantomData }
            }
            _ => Self::without_data("$UNTYPED", text),
        }
    }

    /// Returns the data as JSON, or `None` if there is none or it nests too deeply.
    #[must_use]
    pub fn data(&self) -> Option<Value> {
        parse_json(self.json.as_ref()?.as_bytes()).ok()?.as_object_mut()?.remove("data")
    }

    /// Decodes the code and data as the stub's enum. Returns `None` if the stub lacks the code, or if the data does
    /// not match it.
    #[must_use]
    pub fn typed(&self) -> Option<R>
    where
        R: DeserializeOwned,
    {
        // Try a unit variant first, which ignores data that a newer receiver has added.
        decode::lenient(&self.code.as_str().into()).ok().or_else(|| {
            let mut tagged = Map::new();
            tagged.insert(self.code.clone(), self.data().unwrap_or_default());
            decode::lenient(&tagged.into()).ok()
        })
    }
}

/// The reason why a result or an HTTP body cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DecodeError {
    /// The reply exceeded 32 KiB, and was omitted or truncated.
    TooLong,
    /// The reply does not have the expected type. The text names the invalid field.
    Mismatch(String),
}

impl fmt::Display for DecodeError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong => formatter.write_str("the reply exceeded 32 KiB"),
            Self::Mismatch(problem) => {
                write!(formatter, "the reply does not have the expected type: {problem}")
            }
        }
    }
}

impl std::error::Error for DecodeError {}

pub(super) fn mismatch(problem: impl fmt::Display) -> DecodeError {
    DecodeError::Mismatch(problem.to_string())
}

pub(super) fn decode_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    decode::lenient(&parse_json(bytes)?).map_err(mismatch)
}

/// Limits the depth, because decoding a recursive type could otherwise overflow the stack.
pub(super) fn parse_json(bytes: &[u8]) -> Result<Value, DecodeError> {
    let json = wire::parse(bytes).map_err(mismatch)?;
    if !wire::is_within_depth(&json, DEPTH_MAX) {
        return Err(mismatch(format_args!("it nests more than {DEPTH_MAX} arrays and objects")));
    }
    Ok(json)
}
