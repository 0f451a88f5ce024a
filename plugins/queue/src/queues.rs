//! Moves messages between the ready, hidden and dead states, and requeues them when their deadlines pass.

use crate::clock::Clock;
use crate::keys::{self, DEAD, MESSAGE, READY};
use crate::record::{Message, QueueRecord};
use quorate_guest::{Context, Store};
use words::format_word;

/// The ID of the only timer, which is set for the earliest deadline.
const TIMER: u64 = 0;

/// The maximum number of messages that one call requeues. The timer fires again right afterwards for the
/// rest, so that a call stays within its fuel and event limits however many messages are due together.
pub(crate) const REQUEUES_PER_CALL_MAX: usize = 100;

/// A call requeues no further messages once it has rewritten this many payload bytes. A hundred of the
/// largest payloads would exceed the default of `changed_bytes_per_command_max`.
const REQUEUE_BYTES_PER_CALL_MAX: usize = 4 << 20;

/// The number of message IDs and receipts reserved for each millisecond of log time. Both stay below 2^53
/// until the year 2255.
const IDS_PER_MS: u64 = 1_000;

/// Provides access to the queues during one command or timer call.
pub(crate) struct Queues<'call> {
    context: &'call Context,
    store: &'call mut Store,
    clock: Clock,
    stored_clock: Option<Clock>,
}

impl<'call> Queues<'call> {
    pub(crate) fn new(context: &'call Context, store: &'call mut Store) -> Self {
        let stored_clock = store.get(keys::CLOCK).map(|bytes| Clock::decode(&bytes));
        Self { context, store, clock: stored_clock.clone().unwrap_or_default(), stored_clock }
    }

    /// Writes the `Clock` back to the store if it has changed or is missing. The first command always creates
    /// it: a group at its storage limit refuses commands that add a key, but `dequeue` must still be able to
    /// drain that group.
    pub(crate) fn finish(self) {
        if self.stored_clock.as_ref() != Some(&self.clock) {
            self.store.put(keys::CLOCK, self.clock.encode());
        }
    }

    fn deadline_after(&self, milliseconds: u64) -> u64 {
        self.context.time_ms().saturating_add(milliseconds)
    }

    /// Returns the lowest message ID or delivery receipt that may be issued now, derived from the time.
    /// Counters can go back when a group is recovered from quorum loss or re-created, but time does not, so
    /// no number is issued twice.
    fn id_floor(&self) -> u64 {
        self.context.time_ms().saturating_mul(IDS_PER_MS)
    }

    pub(crate) fn record(&self, name: &[u8]) -> QueueRecord {
        self.store.get(keys::queue(name)).and_then(|bytes| QueueRecord::decode(&bytes)).unwrap_or_default()
    }

    pub(crate) fn put_record(&mut self, name: &[u8], record: &QueueRecord) {
        self.store.put(keys::queue(name), record.encode());
    }

    fn message(&self, name: &[u8], id: u64) -> Option<Message> {
        Message::decode(&self.store.get(keys::message_key(MESSAGE, name, id))?)
    }

    fn put_message(&mut self, name: &[u8], id: u64, message: &Message) {
        self.store.put(keys::message_key(MESSAGE, name, id), message.encode());
    }

    /// Adds a message that becomes ready after `delay_ms`, and returns its ID.
    pub(crate) fn enqueue(&mut self, name: &[u8], payload: &[u8], delay_ms: u64) -> u64 {
        let mut record = self.record(name);
        record.last_id = (record.last_id + 1).max(self.id_floor());
        let id = record.last_id;
        let message = Message { deliveries: 0, visible_at_ms: 0, payload: payload.to_vec() };
        if delay_ms == 0 {
            self.make_ready(name, id, message, &mut record);
        } else {
            self.hide(name, id, message, 0, delay_ms, &mut record);
        }
        self.put_record(name, &record);
        id
    }

