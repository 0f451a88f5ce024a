//! Manages the holders and wait queues of locks, and expires them.

use crate::clock::Clock;
use crate::keys;
use crate::record::{Holder, Waiter};
use quorate_guest::{Context, Store};
use words::format_word;

/// The ID of the only timer, which is set for the earliest deadline.
const TIMER: u64 = 0;

/// The maximum number of expirations that one call processes. The timer fires again right afterwards for the
/// rest, so that a call stays within its fuel and event limits however many locks expire together.
pub(crate) const EXPIRATIONS_PER_CALL_MAX: usize = 100;

/// A call expires no further leases once it has scanned past this many timed-out waiters, which bounds its fuel.
const SKIPPED_WAITERS_PER_CALL_MAX: usize = 1000;

/// The maximum number of waiters for one lock.
pub(crate) const WAITERS_MAX: usize = 1000;

/// Provides access to the locks during one command or timer call.
pub(crate) struct Locks<'call> {
    context: &'call Context,
    store: &'call mut Store,
    clock: Clock,
    stored_clock: Clock,
    skipped_waiters: usize,
}

impl<'call> Locks<'call> {
    pub(crate) fn new(context: &'call Context, store: &'call mut Store) -> Self {
        let clock = store.get(keys::CLOCK).map_or_else(Clock::default, |bytes| Clock::decode(&bytes));
        Self { context, store, stored_clock: clock.clone(), clock, skipped_waiters: 0 }
    }

    /// Writes the `Clock` back to the store if it has changed.
    pub(crate) fn finish(self) {
        if self.clock != self.stored_clock {
            self.store.put(keys::CLOCK, self.clock.encode());
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.context.time_ms()
    }

    /// Returns the lock's holder. An expired lease is ended first, which may grant the lock to a waiter.
    pub(crate) fn holder(&mut self, name: &[u8]) -> Option<Holder> {
        let holder = self.store.get(keys::holder(name)).and_then(|bytes| Holder::decode(&bytes));
        match holder {
            Some(holder) if holder.until_ms <= self.now_ms() => {
                self.end_lease(name, &holder, "expired");
                self.store.get(keys::holder(name)).and_then(|bytes| Holder::decode(&bytes))
            }
            holder => holder,
        }
    }

    /// Returns the lock's waiters that have not timed out, with their sequence numbers, in queue order.
    pub(crate) fn waiters(&self, name: &[u8]) -> Vec<(u64, Waiter)> {
        self.queued(name).filter(|(_, waiter)| waiter.until_ms > self.now_ms()).collect()
    }

    /// Returns the stored waiters of a lock, including those that have timed out.
    fn queued(&self, name: &[u8]) -> impl Iterator<Item = (u64, Waiter)> + '_ {
        let pairs = self.store.prefix(keys::waiters(name));
        pairs.filter_map(|pair| Some((keys::waiter_sequence(&pair.key), Waiter::decode(&pair.value)?)))
    }

    /// Adds an entry to the expiry index, and makes the timer fire no later than `at_ms`. A timer that is
    /// already early enough is not set again: a timer set to a past time fires after a short delay, so a busy
    /// group would postpone it forever.
    fn schedule_expiry(&mut self, at_ms: u64, record_key: &[u8]) {
        self.store.put(keys::expiry(at_ms, record_key), []);
        self.wake_at(at_ms);
    }

    fn wake_at(&mut self, at_ms: u64) {
        if self.clock.timer_ms.is_none_or(|set_ms| set_ms > at_ms) {
            self.context.set_timer(TIMER, at_ms);
            self.clock.timer_ms = Some(at_ms);
        }
    }

    /// Grants a free lock to `owner`, with a new fencing token.
    pub(crate) fn grant(&mut self, name: &[u8], owner: &[u8], lease_ms: u64) -> Holder {
        let token = self.clock.next_token(self.now_ms());
        let until_ms = self.now_ms().saturating_add(lease_ms);
        let holder = Holder { token, until_ms, owner: owner.to_vec() };
        self.put_holder(name, &holder);
        self.emit("granted", name, &holder);
        holder
    }

    /// Stores a holder and indexes the expiry of its lease.
    pub(crate) fn put_holder(&mut self, name: &[u8], holder: &Holder) {
        let key = keys::holder(name);
        self.schedule_expiry(holder.until_ms, &key);
        self.store.put(key, holder.encode());
    }

    /// Makes the lease expire `lease_ms` from now.
    pub(crate) fn renew(&mut self, name: &[u8], holder: Holder, lease_ms: u64) -> Holder {
        self.store.delete(keys::expiry(holder.until_ms, &keys::holder(name)));
        let holder = Holder { until_ms: self.now_ms().saturating_add(lease_ms), ..holder };
        self.put_holder(name, &holder);
        holder
    }

