//! Manages the consumers of sharded groups. Each is stored as a consumer of the same name in every range.

use super::wire;
use crate::{Deadline, RequestError, watches::Watches};
use futures::{StreamExt, TryStreamExt, stream};
use quorate_node::watching::{ConsumerVisits, RangeCursor, ShardedCursor};
use quorate_proto::{
    entry::ConsumerChange,
    peer::v1::{ChangeConsumer, events_reply::Reply, events_request::Request},
};
use quorate_replica::tables::RetentionRefusal;
use quorate_types::{ConsumerName, GroupId, GroupName};
use std::collections::BTreeMap;

/// The number of ranges that one request contacts at a time.
const RANGES_IN_FLIGHT_MAX: usize = 32;

/// The consumers of a sharded group.
#[derive(Debug)]
pub struct ShardedConsumers {
    /// The consumers that exist in at least one range, by name.
    pub consumers: BTreeMap<String, ShardedConsumer>,
    /// The position after the newest event of each range, or `None` without retention.
    pub newest: Option<ShardedCursor>,
}

/// A consumer's position and total backlog.
#[derive(Debug)]
pub struct ShardedConsumer {
    /// The position after the acknowledged events.
    pub cursor: ShardedCursor,
    /// The number of unacknowledged events.
    pub pending_events: u64,
    /// The size of the unacknowledged events, in bytes.
    pub pending_bytes: u64,
    /// The time of the oldest unacknowledged event, in milliseconds since the Unix epoch.
    pub oldest_pending_ms: Option<u64>,
}

fn change_requests(name: &ConsumerName, changes: Vec<(GroupId, ConsumerChange)>) -> Vec<(GroupId, Request)> {
    let request = |change| {
        Request::Change(ChangeConsumer { name: name.to_string(), change: Some(wire::encode_change(change)) })
    };
    changes.into_iter().map(|(range, change)| (range, request(change))).collect()
}

impl Watches {
    /// Creates or deletes a consumer in every range. Returns whether any range changed.
    ///
    /// # Errors
    /// If a range refuses or is unavailable. Others may have changed, and a retry completes the change.
    pub async fn change_sharded_consumer(
        &self,
        group: GroupId,
        consumer: &ConsumerName,
        change: ConsumerChange,
        deadline: Deadline,
    ) -> Result<bool, RequestError> {
        let (mut visits, mut has_changed) = (ConsumerVisits::new(change), false);
        loop {
            let set = self.current_ranges(group, deadline).await?;
            let requests = change_requests(consumer, visits.next_changes(&set));
            if requests.is_empty() {
                return Ok(has_changed);
            }
            let replies = self.call_each(requests, deadline).await?;
            has_changed |= replies.iter().any(|(_, reply)| *reply == Reply::Changed(true));
        }
    }

    /// Acknowledges the events up to `cursor` in every range.
    ///
    /// # Errors
    /// If the cursor is not from this group's retained events, and as for [`Self::change_sharded_consumer`].
    pub async fn acknowledge_sharded(
        &self,
        group: GroupId,
        name: &GroupName,
        consumer: &ConsumerName,
        cursor: &ShardedCursor,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let unknown = || RequestError::RetentionRefused {
            name: name.to_string(),
            refusal: RetentionRefusal::CursorUnknown,
        };
        let mut set = self.range_set(group)?;
        if !cursor.ranges.keys().all(|range| set.ranges.contains(range)) {
            set = self.current_ranges(group, deadline).await?;
        }
        let changes = cursor.acknowledgements(&set).ok_or_else(unknown)?;
        self.call_each(change_requests(consumer, changes), deadline).await.map(drop)
    }

    /// Lists the consumers, with a linearizable read of each range.
    ///
    /// # Errors
    /// If a range is unavailable.
    pub async fn sharded_consumers(
        &self,
        group: GroupId,
        deadline: Deadline,
    ) -> Result<ShardedConsumers, RequestError> {
        let set = self.current_ranges(group, deadline).await?;
        let empty = || ShardedCursor { group, removed: set.removed, ranges: BTreeMap::new() };
        let requests = set.ranges.iter().map(|range| (*range, Request::ListConsumers(true))).collect();
        let mut all = ShardedConsumers { consumers: BTreeMap::new(), newest: None };
        for (range, reply) in self.call_each(requests, deadline).await? {
            let Reply::Consumers(listed) = reply else { return Err(wire::malformed()) };
            let part = |text: &str| {
                let is_finished = set.retired.contains(&range) && text == listed.newest_cursor;
                wire::parse(text).map(|cursor| RangeCursor { cursor, is_finished })
            };
            if !listed.newest_cursor.is_empty() {
                all.newest.get_or_insert_with(empty).ranges.insert(range, part(&listed.newest_cursor)?);
            }
            for consumer in listed.consumers {
                let total = all.consumers.entry(consumer.name).or_insert_with(|| ShardedConsumer {
                    cursor: empty(),
                    pending_events: 0,
                    pending_bytes: 0,
                    oldest_pending_ms: None,
                });
                total.cursor.ranges.insert(range, part(&consumer.cursor)?);
                total.pending_events += consumer.pending_events;
                total.pending_bytes += consumer.pending_bytes;
                total.oldest_pending_ms =
                    total.oldest_pending_ms.into_iter().chain(consumer.oldest_pending_ms).min();
            }
        }
        Ok(all)
    }

    /// Sends each range its request, and returns the replies of the ranges that still exist.
    async fn call_each(
        &self,
        requests: Vec<(GroupId, Request)>,
        deadline: Deadline,
    ) -> Result<Vec<(GroupId, Reply)>, RequestError> {
        let calls = stream::iter(requests).map(|(range, request)| async move {
            let replies = self.call_range(range, request, None, deadline).await?;
            Ok::<_, RequestError>(replies.map(|(reply, _)| (range, reply)))
        });
        let replies: Vec<_> = calls.buffer_unordered(RANGES_IN_FLIGHT_MAX).try_collect().await?;
        Ok(replies.into_iter().flatten().collect())
    }
}
