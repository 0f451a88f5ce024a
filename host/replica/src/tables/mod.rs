//! The replicated state that the host keeps next to the plugin's state, and its stored form.
//!
//! All tables share one sorted set of rows. A store machine writes the changed rows with each entry, and a snapshot
//! contains all of them:
//!
//! ```text
//! row   key length (u32), key, value length (u32), value; lengths are little-endian
//! key   for sessions: see `sessions::rows`
//!       otherwise: eight zero bytes, with which no session ID starts; a `RowKind`; and a suffix
//! ```
//!
//! A store machine with [high limits](GroupLimits::needs_disk) keeps its events and idempotency keys *on disk*
//! instead. Their rows are then pairs of its store, with [another prefix](crate::HOST_KEY_PREFIX) in place of the zero
//! bytes, and the applied point has a summary of them. The rules are the same in both places.

mod changed_rows;
mod events;
mod idempotency;
mod import;
mod messages;
mod range;
mod retention;
mod sessions;
mod slices;
mod summary;
mod writer;

pub use changed_rows::{RowChange, TableRows};
pub use events::{CONSUMERS_MAX, ConsumerStatus, EventStream, RetainedEvent, StreamError};
pub(crate) use events::{EntryId, OpenPage};
pub use idempotency::IdempotencyKeys;
pub(crate) use idempotency::{KeyDecision, refuse_large_outcome};
pub(crate) use import::ImportedRows;
pub use import::RowFilter;
pub(crate) use messages::IMPORTED_MESSAGE_BYTES_MAX;
pub use messages::{
    Backlog, DESTINATION_BYTES_MAX, DESTINATIONS_MAX, LoggedCause, Messages, OUTBOX_BYTES_MAX, Outbox,
    PendingMessage, SenderIdentity,
};
pub(crate) use range::MovedRows;
pub use retention::{RetentionAnswer, RetentionRefusal};
pub(crate) use sessions::{CachedReply, SessionDecision};
pub use sessions::{OpenedSession, SESSION_TIMEOUT_MS_MIN, SessionAnswer, SessionRefusal, Sessions};
pub use slices::SliceData;
pub(crate) use summary::DiskSummary;
pub(crate) use writer::TableWriter;

use crate::{
    host_keys::has_host_keys,
    ports::{GroupLimits, HostFault},
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;

const PREFIX: [u8; 8] = [0; 8];
/// The maximum size of imported tables in memory. It exceeds the sum of the highest limits for events and
/// idempotency keys there, because the group's own limits may have been lowered since the data was written.
const IMPORTED_BYTES_MAX: u64 = 1 << 30;

/// A group's sessions, retained events, idempotency keys and messages. Clones share their contents, so they are
/// cheap, and a reader never blocks the replica.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tables {
    pub sessions: Sessions,
    /// The retained events, or `None` if the group does not retain events.
    pub events: Option<EventStream>,
    pub keys: IdempotencyKeys,
    pub messages: Messages,
    /// The data of a range's outgoing slice.
    pub outgoing: SliceData,
    /// The parts of an incoming slice that have arrived.
    pub incoming: SliceData,
}

/// The kinds of row other than those of sessions, in the order in which they must be loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RowKind {
    StreamStart = 1,
    EventPage = 2,
    Consumer = 3,
    IdempotencyKey = 4,
    /// An idempotency key that is scoped to a routing key. This kind and the next two exist since cluster
    /// level 16.
    RoutedKey = 5,
    OutgoingPart = 6,
    IncomingPart = 7,
    /// An idempotency key's entry in the index by expiry time. It is stored only on disk. This kind and the next
    /// six exist since cluster level 17.
    Expiry = 8,
    /// In an import, the summary of the events and keys on disk. In a slice, an empty row that marks its source's
    /// keys as being on disk.
    OnDisk = 9,
    OutboxState = 10,
    PendingMessage = 11,
    ReceivedMessage = 12,
    Floor = 13,
    Cause = 14,
    /// The totals of the idempotency keys in one end user's share. It is stored only on disk.
    /// This kind exists since cluster level 18.
    UserShare = 15,
}

impl RowKind {
    fn key(self, suffix: &[u8]) -> Bytes {
        [&PREFIX[..], &[self as u8], suffix].concat().into()
    }

    /// Returns the lowest key above all rows of this kind.
    fn end(self) -> Bytes {
        [&PREFIX[..], &[self as u8 + 1]].concat().into()
    }

    fn is_for_messages(self) -> bool {
        matches!(
            self,
            Self::OutboxState | Self::PendingMessage | Self::ReceivedMessage | Self::Floor | Self::Cause
        )
    }

