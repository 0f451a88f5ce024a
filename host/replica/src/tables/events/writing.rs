//! Starts, extends, trims and discards an event stream. Only log entries make these changes.

use super::{EventStream, OpenPage, Page, PageHead, StreamError, rows};
use crate::{
    ports::{AppliedPoint, GroupLimits, HostFault},
    tables::{RowKind, TableWriter, writer::stored_bytes},
};
use bytes::Bytes;
use prost::Message;
use quorate_types::{Cursor, GroupId};

/// The maximum number of expired pages that one entry removes. It bounds the latency of the first entry after
/// an idle period. Later entries remove the rest.
const EXPIRED_PAGES_PER_ENTRY_MAX: usize = 1_024;
/// The size of the newest events that a stream on disk also holds in memory, for the watchers that follow it.
const CACHED_BYTES_MAX: u64 = if cfg!(test) { 1 << 9 } else { 1 << 20 };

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
    pub(crate) fn start(entry: EntryId, is_on_disk: bool, writer: &mut TableWriter) -> Self {
        let previous = entry.index - 1;
        let start_index = if previous == AppliedPoint::FIRST { 0 } else { previous };
        let stream = Self::empty(Cursor { stream: entry.stamp(), number: 0, stamp: 0 }, 0, start_index);
        if is_on_disk {
            return Self { stored_bytes: Some(0), ..stream };
        }
        writer.rows.set(stream.start_row());
        stream
    }

    /// Removes the rows of a stream that has no consumers.
    pub(crate) fn discard(self, writer: &mut TableWriter) -> Result<(), HostFault> {
        if self.is_on_disk() {
            return writer.clear(RowKind::EventPage);
        }
        writer.rows.remove(self.start_row().0);
        self.pages.keys().for_each(|last| writer.rows.remove(rows::page_key(*last)));
        Ok(())
    }

    pub(in crate::tables) fn move_to_disk(&mut self, writer: &mut TableWriter) -> Result<(), HostFault> {
        let mut total = 0;
        for (key, value) in self.rows() {
            if matches!(RowKind::split(&key), Some((RowKind::EventPage, _))) {
                total += stored_bytes(&key, value.len());
                writer.write(&key, Some(value))?;
            }
            writer.rows.remove(key);
        }
        self.stored_bytes = Some(total);
        Ok(())
    }

    /// Whether a log entry with this timestamp would remove the oldest page.
    pub(in crate::tables) fn has_expired(&self, time_ms: u64, limits: &GroupLimits) -> bool {
        let oldest = self.oldest.filter(|page| page.last <= self.acknowledged());
        oldest.is_some_and(|page| is_expired(page, time_ms, limits) || self.is_excess(page, limits))
    }

    /// Whether the oldest page exceeds the size limit. The newest page stays, so that watchers can read an event
    /// that is larger than the limit.
    fn is_excess(&self, oldest: PageHead, limits: &GroupLimits) -> bool {
        self.bytes() > limits.event_retention_bytes_max && oldest.last < self.newest.number
    }

    /// Moves the events of `open`, if any, into a new page.
    pub(crate) fn append(
        &mut self,
        entry: EntryId,
        open: &mut OpenPage,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        if open.count == 0 {
            return Ok(());
        }
        let page = Page {
            index: entry.index,
            time_ms: entry.time_ms,
            stamp: entry.stamp(),
            offset: self.end_offset,
            count: std::mem::take(&mut open.count),
            // Copy the buffer, so that the page retains no spare capacity.
            events: Bytes::copy_from_slice(&open.events),
            keys: Bytes::copy_from_slice(&open.keys),
        };
        open.events.clear();
        open.keys.clear();
        let last = self.newest.number + page.count;
        let (key, value) = rows::page_row(last, &page);
        match &mut self.stored_bytes {
            Some(total) => {
                *total += stored_bytes(&key, value.len());
                writer.write(&key, Some(value))?;
            }
            None => writer.rows.set((key, value)),
        }
        self.extend(last, &page);
        self.pages.insert_mut(last, page);
        Ok(())
    }

    /// Ends an entry, before which the stream had `bytes_before`. Removes the pages that are too old or exceed the
    /// size limit, unless a consumer still needs them.
    pub(crate) fn trim(
        &mut self,
        time_ms: u64,
        bytes_before: u64,
        limits: &GroupLimits,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        if self.has_expired(time_ms, limits) {
            self.remove_pages(time_ms, bytes_before, limits, writer)?;
        }
        // The entry's own pages had to stay until now, because the store does not have them yet.
        while self.is_on_disk()
            && let Some((&last, page)) = self.pages.first()
            && self.end_offset - page.offset > CACHED_BYTES_MAX
        {
            self.pages.remove_mut(&last);
        }
        Ok(())
    }

    fn remove_pages(
        &mut self,
        time_ms: u64,
        bytes_before: u64,
        limits: &GroupLimits,
        writer: &mut TableWriter,
    ) -> Result<(), HostFault> {
        let (source, state, acknowledged) = (self.clone(), writer.state.clone(), self.acknowledged());
        self.oldest = None;
        for (removed, page) in source.pages_after(source.start.number, state.as_ref()).enumerate() {
            let (last, page) = page.map_err(StreamError::into_fault)?;
            let (head, has_budget) = (page.head(last), removed < EXPIRED_PAGES_PER_ENTRY_MAX);
            // After its limit is lowered, a stream on disk shrinks over many entries, but never grows.
            let may_shrink = has_budget || !self.is_on_disk() || self.bytes() > bytes_before;
            let is_due = (has_budget && is_expired(head, time_ms, limits))
                || (may_shrink && self.is_excess(head, limits));
            if last > acknowledged || !is_due {
                self.oldest = Some(head);
                break;
            }
            (self.start, self.start_offset) = (self.cursor_in(&page, last), page.end());
            self.start_index = self.start_index.max(page.index);
            self.pages.remove_mut(&last);
            let key = rows::page_key(last);
            match &mut self.stored_bytes {
                Some(total) => {
                    *total = total.saturating_sub(stored_bytes(&key, page.encoded_len()));
                    writer.write(&key, None)?;
                }
                None => writer.rows.remove(key),
            }
        }
        if self.oldest.is_none() {
            self.newest_index = 0;
        }
        if !self.is_on_disk() {
            writer.rows.set(self.start_row());
        }
        Ok(())
    }
}

fn is_expired(page: PageHead, time_ms: u64, limits: &GroupLimits) -> bool {
    page.time_ms.saturating_add(limits.event_retention_ms) < time_ms
}
