//! Typed streams, which decode a plugin's events and answers.

use super::{Error, Plugin, Variants, error::decode};
use crate::{ClientError, EventStream, GroupHandle, WatchOptions};
use futures::{Stream, StreamExt};
use serde::de::DeserializeOwned;
use std::{
    marker::PhantomData,
    pin::Pin,
    task::{Context, Poll, ready},
};

/// An event of a typed plugin. `E` is the generated enum of its events.
#[derive(Clone, Debug, PartialEq)]
pub struct Event<E> {
    /// The decoded event, or `None` if the plugin did not declare it at generation time.
    pub typed: Option<E>,
    /// The topic, payload, ID, routing key, log position and cursor.
    pub raw: crate::Event,
}

impl<E: Variants> Event<E> {
    fn decode<R>(raw: crate::Event) -> Result<Self, Error<R>> {
        let typed = E::decode(&raw.topic, &raw.payload).transpose();
        Ok(Self { typed: typed.map_err(|error| Error::mismatch(&error, &raw.payload))?, raw })
    }
}

/// An item of a [`Watch`].
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum WatchItem<E> {
    /// The plugin emitted an event.
    Event(Event<E>),
    /// Events may have been skipped: at least this many, or 0 if the number is unknown. Query the state to catch up.
    Gap(u64),
    /// All matching events up to this cursor have been delivered. See [`WatchOptions::progress`].
    Progress(String),
}

/// A typed [`EventStream`]. Of the errors, only [`Error::Client`] ends it.
#[derive(Debug)]
pub struct Watch<P>(EventStream, PhantomData<fn() -> P>);

impl<P: Plugin> Watch<P> {
    /// Opens a watch, and returns once it has started.
    ///
    /// # Errors
    /// Fails like [`GroupHandle::watch`].
    pub async fn open(group: &GroupHandle, options: WatchOptions) -> Result<Self, ClientError> {
        Ok(Self(group.watch(options).await?, PhantomData))
    }

    /// Waits for the next item. Cancelling this call loses no item.
    pub async fn next(&mut self) -> Option<<Self as Stream>::Item> {
        StreamExt::next(self).await
    }

    /// Returns the cursor for resuming or acknowledging: see [`EventStream::cursor`].
    #[must_use]
    pub fn cursor(&self) -> &str {
        self.0.cursor()
    }
}

impl<P: Plugin> Stream for Watch<P> {
    type Item = Result<WatchItem<P::Event>, Error<P::Rejection>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Poll::Ready(ready!(self.0.poll_next_unpin(context)).map(|item| match item? {
            crate::WatchItem::Event(event) => Event::decode(event).map(WatchItem::Event),
            crate::WatchItem::Gap(count) => Ok(WatchItem::Gap(count)),
            crate::WatchItem::Progress(cursor) => Ok(WatchItem::Progress(cursor)),
        }))
    }
}

/// An item of a [`Follow`].
#[derive(Clone, Debug, PartialEq)]
pub enum FollowItem<T, E> {
    /// The result of the query, which replaces all earlier items.
    Snapshot(T),
    /// An event that the latest snapshot does not reflect.
    Event(Event<E>),
}

/// A typed [`crate::Follow`]. Created by [`Query::follow`](super::Query::follow).
///
/// Any error ends the stream, because later events would apply to an incomplete state.
#[derive(Debug)]
pub struct Follow<P, T>(Option<crate::Follow>, PhantomData<fn() -> (P, T)>);

impl<P: Plugin, T: DeserializeOwned> Follow<P, T> {
    pub(super) fn new(items: crate::Follow) -> Self {
        Self(Some(items), PhantomData)
    }

    /// Waits for the next item. Cancelling this call loses no item.
    pub async fn next(&mut self) -> Option<<Self as Stream>::Item> {
        StreamExt::next(self).await
    }
}

impl<P: Plugin, T: DeserializeOwned> Stream for Follow<P, T> {
    type Item = Result<FollowItem<T, P::Event>, Error<P::Rejection>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(items) = &mut self.0 else { return Poll::Ready(None) };
        let item = ready!(items.poll_next_unpin(context)).map(|item| match item? {
            crate::FollowItem::Snapshot(answer) => decode(&answer.outcome).map(FollowItem::Snapshot),
            crate::FollowItem::Event(event) => Event::decode(event).map(FollowItem::Event),
        });
        if let Some(Err(_)) = item {
            self.0 = None;
        }
        Poll::Ready(item)
    }
}

/// A typed [`crate::Live`]. Created by [`Query::live`](super::Query::live).
///
/// Of the errors, only [`Error::Client`] ends it. A rejection or a trap is the current answer, until the next one.
#[derive(Debug)]
pub struct Live<P, T>(crate::Live, PhantomData<fn() -> (P, T)>);

impl<P: Plugin, T: DeserializeOwned> Live<P, T> {
    pub(super) fn new(answers: crate::Live) -> Self {
        Self(answers, PhantomData)
    }

    /// Waits for the next answer. Cancelling this call loses no answer.
    pub async fn next(&mut self) -> Option<<Self as Stream>::Item> {
        StreamExt::next(self).await
    }
}

impl<P: Plugin, T: DeserializeOwned> Stream for Live<P, T> {
    type Item = Result<T, Error<P::Rejection>>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        Poll::Ready(ready!(self.0.poll_next_unpin(context)).map(|answer| decode(&answer?.outcome)))
    }
}