    fn split(key: &[u8]) -> Option<(Self, &[u8])> {
        let (tag, suffix) = key.strip_prefix(&PREFIX)?.split_first()?;
        let all = [
            Self::StreamStart,
            Self::EventPage,
            Self::Consumer,
            Self::IdempotencyKey,
            Self::RoutedKey,
            Self::OutgoingPart,
            Self::IncomingPart,
            Self::Expiry,
            Self::OnDisk,
            Self::OutboxState,
            Self::PendingMessage,
            Self::ReceivedMessage,
            Self::Floor,
            Self::Cause,
            Self::UserShare,
        ];
        Some((all.into_iter().find(|kind| *kind as u8 == *tag)?, suffix))
    }
}

fn damaged(cause: impl std::fmt::Display) -> HostFault {
    HostFault::from_message(format!("a group's sessions, events or idempotency keys are damaged: {cause}"))
}

impl From<Sessions> for Tables {
    fn from(sessions: Sessions) -> Self {
        Self { sessions, ..Self::default() }
    }
}

impl Tables {
    /// The size of the retained events, idempotency keys and messages, in bytes.
    #[must_use]
    pub fn retained_bytes(&self) -> u64 {
        self.events.as_ref().map_or(0, EventStream::bytes) + self.keys.bytes() + self.messages.bytes()
    }

    /// Whether the retained events and idempotency keys are in the store rather than in memory.
    #[must_use]
    pub fn is_on_disk(&self) -> bool {
        self.keys.is_on_disk()
    }

    /// The size that the events and keys on disk add to the pairs of a snapshot, in bytes.
    #[must_use]
    pub fn stored_bytes(&self) -> u64 {
        self.events.as_ref().map_or(0, EventStream::stored_bytes) + self.keys.stored_bytes()
    }

    /// Moves the events and keys of a store machine to disk, unless they are there. Returns `false`, and changes
    /// nothing, if the plugin has a key with the host's prefix.
    pub(crate) fn move_to_disk(&mut self, writer: &mut TableWriter) -> Result<bool, HostFault> {
        if self.is_on_disk() {
            return Ok(true);
        }
        if has_host_keys(writer.state.writer_view()?.as_ref())? {
            return Ok(false);
        }
        self.keys.move_to_disk(writer)?;
        self.events.iter_mut().try_for_each(|events| events.move_to_disk(writer))?;
        Ok(true)
    }

    /// Whether a log entry with this timestamp would remove events or idempotency keys.
    #[must_use]
    pub fn has_expired(&self, time_ms: u64, limits: &GroupLimits) -> bool {
        self.events.as_ref().is_some_and(|events| events.has_expired(time_ms, limits))
            || self.keys.next_expiry_ms().is_some_and(|expiry_ms| expiry_ms < time_ms)
    }

    /// Returns a copy without the [rows](Self::rows). This is the part that is encoded with an applied point.
    #[must_use]
    pub fn without_rows(&self) -> Self {
        let tables = Self::from(self.sessions.without_rows());
        if !self.is_on_disk() {
            return tables;
        }
        Self {
            events: self.events.as_ref().map(EventStream::without_cache),
            keys: self.keys.clone(),
            ..tables
        }
    }

    /// Returns all rows that are in memory, sorted by key.
    #[must_use]
    pub fn rows(&self) -> Vec<(Bytes, Bytes)> {
        self.iter_rows().collect()
    }

