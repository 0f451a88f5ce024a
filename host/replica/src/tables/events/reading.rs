//! Reads a stream's pages and events: the newest from memory, and older ones from the store.

use super::{EventStream, Page, StoredEvent, rows};
use crate::{
    ports::{HostFault, KeyRange, SCAN_BYTES_MAX, ScanRange, StateStore},
    tables::{
        RetentionRefusal, damaged,
        writer::{row_key, store_key},
    },
};
use bytes::Bytes;
use quorate_types::{Cursor, Position};
use std::{collections::VecDeque, iter};

/// The maximum number of pages that are fetched at once. The number starts at 1 and doubles, because most
/// readers need only the next page.
const FETCHED_PAGES_MAX: usize = 64;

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

/// Why events could not be read.
#[derive(Debug, thiserror::Error)]
pub enum StreamError {
    /// The stream does not have the requested position.
    #[error(transparent)]
    Refused(#[from] RetentionRefusal),
    /// The store no longer has the events, because the replica has applied later entries or is installing a
    /// snapshot. Retry with its newest state.
    #[error("the retained events changed while they were read")]
    Outdated,
    /// The store failed, or a page is damaged.
    #[error(transparent)]
    Host(#[from] HostFault),
}

impl StreamError {
    /// Converts an error of the replica's own read, for which the store cannot have changed.
    pub(super) fn into_refusal(self) -> Result<RetentionRefusal, HostFault> {
        match self {
            Self::Refused(refusal) => Ok(refusal),
            other => Err(other.into_fault()),
        }
    }

    /// Like `into_refusal`, for a position that the stream is known to have.
    pub(super) fn into_fault(self) -> HostFault {
        match self {
            Self::Host(fault) => fault,
            Self::Refused(_) | Self::Outdated => damaged("a page of events is missing"),
        }
    }
}

/// Iterates over the pages of a stream, each with the number of its last event. Ends after an error.
pub(super) struct Pages<'a> {
    stream: &'a EventStream,
    state: &'a dyn StateStore,
    /// The number of the last event that was fetched.
    number: u64,
    fetched: VecDeque<(u64, Page)>,
    limit: usize,
}

impl Pages<'_> {
    fn fetch(&mut self) -> Result<(), StreamError> {
        let (stream, limit) = (self.stream, self.limit);
        self.limit = (2 * limit).min(FETCHED_PAGES_MAX);
        if self.number >= stream.resident_after() {
            let resident = stream.pages.range(self.number + 1..).take(limit);
            self.fetched.extend(resident.map(|(last, page)| (*last, page.clone())));
            return Ok(());
        }
        let key = |last: u64| store_key(&rows::page_key(last + 1));
        let keys = KeyRange { start: key(self.number), end: Some(key(stream.resident_after())) };
        let range = ScanRange { keys, limit, bytes_max: SCAN_BYTES_MAX, reverse: false };
        for (key, value) in self.state.view()?.scan_uncached(&range)? {
            self.fetched.push_back(rows::decode_page(&row_key(&key), value)?);
        }
        // Pages leave the store only at the front, unless another stream has replaced this one.
        let is_next = |(last, page): &(u64, Page)| {
            last.saturating_sub(page.count) <= self.number && page.index <= stream.newest_index
        };
        if self.fetched.front().is_some_and(is_next) { Ok(()) } else { Err(StreamError::Outdated) }
    }
}

impl Iterator for Pages<'_> {
    type Item = Result<(u64, Page), StreamError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.fetched.is_empty() && self.number < self.stream.newest.number {
            let fetched = self.fetch();
            if fetched.is_err() {
                self.fetched.clear();
            }
            self.number = self.fetched.back().map_or(u64::MAX, |(last, _)| *last);
            if let Err(error) = fetched {
                return Some(Err(error));
            }
        }
        self.fetched.pop_front().map(Ok)
    }
}

