//! Streams of events, as a browser's `EventSource` and `curl --no-buffer` read them.

use super::{answer::Answer, refused::Refused};
use crate::watch::LAST_EVENT_ID;
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use http_body::Frame;
use http_body_util::StreamBody;
use prost::DecodeError;
use serde_json::Value;
use std::{convert::Infallible, time::Duration};
use tokio::time::timeout;
use tonic::{
    Status, Streaming,
    body::Body,
    codegen::http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header::ACCEPT, request::Parts},
};

/// How often something is said when nothing happens: proxies close what is silent for a minute.
pub(crate) const SIGN_OF_LIFE: Duration = Duration::from_secs(15);
const EVENT_STREAM: &str = "text/event-stream";
/// A comment, which clients skip.
const COMMENT: &str = ": keep-alive\n\n";
/// What no proxy may keep, hold back or pack.
const HEADERS: [(&str, &str); 3] = [
    ("content-type", EVENT_STREAM),
    ("cache-control", "no-store, no-transform"),
    ("x-accel-buffering", "no"),
];

/// One event of a stream. JSON has no line breaks of its own.
pub(super) fn event(kind: &str, id: Option<String>, data: &Value) -> String {
    let id = id.map(|id| format!("id: {id}\n")).unwrap_or_default();
    format!("event: {kind}\n{id}data: {data}\n\n")
}

/// A stream of messages as text, each as `tell` has it, with a comment whenever nothing has come for so long.
pub(crate) fn events(
    messages: impl Stream<Item = Result<Bytes, Status>> + Send + Unpin + 'static,
    tell: impl FnMut(Bytes) -> Result<String, DecodeError> + Send + 'static,
    sign_of_life: Duration,
) -> impl Stream<Item = String> + Send {
    stream::unfold(Some((messages, tell)), move |state| async move {
        let (mut messages, mut tell) = state?;
        let Ok(next) = timeout(sign_of_life, messages.next()).await else {
            return Some((COMMENT.to_owned(), Some((messages, tell))));
        };
        let told =
            next?.and_then(|message| tell(message).map_err(|error| Status::internal(error.to_string())));
        Some(match told {
            Ok(text) => (text, Some((messages, tell))),
            // The client comes back by itself, and says what it has seen.
            Err(status) => (event("ended", None, &Refused::from(status).to_json()), None),
        })
    })
}

/// The answer that such a stream is.
pub(super) fn streamed(
    messages: Streaming<Bytes>,
    tell: impl FnMut(Bytes) -> Result<String, DecodeError> + Send + 'static,
) -> Answer {
    told(events(messages, tell, SIGN_OF_LIFE))
}

/// Whether a request is of a client like a browser's `EventSource`: after a stream that has ended it comes back by
/// itself, after a refusal never.
pub(super) fn comes_back(parts: &Parts) -> bool {
    parts.method == Method::GET && parts.headers.get(ACCEPT).is_some_and(|accepted| accepted == EVENT_STREAM)
}

/// A stream that says why it ends, and nothing else.
pub(super) fn ended(refused: &Refused) -> Answer {
    told(stream::iter([event("ended", None, &refused.to_json())]))
}

fn told(events: impl Stream<Item = String> + Send + 'static) -> Answer {
    let frames = events.map(|event| Ok::<_, Infallible>(Frame::data(Bytes::from(event))));
    let mut answer = Response::new(Body::new(StreamBody::new(frames)));
    for (name, value) in HEADERS {
        answer.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    answer
}

/// The last event that a client has seen, who comes back.
pub(super) fn last_seen<T>(
    headers: &HeaderMap,
    read: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, Refused> {
    let Some(id) = headers.get(LAST_EVENT_ID) else { return Ok(None) };
    let wrong = || Refused::request(StatusCode::BAD_REQUEST, LAST_EVENT_ID, "expected an event ID");
    id.to_str().ok().and_then(read).map(Some).ok_or_else(wrong)
}