    /// Delivers the message that has waited longest. Returns its ID, the receipt, and the message.
    pub(crate) fn dequeue(&mut self, name: &[u8], visibility_ms: Option<u64>) -> Option<(u64, u64, Message)> {
        let ready = self.store.prefix(keys::message_prefix(READY, name)).page(1).next()?.key;
        let id = keys::decode_u64(&ready);
        let mut message = self.message(name, id)?;
        let mut record = self.record(name);
        self.store.delete(ready);
        record.ready -= 1;
        message.deliveries += 1;
        let visibility_ms = visibility_ms.unwrap_or(record.visibility_ms);
        let receipt = self.id_floor().saturating_add(message.deliveries);
        let message = self.hide(name, id, message, receipt, visibility_ms, &mut record);
        self.put_record(name, &record);
        Some((id, receipt, message))
    }

    /// Returns the receipt of an in-flight message: the number that identifies its current delivery. Earlier
    /// versions of the plugin stored no receipt, and used the delivery count instead.
    fn receipt(&self, name: &[u8], id: u64, message: &Message) -> u64 {
        let stored = self.store.get(keys::deadline(message.visible_at_ms, name, id));
        stored.filter(|bytes| !bytes.is_empty()).map_or(message.deliveries, |bytes| keys::decode_u64(&bytes))
    }

    /// Returns the message if `delivery` is the receipt of its current, unexpired delivery. Otherwise,
    /// returns the text of the rejection.
    fn require_delivery(&self, name: &[u8], id: u64, delivery: u64) -> Result<Message, String> {
        let message = self.message(name, id);
        message
            .filter(|message| {
                message.visible_at_ms > self.context.time_ms() && self.receipt(name, id, message) == delivery
            })
            .ok_or_else(|| {
                format!(
                    "delivery {delivery} of message {id} of {} has ended, or never began",
                    format_word(name)
                )
            })
    }

    /// Deletes a delivered message that the consumer has processed.
    pub(crate) fn acknowledge(&mut self, name: &[u8], id: u64, delivery: u64) -> Result<(), String> {
        let message = self.require_delivery(name, id, delivery)?;
        let mut record = self.record(name);
        self.unhide(name, id, &message, &mut record);
        self.store.delete(keys::message_key(MESSAGE, name, id));
        self.put_record(name, &record);
        Ok(())
    }

    /// Extends a delivered message's visibility timeout to `visibility_ms` from now, and returns the new
    /// deadline.
    pub(crate) fn extend(
        &mut self,
        name: &[u8],
        id: u64,
        delivery: u64,
        visibility_ms: u64,
    ) -> Result<u64, String> {
        let message = self.require_delivery(name, id, delivery)?;
        let mut record = self.record(name);
        self.unhide(name, id, &message, &mut record);
        Ok(self.hide(name, id, message, delivery, visibility_ms, &mut record).visible_at_ms)
    }

    /// Ends a delivery early. The message becomes ready immediately, or a dead letter if it has reached the
    /// delivery limit.
    pub(crate) fn return_message(&mut self, name: &[u8], id: u64, delivery: u64) -> Result<(), String> {
        let message = self.require_delivery(name, id, delivery)?;
        self.requeue_or_dead_letter(name, id, message);
        Ok(())
    }

    /// Makes a dead letter ready again with a delivery count of zero, or deletes it if `discard` is set.
    pub(crate) fn resolve_dead_letter(&mut self, name: &[u8], id: u64, discard: bool) -> Result<(), String> {
        let dead = keys::message_key(DEAD, name, id);
        let message = self.message(name, id).filter(|_| self.store.contains(&dead));
        let message =
            message.ok_or_else(|| format!("message {id} of {} is not a dead letter", format_word(name)))?;
        let mut record = self.record(name);
        record.dead -= 1;
        self.store.delete(dead);
        if discard {
            self.store.delete(keys::message_key(MESSAGE, name, id));
        } else {
            self.make_ready(name, id, Message { deliveries: 0, ..message }, &mut record);
        }
        self.put_record(name, &record);
        Ok(())
    }

