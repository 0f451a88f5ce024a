//! Lets a test inspect the messages of one group, and answer them by hand.

use super::{Harness, parse};
use crate::{
    HttpRequest, HttpResponse, Plugin,
    layout::CallId,
    messages::{
        ENDPOINT_PREFIX, answer,
        http::{self, RequestLine, ResponseLine},
    },
    raw::{
        Message, MessageOutcome, Pair,
        testing::{ANSWER_BYTES_MAX, Outcome},
    },
    scheduler::PendingCall,
    wire,
};
use serde::Serialize;
use serde_json::Value;
use std::{ops::Deref, time::Duration};

/// The minimum delay of a timer, and so the duration of each step of the scheduler.
const SCHEDULER_STEP: Duration = Duration::from_millis(10);

/// A pending message. It dereferences to the untyped [`Message`], for `to`, `key` and `origin`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent(Message);

impl Sent {
    /// Returns the `method` and `args` of the command, or `None` for an HTTP call.
    #[must_use]
    pub fn request(&self) -> Option<Value> {
        (!self.to.starts_with(ENDPOINT_PREFIX)).then(|| parse(&self.command))
    }

    /// Returns the request of an HTTP call, or `None` for a command.
    #[must_use]
    pub fn http_request(&self) -> Option<HttpRequest> {
        let (RequestLine { method, path, headers }, body) = http::split(&self.command).ok()?;
        Some(HttpRequest { method, path, headers, body })
    }

    /// Returns the `method` and `args` of the callback, if there is one.
    #[must_use]
    pub fn callback(&self) -> Option<Value> {
        (!self.tag.is_empty()).then(|| parse(&self.tag))
    }
}

impl Deref for Sent {
    type Target = Message;

    fn deref(&self) -> &Message {
        &self.0
    }
}

/// Returns the outcome of a command that was applied with this result.
#[must_use]
#[track_caller]
pub fn applied(result: &impl Serialize) -> MessageOutcome {
    Outcome::Reply(wire::to_bytes(&wire::encode(result, "result")).into()).into()
}

/// Returns the outcome of a message that was rejected. Pass `&()` if the rejection has no data.
#[must_use]
#[track_caller]
pub fn rejected(code: &str, message: &str, data: &impl Serialize) -> MessageOutcome {
    let data = Some(wire::encode(data, "data")).filter(|data| !data.is_null());
    Outcome::Rejection(wire::rejection(code, message, data)).into()
}

/// Returns the outcome of a message that may or may not have been applied.
#[must_use]
pub fn unknown() -> MessageOutcome {
    MessageOutcome::Unknown
}

/// Like a gateway, lowercases the names of headers, truncates a long body, and gives `unknown` for 429 and 5xx.
impl From<HttpResponse> for MessageOutcome {
    fn from(HttpResponse { status, headers, body, truncated }: HttpResponse) -> Self {
        if matches!(status, 429 | 500..) {
            return Self::Unknown;
        }
        let headers = headers.into_iter().map(|(name, value)| (name.to_ascii_lowercase(), value)).collect();
        let mut line = ResponseLine { status, headers, truncated };
        let encode = |line: &ResponseLine| {
            [&serde_json::to_vec(line).expect("strings can be written")[..], b"\n", &body].concat()
        };
        line.truncated |= encode(&line).len() > ANSWER_BYTES_MAX;
        let mut reply = encode(&line);
        reply.truncate(ANSWER_BYTES_MAX);
        Self::Reply(reply)
    }
}

impl<P: Plugin> Harness<P> {
    /// Returns the messages that have no outcome yet, oldest first.
    #[must_use]
    pub fn messages(&self) -> Vec<Sent> {
        self.raw.messages().cloned().map(Sent).collect()
    }

    /// Gives a pending message its outcome: [`applied`], [`rejected`], [`unknown`] or an [`HttpResponse`].
    ///
    /// If it has a callback, advances the log time until that has run once, usually by 20 ms. Returns the failed
    /// attempts of that period, which [`Harness::advance`] retries.
    ///
    /// # Panics
    /// Panics if the message is not pending.
    #[track_caller]
    pub fn answer(&mut self, message: &Sent, outcome: impl Into<MessageOutcome>) -> Vec<Outcome> {
        assert!(self.raw.remove_message(message), "the message to {} is not pending", message.to);
        let mut failures = Vec::new();
        if !message.tag.is_empty() {
            self.raw.answer(message, outcome.into()).reply();
            while self.raw.pairs().iter().any(is_undispatched_answer) {
                failures.extend(self.advance(SCHEDULER_STEP));
            }
            failures.extend(self.advance(SCHEDULER_STEP));
        }
        failures
    }
}

fn is_undispatched_answer(pair: &Pair) -> bool {
    let call = CallId::from_key(&pair.key).and_then(|_| PendingCall::decode(&pair.value));
    call.is_some_and(|call| call.attempts == 0 && answer::decode(&call.request).is_some())
}
