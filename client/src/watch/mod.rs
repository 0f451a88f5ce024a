//! Streams a group's events. [`Watch`] stays on one node and [`EventStream`] fails over; both wrap a
//! `WatchReader`.

mod call;
mod events;
mod reader;

pub use events::{EventStream, WatchItem, WatchOptions, WatchStart};

use crate::{Client, ClientError, Event, items::ItemStream};
use futures::{Stream, StreamExt};
use quorate_proto::v1::WatchRequest;
use reader::{ResumePolicy, WatchReader, WatchStep};
use std::{
    pin::Pin,
    task::{Context, Poll, ready},
};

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
/// opened are missed, so query the state after reopening it. An [`EventStream`] resumes by itself.
///
/// If its token becomes invalid, the watch resumes with the client's current token: see [`Client::replace_token`].
#[derive(Debug)]
pub struct Watch(ItemStream<WatchStep>);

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
        let request = WatchRequest { group: group.to_owned(), topics, ..WatchRequest::default() };
        let (reader, _) = WatchReader::open(self, request, ResumePolicy::ForNewToken).await?;
        Ok(Watch(ItemStream::new(reader.steps())))
    }
}

impl Watch {
    /// Waits for the next event or gap. An error ends the stream, and later calls return `None`.
    pub async fn next(&mut self) -> Option<Result<Watched, ClientError>> {
        StreamExt::next(self).await
    }
}

impl Stream for Watch {
    type Item = Result<Watched, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while let Some(step) = ready!(self.0.poll(context)?) {
            return Poll::Ready(Some(Ok(match step {
                WatchStep::Item(WatchItem::Event(event)) => Watched::Event(event),
                WatchStep::Item(WatchItem::Gap(count)) => Watched::Missed(count),
                WatchStep::Item(WatchItem::Progress(_)) | WatchStep::Resumed(_) => continue,
            })));
        }
        Poll::Ready(None)
    }
}
