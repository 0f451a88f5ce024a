//! The tables for messages between groups: the outbox of a sender, and the inbox with which a receiver detects
//! repeated deliveries. Both are in memory, and their rows move with their routing keys.

mod causes;
mod commands;
mod inbox;
mod outbox;
mod rows;

pub use causes::LoggedCause;
pub use commands::SenderIdentity;
use inbox::Inbox;
pub use outbox::{
    Backlog, DESTINATION_BYTES_MAX, DESTINATIONS_MAX, OUTBOX_BYTES_MAX, Outbox, PendingMessage,
};
use rows::{Row, RowMap};

use super::{RowKind, TableRows};
use crate::ports::HostFault;
use bytes::Bytes;
use quorate_proto::entry::MessageCommand;
use quorate_types::{Bounds, Destination, Partitioning};

/// A message's number is at least its log time in milliseconds, multiplied by this. A restored or re-created
/// sender therefore does not reuse numbers.
const NUMBERS_PER_MS: u64 = 1_000;
/// The maximum size of imported tables. A merge can leave a range above its usual limits.
pub(crate) const IMPORTED_MESSAGE_BYTES_MAX: u64 = 256 << 20;

/// The messages that a range has sent or received, and whose delivery is not complete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Messages {
    pub outbox: Outbox,
    pub(crate) inbox: Inbox,
    causes: RowMap<LoggedCause>,
}

impl Messages {
    /// The approximate size in memory, in bytes. It is the same on all replicas.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.outbox.bytes() + self.inbox.bytes() + self.causes.bytes()
    }

    /// The number of received messages whose outcomes are kept for repeated deliveries.
    #[must_use]
    pub fn received_count(&self) -> usize {
        self.inbox.count()
    }

    /// Whether the range's keys have ever sent or received a message.
    #[must_use]
    pub fn is_used(&self) -> bool {
        self.outbox.has_sent() || self.bytes() > 0
    }

    /// Iterates over the latest entry of each other log on which the state depends.
    pub fn causes(&self) -> impl Iterator<Item = &LoggedCause> {
        self.causes.values()
    }

    /// Records the cause of a command at log time `time_ms`.
    pub(crate) fn record_cause(&mut self, command: &MessageCommand, time_ms: u64, rows: &mut TableRows) {
        if let Some(cause) = LoggedCause::from_command(command, time_ms) {
            self.causes.raise(cause, rows);
        }
    }

    /// Returns the tables for a new group, which depends on no earlier log.
    pub(super) fn without_causes(&self) -> Self {
        Self { causes: RowMap::default(), ..self.clone() }
    }

    /// Returns the same tables with a held outbox.
    #[must_use]
    pub fn held(mut self) -> Self {
        self.outbox.set_held(true, &mut TableRows::default());
        self
    }

    /// Returns the tables of a copy of the group under another name. The original delivers the pending messages, so
    /// the copy drops them. It holds new ones until its owner releases them.
    #[must_use]
    pub fn for_fork(&self) -> Self {
        let (mut outbox, mut rows) = (self.outbox.clone(), TableRows::default());
        self.outbox.backlogs().for_each(|backlog| outbox.drop_messages(backlog.destination, &mut rows));
        Self { outbox, ..Self::default() }.held()
    }

    /// Returns the tables of a copy that has the same name in another tenant, with a held outbox. Only messages to
    /// a plain `NAME` stay valid. Any other receiver would see a new sender, and could run a message twice.
    #[must_use]
    pub fn for_other_tenant(&self) -> Self {
        let (mut copy, mut rows) = (self.clone(), TableRows::default());
        for Backlog { destination, .. } in self.outbox.backlogs() {
            if !matches!(Destination::parse(destination), Ok(Destination::Group { tenant: None, .. })) {
                copy.outbox.drop_messages(destination, &mut rows);
            }
        }
        copy.inbox.remove_qualified_senders(&mut rows);
        copy.held()
    }

    /// Returns all rows, sorted by key.
    pub(super) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        self.outbox.rows().chain(self.inbox.rows()).chain(self.causes.rows())
    }

    /// Adds a row whose kind [is for messages](RowKind::is_for_messages).
    pub(super) fn load_row(&mut self, kind: RowKind, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        match kind {
            RowKind::OutboxState | RowKind::PendingMessage => self.outbox.load_row(kind, key, value),
            RowKind::Cause => LoggedCause::load(key, value).map(|cause| self.causes.insert(cause, None)),
            _ => self.inbox.load_row(kind, key, value),
        }
    }

    /// Removes the rows of the keys within `bounds`. Returns them, with copies of the rows that apply to all keys.
    pub(crate) fn split_off(
        &mut self,
        partitioning: Partitioning,
        bounds: &Bounds,
        rows: &mut TableRows,
    ) -> Self {
        let is_within = |key: &[u8]| bounds.contains_location(&partitioning.locate_key(key));
        Self {
            outbox: self.outbox.split_off(is_within, rows),
            inbox: self.inbox.split_off(is_within, rows),
            causes: self.causes.clone(),
        }
    }

    /// Adds the result of another range's [`split_off`](Self::split_off), even beyond the limits.
    pub(super) fn merge(&mut self, slice: &Self, rows: &mut TableRows) {
        self.outbox.merge(&slice.outbox, rows);
        self.inbox.merge(&slice.inbox, rows);
        slice.causes().for_each(|cause| self.causes.raise(cause.clone(), rows));
    }
}
