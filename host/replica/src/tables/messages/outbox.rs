//! The messages that a range has sent, and whose outcomes it has not logged yet.

use super::{
    NUMBERS_PER_MS,
    rows::{Row, RowMap},
};
use crate::{
    ports::{HostFault, SentMessage},
    tables::{RowKind, TableRows, damaged},
};
use bytes::Bytes;
use prost::Message;
use quorate_proto::entry::MessageAnswer;
use quorate_types::GroupName;
use ring::digest::{Context, SHA256};
use rpds::RedBlackTreeMapSync;

/// The size at which a range's outbox is full, in bytes.
pub const OUTBOX_BYTES_MAX: u64 = 16 << 20;
/// The size at which a range's backlog for one group is full, in bytes.
pub const DESTINATION_BYTES_MAX: u64 = 4 << 20;
/// The number of groups with pending messages at which a range's outbox is full.
pub const DESTINATIONS_MAX: u64 = 1_024;

/// A message in the outbox. Its destination, number and origin identify it.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PendingMessage {
    #[prost(message, required, tag = "1")]
    pub sent: SentMessage,
    /// Increases with each message of an origin. After a merge, two origins can have the same number.
    #[prost(uint64, tag = "2")]
    pub number: u64,
    /// Whether delivery was given up, so that only the answer remains to be logged.
    #[prost(bool, tag = "3")]
    pub is_dropped: bool,
}

impl PendingMessage {
    /// Returns 32 hexadecimal digits that identify the message to an endpoint. `sender` names a whole group, so that
    /// they do not depend on the range. Servers store them, so the derivation must never change.
    #[must_use]
    pub fn idempotency_key(&self, sender: &GroupName) -> String {
        let (sender, sent) = (sender.to_string(), &self.sent);
        let mut hash = Context::new(&SHA256);
        hash.update(&self.number.to_be_bytes());
        // The content counts too, because a sender that is restored under a slow clock can reuse a number.
        for field in [sender.as_bytes(), sent.destination.as_bytes(), &sent.origin, &sent.key, &sent.command]
        {
            hash.update(&(field.len() as u64).to_be_bytes());
            hash.update(field);
        }
        let prefix = hash.finish().as_ref()[..16].iter().fold(0, |sum, byte| (sum << 8) | u128::from(*byte));
        format!("{prefix:032x}")
    }
}

fn suffix(number: u64, origin: &[u8]) -> Vec<u8> {
    [&number.to_be_bytes(), origin].concat()
}

impl Row for PendingMessage {
    const KIND: RowKind = RowKind::PendingMessage;

    fn group(&self) -> &str {
        &self.sent.destination
    }

    fn suffix(&self) -> Vec<u8> {
        suffix(self.number, &self.sent.origin)
    }

    fn is_valid(&self) -> bool {
        self.sent.violation().is_none()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Message)]
struct OutboxState {
    /// The highest number that any of the range's keys has used.
    #[prost(uint64, tag = "1")]
    last_number: u64,
    /// `None` until the outbox is first held or released.
    #[prost(bool, optional, tag = "2")]
    is_held: Option<bool>,
}

/// A summary of the pending messages to one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backlog<'a> {
    /// The destination, as the plugin wrote it.
    pub destination: &'a str,
    pub messages: u64,
    pub bytes: u64,
    /// The log time at which the oldest message was sent, in milliseconds since the Unix epoch.
    pub oldest_ms: u64,
}

/// A range's pending messages. Clones share their contents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outbox {
    state: OutboxState,
    /// The messages, by destination. No queue is empty.
    queues: RedBlackTreeMapSync<String, RowMap<PendingMessage>>,
    bytes: u64,
}

