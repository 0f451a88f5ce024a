//! Serves the events and consumers of a local range to the coordinating node, which may be this one.
//!
//! A *round* is a numbered linearizable read that the coordinator requests, to order the events of different
//! ranges.

use super::wire;
use crate::{
    Deadline, RequestError,
    watches::{Watch, Watches},
};
use futures::{StreamExt, stream};
use quorate_node::watching::{
    FeedStart, WatchMessage, WatchSpec, WatchStart, awaits_first_slice, is_acknowledged, is_unused,
};
use quorate_proto::{
    entry::ConsumerChange,
    peer::v1::{self, events_reply::Reply, events_request::Request},
};
use quorate_replica::{ports::AppliedPoint, tables::EventStream};
use quorate_transport::{EventsReplies, EventsRequests};
use quorate_types::GroupId;
use std::{sync::Arc, time::Duration};

/// The time allowed for a round's linearizable read, after which the coordinator tries another replica.
const ROUND_TIMEOUT: Duration = Duration::from_secs(5);
/// A page ends with the event that reaches this size, so that it fits into a message between nodes.
const PAGE_BYTES_MAX: usize = 256 * 1024;

/// A watch of one range that is read page by page.
struct Feed {
    watches: Watches,
    range: GroupId,
    watch: Watch,
    /// The newest round whose linearizable read has finished.
    confirmed_round: u64,
    /// The newest round whose events have all been sent.
    completed_round: u64,
}

impl Watches {
    /// Answers a stream of requests. The replies end after a failure.
    pub(crate) fn serve(&self, requests: EventsRequests) -> EventsReplies {
        let replies = stream::unfold(Some((self.clone(), requests, None::<Feed>)), |state| async move {
            let (watches, mut requests, mut feed) = state?;
            let request = requests.next().await?;
            let reply = match &mut feed {
                Some(feed) => feed.read(request, &mut requests).await,
                None => watches.first_reply(request, &mut feed).await,
            };
            let state = (reply.is_ok() && feed.is_some()).then_some((watches, requests, feed));
            let reply = reply.unwrap_or_else(|error| Reply::Failure(wire::encode_failure(&error)));
            Some((v1::EventsReply { reply: Some(reply) }, state))
        });
        replies.boxed()
    }

    async fn first_reply(
        &self,
        request: v1::EventsRequest,
        feed: &mut Option<Feed>,
    ) -> Result<Reply, RequestError> {
        let (range, deadline) =
            (GroupId(request.range), Deadline::after(Duration::from_millis(request.timeout_ms)));
        match request.request {
            Some(Request::Open(open)) => {
                let mut watch = self.open_range(range, open, deadline).await?;
                let messages = watch.next().await?;
                feed.insert(Feed {
                    watches: self.clone(),
                    range,
                    watch,
                    confirmed_round: 0,
                    completed_round: 0,
                })
                .build_page(messages)
            }
            Some(Request::Change(change)) => {
                let command = wire::decode_change(change)?;
                let is_needed = !is_acknowledged(&*self.applied_point(range)?, &command);
                let change = command.change;
                let has_changed =
                    is_needed && self.requests.change_consumer(range, command, deadline).await?;
                self.await_first_slice(range, change, deadline).await?;
                Ok(Reply::Changed(has_changed))
            }
            Some(Request::ListConsumers(_)) => {
                let stream = self.requests.retained_events(range, deadline).await?;
                Ok(Reply::Consumers(stream.as_ref().map_or_default(consumers)))
            }
            Some(Request::ReadRound(_)) | None => Err(wire::malformed()),
        }
    }

    async fn open_range(
        &self,
        range: GroupId,
        open: v1::OpenFeed,
        deadline: Deadline,
    ) -> Result<Watch, RequestError> {
        let requested = wire::decode_start(open.start)?;
        let is_new = requested == FeedStart::Beginning;
        let catalog = self.requests.router.cluster.catalog_state();
        let retains = catalog.group(range).is_some_and(|group| group.limits.event_retention_ms > 0);
        if (is_new && retains) || matches!(requested, FeedStart::At(WatchStart::Consumer(_))) {
            self.requests.barrier(range, deadline).await?;
        }
        let start = requested.resolve(&*self.applied_point(range)?);
        // Without retention, a watch of a new range must subscribe before the range's first slice arrives. It
        // is therefore not strict, so that it does not wait for a leader.
        let is_early = is_new && start == WatchStart::Now;
        let topics = open.topics.into_iter().collect();
        let spec =
            WatchSpec { start, topics, key: None, progress: true, is_strict: open.strict && !is_early };
        let mut watch = self.open(range, &spec, Duration::from_micros(open.gathering_us), deadline).await?;
        if is_early && !is_unused(&*self.applied_point(range)?) {
            watch.buffered.insert(1, WatchMessage::Missed { count: 0 });
        }
        Ok(watch)
    }

    /// Waits until the range may confirm a change of a consumer.
    async fn await_first_slice(
        &self,
        range: GroupId,
        change: ConsumerChange,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        while awaits_first_slice(&*self.applied_point(range)?, change) {
            if !deadline.wait_for_next_poll().await {
                let detail = "the first slice of a split or merge is in flight".to_owned();
                return Err(RequestError::GroupNotReady { group: range, detail });
            }
        }
        Ok(())
    }

    fn applied_point(&self, range: GroupId) -> Result<Arc<AppliedPoint>, RequestError> {
        Ok(self.requests.router.replica(range)?.shared.applied_point())
    }
}

impl Feed {
    /// Waits for the next page. A newer request supersedes this one.
    async fn read(
        &mut self,
        mut request: v1::EventsRequest,
        requests: &mut EventsRequests,
    ) -> Result<Reply, RequestError> {
        loop {
            let Some(Request::ReadRound(round)) = request.request else { return Err(wire::malformed()) };
            if round > self.confirmed_round {
                self.watches.requests.barrier(self.range, Deadline::after(ROUND_TIMEOUT)).await?;
                self.confirmed_round = round;
            }
            if self.completed_round < self.confirmed_round {
                let messages = self.watch.next_applied().await?;
                if messages.is_empty() {
                    self.completed_round = self.confirmed_round;
                }
                return self.build_page(messages);
            }
            tokio::select! {
                messages = self.watch.next() => return self.build_page(messages?),
                next = requests.next() => request = next.ok_or(RequestError::ShuttingDown)?,
            }
        }
    }

    fn build_page(&mut self, mut messages: Vec<WatchMessage>) -> Result<Reply, RequestError> {
        let mut bytes = 0;
        let last = messages.iter().position(|message| {
            if let WatchMessage::Event { event, .. } = message {
                bytes += event.topic.len() + event.payload.len();
            }
            bytes >= PAGE_BYTES_MAX
        });
        if let Some(last) = last {
            self.watch.buffered = messages.split_off(last + 1);
        }
        Ok(Reply::Page(v1::FeedPage {
            messages: messages.into_iter().map(wire::encode_message).collect(),
            generation: self
                .watches
                .applied_point(self.range)?
                .range
                .as_ref()
                .map_or(0, |range| range.generation),
            round: self.completed_round,
        }))
    }
}

fn consumers(stream: &EventStream) -> v1::RangeConsumers {
    let consumers = stream.consumers().map(|status| v1::RangeConsumer {
        name: status.name.to_string(),
        cursor: status.cursor.to_string(),
        pending_events: status.pending_events,
        pending_bytes: status.pending_bytes,
        oldest_pending_ms: status.oldest_pending_ms,
    });
    v1::RangeConsumers { consumers: consumers.collect(), newest_cursor: stream.newest().to_string() }
}
