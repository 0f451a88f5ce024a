//! Encodes streams as server-sent events, for clients such as a browser's `EventSource` and
//! `curl --no-buffer`.

use super::{error::HttpError, response::HttpResponse};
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

/// The interval of keep-alive comments on an idle stream. Proxies commonly close connections that are idle
/// for a minute.
pub(crate) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
const EVENT_STREAM: &str = "text/event-stream";
/// A server-sent events comment line, which clients ignore.
const KEEP_ALIVE_COMMENT: &str = ": keep-alive\n\n";
/// Response headers that stop proxies from caching, buffering or compressing the stream.
const HEADERS: [(&str, &str); 3] = [
    ("content-type", EVENT_STREAM),
    ("cache-control", "no-store, no-transform"),
    ("x-accel-buffering", "no"),
];

/// Formats one event. Compact JSON contains no line breaks, so one `data` line is enough.
pub(super) fn format_event(kind: &str, id: Option<String>, data: &Value) -> String {
    let id = id.map_or_default(|id| format!("id: {id}\n"));
    format!("event: {kind}\n{id}data: {data}\n\n")
}

/// Renders each message with `render`, and inserts a comment whenever no message arrives for `keep_alive`. An
/// error becomes a final `ended` event.
pub(crate) fn render_events<T>(
    messages: impl Stream<Item = Result<T, Status>> + Send + Unpin + 'static,
    render: impl FnMut(T) -> Result<String, DecodeError> + Send + 'static,
    keep_alive: Duration,
) -> impl Stream<Item = String> + Send {
    stream::unfold(Some((messages, render)), move |state| async move {
        let (mut messages, mut render) = state?;
        let Ok(next) = timeout(keep_alive, messages.next()).await else {
            return Some((KEEP_ALIVE_COMMENT.to_owned(), Some((messages, render))));
        };
        let rendered =
            next?.and_then(|message| render(message).map_err(|error| Status::internal(error.to_string())));
        Some(match rendered {
            Ok(text) => (text, Some((messages, render))),
            // An `EventSource` then reconnects with the ID of the last event that it received.
            Err(status) => (format_event("ended", None, &HttpError::from(status).to_json()), None),
        })
    })
}

/// Builds the response that streams `messages` as server-sent events.
pub(super) fn stream_response(
    messages: Streaming<Bytes>,
    render: impl FnMut(Bytes) -> Result<String, DecodeError> + Send + 'static,
) -> HttpResponse {
    event_stream_response(render_events(messages, render, KEEP_ALIVE_INTERVAL))
}

/// Whether the client behaves like a browser's `EventSource`, which reconnects after a stream ends, but never
/// after an error status.
pub(super) fn is_event_source(parts: &Parts) -> bool {
    parts.method == Method::GET && parts.headers.get(ACCEPT).is_some_and(|accepted| accepted == EVENT_STREAM)
}

/// Builds a stream with only an `ended` event, which carries the error.
pub(super) fn ended_response(error: &HttpError) -> HttpResponse {
    event_stream_response(stream::iter([format_event("ended", None, &error.to_json())]))
}

/// Builds the response that streams formatted events.
pub(super) fn event_stream_response(events: impl Stream<Item = String> + Send + 'static) -> HttpResponse {
    let frames = events.map(|event| Ok::<_, Infallible>(Frame::data(Bytes::from(event))));
    let mut response = Response::new(Body::new(StreamBody::new(frames)));
    for (name, value) in HEADERS {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Parses the `Last-Event-ID` header of a reconnecting client. Returns `None` if the header is absent.
pub(super) fn last_event_id<T>(
    headers: &HeaderMap,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<Option<T>, HttpError> {
    let Some(id) = headers.get(LAST_EVENT_ID) else { return Ok(None) };
    let invalid = || HttpError::invalid(StatusCode::BAD_REQUEST, LAST_EVENT_ID, "expected an event ID");
    id.to_str().ok().and_then(parse).map(Some).ok_or_else(invalid)
}
