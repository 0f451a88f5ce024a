//! Tracks a stream's consumers: named cursors that only advance, and that protect unacknowledged events from
//! removal.

use super::{EventStream, rows};
use crate::{
    ports::GroupLimits,
    tables::{RetentionAnswer, RetentionRefusal, TableRows},
};
use quorate_proto::entry::{ConsumerChange, ConsumerCommand};
use quorate_types::{ConsumerName, Cursor};
use rpds::RedBlackTreeMapSync;

/// The maximum number of consumers in a group. Replicas must agree on it.
pub const CONSUMERS_MAX: usize = 64;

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
        let number = *self.consumers.get(name)?;
        Some(ConsumerStatus {
            name: name.clone(),
            cursor: self.cursor_at(number)?,
            pending_events: self.newest().number - number,
            pending_bytes: self.bytes_after(number),
            oldest_pending_ms: self.page_after(number).map(|(_, page)| page.time_ms),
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
        self.slowest_consumer().map_or(0, |number| self.bytes_after(number))
    }

    /// Returns the number of bytes that can be added before the stream is full. Without consumers, it is
    /// never full.
    pub(crate) fn free_bytes(&self, limits: &GroupLimits) -> u64 {
        let free = |number| limits.event_retention_bytes_max.saturating_sub(self.bytes_after(number));
        self.slowest_consumer().map_or(u64::MAX, free)
    }

    pub(crate) fn change_consumer(
        &mut self,
        ConsumerCommand { name, change }: &ConsumerCommand,
        rows: &mut TableRows,
    ) -> Result<RetentionAnswer, RetentionRefusal> {
        let number = match (*change, self.consumers.get(name).copied()) {
            (ConsumerChange::Create { .. }, Some(_)) | (ConsumerChange::Delete, None) => {
                return Ok(RetentionAnswer::Unchanged);
            }
            (ConsumerChange::Create { .. }, None) if self.consumers.size() >= CONSUMERS_MAX => {
                return Err(RetentionRefusal::ConsumersFull);
            }
            (ConsumerChange::Create { from_oldest: true }, None) => self.oldest().number,
            (ConsumerChange::Create { from_oldest: false }, None) => self.newest().number,
            (ConsumerChange::Acknowledge(_), None) => return Err(RetentionRefusal::ConsumerNotFound),
            (ConsumerChange::Acknowledge(cursor), Some(current)) => match self.check(cursor) {
                Ok(()) if cursor.number > current => cursor.number,
                Ok(()) | Err(RetentionRefusal::EventsGone) => return Ok(RetentionAnswer::Unchanged),
                Err(refusal) => return Err(refusal),
            },
            (ConsumerChange::Delete, Some(_)) => {
                self.consumers.remove_mut(name);
                rows.remove(rows::consumer_key(name));
                return Ok(RetentionAnswer::Changed);
            }
        };
        self.consumers.insert_mut(name.clone(), number);
        rows.set(rows::consumer_row(name, number));
        Ok(RetentionAnswer::Changed)
    }

    pub(crate) fn without_consumers(self) -> Self {
        Self { consumers: RedBlackTreeMapSync::default(), ..self }
    }

    pub(super) fn slowest_consumer(&self) -> Option<u64> {
        self.consumers.values().copied().min()
    }

    fn bytes_after(&self, number: u64) -> u64 {
        self.page_after(number).map_or(0, |(_, page)| self.end_offset() - page.offset)
    }
}
