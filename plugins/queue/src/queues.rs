//! The queues themselves: what waits, what is delivered, and what comes back when.

use crate::clock::Clock;
use crate::keys::{self, DEAD, MESSAGE, READY};
use crate::record::{Message, Record};
use quorate_guest::{Context, Store};
use words::written;

/// The one timer: for whatever comes back first.
const TIMER: u64 = 0;

/// So many messages come back in one call, and the rest right behind it: however many do at once, they stay
/// within the fuel and the events of a command.
pub(crate) const BACK_PER_CALL_MAX: usize = 100;

/// A call returns no further messages once it has rewritten this many payload bytes. A hundred of the largest would exceed
/// the default of `changed_bytes_per_command_max`.
const BACK_BYTES_PER_CALL_MAX: usize = 4 << 20;

/// Message IDs and receipts reserved for each millisecond. They stay below 2^53 until the year 2255.
const IDS_PER_MS: u64 = 1_000;

/// The queues at the time of a command.
pub(crate) struct Queues<'call> {
    context: &'call Context,
    store: &'call mut Store,
    clock: Clock,
    clock_before: Option<Clock>,
}

impl<'call> Queues<'call> {
    pub(crate) fn new(context: &'call Context, store: &'call mut Store) -> Self {
        let clock_before = store.get(keys::CLOCK).map(|bytes| Clock::read(&bytes));
        Self { context, store, clock: clock_before.clone().unwrap_or_default(), clock_before }
    }

    /// Writes what counts for all queues. It is there from the first command on: a group that has stored all that it
    /// may takes no command that adds a pair, and is emptied by `dequeue` all the same.
    pub(crate) fn finish(self) {
        if self.clock_before.as_ref() != Some(&self.clock) {
            self.store.put(keys::CLOCK, self.clock.write());
        }
    }

    fn after(&self, milliseconds: u64) -> u64 {
        self.context.time_ms().saturating_add(milliseconds)
    }

    /// The lowest message ID or receipt that may be issued now. A recovery or a re-created group loses counters, but time
    /// still advances, so numbers from the lost history are not issued again.
    fn id_floor(&self) -> u64 {
        self.context.time_ms().saturating_mul(IDS_PER_MS)
    }

    pub(crate) fn record(&self, name: &[u8]) -> Record {
        self.store.get(keys::queue(name)).and_then(|bytes| Record::read(&bytes)).unwrap_or_default()
    }

    pub(crate) fn put_record(&mut self, name: &[u8], record: &Record) {
        self.store.put(keys::queue(name), record.write());
    }

    fn message(&self, name: &[u8], id: u64) -> Option<Message> {
        Message::read(&self.store.get(keys::one(MESSAGE, name, id))?)
    }

    fn put_message(&mut self, name: &[u8], id: u64, message: &Message) {
        self.store.put(keys::one(MESSAGE, name, id), message.write());
    }

