//! The watch that resumes after failures, and its options.

use super::reader::{ResumePolicy, WatchReader, WatchStep};
use crate::{Client, ClientError, Event, items::ItemStream};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use quorate_proto::v1::{WatchRequest, watch_request::Start};
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

/// The default idle timeout: three times the interval at which a node sends progress.
const IDLE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(15);

/// The starting point of a watch.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum WatchStart {
    /// After the newest event. This is the default.
    #[default]
    Now,
    /// After a cursor from an earlier watch of the group. Without retention, the watch may begin with a gap.
    After(String),
    /// After a log index, such as [`Queried::applied`](crate::Queried::applied). Requires retention.
    AfterIndex(u64),
    /// With the oldest retained event. Requires retention.
    Oldest,
    /// After the last event that the consumer with this name acknowledged. Requires retention.
    Consumer(String),
}

/// The options of [`GroupHandle::watch`](crate::GroupHandle::watch). The default is all topics, from now on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct WatchOptions {
    topics: Vec<String>,
    pub(crate) key: Option<Bytes>,
    pub(crate) start: WatchStart,
    pub(crate) progress: bool,
    idle_timeout: Option<Duration>,
    pub(crate) fails_at_deadline: bool,
}

impl WatchOptions {
    /// Selects up to 64 topics. An empty list selects all topics.
    pub fn topics(self, topics: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { topics: topics.into_iter().map(Into::into).collect(), ..self }
    }

    /// Selects the events with this routing key. Events without a known key are delivered too.
    pub fn key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Sets the starting point.
    pub fn start(self, start: WatchStart) -> Self {
        Self { start, ..self }
    }

    /// Enables [`WatchItem::Progress`]. A consumer with a topic filter needs it to acknowledge the other topics' events.
    pub fn progress(self, progress: bool) -> Self {
        Self { progress, ..self }
    }

    /// Ends the stream with the last error if it cannot resume within the client's deadline. By default, it retries
    /// indefinitely.
    pub fn give_up_at_deadline(self) -> Self {
        Self { fails_at_deadline: true, ..self }
    }

    /// Sets the time without a message after which the watch reconnects. Nodes send one every 5 s. Default: 15 s.
    pub fn idle_timeout(self, idle_timeout: Duration) -> Self {
        Self { idle_timeout: Some(idle_timeout), ..self }
    }
}

/// An item of an [`EventStream`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum WatchItem {
    /// The plugin emitted an event.
    Event(Event),
    /// Events may have been skipped: at least this many, or 0 if the number is unknown. Query the state to catch up.
    Gap(u64),
    /// All matching events up to this cursor have been delivered. See [`WatchOptions::progress`].
    Progress(String),
}

/// The events of a group. Created by [`GroupHandle::watch`](crate::GroupHandle::watch).
///
/// After a broken connection or a [transient error](ClientError::is_transient), the stream resumes on another node, and
/// by default retries indefinitely. It ends after a permanent error, or when the client is closed. Buffering is bounded
/// by HTTP/2 flow control.
///
/// If the group retains events, each is delivered once and in order, or the stream fails with `EVENTS_GONE` or
/// `CURSOR_UNKNOWN`. Otherwise, [`WatchItem::Gap`] marks every possible loss.
#[derive(Debug)]
pub struct EventStream {
    steps: ItemStream<WatchStep>,
    cursor: String,
    is_retained: bool,
    yields_progress: bool,
}

impl EventStream {
    pub(crate) async fn open(
        client: &Client,
        group: &str,
        options: WatchOptions,
    ) -> Result<Self, ClientError> {
        let start = match options.start {
            WatchStart::Now => None,
            WatchStart::After(cursor) => Some(Start::After(cursor)),
            WatchStart::AfterIndex(index) => Some(Start::AfterIndex(index)),
            WatchStart::Oldest => Some(Start::FromOldest(true)),
            WatchStart::Consumer(name) => Some(Start::Consumer(name)),
        };
        let request = WatchRequest {
            group: group.to_owned(),
            topics: options.topics,
            key: options.key,
            start,
            progress: true,
        };
        let resume = ResumePolicy::Anywhere {
            idle_timeout: options.idle_timeout.unwrap_or(IDLE_TIMEOUT_DEFAULT),
            fails_at_deadline: options.fails_at_deadline,
        };
        let (reader, started) = WatchReader::open(client, request, resume).await?;
        Ok(Self {
            steps: ItemStream::new(reader.steps().take_until(client.clone().closed())),
            cursor: started.cursor,
            is_retained: started.retained,
            yields_progress: options.progress,
        })
    }

    /// Waits for the next item. An error ends the stream. Cancelling this call loses no item.
    pub async fn next(&mut self) -> Option<Result<WatchItem, ClientError>> {
        StreamExt::next(self).await
    }

    /// Returns the opaque cursor up to which all matching events have been returned, for [`WatchStart::After`] or an
    /// acknowledgement. It is empty if the node runs a release before 0.3.0.
    #[must_use]
    pub fn cursor(&self) -> &str {
        &self.cursor
    }

    /// Returns `true` if the stream reads retained events.
    #[must_use]
    pub fn is_retained(&self) -> bool {
        self.is_retained
    }
}

impl Stream for EventStream {
    type Item = Result<WatchItem, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while let Some(step) = ready!(self.steps.poll(context)?) {
            if let Some(cursor) = step.cursor() {
                cursor.clone_into(&mut self.cursor);
            }
            match step {
                WatchStep::Resumed(started) => self.is_retained = started.retained,
                WatchStep::Item(WatchItem::Progress(_)) if !self.yields_progress => {}
                WatchStep::Item(item) => return Poll::Ready(Some(Ok(item))),
            }
        }
        Poll::Ready(None)
    }
}
