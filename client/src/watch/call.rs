//! Manages a single `Watch` call to one node.

use crate::{
    Client, ClientError, Event, Position,
    attempt::{Attempt, Call},
    attempt_error::AttemptError,
    retry::RetryPolicy,
};
use quorate_proto::v1::{WatchRequest, WatchResponse, WatchStarted, watch_response::Message};
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Request, Status, Streaming};

/// The metadata key that resumes a watch without a cursor.
const LAST_EVENT_ID: &str = "last-event-id";
/// The metadata key for the time of the last event, which distinguishes it from an event at the same index in
/// a re-created group.
const LAST_EVENT_TIME: &str = "last-event-time";

/// Identifies an event without a cursor: its command's position, and the number of events received from that command.
#[derive(Clone, Copy, Debug)]
pub(super) struct EventId {
    position: Position,
    count: u32,
}

impl EventId {
    pub(super) fn next(previous: Option<Self>, event: &Event) -> Self {
        let position = event.position.unwrap_or_default();
        let sibling = previous.filter(|previous| previous.position == position);
        Self { position, count: sibling.map_or(1, |sibling| sibling.count.saturating_add(1)) }
    }
}

/// A `Watch` call that the node has confirmed as started.
pub(super) struct WatchCall {
    pub(super) address: String,
    pub(super) started: WatchStarted,
    /// The response stream. It is dropped after a failure, so that the call stops counting towards the
    /// tenant's quota.
    messages: Option<Streaming<WatchResponse>>,
}

impl WatchCall {
    /// Starts the call on any node that has a replica.
    pub(super) async fn start_on_any_node(
        client: &Client,
        request: &WatchRequest,
        after: Option<EventId>,
    ) -> Result<Self, ClientError> {
        let call = Call { leader_only: false, ..client.leader_call(&request.group, RetryPolicy::Read) };
        client.call(call, |attempt| Self::start(attempt, request.clone(), after)).await
    }

    pub(super) async fn start(
        attempt: Attempt,
        request: WatchRequest,
        after: Option<EventId>,
    ) -> Result<Self, Status> {
        // A deadline would apply to the whole stream.
        let mut request = Request::new(request);
        if let Some(EventId { position: Position { index, ordinal, time_ms }, count }) = after
            && let Ok(id) = format!("{index}.{ordinal}.{count}").parse()
        {
            request.metadata_mut().insert(LAST_EVENT_ID, id);
            request.metadata_mut().insert(LAST_EVENT_TIME, time_ms.into());
        }
        let mut messages = attempt.commands().watch(request).await?.into_inner();
        match messages.message().await? {
            Some(WatchResponse { message: Some(Message::Started(started)) }) => {
                Ok(Self { address: attempt.address().to_owned(), started, messages: Some(messages) })
            }
            Some(_) => Err(Status::internal("unexpected first message in the watch stream")),
            None => Err(closed()),
        }
    }

    /// Returns whether the node sends cursors. Nodes before release 0.3.0 send no cursors and no progress,
    /// and ignore the request's starting point.
    pub(super) fn has_cursors(&self) -> bool {
        !self.started.cursor.is_empty()
    }

    pub(super) async fn message(
        &mut self,
        idle_timeout: Option<Duration>,
    ) -> Result<WatchResponse, ClientError> {
        let received = match (idle_timeout.filter(|_| self.has_cursors()), &mut self.messages) {
            (Some(limit), Some(messages)) => timeout(limit, messages.message())
                .await
                .unwrap_or_else(|_| Err(Status::unavailable(format!("no message within {limit:.1?}")))),
            (None, Some(messages)) => messages.message().await,
            (_, None) => Ok(None),
        };
        received.and_then(|message| message.ok_or_else(closed)).map_err(|status| {
            self.messages = None;
            AttemptError::from_status(&self.address, &status).into_error()
        })
    }
}

fn closed() -> Status {
    Status::unavailable("the node closed the watch")
}
