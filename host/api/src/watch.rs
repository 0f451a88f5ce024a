//! Validates `Commands.Watch` requests, and streams their messages.

use super::{ApiError, WATCH_TOPICS_MAX, convert, gate::ShutdownGate, validate};
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use quorate_proto::v1::{self, watch_request::Start};
use quorate_runtime::{ConnectionTasks, EventId, Topics, Watch, WatchCursor, WatchSpec, WatchStart};
use std::{fmt::Display, str::FromStr};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, metadata::MetadataMap};

/// The metadata key for the ID or cursor of the last event that a resuming watcher received.
pub(super) const LAST_EVENT_ID: &str = "last-event-id";
/// The metadata key for the time of the last received event. gRPC clients send it separately, because earlier
/// releases refuse an ID with a time.
const LAST_EVENT_TIME: &str = "last-event-time";

/// The messages of a watch.
pub(super) type Responses = BoxStream<'static, Result<v1::WatchResponse, Status>>;

/// Validates a topic filter.
pub(super) fn topics(topics: Vec<String>) -> Result<Topics, ApiError> {
    if topics.len() > WATCH_TOPICS_MAX {
        let detail = format!("got {} topics, but at most {WATCH_TOPICS_MAX} are allowed", topics.len());
        return Err(validate::invalid("topics", detail));
    }
    Ok(topics.into_iter().collect())
}

/// Returns the resume point in a request's metadata, if there is one.
pub(super) fn last_event(metadata: &MetadataMap) -> Result<Option<WatchStart>, ApiError> {
    fn parse<T: FromStr<Err: Display>>(
        metadata: &MetadataMap,
        key: &'static str,
    ) -> Result<Option<T>, ApiError> {
        metadata.get(key).map(|value| validate::parse(key, value.to_str().unwrap_or_default())).transpose()
    }
    if let Ok(Some(cursor)) = parse(metadata, LAST_EVENT_ID)
        && !metadata.contains_key(LAST_EVENT_TIME)
    {
        return Ok(Some(WatchStart::AfterRanges(cursor)));
    }
    match (parse::<WatchCursor>(metadata, LAST_EVENT_ID)?, parse(metadata, LAST_EVENT_TIME)?) {
        (last, None) => Ok(last.map(WatchStart::After)),
        (Some(WatchCursor::Live(id)), time_ms) if id.time_ms.is_none() => {
            Ok(Some(WatchStart::After(WatchCursor::Live(EventId { time_ms, ..id }))))
        }
        _ => Err(validate::invalid(LAST_EVENT_TIME, "requires a last-event-id without a time")),
    }
}

/// Validates the cursor after which a watch starts.
pub(super) fn after(cursor: &str) -> Result<WatchStart, ApiError> {
    WatchStart::after(cursor).map_err(|error| validate::invalid("after", error.to_string()))
}

/// Validates a request, together with its [`last_event`].
pub(super) fn spec(request: v1::WatchRequest, last: Option<WatchStart>) -> Result<WatchSpec, ApiError> {
    // Clients of earlier releases set neither `progress` nor `start`. They expect a watch to start even if
    // the group has no quorum, and to continue after missed events.
    let is_strict = request.progress || request.start.is_some();
    let start = match request.start {
        None => last.clone().unwrap_or_default(),
        Some(Start::After(cursor)) => after(&cursor)?,
        Some(Start::AfterIndex(index)) => WatchStart::AfterIndex(index),
        Some(Start::FromOldest(true)) => WatchStart::Oldest,
        Some(Start::FromOldest(false)) => {
            return Err(validate::invalid("from_oldest", "must be true or omitted"));
        }
        Some(Start::Consumer(name)) => WatchStart::Consumer(validate::parse("consumer", &name)?),
    };
    if last.is_some_and(|last| start != last) {
        return Err(validate::invalid(LAST_EVENT_ID, "the request has a different starting point"));
    }
    request.key.iter().try_for_each(|key| validate::routing_key("key", key))?;
    Ok(WatchSpec {
        start,
        topics: topics(request.topics)?,
        key: request.key,
        progress: request.progress,
        is_strict,
    })
}

/// Streams a watch on one of `tasks`, until it ends, the client disconnects or the gate closes. `guard` is
/// dropped then.
///
/// Messages are forwarded in batches, each of which wakes the connection once. At most three batches are
/// buffered for a slow client.
pub(super) fn start(
    tasks: &ConnectionTasks,
    mut watch: Watch,
    gate: ShutdownGate,
    guard: impl Send + 'static,
) -> Result<Responses, ApiError> {
    let gate_guard = gate.enter()?;
    let (sender, receiver) = mpsc::channel(1);
    tasks.spawn(async move {
        let _guards = (guard, gate_guard);
        loop {
            let next = tokio::select! {
                next = watch.next() => next.map_err(ApiError::from),
                error = gate.closed() => Err(error),
                () = sender.closed() => return,
            };
            if !gate.send(&sender, next).await {
                return;
            }
        }
    });
    Ok(ReceiverStream::new(receiver)
        .map_ok(|batch| stream::iter(batch).map(convert::watch_message).map(Ok::<_, Status>))
        .try_flatten()
        .boxed())
}