    /// Requeues the hidden messages whose deadlines have passed. Commands call this too, because the timer of
    /// a busy group may fire late.
    pub(crate) fn requeue_due(&mut self) {
        let now_ms = self.context.time_ms();
        if self.clock.timer_ms.is_some_and(|at_ms| at_ms > now_ms) {
            return;
        }
        self.clock.timer_ms = None;
        // End the scan at the current time, because the store must step over the tombstones of deleted keys.
        let scan_end = keys::deadline_prefix(now_ms.saturating_add(1));
        let due =
            self.store.range(self.clock.deadline_scan_start(), Some(&scan_end)).take(REQUEUES_PER_CALL_MAX);
        let due: Vec<_> = due.map(|pair| pair.key).collect();
        let mut bytes = 0;
        for key in due {
            let Some((_, name, id)) = keys::parse_deadline(&key) else { continue };
            if let Some(message) = self.message(name, id) {
                bytes += message.payload.len();
                self.requeue_or_dead_letter(name, id, message);
            }
            self.clock.deadline_cursor = key;
            if bytes >= REQUEUE_BYTES_PER_CALL_MAX {
                break;
            }
        }
        self.wake_at_next_deadline();
    }

    /// Handles messages that a split or merge has moved here from another range: moves the scan cursor of the
    /// deadline index back, and resets the timer, for their earliest deadline `earliest_ms`.
    pub(crate) fn on_slice_adopted(&mut self, earliest_ms: u64) {
        self.clock.deadline_cursor =
            keys::deadline_prefix(earliest_ms).min(self.clock.deadline_cursor.clone());
        self.clock.timer_ms = None;
        self.wake_at_next_deadline();
    }

    fn wake_at_next_deadline(&mut self) {
        let first =
            self.store.range(self.clock.deadline_scan_start(), Some(keys::DEADLINES_END)).page(1).next();
        match first.as_ref().and_then(|pair| keys::parse_deadline(&pair.key)) {
            Some((at_ms, ..)) => self.wake_at(at_ms),
            None => self.context.cancel_timer(TIMER),
        }
    }

    /// Makes the timer fire no later than `at_ms`. A timer that is already early enough is not set again: a
    /// timer set to a past time fires only after a short delay, so setting it in every command could postpone
    /// it forever.
    fn wake_at(&mut self, at_ms: u64) {
        if self.clock.timer_ms.is_none_or(|set_ms| set_ms > at_ms) {
            self.context.set_timer(TIMER, at_ms);
            self.clock.timer_ms = Some(at_ms);
        }
    }

    fn requeue_or_dead_letter(&mut self, name: &[u8], id: u64, message: Message) {
        let mut record = self.record(name);
        self.unhide(name, id, &message, &mut record);
        if message.deliveries < record.deliveries_max {
            self.make_ready(name, id, message, &mut record);
        } else {
            record.dead += 1;
            self.store.put(keys::message_key(DEAD, name, id), []);
            self.put_message(name, id, &Message { visible_at_ms: 0, ..message });
            self.context.emit("dead", format!("{} {id}", format_word(name)));
        }
        self.put_record(name, &record);
    }

    fn make_ready(&mut self, name: &[u8], id: u64, message: Message, record: &mut QueueRecord) {
        record.ready += 1;
        self.store.put(keys::message_key(READY, name, id), []);
        self.put_message(name, id, &Message { visible_at_ms: 0, ..message });
        self.context.emit("ready", format_word(name));
    }

    fn hide(
        &mut self,
        name: &[u8],
        id: u64,
        message: Message,
        receipt: u64,
        duration_ms: u64,
        record: &mut QueueRecord,
    ) -> Message {
        record.hidden += 1;
        let message = Message { visible_at_ms: self.deadline_after(duration_ms), ..message };
        self.store.put(keys::deadline(message.visible_at_ms, name, id), receipt.to_be_bytes());
        self.wake_at(message.visible_at_ms);
        self.put_message(name, id, &message);
        message
    }

    /// Removes a message from the hidden state. The caller must give it a new state or delete it.
    fn unhide(&mut self, name: &[u8], id: u64, message: &Message, record: &mut QueueRecord) {
        record.hidden -= 1;
        self.store.delete(keys::deadline(message.visible_at_ms, name, id));
    }
}
