use super::{ApiError, WATCH_TOPICS_MAX, convert, gate::Gate, validate};
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use quorate_proto::v1::{self, watch_response::Message};
use quorate_runtime::{ConnectionTasks, EventId, EventReceiver, GroupEvent, RequestError, WatchItem};
use quorate_types::GroupId;
use std::{collections::HashSet, str::FromStr};
use tokio::sync::{
    broadcast::error::{RecvError, TryRecvError},
    mpsc,
};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, metadata::MetadataMap};

/// Messages that wait for the watcher's connection; beyond, events wait in the group's own bounded buffer.
const WAITING_MESSAGES_MAX: usize = 64;
/// Messages that go on together: some are being sent while others wait behind them, and others for room.
const MESSAGES_TOGETHER_MAX: usize = WAITING_MESSAGES_MAX / 3;

/// What a watcher is told.
pub(super) type Responses = BoxStream<'static, Result<v1::WatchResponse, Status>>;

/// What topics a watcher wants; none: all.
pub(super) fn topics(topics: Vec<String>) -> Result<Option<HashSet<String>>, ApiError> {
    if topics.len() > WATCH_TOPICS_MAX {
        let why = format!("got {} topics, but at most {WATCH_TOPICS_MAX} are allowed", topics.len());
        return Err(validate::invalid("topics", why));
    }
    Ok(if topics.is_empty() { None } else { Some(topics.into_iter().collect()) })
}

/// The metadata with the ID of the last event that a resuming watcher received.
pub(super) const LAST_EVENT_ID: &str = "last-event-id";
/// The time of that event. gRPC clients send it separately, because earlier releases refuse an ID with a time.
const LAST_EVENT_TIME: &str = "last-event-time";

/// The event after which a watch resumes.
pub(super) fn last_event(metadata: &MetadataMap) -> Result<Option<EventId>, ApiError> {
    fn parse<T: FromStr<Err: ToString>>(
        metadata: &MetadataMap,
        key: &'static str,
    ) -> Result<Option<T>, ApiError> {
        let parsed = metadata.get(key).map(|value| value.to_str().unwrap_or_default().parse::<T>());
        parsed.transpose().map_err(|error| validate::invalid(key, error.to_string()))
    }
    match (parse::<EventId>(metadata, LAST_EVENT_ID)?, parse(metadata, LAST_EVENT_TIME)?) {
        (id, None) => Ok(id),
        (Some(id), time_ms) if id.time_ms.is_none() => Ok(Some(EventId { time_ms, ..id })),
        _ => Err(validate::invalid(LAST_EVENT_TIME, "requires a last-event-id without a time")),
    }
}

pub(super) fn is_wanted(topics: Option<&HashSet<String>>, event: &GroupEvent) -> bool {
    topics.is_none_or(|topics| topics.contains(&event.topic))
}

/// The first messages of a resumed watch: the events that were emitted meanwhile, or a gap.
pub(super) fn catch_up(recent: Option<Vec<GroupEvent>>) -> Vec<Message> {
    let Some(recent) = recent else { return vec![missed(0)] };
    recent.into_iter().map(|event| Message::Event(convert::event(event))).collect()
}

/// The error that ends a watch when its replica delivers no more events.
pub(super) fn ended(group: GroupId) -> ApiError {
    let why =
        "the group was deleted or replaced, or its replica on this node was closed or has lost its leader"
            .to_owned();
    RequestError::GroupNotReady { group, why }.into()
}

/// Tells that so many events are lost.
fn missed(count: u64) -> Message {
    Message::Missed(v1::EventsMissed { count })
}

/// Passes events on, by one of these tasks, until the watcher goes, the replica is closed or the node stops.
/// Before them comes what the watcher has missed. What is held is dropped at the end.
///
/// All that has come when it is the watcher's turn goes on together: the connection is woken for it once.
pub(super) fn start(
    tasks: &ConnectionTasks,
    group: GroupId,
    first: Vec<Message>,
    mut events: EventReceiver,
    topics: Option<HashSet<String>>,
    gate: Gate,
    held: impl Send + 'static,
) -> Result<Responses, ApiError> {
    let inside = gate.enter()?;
    let (sender, receiver) = mpsc::channel::<Result<Vec<v1::WatchResponse>, Status>>(1);
    tasks.spawn(async move {
        let _held = (held, inside);
        let mut messages = vec![Message::Started(v1::WatchStarted {})];
        messages.extend(first);
        loop {
            let responses = messages.into_iter().map(|message| v1::WatchResponse { message: Some(message) });
            if !gate.send(&sender, Ok(responses.collect())).await {
                return;
            }
            let next = tokio::select! {
                next = next(group, &mut events, topics.as_ref()) => next,
                error = gate.closed() => Err(error),
                () = sender.closed() => return,
            };
            messages = match next {
                Ok(next) => next,
                Err(error) => {
                    gate.send(&sender, Err(error)).await;
                    return;
                }
            };
        }
    });
    let together = ReceiverStream::new(receiver);
    Ok(together
        .map_ok(|responses| stream::iter(responses.into_iter().map(Ok::<_, Status>)))
        .try_flatten()
        .boxed())
}

/// Waits for something to tell, and takes along what else is there.
async fn next(
    group: GroupId,
    events: &mut EventReceiver,
    topics: Option<&HashSet<String>>,
) -> Result<Vec<Message>, ApiError> {
    let told = |item| match item {
        WatchItem::Event(event) => is_wanted(topics, &event).then(|| Message::Event(convert::event(event))),
        WatchItem::Gap => Some(missed(0)),
    };
    let mut messages = Vec::new();
    while messages.is_empty() {
        messages.extend(match events.recv().await {
            Ok(event) => told(event),
            Err(RecvError::Lagged(count)) => Some(missed(count)),
            Err(RecvError::Closed) => return Err(ended(group)),
        });
    }
    while messages.len() < MESSAGES_TOGETHER_MAX {
        messages.extend(match events.try_recv() {
            Ok(event) => told(event),
            Err(TryRecvError::Lagged(count)) => Some(missed(count)),
            // That it has ended is told the next time.
            Err(TryRecvError::Empty | TryRecvError::Closed) => break,
        });
    }
    Ok(messages)
}