impl Outbox {
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// The size that [`OUTBOX_BYTES_MAX`] limits.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn has_sent(&self) -> bool {
        self.state.last_number > 0
    }

    /// Whether delivery is stopped until an operator releases the outbox.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.state.is_held()
    }

    /// Whether this is an unchanged clone of `other`. Takes constant time.
    #[must_use]
    pub fn is_clone_of(&self, other: &Self) -> bool {
        self.state == other.state && self.queues.ptr_eq(&other.queues)
    }

    /// Whether the outbox as a whole has reached a limit. Timers then stay pending.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.fill_percent(None) >= 100
    }

    /// Returns the highest usage of any limit that applies to the whole outbox or to `destination`.
    #[must_use]
    pub fn fill_percent(&self, destination: Option<&str>) -> u64 {
        let backlog_bytes = destination.and_then(|name| self.queues.get(name)).map_or(0, RowMap::bytes);
        (100 * self.bytes / OUTBOX_BYTES_MAX)
            .max(100 * self.queues.size() as u64 / DESTINATIONS_MAX)
            .max(100 * backlog_bytes / DESTINATION_BYTES_MAX)
    }

    /// Iterates over the groups that have pending messages, by name.
    pub fn backlogs(&self) -> impl Iterator<Item = Backlog<'_>> {
        self.queues.iter().map(|(destination, queue)| Backlog {
            destination,
            messages: queue.count() as u64,
            bytes: queue.bytes(),
            oldest_ms: self.floor(destination) / NUMBERS_PER_MS,
        })
    }

    /// Iterates over the pending messages to a group, by number and then by origin.
    pub fn pending(&self, destination: &str) -> impl Iterator<Item = &PendingMessage> + use<'_> {
        self.queues.get(destination).into_iter().flat_map(RowMap::values)
    }

    /// Returns the lowest number that a pending or future message to this group can have.
    #[must_use]
    pub fn floor(&self, destination: &str) -> u64 {
        let oldest = self.pending(destination).next();
        oldest.map_or(self.state.last_number.saturating_add(1), |oldest| oldest.number)
    }

    /// Returns a message, unless it has been answered or has moved to another range.
    #[must_use]
    pub fn get(&self, destination: &str, number: u64, origin: &[u8]) -> Option<&PendingMessage> {
        self.queues.get(destination)?.get(&PendingMessage::key_in(destination, &suffix(number, origin)))
    }

    /// Adds the messages of a call at log time `time_ms`.
    pub fn push(&mut self, messages: &[SentMessage], time_ms: u64, rows: &mut TableRows) {
        let mut number = self.state.last_number;
        for sent in messages {
            number = number.saturating_add(1).max(time_ms.saturating_mul(NUMBERS_PER_MS));
            self.insert(PendingMessage { sent: sent.clone(), number, is_dropped: false }, Some(rows));
        }
        self.set_state(OutboxState { last_number: number, ..self.state }, rows);
    }

    /// Removes the message that `answer` refers to, if it is pending.
    pub(crate) fn remove(&mut self, answer: &MessageAnswer, rows: &mut TableRows) {
        let key = PendingMessage::key_in(&answer.destination, &suffix(answer.number, &answer.origin));
        self.update(&answer.destination, |queue| queue.remove(key, rows));
    }

    pub(crate) fn set_held(&mut self, is_held: bool, rows: &mut TableRows) {
        self.set_state(OutboxState { is_held: Some(is_held), ..self.state }, rows);
    }

    /// Marks the pending messages to a group as dropped, and frees their commands.
    pub fn drop_messages(&mut self, destination: &str, rows: &mut TableRows) {
        for message in self.clone().pending(destination).filter(|message| !message.is_dropped) {
            let sent = SentMessage { command: Bytes::new(), ..message.sent.clone() };
            self.insert(PendingMessage { sent, number: message.number, is_dropped: true }, Some(rows));
        }
    }

    pub(super) fn split_off(&mut self, is_within: impl Fn(&[u8]) -> bool, rows: &mut TableRows) -> Self {
        let mut slice = Self { state: self.state, ..Self::default() };
        for message in self.clone().messages().filter(|message| is_within(&message.sent.origin)) {
            self.update(message.group(), |queue| queue.remove(message.row_key(), rows));
            slice.insert(message.clone(), None);
        }
        slice
    }

    pub(super) fn merge(&mut self, slice: &Self, rows: &mut TableRows) {
        slice.messages().for_each(|message| self.insert(message.clone(), Some(rows)));
        let last_number = self.state.last_number.max(slice.state.last_number);
        // An operator's change goes to every range, so this range's own setting is as current as the slice's.
        self.set_state(
            OutboxState { last_number, is_held: self.state.is_held.or(slice.state.is_held) },
            rows,
        );
    }

    pub(super) fn rows(&self) -> impl Iterator<Item = (Bytes, Bytes)> {
        let state = (self.state != OutboxState::default()).then(|| self.state_row());
        state.into_iter().chain(self.queues.values().flat_map(RowMap::rows))
    }

    pub(super) fn load_row(&mut self, kind: RowKind, key: &[u8], value: &[u8]) -> Result<(), HostFault> {
        if kind == RowKind::OutboxState {
            self.state = OutboxState::decode(value).map_err(damaged)?;
        } else {
            self.insert(PendingMessage::load(key, value)?, None);
        }
        Ok(())
    }

    /// Iterates over all pending messages, by destination.
    pub fn messages(&self) -> impl Iterator<Item = &PendingMessage> {
        self.queues.values().flat_map(RowMap::values)
    }

    fn state_row(&self) -> (Bytes, Bytes) {
        (RowKind::OutboxState.key(&[]), self.state.encode_to_vec().into())
    }

    fn set_state(&mut self, state: OutboxState, rows: &mut TableRows) {
        if state != self.state {
            self.state = state;
            rows.set(self.state_row());
        }
    }

    fn insert(&mut self, message: PendingMessage, rows: Option<&mut TableRows>) {
        let destination = message.sent.destination.clone();
        if !self.queues.contains_key(&destination) {
            self.queues.insert_mut(destination.clone(), RowMap::default());
        }
        self.update(&destination, |queue| queue.insert(message, rows));
    }

    /// Changes a destination's queue, if it exists.
    fn update(&mut self, destination: &str, change: impl FnOnce(&mut RowMap<PendingMessage>)) {
        let Some(queue) = self.queues.get_mut(destination) else { return };
        self.bytes -= queue.bytes();
        change(queue);
        self.bytes += queue.bytes();
        if queue.count() == 0 {
            self.queues.remove_mut(destination);
        }
    }
}
