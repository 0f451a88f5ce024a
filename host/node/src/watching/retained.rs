//! Reads retained events in bounded pages. Catching up and following are the same loop.

use super::{GroupEvent, Topics, WatchCursor, WatchMessage, WatchSpec};
use quorate_replica::{
    ports::{AppliedPoint, StateStore},
    tables::{EventStream, RetainedEvent, RetentionRefusal, StreamError},
};
use quorate_types::Cursor;
use std::{mem, time::Duration};

/// The maximum number of events that one page examines, including those that the topic filter skips.
pub(super) const PAGE_EVENTS_MAX: u32 = 256;
/// A page ends with the event that reaches this size.
const PAGE_BYTES_MAX: usize = 256 * 1024;
/// A page also ends once the topic filter has skipped events of this size, which bounds a read from disk.
pub(super) const SKIPPED_BYTES_MAX: usize = 1 << 20;
/// The delay between two pages of backlog while the group is applying commands.
pub(super) const BACKLOG_DELAY: Duration = Duration::from_millis(4);
/// The maximum number of new events that are read without a delay. Further events count as backlog.
const BURST_EVENTS_MAX: u64 = 8_192;

/// The position of one watcher in a group's retained events. It holds no events, so a slow watcher pins no memory.
#[derive(Clone, Debug)]
pub struct RetainedReader {
    cursor: Cursor,
    topics: Topics,
    is_strict: bool,
    /// The sequence number of the stream's newest event when the previous page was read.
    newest: u64,
    /// The applied index when the previous page of backlog was read.
    applied: u64,
    /// The number of events that may be read without a delay. Each new event adds one, so delays never make a
    /// backlog grow.
    allowance: u64,
}

/// The result of one read.
#[derive(Debug)]
pub struct EventPage {
    /// The matching events, or a gap.
    pub messages: Vec<WatchMessage>,
    /// The number of events examined.
    pub scanned: u32,
    /// Whether the topic filter skipped the last examined event, so that no message carries the reader's
    /// cursor.
    pub ends_with_skip: bool,
    pub next: NextPage,
}

/// When to read the next page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextPage {
    /// Read again when the stream changes: the reader has caught up.
    OnChange,
    /// Read again immediately, to keep up with new events.
    Now,
    /// Read again after a delay and at background priority, because commands take precedence over a backlog.
    Backlog { delay: Duration },
}

impl RetainedReader {
    pub(super) fn new(spec: &WatchSpec, cursor: Cursor, stream: &EventStream, applied: u64) -> Self {
        let (topics, is_strict) = (spec.topics.clone(), spec.is_strict);
        Self { cursor, topics, is_strict, newest: stream.newest().number, applied, allowance: 0 }
    }

    /// See [`WatchSpec::is_strict`].
    #[must_use]
    pub fn is_strict(&self) -> bool {
        self.is_strict
    }

    /// Returns the position up to which all matching events were returned.
    #[must_use]
    pub fn cursor(&self) -> Cursor {
        self.cursor
    }

    /// Whether [`read`](Self::read) may have to wait for the disk.
    #[must_use]
    pub fn needs_disk(&self, point: &AppliedPoint) -> bool {
        point.tables.events.as_ref().is_some_and(|stream| !stream.is_in_memory(self.cursor))
    }

    /// Reads the next page from the newest state of the replica on which the watch was opened. `state` is that
    /// replica's store.
    ///
    /// # Errors
    /// `EventsGone` if retention was disabled, or if unread events were removed and the watch is strict. Also if
    /// the store cannot provide the events. The reader's cursor then stays where it was.
    pub fn read(&mut self, point: &AppliedPoint, state: &dyn StateStore) -> Result<EventPage, StreamError> {
        let stream = point.tables.events.as_ref().ok_or(RetentionRefusal::EventsGone)?;
        // The cursor was valid on this replica. It becomes unknown only if retention is disabled and enabled
        // again.
        let events = match stream.after(self.cursor, state) {
            Err(StreamError::Refused(_)) if self.is_strict => return Err(RetentionRefusal::EventsGone.into()),
            Err(StreamError::Refused(_)) => return Ok(self.skip_to(stream.newest())),
            events => events?,
        };
        let (mut last, mut skipped_bytes) = (self.cursor, 0);
        let (mut messages, mut scanned, mut bytes, mut ends_with_skip) = (Vec::new(), 0, 0, false);
        for event in events {
            let RetainedEvent { cursor, position, key, topic, payload } = event?;
            last = cursor;
            scanned += 1;
            ends_with_skip = !self.topics.matches(&topic);
            if ends_with_skip {
                skipped_bytes += topic.len() + payload.len();
            } else {
                let event = GroupEvent { id: WatchCursor::Retained(cursor), position, key, topic, payload };
                bytes += event.bytes();
                messages.push(WatchMessage::Event { event, cursor: cursor.to_string(), range: None });
            }
            if scanned == PAGE_EVENTS_MAX || bytes >= PAGE_BYTES_MAX || skipped_bytes >= SKIPPED_BYTES_MAX {
                break;
            }
        }
        self.cursor = last;
        let next = self.schedule_next_page(scanned, stream.newest().number, point.index);
        Ok(EventPage { messages, scanned, ends_with_skip, next })
    }

    /// Moves the cursor to the newest event, and reports the gap. The oldest event would not do: only the
    /// newest always ends a command, and clients count event IDs from a command's start.
    fn skip_to(&mut self, newest: Cursor) -> EventPage {
        let count = if newest.stream == self.cursor.stream {
            newest.number.saturating_sub(self.cursor.number)
        } else {
            0
        };
        (self.cursor, self.newest) = (newest, newest.number);
        let messages = vec![WatchMessage::Missed { count }];
        EventPage { messages, scanned: 0, ends_with_skip: false, next: NextPage::OnChange }
    }

    fn schedule_next_page(&mut self, scanned: u32, newest: u64, applied: u64) -> NextPage {
        let added = newest.saturating_sub(mem::replace(&mut self.newest, newest));
        self.allowance = (self.allowance + added).min(BURST_EVENTS_MAX);
        if self.cursor.number == newest {
            self.allowance = 0;
            NextPage::OnChange
        } else if let Some(rest) = self.allowance.checked_sub(scanned.into()) {
            self.allowance = rest;
            NextPage::Now
        } else {
            let is_busy = mem::replace(&mut self.applied, applied) != applied;
            NextPage::Backlog { delay: if is_busy { BACKLOG_DELAY } else { Duration::ZERO } }
        }
    }
}
