//! Follows a query: streams its answer, and then every later event.

use super::{GroupHandle, routing::Deduplication, sessions::SharedSession};
use crate::{
    Client, ClientError, Consistency, Event, EventStream, Queried, WatchItem, WatchOptions, WatchStart,
    items::ItemStream, ranges::range_id, reason,
};
use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use quorate_types::Backoff;
use std::{
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};
use tokio::time::sleep;

/// An item of a [`Follow`] stream.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum FollowItem {
    /// The result of the query, which replaces all earlier items. Its outcome can be a rejection or a trap.
    Snapshot(Queried),
    /// An event that the latest snapshot does not reflect.
    Event(Event),
}

/// A snapshot of a group's state, followed by every later event. Created by [`GroupHandle::follow`].
///
/// Wherever events may have been lost, the stream yields a new snapshot. It ends after a permanent error, or when the
/// client is closed.
#[derive(Debug)]
pub struct Follow(ItemStream<FollowItem>);

impl GroupHandle {
    /// Runs a linearizable query, and streams its answer and all later events on `topics`, or on all topics if `topics`
    /// is empty. The group does not need to retain events.
    ///
    /// In a sharded group, the snapshot is that of the routing key's range, and the events are those of all ranges.
    ///
    /// # Errors
    /// Fails if the first watch or the first query fails. Each of the two has the client's deadline.
    pub async fn follow(
        &self,
        query: impl Into<Bytes>,
        topics: impl IntoIterator<Item = impl Into<String>>,
    ) -> Result<Follow, ClientError> {
        self.follow_with(query, WatchOptions::default().topics(topics)).await
    }

    /// Like [`GroupHandle::follow`], with the topics, the key filter and the reconnection settings of `options`.
    ///
    /// # Errors
    /// Also returns `INVALID_ARGUMENT` if `options` sets a starting point or asks for progress.
    pub async fn follow_with(
        &self,
        query: impl Into<Bytes>,
        options: WatchOptions,
    ) -> Result<Follow, ClientError> {
        if options.start != WatchStart::Now || options.progress {
            return Err(ClientError::invalid("follow supports neither a starting point nor progress items"));
        }
        let config = self.client.config();
        let backoff = Backoff::new(config.backoff_min, config.backoff_max);
        let mut follower = Follower {
            group: self.clone(),
            query: query.into(),
            options,
            events: None,
            applied: 0,
            range: None,
            backoff,
        };
        let first = follower.snapshot().await?;
        let rest = stream::try_unfold(follower, |mut follower| async move {
            Ok(follower.next().await?.map(|item| (item, follower)))
        });
        Ok(Follow(ItemStream::new(
            stream::iter([Ok(first)]).chain(rest).take_until(Client::clone(&self.client).closed()),
        )))
    }
}

struct Follower {
    group: GroupHandle,
    query: Bytes,
    options: WatchOptions,
    /// The open watch, or `None` while a new snapshot is needed.
    events: Option<EventStream>,
    /// The log index that the latest snapshot reflects.
    applied: u64,
    /// The ID of the range to whose log `applied` refers, if the group is sharded.
    range: Option<u64>,
    backoff: Backoff,
}

impl Follower {
    async fn snapshot(&mut self) -> Result<FollowItem, ClientError> {
        let Self { group, query, options, .. } = &*self;
        // Start the watch before the query, so that the linearizable answer is at least as recent as the
        // watch's starting point. After a redirect, restart the watch, because the answer would also reflect
        // events of the key's previous range.
        let open = |range: Arc<SharedSession>, deadline| async move {
            let events = group.watch(options.clone()).await?;
            let (client, route) = (&group.client, group.route.as_ref());
            let answer =
                client.query_at(&range.group, route, query, Consistency::Linearizable, deadline).await?;
            Ok((events, answer.range.or(range_id(&range.group)), Queried::try_from(answer)?))
        };
        let (events, range, answer) = group.send_routed(Deduplication::None, open).await?;
        (self.events, self.range, self.applied) = (Some(events), range, answer.applied);
        Ok(FollowItem::Snapshot(answer))
    }

    fn is_in_snapshot(&self, event: &Event) -> bool {
        (event.range.is_none() || event.range == self.range)
            && event.position.is_some_and(|position| position.index <= self.applied)
    }

    async fn next(&mut self) -> Result<Option<FollowItem>, ClientError> {
        while let Some(events) = &mut self.events {
            let Some(item) = events.next().await else { return Ok(None) };
            match item {
                Ok(WatchItem::Event(event)) if !self.is_in_snapshot(&event) => {
                    self.backoff.reset();
                    return Ok(Some(FollowItem::Event(event)));
                }
                Ok(WatchItem::Event(_) | WatchItem::Progress(_)) => {}
                Err(error) if !matches!(&*error.reason, reason::EVENTS_GONE | reason::CURSOR_UNKNOWN) => {
                    return Err(error);
                }
                Ok(WatchItem::Gap(_)) | Err(_) => self.events = None,
            }
        }
        loop {
            sleep(self.backoff.next_delay()).await;
            match self.snapshot().await {
                Err(error) if error.is_transient() && !self.options.fails_at_deadline => {
                    tracing::warn!(group = self.group.name(), %error, "failed to query a new snapshot; retrying");
                }
                result => return result.map(Some),
            }
        }
    }
}

impl Follow {
    /// Waits for the next item. An error ends the stream. Cancelling this call loses no item.
    pub async fn next(&mut self) -> Option<Result<FollowItem, ClientError>> {
        StreamExt::next(self).await
    }
}

impl Stream for Follow {
    type Item = Result<FollowItem, ClientError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll(context)
    }
}
