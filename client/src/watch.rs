use crate::{
    Client, ClientError, Event, Position,
    attempt::{Attempt, Call},
    failed::Failed,
    reason,
    retry::Repeat,
};
use futures::Stream;
use quorate_proto::v1::{WatchRequest, WatchResponse, watch_response::Message};
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::task::JoinHandle;
use tonic::{Request, Status, Streaming};

/// The metadata in which a watcher who comes back says what it has seen.
const LAST_EVENT_ID: &str = "last-event-id";
/// The time of that event, which tells it from one at the same index in a re-created group.
const LAST_EVENT_TIME: &str = "last-event-time";

/// An item of a [`Watch`] stream.
#[derive(Clone, Debug, PartialEq)]
pub enum Watched {
    /// The plugin emitted an event.
    Event(Event),
    /// At least this many events, of any topic, were missed. The count is 0 if the number is unknown.
    ///
    /// The consumer fell behind, or the replica was restored from a snapshot. Query the state to catch up.
    Missed(u64),
}

/// A stream of the events that a group emits after the watch is opened. Created by [`Client::watch`].
///
/// The stream ends with an error when the connection breaks or the node stops. Events emitted before a new watch is
/// opened are missed, so query the state after reopening it.
///
/// If its token becomes invalid, the watch resumes with the client's current token: see [`Client::replace_token`].
#[derive(Debug)]
pub struct Watch {
    client: Client,
    request: WatchRequest,
    open: Open,
    seen: Option<Seen>,
    /// The watch that takes the place of this one, on its way.
    anew: Option<JoinHandle<Result<Open, ClientError>>>,
    ended: bool,
}

/// A watch at one node.
#[derive(Debug)]
struct Open {
    address: String,
    messages: Streaming<WatchResponse>,
}

/// The last event that was told, and its place among those of its command.
#[derive(Clone, Copy, Debug)]
struct Seen {
    position: Position,
    count: u32,
}

impl Seen {
    fn next(before: Option<Self>, event: &Event) -> Self {
        let position = event.position.unwrap_or_default();
        let of_same = before.filter(|before| before.position == position);
        Self { position, count: of_same.map_or(1, |before| before.count.saturating_add(1)) }
    }
}

impl Open {
    /// Begins at a node, behind what was seen.
    async fn begin(attempt: Attempt, request: WatchRequest, seen: Option<Seen>) -> Result<Self, Status> {
        // Without a deadline of its own, which would be the whole stream's.
        let mut request = Request::new(request);
        if let Some(Seen { position: Position { index, ordinal, time_ms }, count }) = seen
            && let Ok(id) = format!("{index}.{ordinal}.{count}").parse()
        {
            request.metadata_mut().insert(LAST_EVENT_ID, id);
            request.metadata_mut().insert(LAST_EVENT_TIME, time_ms.into());
        }
        let mut messages = attempt.commands().watch(request).await?.into_inner();
        match messages.message().await? {
            Some(WatchResponse { message: Some(Message::Started(_)) }) => {
                Ok(Self { address: attempt.address().to_owned(), messages })
            }
            _ => Err(Status::internal("unexpected first message in the watch stream")),
        }
    }
}

impl Client {
    /// Watches the events that a group's plugin emits on `topics`, or on all topics if `topics` is empty.
    ///
    /// Until the watch ends, every matching event applied after this call returns is either delivered or reported by
    /// [`Watched::Missed`].
    ///
    /// # Errors
    /// Fails if no node can start the watch before the deadline.
    pub async fn watch(
        &self,
        group: &str,
        topics: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Watch, ClientError> {
        let topics = topics.into_iter().map(Into::into).collect();
        let request = WatchRequest { group: group.to_owned(), topics };
        let call = Call { leader_only: false, ..self.at_leader(group, Repeat::Read) };
        let open = self.call(call, |attempt| Open::begin(attempt, request.clone(), None)).await?;
        Ok(Watch { client: self.clone(), request, open, seen: None, anew: None, ended: false })
    }
}

impl Watch {
    /// Waits for the next event or gap. An error ends the stream, and later calls return `None`.
    pub async fn next(&mut self) -> Option<Result<Watched, ClientError>> {
        std::future::poll_fn(|context| Pin::new(&mut *self).poll_next(context)).await
    }

    /// Watches once more at the same node, which knows what was emitted meanwhile, with the token that the
    /// client shows now.
    fn begin_anew(&self) -> JoinHandle<Result<Open, ClientError>> {
        let (client, address) = (self.client.clone(), self.open.address.clone());
        let (request, seen) = (self.request.clone(), self.seen);
        tokio::spawn(async move {
            client.call_at(&address, |attempt| Open::begin(attempt, request.clone(), seen)).await
        })
    }

    fn poll_watched(&mut self, context: &mut Context<'_>) -> Poll<Result<Watched, ClientError>> {
        loop {
            if let Some(anew) = &mut self.anew {
                let begun = ready!(Pin::new(anew).poll(context));
                self.anew = None;
                let stopped =
                    |_| Err(ClientError::unreachable(&self.open.address, "the client's runtime has stopped"));
                self.open = begun.unwrap_or_else(stopped)?;
                if self.seen.is_none() {
                    // The node cannot know from where on something was missed.
                    return Poll::Ready(Ok(Watched::Missed(0)));
                }
            }
            let message = match ready!(Pin::new(&mut self.open.messages).poll_next(context)) {
                Some(Ok(WatchResponse { message })) => message,
                Some(Err(status)) => {
                    let error = Failed::of(&self.open.address, &status).error();
                    if error.reason != reason::TOKEN_INVALID {
                        return Poll::Ready(Err(error));
                    }
                    self.anew = Some(self.begin_anew());
                    continue;
                }
                None => {
                    let error = ClientError::unreachable(&self.open.address, "the node closed the watch");
                    return Poll::Ready(Err(error));
                }
            };
            return Poll::Ready(match message {
                Some(Message::Event(event)) => {
                    self.seen = Some(Seen::next(self.seen, &event));
                    Ok(Watched::Event(event))
                }
                Some(Message::Missed(missed)) => Ok(Watched::Missed(missed.count)),
                Some(Message::Started(_)) | None => Err(ClientError::unexpected(
                    "the node sent a watch message that this client version does not recognize",
                )),
            });
        }
    }
}

impl Stream for Watch {
    type Item = Result<Watched, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let watched = ready!(self.poll_watched(context));
        self.ended = watched.is_err();
        Poll::Ready(Some(watched))
    }
}
