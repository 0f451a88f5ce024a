//! Stores a group's retained events: a bounded sequence that log entries extend at the end and trim at the
//! front.

mod consumers;
mod page;
mod rows;
mod writing;

pub use consumers::{CONSUMERS_MAX, ConsumerStatus};
pub(crate) use page::OpenPage;
pub(crate) use writing::EntryId;

use super::RetentionRefusal;
use bytes::Bytes;
use page::{Page, StoredEvent};
use quorate_types::{ConsumerName, Cursor, Position};
use rpds::RedBlackTreeMapSync;

/// The events that a group retains, and their consumers. All replicas have the same stream at the same log index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventStream {
    /// The position before the oldest retained event.
    start: Cursor,
    /// The offset of the oldest page.
    start_offset: u64,
    /// Every event of every entry after this log index is retained.
    start_index: u64,
    /// The pages, keyed by the sequence number of their last event.
    pages: RedBlackTreeMapSync<u64, Page>,
    /// The sequence number of the last event that each consumer acknowledged. Never below that of `start`.
    consumers: RedBlackTreeMapSync<ConsumerName, u64>,
}

/// An event read from an [`EventStream`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedEvent {
    /// The position directly after this event.
    pub cursor: Cursor,
    /// The position of the command or timer that emitted it.
    pub position: Position,
    /// The routing key of that command, if the group has stored it.
    pub key: Option<Bytes>,
    pub topic: String,
    pub payload: Bytes,
}

impl EventStream {
    /// The position before the oldest retained event.
    #[must_use]
    pub fn oldest(&self) -> Cursor {
        self.start
    }

    /// The position after the newest event.
    #[must_use]
    pub fn newest(&self) -> Cursor {
        self.pages.last().map_or(self.start, |(last, page)| self.cursor_in(page, *last))
    }

    /// The number of retained events.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.newest().number - self.start.number
    }

    /// The size of the retained events, as `event_retention_bytes_max` counts it.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.end_offset() - self.start_offset
    }

    /// Returns whether any event has a routing key, which nodes before level 17 cannot read.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        self.pages.values().any(|page| !page.keys.is_empty())
    }

    /// The time of the oldest retained event, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn oldest_ms(&self) -> Option<u64> {
        self.pages.first().map(|(_, page)| page.time_ms)
    }

    /// Checks that a reader can continue after `cursor` without a gap.
    ///
    /// # Errors
    /// `EventsGone` if later events were removed. `CursorUnknown` if the cursor is from another history, or is ahead of
    /// this replica: only a replica that is known to be up to date may report that to a client.
    pub fn check(&self, cursor: Cursor) -> Result<(), RetentionRefusal> {
        if cursor.stream == self.start.stream && cursor.number < self.start.number {
            Err(RetentionRefusal::EventsGone)
        } else if self.cursor_at(cursor.number) == Some(cursor) {
            Ok(())
        } else {
            Err(RetentionRefusal::CursorUnknown)
        }
    }

    /// Iterates lazily over the events after `cursor`.
    ///
    /// # Errors
    /// As for [`check`](Self::check).
    pub fn after(&self, cursor: Cursor) -> Result<impl Iterator<Item = RetainedEvent>, RetentionRefusal> {
        self.check(cursor)?;
        Ok(self.pages.range(cursor.number + 1..).flat_map(move |(last, page)| {
            let numbered = (last - page.count + 1..).zip(page.events());
            numbered.filter(move |(number, _)| *number > cursor.number).map(
                move |(number, StoredEvent { ordinal, key, topic, payload })| RetainedEvent {
                    key,
                    cursor: self.cursor_in(page, number),
                    position: Position { index: page.index, ordinal, time_ms: page.time_ms },
                    topic: String::from_utf8_lossy(&topic).into_owned(),
                    payload,
                },
            )
        }))
    }

    /// The position after all events up to the log entry `index`, which the replica must have applied.
    ///
    /// # Errors
    /// `EventsGone` if a later event may be missing.
    pub fn at_index(&self, index: u64) -> Result<Cursor, RetentionRefusal> {
        if index < self.start_index {
            return Err(RetentionRefusal::EventsGone);
        }
        // Binary search: indexes do not decrease with the event number.
        let (mut low, mut high) = (self.start, self.newest().number);
        while low.number < high {
            let Some((last, page)) = self.page_after(low.number.midpoint(high)) else { break };
            if page.index <= index {
                low = self.cursor_in(page, last);
            } else {
                high = last - page.count;
            }
        }
        Ok(low)
    }

    /// Returns the page that holds the event after event `number`, with the number of the page's last event.
    fn page_after(&self, number: u64) -> Option<(u64, &Page)> {
        self.pages.range(number.saturating_add(1)..).next().map(|(last, page)| (*last, page))
    }

    fn cursor_at(&self, number: u64) -> Option<Cursor> {
        if number <= self.start.number {
            return (number == self.start.number).then_some(self.start);
        }
        self.page_after(number - 1).map(|(_, page)| self.cursor_in(page, number))
    }

    fn cursor_in(&self, page: &Page, number: u64) -> Cursor {
        Cursor { stream: self.start.stream, number, stamp: page.stamp }
    }

    fn end_offset(&self) -> u64 {
        self.pages.last().map_or(self.start_offset, |(_, page)| page.end())
    }
}
