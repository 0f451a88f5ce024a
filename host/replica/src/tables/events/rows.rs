//! The stored form of a stream: one row for its start, one per page and one per consumer.
//!
//! Loading verifies every invariant that readers rely on, because clients can import rows.

use super::{CONSUMERS_MAX, EventStream, Page};
use crate::{
    ports::HostFault,
    tables::{RowKind, damaged},
};
use bytes::Bytes;
use prost::Message;
use quorate_types::{ConsumerName, Cursor};
use rpds::RedBlackTreeMapSync;

/// The highest event number and offset that can be loaded, so that neither ever overflows.
const COUNTER_MAX: u64 = u64::MAX / 2;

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

    /// All rows, sorted by key.
    pub(crate) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        let pages = self.pages.iter().map(|(last, page)| page_row(*last, page));
        let consumers = self.consumers.iter().map(|(name, number)| consumer_row(name, *number));
        std::iter::once(self.start_row()).chain(pages).chain(consumers)
    }

    pub(crate) fn load_start(value: &[u8]) -> Result<Self, HostFault> {
        let StartRow { stream, number, stamp, offset, index } = StartRow::decode(value).map_err(damaged)?;
        if number.max(offset) > COUNTER_MAX {
            return Err(damaged("the start of the event stream is out of range"));
        }
        Ok(Self {
            start: Cursor { stream, number, stamp },
            start_offset: offset,
            start_index: index,
            pages: RedBlackTreeMapSync::default(),
            consumers: RedBlackTreeMapSync::default(),
        })
    }

    pub(crate) fn load_page(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let (last, page) = (number(key)?, Page::decode(value).map_err(damaged)?);
        if !page.is_valid() {
            return Err(damaged("a page is too large or has the wrong number of events"));
        }
        let is_next = last == self.newest().number + page.count
            && page.offset == self.end_offset()
            && page.index >= self.newest_index();
        if !is_next {
            return Err(damaged("a page of events is missing or out of order"));
        }
        self.pages.insert_mut(last, page);
        Ok(())
    }

    pub(crate) fn load_consumer(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let name: ConsumerName = String::from_utf8_lossy(key).parse().map_err(damaged)?;
        let number = number(value)?;
        if self.cursor_at(number).is_none() || self.consumers.size() >= CONSUMERS_MAX {
            return Err(damaged("a consumer is outside the event stream, or there are too many consumers"));
        }
        self.consumers.insert_mut(name, number);
        Ok(())
    }

    /// Prepares an imported stream for a log that starts after `index`. A watch can no longer start at an
    /// earlier index, because that may be from a part of the source's history that was not restored.
    pub(crate) fn restart_indexes(&mut self, index: u64) -> Result<(), HostFault> {
        // Leaves headroom for the counters, so that the group's own snapshots stay loadable.
        let is_in_range = self.start.number.max(self.start_offset) <= COUNTER_MAX / 2;
        if self.newest_index() > index || !is_in_range {
            return Err(damaged("an event's index or number is too high for the new group"));
        }
        self.start_index = index;
        Ok(())
    }

    fn newest_index(&self) -> u64 {
        self.pages.last().map_or(0, |(_, page)| page.index)
    }
}
