//! Pages: consecutive events of one log entry, which are stored and removed together.

use crate::{
    ports::{Event, GroupLimits},
    tables::{put_part, take_part},
};
use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use quorate_types::ROUTING_KEY_BYTES_MAX;
use std::iter;

/// The approximate memory that a page needs in addition to its events. Replicas must agree on it.
const PAGE_OVERHEAD_BYTES: u64 = 160;
/// The size at which a page is closed. A reader skips at most this much to find its cursor.
const PAGE_BYTES: u64 = 16 << 10;
/// The minimum number of pages that fit in the size limit. Under a small limit, pages are smaller, so that
/// removing one leaves most events in place.
const PAGES_MIN: u64 = 4;
/// The framing bytes of one event: its command's ordinal, and the lengths of its topic and payload.
const EVENT_FRAME_BYTES: usize = 12;
/// The maximum size of a page's routing keys. The key that closes a page can exceed `PAGE_BYTES`.
const KEYS_BYTES_MAX: u64 = PAGE_BYTES + ROUTING_KEY_BYTES_MAX as u64;

/// A page, in memory and as the value of its row.
#[derive(Clone, PartialEq, Eq, Message)]
pub(super) struct Page {
    #[prost(uint64, tag = "1")]
    pub(super) index: u64,
    #[prost(uint64, tag = "2")]
    pub(super) time_ms: u64,
    /// A hash that identifies the page's log entry. The cursors of its events carry it, so that a cursor from
    /// another history is detected.
    #[prost(fixed64, tag = "3")]
    pub(super) stamp: u64,
    /// The total size of all earlier pages, including removed ones.
    #[prost(uint64, tag = "4")]
    pub(super) offset: u64,
    /// The number of events, at least 1.
    #[prost(uint64, tag = "5")]
    pub(super) count: u64,
    /// For each event: the command's ordinal (u32, little-endian), then the topic and the payload with their lengths.
    #[prost(bytes = "bytes", tag = "6")]
    pub(super) events: Bytes,
    /// For each command with a known routing key: its ordinal, then the key with its length. Since level 17.
    #[prost(bytes = "bytes", tag = "7")]
    pub(super) keys: Bytes,
}

/// The fields of a page that describe a backlog which starts with it.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub(super) struct PageHead {
    /// The sequence number of the page's last event.
    #[prost(uint64, tag = "1")]
    pub(super) last: u64,
    #[prost(uint64, tag = "2")]
    pub(super) offset: u64,
    #[prost(uint64, tag = "3")]
    pub(super) time_ms: u64,
}

impl Page {
    pub(super) fn head(&self, last: u64) -> PageHead {
        PageHead { last, offset: self.offset, time_ms: self.time_ms }
    }

    /// The offset of the next page.
    pub(super) fn end(&self) -> u64 {
        self.offset + PAGE_OVERHEAD_BYTES + (self.events.len() + self.keys.len()) as u64
    }

    /// Returns whether the page holds exactly `count` events, and was closed when it reached its size limit.
    pub(super) fn is_valid(&self) -> bool {
        (1..).zip(self.events()).last().is_some_and(|(count, last): (u64, _)| {
            let before_last = self.events.len() - (EVENT_FRAME_BYTES + last.topic.len() + last.payload.len());
            count == self.count
                && (before_last as u64) < PAGE_BYTES
                && self.keys.len() as u64 <= KEYS_BYTES_MAX
        })
    }

    /// The size of the largest event, as `event_bytes_max` counts it.
    pub(super) fn largest_event_bytes(&self) -> u64 {
        self.events().map(|event| (event.topic.len() + event.payload.len()) as u64).max().unwrap_or(0)
    }

    pub(super) fn events(&self) -> impl Iterator<Item = StoredEvent> + use<> {
        let (mut rest, mut keys) = (self.events.clone(), self.keys.clone());
        let mut keys =
            iter::from_fn(move || Some((keys.try_get_u32_le().ok()?, take_part(&mut keys)?))).peekable();
        iter::from_fn(move || {
            let ordinal = rest.try_get_u32_le().ok()?;
            while keys.next_if(|(keyed, _)| *keyed < ordinal).is_some() {}
            let key = keys.peek().filter(|(keyed, _)| *keyed == ordinal).map(|(_, key)| key.clone());
            Some(StoredEvent { ordinal, key, topic: take_part(&mut rest)?, payload: take_part(&mut rest)? })
        })
    }
}

pub(super) struct StoredEvent {
    pub(super) ordinal: u32,
    pub(super) key: Option<Bytes>,
    pub(super) topic: Bytes,
    pub(super) payload: Bytes,
}

/// The events of the current entry that are not yet in a page.
#[derive(Default)]
pub(crate) struct OpenPage {
    pub(super) count: u64,
    pub(super) events: Vec<u8>,
    pub(super) keys: Vec<u8>,
    /// The ordinal of the last command in `keys`.
    last_keyed: u32,
}

impl OpenPage {
    pub(crate) fn push(&mut self, ordinal: u32, key: Option<&Bytes>, event: &Event) {
        if let Some(key) = key.filter(|_| self.keys.is_empty() || self.last_keyed != ordinal) {
            self.last_keyed = ordinal;
            self.keys.put_u32_le(ordinal);
            put_part(&mut self.keys, key);
        }
        self.count += 1;
        self.events.put_u32_le(ordinal);
        put_part(&mut self.events, event.topic.as_bytes());
        put_part(&mut self.events, &event.payload);
    }

    pub(crate) fn is_complete(&self, limits: &GroupLimits) -> bool {
        self.bytes() >= PAGE_BYTES.min(limits.event_retention_bytes_max / PAGES_MIN)
    }

    /// Returns the size that the page will have, or 0 without events.
    pub(crate) fn bytes(&self) -> u64 {
        if self.count == 0 { 0 } else { PAGE_OVERHEAD_BYTES + (self.events.len() + self.keys.len()) as u64 }
    }
}