    /// Takes in a message, to be delivered after a while.
    pub(crate) fn enqueue(&mut self, name: &[u8], payload: &[u8], delay_ms: u64) -> u64 {
        let mut record = self.record(name);
        record.last_id = (record.last_id + 1).max(self.id_floor());
        let id = record.last_id;
        let message = Message { deliveries: 0, back_ms: 0, payload: payload.to_vec() };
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
        let ready = self.store.prefix(keys::all(READY, name)).page(1).next()?.key;
        let id = keys::number(&ready);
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

    /// The receipt of a hidden message. Earlier versions stored none, and issued the delivery count.
    fn receipt(&self, name: &[u8], id: u64, message: &Message) -> u64 {
        let stored = self.store.get(keys::back(message.back_ms, name, id));
        stored.filter(|bytes| !bytes.is_empty()).map_or(message.deliveries, |bytes| keys::number(&bytes))
    }

    /// The message of a delivery that has not ended.
    fn delivered(&self, name: &[u8], id: u64, delivery: u64) -> Result<Message, String> {
        let message = self.message(name, id);
        message
            .filter(|message| {
                message.back_ms > self.context.time_ms() && self.receipt(name, id, message) == delivery
            })
            .ok_or_else(|| {
                format!("delivery {delivery} of message {id} of {} has ended, or never began", written(name))
            })
    }

    /// The message is done with.
    pub(crate) fn acknowledge(&mut self, name: &[u8], id: u64, delivery: u64) -> Result<(), String> {
        let message = self.delivered(name, id, delivery)?;
        let mut record = self.record(name);
        self.show(name, id, &message, &mut record);
        self.store.delete(keys::one(MESSAGE, name, id));
        self.put_record(name, &record);
        Ok(())
    }

    /// The message comes back later, so long from now; gives the time.
    pub(crate) fn extend(
        &mut self,
        name: &[u8],
        id: u64,
        delivery: u64,
        visibility_ms: u64,
    ) -> Result<u64, String> {
        let message = self.delivered(name, id, delivery)?;
        let mut record = self.record(name);
        self.show(name, id, &message, &mut record);
        Ok(self.hide(name, id, message, delivery, visibility_ms, &mut record).back_ms)
    }

    /// The message comes back now.
    pub(crate) fn give_back(&mut self, name: &[u8], id: u64, delivery: u64) -> Result<(), String> {
        let message = self.delivered(name, id, delivery)?;
        self.come_back(name, id, message);
        Ok(())
    }

    /// A dead letter begins anew, or is forgotten.
    pub(crate) fn raise(&mut self, name: &[u8], id: u64, forget: bool) -> Result<(), String> {
        let dead = keys::one(DEAD, name, id);
        let message = self.message(name, id).filter(|_| self.store.contains(&dead));
        let message =
            message.ok_or_else(|| format!("message {id} of {} is no dead letter", written(name)))?;
        let mut record = self.record(name);
        record.dead -= 1;
        self.store.delete(dead);
        if forget {
            self.store.delete(keys::one(MESSAGE, name, id));
        } else {
            self.make_ready(name, id, Message { deliveries: 0, ..message }, &mut record);
        }
        self.put_record(name, &record);
        Ok(())
    }

    /// Brings messages back whose time has come. A busy group does so by its commands, since its timer may be late.
    pub(crate) fn bring_back_what_is_due(&mut self) {
        let now_ms = self.context.time_ms();
        if self.clock.timer_ms.is_some_and(|at_ms| at_ms > now_ms) {
            return;
        }
        self.clock.timer_ms = None;
        // No further than to what is due: the store walks over keys that were removed.
        let later = keys::back_at(now_ms.saturating_add(1));
        let due = self.store.range(self.clock.first_back(), Some(&later)).take(BACK_PER_CALL_MAX);
        let due: Vec<_> = due.map(|pair| pair.key).collect();
        let mut bytes = 0;
        for key in due {
            let Some((_, name, id)) = keys::read_back(&key) else { continue };
            if let Some(message) = self.message(name, id) {
                bytes += message.payload.len();
                self.come_back(name, id, message);
            }
            self.clock.came_back = key;
            if bytes >= BACK_BYTES_PER_CALL_MAX {
                break;
            }
        }
        self.wake_for_first();
    }

    /// Accounts for a slice with no deadline before `earliest_ms`.
    pub(crate) fn adopted(&mut self, earliest_ms: u64) {
        self.clock.came_back = keys::back_at(earliest_ms).min(self.clock.came_back.clone());
        self.clock.timer_ms = None;
        self.wake_for_first();
    }

    fn wake_for_first(&mut self) {
        let first = self.store.range(self.clock.first_back(), Some(keys::BEHIND_BACK)).page(1).next();
        match first.as_ref().and_then(|pair| keys::read_back(&pair.key)) {
            Some((at_ms, ..)) => self.wake_at(at_ms),
            None => self.context.cancel_timer(TIMER),
        }
    }

    /// Has the timer fire then, or earlier. One that is set is left alone, since one that is set anew for a time that
    /// has passed fires a moment later: a busy group would put it off for ever.
    fn wake_at(&mut self, at_ms: u64) {
        if self.clock.timer_ms.is_none_or(|set_ms| set_ms > at_ms) {
            self.context.set_timer(TIMER, at_ms);
            self.clock.timer_ms = Some(at_ms);
        }
    }

    fn come_back(&mut self, name: &[u8], id: u64, message: Message) {
        let mut record = self.record(name);
        self.show(name, id, &message, &mut record);
        if message.deliveries < record.deliveries_max {
            self.make_ready(name, id, message, &mut record);
        } else {
            record.dead += 1;
            self.store.put(keys::one(DEAD, name, id), []);
            self.put_message(name, id, &Message { back_ms: 0, ..message });
            self.context.emit("dead", format!("{} {id}", written(name)));
        }
        self.put_record(name, &record);
    }

    fn make_ready(&mut self, name: &[u8], id: u64, message: Message, record: &mut Record) {
        record.ready += 1;
        self.store.put(keys::one(READY, name, id), []);
        self.put_message(name, id, &Message { back_ms: 0, ..message });
        self.context.emit("ready", written(name));
    }

    fn hide(
        &mut self,
        name: &[u8],
        id: u64,
        message: Message,
        receipt: u64,
        for_ms: u64,
        record: &mut Record,
    ) -> Message {
        record.hidden += 1;
        let message = Message { back_ms: self.after(for_ms), ..message };
        self.store.put(keys::back(message.back_ms, name, id), receipt.to_be_bytes());
        self.wake_at(message.back_ms);
        self.put_message(name, id, &message);
        message
    }

    /// It is hidden no more; what it is instead is up to the caller.
    fn show(&mut self, name: &[u8], id: u64, message: &Message, record: &mut Record) {
        record.hidden -= 1;
        self.store.delete(keys::back(message.back_ms, name, id));
    }
}
