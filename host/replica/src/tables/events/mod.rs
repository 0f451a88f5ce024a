//! Stores a group's retained events: a bounded sequence that log entries extend at the end and trim at the
//! front.

mod consumers;
mod page;
mod reading;
mod rows;
mod summary;
mod writing;

pub use consumers::{CONSUMERS_MAX, ConsumerStatus};
pub(crate) use page::OpenPage;
pub use reading::{RetainedEvent, StreamError};
pub(super) use summary::StreamSummary;
pub(crate) use writing::EntryId;

use consumers::Consumer;
use page::{Page, PageHead, StoredEvent};
use quorate_types::{ConsumerName, Cursor};
use rpds::RedBlackTreeMapSync;

/// The events that a group retains, and their consumers. All replicas have the same stream at the same log index.
///
/// Only reading events can need the disk. All other methods answer from memory.
#[derive(Clone, Debug, Eq)]
pub struct EventStream {
    /// The position before the oldest retained event.
    start: Cursor,
    /// The offset of the oldest page.
    start_offset: u64,
    /// Every event of every entry after this log index is retained.
    start_index: u64,
    oldest: Option<PageHead>,
    /// The position after the newest event.
    newest: Cursor,
    /// The log index of the newest page, or 0 if there is none.
    newest_index: u64,
    /// The offset of the next page.
    end_offset: u64,
    /// No consumer is before `start`.
    consumers: RedBlackTreeMapSync<ConsumerName, Consumer>,
    /// The size that the pages on disk add to a snapshot, or `None` if the stream is in memory.
    stored_bytes: Option<u64>,
    /// The pages in memory, keyed by the sequence number of their last event. For a stream on disk, this is a
    /// cache of the newest pages, which differs between replicas.
    pages: RedBlackTreeMapSync<u64, Page>,
}

impl PartialEq for EventStream {
    fn eq(&self, other: &Self) -> bool {
        self.summary() == other.summary() && (self.is_on_disk() || self.pages == other.pages)
    }
}

impl EventStream {
    /// Creates a stream in memory that has no events after `start`.
    fn empty(start: Cursor, start_offset: u64, start_index: u64) -> Self {
        Self {
            start,
            start_offset,
            start_index,
            oldest: None,
            newest: start,
            newest_index: 0,
            end_offset: start_offset,
            consumers: RedBlackTreeMapSync::default(),
            stored_bytes: None,
            pages: RedBlackTreeMapSync::default(),
        }
    }

    /// The position before the oldest retained event.
    #[must_use]
    pub fn oldest(&self) -> Cursor {
        self.start
    }

    /// The position after the newest event.
    #[must_use]
    pub fn newest(&self) -> Cursor {
        self.newest
    }

    /// The number of retained events.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.newest.number - self.start.number
    }

    /// The size of the retained events, as `event_retention_bytes_max` counts it.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.end_offset - self.start_offset
    }

    /// Returns whether any event may have a routing key, which nodes before level 17 cannot read.
    #[must_use]
    pub fn has_keys(&self) -> bool {
        self.is_on_disk() || self.pages.values().any(|page| !page.keys.is_empty())
    }

    /// The time of the oldest retained event, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn oldest_ms(&self) -> Option<u64> {
        self.oldest.map(|page| page.time_ms)
    }

    /// The size of the largest event of a stream in memory, as `event_bytes_max` counts it. Reads every event.
    pub(crate) fn largest_event_in_memory(&self) -> u64 {
        self.pages.values().filter(|_| !self.is_on_disk()).map(Page::largest_event_bytes).max().unwrap_or(0)
    }

    /// The size that the pages on disk add to the store's pairs, or 0 if they are in memory.
    pub(super) fn stored_bytes(&self) -> u64 {
        self.stored_bytes.unwrap_or(0)
    }

    fn is_on_disk(&self) -> bool {
        self.stored_bytes.is_some()
    }

    fn cursor_in(&self, page: &Page, number: u64) -> Cursor {
        Cursor { stream: self.start.stream, number, stamp: page.stamp }
    }

    /// Advances the end of the stream past a new page, without storing the page.
    fn extend(&mut self, last: u64, page: &Page) {
        self.oldest.get_or_insert(page.head(last));
        self.offer_to_consumers(last, page);
        (self.newest, self.newest_index) = (self.cursor_in(page, last), page.index);
        self.end_offset = page.end();
    }
}
