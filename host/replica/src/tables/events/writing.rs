//! Starts, extends, trims and discards an event stream. Only log entries make these changes.

use super::{EventStream, OpenPage, Page, rows};
use crate::{
    ports::{AppliedPoint, GroupLimits},
    tables::TableRows,
};
use bytes::Bytes;
use quorate_types::{Cursor, GroupId};
use rpds::RedBlackTreeMapSync;

/// The maximum number of expired pages that one entry removes. It bounds the latency of the first entry after
/// an idle period. Later entries remove the rest.
const EXPIRED_PAGES_PER_ENTRY_MAX: usize = 1_024;

/// Identifies a log entry, also across restores and recoveries.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EntryId {
    pub(crate) group: GroupId,
    pub(crate) term: u64,
    pub(crate) index: u64,
    pub(crate) time_ms: u64,
}

impl EntryId {
    /// Returns a hash that reveals a cursor from another history. It guards against mistakes, not against
    /// forgery.
    fn stamp(self) -> u64 {
        [self.group.0, self.term, self.index, self.time_ms].into_iter().fold(0, |hash: u64, part| {
            let mixed = (hash ^ part).wrapping_mul(0x9E37_79B9_7F4A_7C15);
            mixed ^ (mixed >> 32)
        })
    }
}

impl EventStream {
    /// Starts a stream that will contain the events of `entry` and all later ones.
    pub(crate) fn start(entry: EntryId, rows: &mut TableRows) -> Self {
        let previous = entry.index - 1;
        let stream = Self {
            start: Cursor { stream: entry.stamp(), number: 0, stamp: 0 },
            start_offset: 0,
            start_index: if previous == AppliedPoint::FIRST { 0 } else { previous },
            pages: RedBlackTreeMapSync::default(),
            consumers: RedBlackTreeMapSync::default(),
        };
        rows.set(stream.start_row());
        stream
    }

    /// Removes the rows of a stream that has no consumers.
    pub(crate) fn discard(self, rows: &mut TableRows) {
        rows.remove(self.start_row().0);
        self.pages.keys().for_each(|last| rows.remove(rows::page_key(*last)));
    }

    /// Returns the time after which the oldest page expires, or `None` if there is no page or a consumer
    /// needs it.
    pub(crate) fn next_expiry_ms(&self, limits: &GroupLimits) -> Option<u64> {
        let (last, page) = self.pages.first()?;
        let is_acknowledged = self.slowest_consumer().is_none_or(|number| *last <= number);
        is_acknowledged.then(|| page.time_ms.saturating_add(limits.event_retention_ms))
    }

    /// Moves the events of `open`, if any, into a new page.
    pub(crate) fn append(&mut self, entry: EntryId, open: &mut OpenPage, rows: &mut TableRows) {
        if open.count == 0 {
            return;
        }
        let page = Page {
            index: entry.index,
            time_ms: entry.time_ms,
            stamp: entry.stamp(),
            offset: self.end_offset(),
            count: std::mem::take(&mut open.count),
            // Copy the buffer, so that the page retains no spare capacity.
            events: Bytes::copy_from_slice(&open.events),
            keys: Bytes::copy_from_slice(&open.keys),
        };
        open.events.clear();
        open.keys.clear();
        let last = self.newest().number + page.count;
        rows.set(rows::page_row(last, &page));
        self.pages.insert_mut(last, page);
    }

    /// Removes the pages that are too old or exceed the size limit, unless a consumer still needs them.
    pub(crate) fn trim(&mut self, time_ms: u64, limits: &GroupLimits, rows: &mut TableRows) {
        let acknowledged = self.slowest_consumer().unwrap_or(u64::MAX);
        let mut removed = 0;
        while let Some((&last, page)) = self.pages.first().filter(|(last, _)| **last <= acknowledged) {
            let is_expired = page.time_ms.saturating_add(limits.event_retention_ms) < time_ms
                && removed < EXPIRED_PAGES_PER_ENTRY_MAX;
            // The newest page stays, so that watchers can read an event that is larger than the limit.
            let is_excess = self.bytes() > limits.event_retention_bytes_max && self.pages.size() > 1;
            if !is_expired && !is_excess {
                break;
            }
            self.start = self.cursor_in(page, last);
            self.start_offset = page.end();
            self.start_index = self.start_index.max(page.index);
            self.pages.remove_mut(&last);
            rows.remove(rows::page_key(last));
            removed += 1;
        }
        if removed > 0 {
            rows.set(self.start_row());
        }
    }
}
