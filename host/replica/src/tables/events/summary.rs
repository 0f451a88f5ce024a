//! The stored form of a stream on disk without its pages, which is part of the applied point.

use super::{CONSUMERS_MAX, Consumer, EventStream, PageHead, rows::COUNTER_MAX};
use crate::{ports::HostFault, tables::damaged};
use prost::Message;
use quorate_types::Cursor;
use rpds::RedBlackTreeMapSync;
use std::collections::BTreeMap;

#[derive(Clone, PartialEq, Message)]
pub(in crate::tables) struct StreamSummary {
    #[prost(fixed64, tag = "1")]
    stream: u64,
    #[prost(message, required, tag = "2")]
    start: Boundary,
    #[prost(message, required, tag = "3")]
    end: Boundary,
    #[prost(message, optional, tag = "4")]
    oldest: Option<PageHead>,
    #[prost(btree_map = "string, message", tag = "5")]
    consumers: BTreeMap<String, Consumer>,
    #[prost(uint64, optional, tag = "6")]
    stored_bytes: Option<u64>,
}

/// One end of a stream.
#[derive(Clone, Copy, PartialEq, Message)]
struct Boundary {
    #[prost(uint64, tag = "1")]
    number: u64,
    #[prost(fixed64, tag = "2")]
    stamp: u64,
    #[prost(uint64, tag = "3")]
    offset: u64,
    #[prost(uint64, tag = "4")]
    index: u64,
}

impl EventStream {
    pub(in crate::tables) fn summary(&self) -> StreamSummary {
        let boundary =
            |Cursor { number, stamp, .. }, offset, index| Boundary { number, stamp, offset, index };
        StreamSummary {
            stream: self.start.stream,
            start: boundary(self.start, self.start_offset, self.start_index),
            end: boundary(self.newest, self.end_offset, self.newest_index),
            oldest: self.oldest,
            consumers: self.consumers.iter().map(|(name, consumer)| (name.to_string(), *consumer)).collect(),
            stored_bytes: self.stored_bytes,
        }
    }

    /// Restores a stream on disk. Checks everything that its arithmetic relies on, because clients can import a
    /// summary.
    pub(in crate::tables) fn from_summary(summary: StreamSummary) -> Result<Self, HostFault> {
        let StreamSummary { stream, start, end, oldest, consumers, stored_bytes } = summary;
        let is_within = |consumer: &Consumer| {
            (start.number..=end.number).contains(&consumer.number)
                && consumer.next.is_none_or(|page| page.offset <= end.offset)
        };
        let is_valid = (start.number..=COUNTER_MAX).contains(&end.number)
            && (start.offset..=COUNTER_MAX).contains(&end.offset)
            && stored_bytes.is_some_and(|bytes| bytes <= COUNTER_MAX)
            && consumers.len() <= CONSUMERS_MAX
            && consumers.values().all(is_within);
        if !is_valid {
            return Err(damaged("the summary of the event stream is inconsistent"));
        }
        let cursor = |Boundary { number, stamp, .. }| Cursor { stream, number, stamp };
        let consumers =
            consumers.into_iter().map(|(name, consumer)| Ok((name.parse().map_err(damaged)?, consumer)));
        Ok(Self {
            oldest,
            newest: cursor(end),
            newest_index: end.index,
            end_offset: end.offset,
            consumers: consumers.collect::<Result<_, HostFault>>()?,
            stored_bytes,
            ..Self::empty(cursor(start), start.offset, start.index)
        })
    }

    /// Returns a copy of a stream on disk that holds no pages in memory.
    pub(in crate::tables) fn without_cache(&self) -> Self {
        Self { pages: RedBlackTreeMapSync::default(), ..self.clone() }
    }

    /// Returns this stream on disk as it would be before its first page. [Counting](Self::count_page) all pages
    /// must make it equal to `self`.
    pub(in crate::tables) fn before_pages(&self) -> Self {
        let reset = |consumer: &Consumer| Consumer { stamp: self.start.stamp, next: None, ..*consumer };
        Self {
            consumers: self
                .consumers
                .iter()
                .map(|(name, consumer)| (name.clone(), reset(consumer)))
                .collect(),
            stored_bytes: Some(0),
            ..Self::empty(self.start, self.start_offset, self.start_index)
        }
    }
}