    /// Ends a lease, emits an event with `topic`, and grants the lock to the longest-waiting owner, if any.
    pub(crate) fn end_lease(&mut self, name: &[u8], holder: &Holder, topic: &str) {
        let key = keys::holder(name);
        self.store.delete(keys::expiry(holder.until_ms, &key));
        self.store.delete(key);
        self.emit(topic, name, holder);
        // Skip the waiters that have timed out but have not been removed and reported yet.
        let mut skipped = 0;
        let next = self.queued(name).find(|(_, waiter)| {
            let is_waiting = waiter.until_ms > self.now_ms();
            skipped += usize::from(!is_waiting);
            is_waiting
        });
        self.skipped_waiters += skipped;
        if let Some((sequence, waiter)) = next {
            self.remove_waiter(name, sequence, &waiter);
            self.grant(name, &waiter.owner, waiter.lease_ms);
        }
    }

    /// Appends a waiter to the lock's queue.
    pub(crate) fn push_waiter(&mut self, name: &[u8], waiter: &Waiter) {
        let last = self.store.prefix(keys::waiters(name)).page(1).reversed().next();
        let key = keys::waiter(name, last.map_or(0, |last| keys::waiter_sequence(&last.key) + 1));
        self.schedule_expiry(waiter.until_ms, &key);
        self.store.put(key, waiter.encode());
    }

    pub(crate) fn remove_waiter(&mut self, name: &[u8], sequence: u64, waiter: &Waiter) {
        let key = keys::waiter(name, sequence);
        self.store.delete(keys::expiry(waiter.until_ms, &key));
        self.store.delete(key);
    }

    fn expire_waiter(&mut self, name: &[u8], sequence: u64, waiter: &Waiter) {
        self.remove_waiter(name, sequence, waiter);
        self.context.emit("gave-up", format!("{} {}", format_word(name), format_word(&waiter.owner)));
    }

    /// Expires the leases and waiters whose deadlines have passed. Commands call this too, because the timer
    /// of a busy group may fire late.
    pub(crate) fn expire_due(&mut self) {
        let now_ms = self.now_ms();
        if self.clock.timer_ms.is_some_and(|at_ms| at_ms > now_ms) {
            return;
        }
        self.clock.timer_ms = None;
        // End the scan at the current time, because scanning further would make the store step over more
        // tombstones of deleted keys.
        let scan_end = keys::expiry(now_ms.saturating_add(1), &[]);
        let due =
            self.store.range(self.clock.expiry_scan_start(), Some(&scan_end)).take(EXPIRATIONS_PER_CALL_MAX);
        let due: Vec<_> = due.map(|pair| pair.key).collect();
        for key in due {
            let Some((at_ms, record_key, name)) = keys::parse_expiry(&key) else { continue };
            match self.store.get(record_key).as_deref().and_then(Waiter::decode) {
                // The index entry is stale: its waiter timed out before the lock moved to another range, and
                // a waiter that has since moved into this range has the same key.
                Some(waiter) if keys::is_waiter(record_key) && waiter.until_ms != at_ms => {
                    self.store.delete(&key);
                }
                None if keys::is_waiter(record_key) => self.store.delete(&key),
                Some(waiter) if keys::is_waiter(record_key) => {
                    self.expire_waiter(name, keys::waiter_sequence(record_key), &waiter);
                }
                _ => drop(self.holder(name)),
            }
            self.clock.expiry_cursor = key;
            if self.skipped_waiters >= SKIPPED_WAITERS_PER_CALL_MAX {
                break;
            }
        }
        self.wake_at_next_expiry();
    }

    /// Updates the shared `Clock` state and the timer after this range has received locks from another one in
    /// a split or merge. `token` is the source range's last fencing token, and `earliest_ms` is the earliest
    /// deadline in the received data.
    pub(crate) fn on_slice_adopted(&mut self, token: u64, earliest_ms: u64) {
        self.clock.token = self.clock.token.max(token);
        self.clock.expiry_cursor = keys::expiry(earliest_ms, &[]).min(self.clock.expiry_cursor.clone());
        self.clock.timer_ms = None;
        self.wake_at_next_expiry();
    }

    fn wake_at_next_expiry(&mut self) {
        let first = self.store.range(self.clock.expiry_scan_start(), Some(keys::EXPIRY_END)).page(1).next();
        match first.as_ref().and_then(|pair| keys::parse_expiry(&pair.key)) {
            Some((at_ms, ..)) => self.wake_at(at_ms),
            None => self.context.cancel_timer(TIMER),
        }
    }

    fn emit(&self, topic: &str, name: &[u8], holder: &Holder) {
        let (name, owner) = (format_word(name), format_word(&holder.owner));
        self.context.emit(topic, format!("{name} {owner} {}", holder.token));
    }
}