    fn iter_rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.events
            .iter()
            .filter(|_| !self.is_on_disk())
            .flat_map(EventStream::rows)
            .chain(self.keys.rows())
            .chain(self.outgoing.rows(RowKind::OutgoingPart))
            .chain(self.incoming.rows(RowKind::IncomingPart))
            .chain(self.messages.rows())
            .chain(self.sessions.rows())
    }

    /// Replaces the contents with `rows`, which are sorted by key.
    ///
    /// # Errors
    /// If a row is damaged, or inconsistent with the others.
    pub fn load<Part: AsRef<[u8]>>(
        &mut self,
        rows: impl IntoIterator<Item = (Part, Part)>,
    ) -> Result<(), HostFault> {
        *self = self.without_rows();
        rows.into_iter().try_for_each(|(key, value)| self.load_row(key.as_ref(), value.as_ref()))
    }

    fn load_row(&mut self, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        let is_on_disk = self.is_on_disk();
        match (RowKind::split(key), &mut self.events) {
            (None, _) => self.sessions.load_row(key, value),
            (Some((RowKind::IdempotencyKey | RowKind::RoutedKey, _)), _) => self.keys.load_row(key, value),
            (Some((RowKind::OutgoingPart, suffix)), _) => self.outgoing.load_row(suffix, value),
            (Some((RowKind::IncomingPart, suffix)), _) => self.incoming.load_row(suffix, value),
            (Some((kind, _)), _) if kind.is_for_messages() => self.messages.load_row(kind, key, value),
            _ if is_on_disk => Err(damaged("the events are both in memory and on disk")),
            (Some((RowKind::OnDisk, [])), None) if self.keys.count() == 0 => {
                self.load_summary(DiskSummary::decode(value).map_err(damaged)?)
            }
            (Some((RowKind::StreamStart, [])), events @ None) => {
                *events = Some(EventStream::load_start(value)?);
                Ok(())
            }
            (Some((RowKind::EventPage, _)), Some(events)) => events.load_page(key, value),
            (Some((RowKind::Consumer, suffix)), Some(events)) => events.load_consumer(suffix, value),
            _ => Err(damaged("the rows of the event stream are out of order")),
        }
    }

    /// Encodes all rows into one buffer.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        for part in self.iter_rows().flat_map(|(key, value)| [key, value]) {
            put_part(&mut bytes, &part);
        }
        bytes.freeze()
    }

    /// Replaces the contents with the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// If the bytes are damaged.
    pub fn decode(&mut self, bytes: Bytes) -> Result<(), HostFault> {
        self.decode_checked(bytes, |_| Ok(()))
    }

    /// Like `decode`, but calls `check` after each row, because small rows need several times their encoded
    /// size in memory.
    fn decode_checked(
        &mut self,
        mut bytes: Bytes,
        check: fn(&Self) -> Result<(), HostFault>,
    ) -> Result<(), HostFault> {
        *self = self.without_rows();
        while bytes.has_remaining() {
            let row = take_part(&mut bytes).zip(take_part(&mut bytes));
            let (key, value) = row.ok_or_else(|| damaged("unexpected end of data"))?;
            self.load_row(&key, &value)?;
            check(self)?;
        }
        Ok(())
    }

    /// Encodes the events, idempotency keys and messages for [`import`](Self::import) into a new group. The result
    /// is empty if there are none. It has only a summary of the events and keys that are on disk.
    #[must_use]
    pub fn export(&self, with_consumers: bool) -> Bytes {
        let events = self
            .events
            .clone()
            .map(|events| if with_consumers { events } else { events.without_consumers() });
        let exported = Self {
            events,
            keys: self.keys.clone(),
            messages: self.messages.without_causes(),
            ..Self::default()
        };
        let Some(summary) = exported.summary() else { return exported.encode() };
        let mut bytes = BytesMut::new();
        put_part(&mut bytes, &RowKind::OnDisk.key(&[]));
        put_part(&mut bytes, &summary.encode_to_vec());
        bytes.put(exported.encode());
        bytes.freeze()
    }

    /// Decodes the untrusted output of [`export`](Self::export), for a group whose log starts after `index`.
    ///
    /// # Errors
    /// If the bytes are damaged, contain sessions, or contain events that such a group cannot have.
    pub fn import(bytes: Bytes, index: u64, limits: &GroupLimits) -> Result<Self, HostFault> {
        let mut tables = Self::default();
        tables.decode_checked(bytes, |tables| {
            if !tables.sessions.is_empty() {
                return Err(HostFault::from_message("sessions cannot be imported"));
            }
            if !tables.outgoing.is_empty() || !tables.incoming.is_empty() {
                return Err(HostFault::from_message("a slice in flight cannot be imported"));
            }
            if tables.messages.causes().next().is_some() {
                return Err(HostFault::from_message("the causes of messages cannot be imported"));
            }
            if tables.messages.bytes() > IMPORTED_MESSAGE_BYTES_MAX {
                return Err(HostFault::from_message(format!(
                    "the messages exceed {IMPORTED_MESSAGE_BYTES_MAX} bytes"
                )));
            }
            if !tables.is_on_disk() && tables.retained_bytes() > IMPORTED_BYTES_MAX {
                return Err(HostFault::from_message(format!(
                    "the events and keys exceed {IMPORTED_BYTES_MAX} bytes"
                )));
            }
            Ok(())
        })?;
        if let Some(events) = &mut tables.events {
            if limits.event_retention_ms == 0 {
                return Err(HostFault::from_message(
                    "the state has retained events, but `event_retention_ms` is 0",
                ));
            }
            events.restart_indexes(index)?;
        }
        Ok(tables)
    }
}

/// Appends a length-prefixed byte string.
fn put_part(bytes: &mut impl BufMut, part: &[u8]) {
    // Group limits keep every part far below 4 GiB.
    bytes.put_u32_le(u32::try_from(part.len()).unwrap_or(u32::MAX));
    bytes.put_slice(part);
}

/// Removes a byte string written by [`put_part`] from the front of `bytes`. Returns `None` if it is
/// truncated.
fn take_part(bytes: &mut Bytes) -> Option<Bytes> {
    let length = usize::try_from(bytes.try_get_u32_le().ok()?).ok()?;
    (length <= bytes.remaining()).then(|| bytes.split_to(length))
}
