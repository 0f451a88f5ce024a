//! A group's events as server-sent events.

use super::{
    HttpApi,
    caller::HttpCaller,
    error::HttpError,
    events::{format_event, is_event_source, last_event_id, stream_response},
    forwarding::RetryPolicy,
    methods::METHODS,
    query_string,
    raw::Callee,
    response::HttpResponse,
    route::route,
};
use crate::{ApiError, validate, watch::LAST_EVENT_ID};
use bytes::Bytes;
use prost::Message as _;
use quorate_proto::v1::{self, watch_request::Start, watch_response::Message};
use quorate_runtime::{EventId, WatchStart};
use quorate_types::{Level, Position};
use tonic::{
    Request,
    codegen::http::{request::Parts, uri::PathAndQuery},
};

const STARTED_COMMENT: &str = ": the watch has begun\n\n";

/// The request that a query string describes.
pub(super) fn request(group: String, parts: &Parts) -> Result<v1::WatchRequest, ApiError> {
    let mut request = v1::WatchRequest { group, ..Default::default() };
    let mut starts = Vec::new();
    for (name, value) in query_string(parts) {
        match name.as_str() {
            "topic" => request.topics.push(value),
            "key" | "key_hex" => request.key = route(parts)?.map(|route| route.key),
            "progress" => request.progress = validate::parse("progress", &value)?,
            "after" => starts.push(Start::After(value)),
            "after_index" => starts.push(Start::AfterIndex(validate::parse("after_index", &value)?)),
            "from_oldest" => starts
                .extend(validate::parse::<bool>("from_oldest", &value)?.then_some(Start::FromOldest(true))),
            "consumer" => starts.push(Start::Consumer(value)),
            _ => {
                let detail = "the supported parameters are `topic`, which can be repeated, `key`, `key_hex`, `after`, `after_index`, \
                    `from_oldest`, `consumer` and `progress`";
                return Err(validate::invalid("the query string", detail));
            }
        }
    }
    request.start = starts.pop();
    if !starts.is_empty() {
        let detail = "give at most one of `after`, `after_index`, `from_oldest` and `consumer`";
        return Err(validate::invalid("the query string", detail));
    }
    Ok(request)
}

/// Renders the messages of one watch.
struct Renderer {
    /// The last event ID. A node of an earlier release sends no cursors, so they are derived from this.
    previous: Option<EventId>,
    /// Whether the client reconnects by itself and has no ID yet. Without one, it would not notice a gap.
    needs_first_id: bool,
    has_progress: bool,
    /// Whether all nodes accept event IDs with a time.
    has_times: bool,
}

impl Renderer {
    fn render(&mut self, message: Message) -> String {
        match message {
            Message::Started(mut started) => {
                let id = self.normalize(&mut started.cursor);
                if self.has_progress {
                    format_event(
                        "started",
                        Some(id),
                        &METHODS.message_to_json("quorate.v1.WatchStarted", &started),
                    )
                } else if self.needs_first_id {
                    format!("id: {id}\n{STARTED_COMMENT}")
                } else {
                    STARTED_COMMENT.to_owned()
                }
            }
            Message::Event(mut emitted) => {
                let v1::Position { index, ordinal, time_ms } = emitted.position.unwrap_or_default();
                self.previous = Some(EventId::next(self.previous, Position { index, ordinal, time_ms }));
                let id = self.normalize(&mut emitted.cursor);
                format_event("message", Some(id), &METHODS.message_to_json("quorate.v1.Event", &emitted))
            }
            Message::Missed(missed) => {
                // The count starts over if a lagging replica repeats the last command.
                self.previous = None;
                format_event("missed", None, &METHODS.message_to_json("quorate.v1.EventsMissed", &missed))
            }
            Message::Progress(mut progress) => {
                let id = self.normalize(&mut progress.cursor);
                format_event(
                    "progress",
                    Some(id),
                    &METHODS.message_to_json("quorate.v1.WatchProgress", &progress),
                )
            }
        }
    }

    /// Makes `cursor` one that every node of the cluster accepts, and returns a copy.
    fn normalize(&self, cursor: &mut String) -> String {
        if cursor.is_empty() {
            *cursor = self.previous.unwrap_or_default().to_string();
        }
        if !self.has_times
            && let Ok(id) = cursor.parse::<EventId>()
        {
            *cursor = EventId { time_ms: None, ..id }.to_string();
        }
        cursor.clone()
    }
}

impl HttpApi {
    pub(super) async fn watch(&self, group: String, parts: &Parts) -> Result<HttpResponse, HttpError> {
        let caller = HttpCaller::from_parts(parts, &self.node.config, None)?;
        let mut request = request(group, parts)?;
        let header =
            last_event_id(&parts.headers, |id| WatchStart::after(id).is_ok().then(|| id.to_owned()))?;
        if let (Some(last), Some(start)) = (&header, &mut request.start) {
            // An `EventSource` reconnects with its original URL.
            *start = Start::After(last.clone());
        }
        let last = match &request.start {
            Some(Start::After(cursor)) => Some(crate::watch::after(cursor).map(|_| cursor.clone())?),
            _ => header.clone(),
        };
        let watch = |callee: Callee, mut request: Request<Bytes>| {
            // A node of an earlier release reads only the metadata.
            if let Some(id) = last.as_ref().and_then(|last| last.parse().ok()) {
                request.metadata_mut().insert(LAST_EVENT_ID, id);
            }
            callee.server_streaming(request, PathAndQuery::from_static("/quorate.v1.Commands/Watch"))
        };
        let messages = self
            .follow_leader(&caller, RetryPolicy::Idempotent, request.encode_to_vec().into(), watch)
            .await?;
        let mut renderer = Renderer {
            previous: last.and_then(|last| last.parse().ok()),
            needs_first_id: is_event_source(parts) && header.is_none(),
            has_progress: request.progress,
            has_times: self.node.nodes.level() >= Level::SAFEGUARDS,
        };
        Ok(stream_response(messages, move |bytes| {
            let message = v1::WatchResponse::decode(bytes)?.message;
            Ok(message.map_or_else(|| STARTED_COMMENT.to_owned(), |message| renderer.render(message)))
        }))
    }
}