/// In these methods, `state` is the store of the replica that the stream belongs to. It is read only for events
/// that are [not in memory](Self::is_in_memory), and may have applied later entries.
impl EventStream {
    /// Whether the events after `cursor`, and the cursor's own, can be read without waiting for the disk.
    #[must_use]
    pub fn is_in_memory(&self, cursor: Cursor) -> bool {
        let resident_after = self.resident_after();
        cursor.number > resident_after || resident_after == self.start.number || cursor == self.newest
    }

    /// Checks that a reader can continue after `cursor` without a gap.
    ///
    /// # Errors
    /// `EventsGone` if later events were removed. `CursorUnknown` if the cursor is from another history, or is ahead of
    /// this replica: only a replica that is known to be up to date may report that to a client.
    pub fn check(&self, cursor: Cursor, state: &dyn StateStore) -> Result<(), StreamError> {
        if cursor.stream == self.start.stream && cursor.number < self.start.number {
            return Err(RetentionRefusal::EventsGone.into());
        }
        let is_known = if cursor.number <= self.start.number || cursor.number >= self.newest.number {
            cursor == self.start || cursor == self.newest
        } else {
            let page = self.pages_after(cursor.number - 1, state).next().transpose()?;
            page.is_some_and(|(_, page)| self.cursor_in(&page, cursor.number) == cursor)
        };
        if is_known { Ok(()) } else { Err(RetentionRefusal::CursorUnknown.into()) }
    }

    /// Iterates lazily over the events after `cursor`. The iterator ends after an error.
    ///
    /// # Errors
    /// As for [`check`](Self::check).
    pub fn after<'a>(
        &'a self,
        cursor: Cursor,
        state: &'a dyn StateStore,
    ) -> Result<impl Iterator<Item = Result<RetainedEvent, StreamError>> + 'a, StreamError> {
        self.check(cursor, state)?;
        let events_of = move |(last, page): (u64, Page)| {
            let numbered = (last - page.count + 1..).zip(page.events());
            numbered.filter(move |(number, _)| *number > cursor.number).map(
                move |(number, StoredEvent { ordinal, key, topic, payload })| RetainedEvent {
                    key,
                    cursor: self.cursor_in(&page, number),
                    position: Position { index: page.index, ordinal, time_ms: page.time_ms },
                    topic: String::from_utf8_lossy(&topic).into_owned(),
                    payload,
                },
            )
        };
        let (mut pages, mut events) = (self.pages_after(cursor.number, state), None);
        Ok(iter::from_fn(move || {
            loop {
                if let Some(event) = events.as_mut().and_then(Iterator::next) {
                    return Some(Ok(event));
                }
                match pages.next()? {
                    Ok(page) => events = Some(events_of(page)),
                    Err(error) => return Some(Err(error)),
                }
            }
        }))
    }

    /// The position after all events up to the log entry `index`, which the replica must have applied.
    ///
    /// # Errors
    /// `EventsGone` if a later event may be missing.
    pub fn at_index(&self, index: u64, state: &dyn StateStore) -> Result<Cursor, StreamError> {
        if index < self.start_index {
            return Err(RetentionRefusal::EventsGone.into());
        }
        if index >= self.newest_index {
            return Ok(self.newest);
        }
        // Binary search: indexes do not decrease with the event number.
        let (mut low, mut high) = (self.start, self.newest.number);
        while low.number < high {
            let Some(page) = self.pages_after(low.number.midpoint(high), state).next() else { break };
            let (last, page) = page?;
            if page.index <= index {
                low = self.cursor_in(&page, last);
            } else {
                high = last - page.count;
            }
        }
        Ok(low)
    }

    /// Iterates from the page that holds the event after event `number`.
    pub(super) fn pages_after<'a>(&'a self, number: u64, state: &'a dyn StateStore) -> Pages<'a> {
        Pages { stream: self, state, number, fetched: VecDeque::new(), limit: 1 }
    }

    /// Returns the number of the last event that is not in memory.
    fn resident_after(&self) -> u64 {
        self.pages.first().map_or(self.newest.number, |(last, page)| last - page.count)
    }
}
