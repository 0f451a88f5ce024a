//! Tracks a stream's consumers: named cursors that only advance, and that protect unacknowledged events from
//! removal.

use super::{EventStream, Page, PageHead, StreamError, rows};
use crate::{
    ports::{GroupLimits, HostFault},
    tables::{RetentionAnswer, RetentionRefusal, TableWriter},
};
use prost::Message;
use quorate_proto::entry::{ConsumerChange, ConsumerCommand};
use quorate_types::{ConsumerName, Cursor};
use rpds::RedBlackTreeMapSync;

/// The maximum number of consumers in a group. Replicas must agree on it.
pub const CONSUMERS_MAX: usize = 64;

/// The position of a consumer.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct Consumer {
    /// The sequence number of the last acknowledged event.
    #[prost(uint64, tag = "1")]
    pub(super) number: u64,
    /// The stamp of that event's cursor.
    #[prost(fixed64, tag = "2")]
    pub(super) stamp: u64,
    /// The page of the first unacknowledged event, if there is one.
    #[prost(message, optional, tag = "3")]
    pub(super) next: Option<PageHead>,
}

/// A consumer and its backlog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerStatus {
    pub name: ConsumerName,
    /// The position after the last acknowledged event.
    pub cursor: Cursor,
    pub pending_events: u64,
    /// The size of the pages that contain unacknowledged events.
    pub pending_bytes: u64,
    /// The time of the oldest unacknowledged event, in milliseconds since the Unix epoch.
    pub oldest_pending_ms: Option<u64>,
}

impl EventStream {
    /// Returns the status of a consumer, or `None` if it does not exist.
    #[must_use]
    pub fn consumer(&self, name: &ConsumerName) -> Option<ConsumerStatus> {
        let consumer @ Consumer { number, stamp, next } = self.consumers.get(name)?;
        Some(ConsumerStatus {
            name: name.clone(),
            cursor: Cursor { number: *number, stamp: *stamp, ..self.start },
            pending_events: self.newest.number - number,
            pending_bytes: self.bytes_after(consumer),
            oldest_pending_ms: next.map(|page| page.time_ms),
        })
    }

    /// All consumers, sorted by name.
    pub fn consumers(&self) -> impl Iterator<Item = ConsumerStatus> {
        self.consumers.keys().filter_map(|name| self.consumer(name))
    }

    /// The number of consumers.
    #[must_use]
    pub fn consumer_count(&self) -> u64 {
        self.consumers.size() as u64
    }

    /// Returns the backlog of the slowest consumer in bytes, or 0 without consumers.
    #[must_use]
    pub fn pending_bytes(&self) -> u64 {
        self.slowest_consumer().map_or(0, |consumer| self.bytes_after(consumer))
    }

    /// Returns the number of bytes that can be added before the stream is full. Without consumers, it is
    /// never full.
    pub(crate) fn free_bytes(&self, limits: &GroupLimits) -> u64 {
        let free = |consumer| limits.event_retention_bytes_max.saturating_sub(self.bytes_after(consumer));
        self.slowest_consumer().map_or(u64::MAX, free)
    }

    pub(crate) fn change_consumer(
        &mut self,
        ConsumerCommand { name, change }: &ConsumerCommand,
        writer: &mut TableWriter,
    ) -> Result<RetentionAnswer, HostFault> {
        let refused = |refusal| Ok(RetentionAnswer::Refused(refusal));
        let state = writer.state.as_ref();
        let cursor = match (*change, self.consumers.get(name)) {
            (ConsumerChange::Create { .. }, Some(_)) | (ConsumerChange::Delete, None) => {
                return Ok(RetentionAnswer::Unchanged);
            }
            (ConsumerChange::Create { .. }, None) if self.consumers.size() >= CONSUMERS_MAX => {
                return refused(RetentionRefusal::ConsumersFull);
            }
            (ConsumerChange::Create { from_oldest: true }, None) => self.start,
            (ConsumerChange::Create { from_oldest: false }, None) => self.newest,
            (ConsumerChange::Acknowledge(_), None) => return refused(RetentionRefusal::ConsumerNotFound),
            (ConsumerChange::Acknowledge(cursor), Some(current)) => {
                match self.check(cursor, state).err().map(StreamError::into_refusal).transpose()? {
                    None if cursor.number > current.number => cursor,
                    None | Some(RetentionRefusal::EventsGone) => return Ok(RetentionAnswer::Unchanged),
                    Some(refusal) => return refused(refusal),
                }
            }
            (ConsumerChange::Delete, Some(_)) => {
                self.consumers.remove_mut(name);
                if !self.is_on_disk() {
                    writer.rows.remove(rows::consumer_key(name));
                }
                return Ok(RetentionAnswer::Changed);
            }
        };
        let next = self.pages_after(cursor.number, state).next().transpose();
        let next = next.map_err(StreamError::into_fault)?.map(|(last, page)| page.head(last));
        self.consumers
            .insert_mut(name.clone(), Consumer { number: cursor.number, stamp: cursor.stamp, next });
        if !self.is_on_disk() {
            writer.rows.set(rows::consumer_row(name, cursor.number));
        }
        Ok(RetentionAnswer::Changed)
    }

    /// Updates the consumers whose last acknowledged or first unacknowledged event is in a page that follows all
    /// earlier ones.
    pub(super) fn offer_to_consumers(&mut self, last: u64, page: &Page) {
        let is_affected = |consumer: &Consumer| consumer.next.is_none() && consumer.number <= last;
        let affected = self.consumers.iter().filter(|(_, consumer)| is_affected(consumer));
        for (name, mut consumer) in
            affected.map(|(name, consumer)| (name.clone(), *consumer)).collect::<Vec<_>>()
        {
            if consumer.number > last - page.count {
                consumer.stamp = page.stamp;
            }
            consumer.next = (consumer.number < last).then(|| page.head(last));
            self.consumers.insert_mut(name, consumer);
        }
    }

    pub(crate) fn without_consumers(self) -> Self {
        Self { consumers: RedBlackTreeMapSync::default(), ..self }
    }

    /// Returns the sequence number up to which no consumer needs the events.
    pub(crate) fn acknowledged(&self) -> u64 {
        self.slowest_consumer().map_or(u64::MAX, |consumer| consumer.number)
    }

    fn slowest_consumer(&self) -> Option<&Consumer> {
        self.consumers.values().min_by_key(|consumer| consumer.number)
    }

    fn bytes_after(&self, consumer: &Consumer) -> u64 {
        consumer.next.map_or(0, |page| self.end_offset - page.offset)
    }
}
