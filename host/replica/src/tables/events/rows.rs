//! The stored form of a stream: one row for its start, one per page and one per consumer. A stream on disk
//! has only the rows of its pages, and a [summary](super::summary).
//!
//! Loading verifies every invariant that readers rely on, because clients can import rows.

use super::{CONSUMERS_MAX, Consumer, EventStream, Page};
use crate::{
    ports::HostFault,
    tables::{RowKind, damaged, writer::stored_bytes},
};
use bytes::{Buf, Bytes};
use prost::Message;
use quorate_types::{ConsumerName, Cursor, EVENT_BYTES_MAX};

/// The highest event number and offset that can be loaded, so that neither ever overflows.
pub(super) const COUNTER_MAX: u64 = u64::MAX / 2;

#[derive(Clone, PartialEq, Message)]
struct StartRow {
    #[prost(fixed64, tag = "1")]
    stream: u64,
    #[prost(uint64, tag = "2")]
    number: u64,
    #[prost(fixed64, tag = "3")]
    stamp: u64,
    #[prost(uint64, tag = "4")]
    offset: u64,
    #[prost(uint64, tag = "5")]
    index: u64,
}

pub(super) fn page_key(last: u64) -> Bytes {
    RowKind::EventPage.key(&last.to_be_bytes())
}

pub(super) fn page_row(last: u64, page: &Page) -> (Bytes, Bytes) {
    (page_key(last), page.encode_to_vec().into())
}

/// Decodes the row of a page, and returns the number of its last event too.
pub(super) fn decode_page(key: &[u8], value: impl Buf) -> Result<(u64, Page), HostFault> {
    let last = number(RowKind::split(key).map_or(&[], |(_, suffix)| suffix))?;
    let page = Page::decode(value).map_err(damaged)?;
    if page.count > last {
        return Err(damaged("a page has more events than the stream"));
    }
    Ok((last, page))
}

pub(super) fn consumer_key(name: &ConsumerName) -> Bytes {
    RowKind::Consumer.key(name.as_str().as_bytes())
}

pub(super) fn consumer_row(name: &ConsumerName, number: u64) -> (Bytes, Bytes) {
    (consumer_key(name), Bytes::copy_from_slice(&number.to_be_bytes()))
}

fn number(bytes: &[u8]) -> Result<u64, HostFault> {
    bytes.try_into().map(u64::from_be_bytes).map_err(|_| damaged("an event number is not 8 bytes long"))
}

impl EventStream {
    pub(super) fn start_row(&self) -> (Bytes, Bytes) {
        let Cursor { stream, number, stamp } = self.start;
        let row = StartRow { stream, number, stamp, offset: self.start_offset, index: self.start_index };
        (RowKind::StreamStart.key(&[]), row.encode_to_vec().into())
    }

    /// All rows of a stream in memory, sorted by key.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        let pages = self.pages.iter().map(|(last, page)| page_row(*last, page));
        let consumers = self.consumers.iter().map(|(name, consumer)| consumer_row(name, consumer.number));
        std::iter::once(self.start_row()).chain(pages).chain(consumers)
    }

    pub(crate) fn load_start(value: &[u8]) -> Result<Self, HostFault> {
        let StartRow { stream, number, stamp, offset, index } = StartRow::decode(value).map_err(damaged)?;
        if number.max(offset) > COUNTER_MAX {
            return Err(damaged("the start of the event stream is out of range"));
        }
        Ok(Self::empty(Cursor { stream, number, stamp }, offset, index))
    }

    /// Checks that a page is valid and the next one, and advances the end of the stream past it.
    fn accept_page(&mut self, key: &[u8], value: &[u8]) -> Result<(u64, Page), HostFault> {
        let (last, page) = decode_page(key, value)?;
        if !page.is_valid() {
            return Err(damaged("a page is too large or has the wrong number of events"));
        }
        let is_next = last == self.newest.number + page.count
            && page.offset == self.end_offset
            && page.index >= self.newest_index;
        if !is_next {
            return Err(damaged("a page of events is missing or out of order"));
        }
        self.extend(last, &page);
        Ok((last, page))
    }

    /// Loads the next page into memory.
    pub(crate) fn load_page(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let (last, page) = self.accept_page(key, value)?;
        self.pages.insert_mut(last, page);
        Ok(())
    }

    /// Counts the next imported page of a stream on disk.
    pub(in crate::tables) fn count_page(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let (_, page) = self.accept_page(key, value)?;
        // Trimming subtracts the size of a page as it would be encoded.
        if page.encoded_len() != value.len() || page.largest_event_bytes() > EVENT_BYTES_MAX {
            return Err(damaged("a page has unknown fields, or an event that no group can emit"));
        }
        self.stored_bytes = Some(self.stored_bytes() + stored_bytes(key, value.len()));
        Ok(())
    }

    pub(crate) fn load_consumer(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let name: ConsumerName = String::from_utf8_lossy(key).parse().map_err(damaged)?;
        let number = number(value)?;
        if !(self.start.number..=self.newest.number).contains(&number)
            || self.consumers.size() >= CONSUMERS_MAX
        {
            return Err(damaged("a consumer is outside the event stream, or there are too many consumers"));
        }
        let page = self.pages.range(number..).next().filter(|_| number > self.start.number);
        let stamp = page.map_or(self.start.stamp, |(_, page)| page.stamp);
        let next = self.pages.range(number + 1..).next().map(|(last, page)| page.head(*last));
        self.consumers.insert_mut(name, Consumer { number, stamp, next });
        Ok(())
    }

    /// Prepares an imported stream for a log that starts after `index`. A watch can no longer start at an
    /// earlier index, because that may be from a part of the source's history that was not restored.
    pub(crate) fn restart_indexes(&mut self, index: u64) -> Result<(), HostFault> {
        // Leaves headroom for the counters, so that the group's own snapshots stay loadable.
        let is_in_range = self.start.number.max(self.start_offset) <= COUNTER_MAX / 2;
        if self.newest_index > index || !is_in_range {
            return Err(damaged("an event's index or number is too high for the new group"));
        }
        self.start_index = index;
        Ok(())
    }
}
