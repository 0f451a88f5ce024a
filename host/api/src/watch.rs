use super::{ApiError, WATCH_TOPICS_MAX, convert, gate::Gate, validate};
use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};
use quorate_proto::v1::{self, watch_response::Message};
use quorate_runtime::{ConnectionTasks, EventReceiver, EventsSince, GroupEvent, RequestError};
use quorate_types::{GroupId, Position};
use std::{collections::HashSet, fmt, str::FromStr};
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
        let why = format!("there are {}, and may be at most {WATCH_TOPICS_MAX}", topics.len());
        return Err(validate::invalid("topics", why));
    }
    Ok(if topics.is_empty() { None } else { Some(topics.into_iter().collect()) })
}

/// The last event that a watcher has seen, who comes back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) position: Position,
    /// How many of the events of that command the watcher has seen, of the topics that it watches.
    pub(super) count: u32,
}

impl Seen {
    /// The metadata in which a watcher says it.
    pub(super) const METADATA: &str = "last-event-id";

    pub(super) fn of(metadata: &MetadataMap) -> Result<Option<Self>, ApiError> {
        let Some(id) = metadata.get(Self::METADATA) else { return Ok(None) };
        let seen = id.to_str().ok().and_then(|id| id.parse().ok());
        seen.map(Some).ok_or_else(|| validate::invalid("last-event-id", "it is not the id of an event"))
    }

    /// The event behind this one in a stream, which is at that place.
    pub(super) fn next(before: Option<Self>, position: Position) -> Self {
        let place = |position: Position| (position.index, position.ordinal);
        let of_same = before.filter(|before| place(before.position) == place(position));
        Self { position, count: of_same.map_or(1, |before| before.count.saturating_add(1)) }
    }

    /// What the watcher is told first, and where all else comes from.
    pub(super) fn missed(
        self,
        since: EventsSince,
        topics: Option<&HashSet<String>>,
    ) -> (Vec<Message>, EventReceiver) {
        let Some(recent) = since.recent else {
            // Nobody knows how many there were.
            return (vec![missed(0)], since.next);
        };
        let seen = usize::try_from(self.count).unwrap_or(usize::MAX);
        let wanted =
            recent.into_iter().filter(|event| topics.is_none_or(|topics| topics.contains(&event.topic)));
        (wanted.skip(seen).map(|event| Message::Event(convert::event(event))).collect(), since.next)
    }
}

impl fmt::Display for Seen {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}.{}.{}", self.position.index, self.position.ordinal, self.count)
    }
}

impl FromStr for Seen {
    type Err = ();

    fn from_str(id: &str) -> Result<Self, ()> {
        let mut parts = id.split('.');
        let mut number = || parts.next()?.parse::<u64>().ok();
        let (index, ordinal, count) = (number().ok_or(())?, number().ok_or(())?, number().ok_or(())?);
        let small = |number: u64| u32::try_from(number).map_err(|_| ());
        let position = Position { index, ordinal: small(ordinal)?, ..Position::default() };
        if parts.next().is_none() { Ok(Self { position, count: small(count)? }) } else { Err(()) }
    }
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
    let told = |event: GroupEvent| {
        let is_wanted = topics.is_none_or(|topics| topics.contains(&event.topic));
        is_wanted.then(|| Message::Event(convert::event(event)))
    };
    let mut messages = Vec::new();
    while messages.is_empty() {
        messages.extend(match events.recv().await {
            Ok(event) => told(event),
            Err(RecvError::Lagged(count)) => Some(missed(count)),
            Err(RecvError::Closed) => {
                let why = "its replica on this node was closed".to_owned();
                return Err(RequestError::GroupNotReady { group, why }.into());
            }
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
