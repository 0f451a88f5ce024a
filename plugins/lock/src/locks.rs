//! Manages the holders and wait queues of locks, and expires them.

use crate::clock::Clock;
use crate::keys;
use crate::record::{Holder, Waiter};
use quorate_guest::{Context, Store};
use words::written;

/// The ID of the only timer, which is set for the earliest deadline.
const TIMER: u64 = 0;

/// The maximum number of expirations that one call processes. The timer fires again right afterwards for the
/// rest, so that a call stays within its fuel and event limits however many locks expire together.
pub(crate) const ENDS_PER_CALL_MAX: usize = 100;

/// A call expires no further leases once it has scanned past this many timed-out waiters, which bounds its fuel.
const SKIPPED_WAITERS_PER_CALL_MAX: usize = 1000;

/// The maximum number of waiters for one lock.
pub(crate) const WAITERS_MAX: usize = 1000;

/// Provides access to the locks during one command or timer call.
pub(crate) struct Locks<'call> {
    context: &'call Context,
    store: &'call mut Store,
    clock: Clock,
    clock_before: Clock,
    skipped_waiters: usize,
}

impl<'call> Locks<'call> {
    pub(crate) fn new(context: &'call Context, store: &'call mut Store) -> Self {
        let clock = store.get(keys::CLOCK).map_or_else(Clock::default, |bytes| Clock::read(&bytes));
        Self { context, store, clock_before: clock.clone(), clock, skipped_waiters: 0 }
    }

    /// Writes the `Clock` back to the store if it has changed.
    pub(crate) fn finish(self) {
        if self.clock != self.clock_before {
            self.store.put(keys::CLOCK, self.clock.write());
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.context.time_ms()
    }

    /// Returns the lock's holder. An expired lease is ended first, which may grant the lock to a waiter.
    pub(crate) fn holder(&mut self, name: &[u8]) -> Option<Holder> {
        let holder = self.store.get(keys::holder(name)).and_then(|bytes| Holder::read(&bytes));
        match holder {
            Some(holder) if holder.until_ms <= self.now_ms() => {
                self.end_lease(name, &holder, "expired");
                self.store.get(keys::holder(name)).and_then(|bytes| Holder::read(&bytes))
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
        pairs.filter_map(|pair| Some((keys::number(&pair.key), Waiter::read(&pair.value)?)))
    }

    /// Adds an entry to the expiry index, and makes the timer fire no later than `at_ms`. A timer that is
    /// already early enough is not set again: a timer set to a past time fires after a short delay, so a busy
    /// group would postpone it forever.
    fn put_end(&mut self, at_ms: u64, of: &[u8]) {
        self.store.put(keys::end(at_ms, of), []);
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
        self.put_end(holder.until_ms, &key);
        self.store.put(key, holder.write());
    }

    /// Makes the lease expire `lease_ms` from now.
    pub(crate) fn renew(&mut self, name: &[u8], holder: Holder, lease_ms: u64) -> Holder {
        self.store.delete(keys::end(holder.until_ms, &keys::holder(name)));
        let holder = Holder { until_ms: self.now_ms().saturating_add(lease_ms), ..holder };
        self.put_holder(name, &holder);
        holder
    }

    /// Ends a lease, emits an event with `topic`, and grants the lock to the longest-waiting owner, if any.
    pub(crate) fn end_lease(&mut self, name: &[u8], holder: &Holder, how: &str) {
        let key = keys::holder(name);
        self.store.delete(keys::end(holder.until_ms, &key));
        self.store.delete(key);
        self.emit(how, name, holder);
        // Skip the waiters that have timed out but have not been removed and reported yet.
        let mut skipped = 0;
        let next = self.queued(name).find(|(_, waiter)| {
            let is_waiting = waiter.until_ms > self.now_ms();
            skipped += usize::from(!is_waiting);
            is_waiting
        });
        self.skipped_waiters += skipped;
        if let Some((number, waiter)) = next {
            self.remove_waiter(name, number, &waiter);
            self.grant(name, &waiter.owner, waiter.lease_ms);
        }
    }

    /// Appends a waiter to the lock's queue.
    pub(crate) fn push_waiter(&mut self, name: &[u8], waiter: &Waiter) {
        let last = self.store.prefix(keys::waiters(name)).page(1).reversed().next();
        let key = keys::waiter(name, last.map_or(0, |last| keys::number(&last.key) + 1));
        self.put_end(waiter.until_ms, &key);
        self.store.put(key, waiter.write());
    }

    pub(crate) fn remove_waiter(&mut self, name: &[u8], number: u64, waiter: &Waiter) {
        let key = keys::waiter(name, number);
        self.store.delete(keys::end(waiter.until_ms, &key));
        self.store.delete(key);
    }

    fn give_up(&mut self, name: &[u8], number: u64, waiter: &Waiter) {
        self.remove_waiter(name, number, waiter);
        self.context.emit("gave-up", format!("{} {}", written(name), written(&waiter.owner)));
    }

    /// Expires the leases and waiters whose deadlines have passed. Commands call this too, because the timer
    /// of a busy group may fire late.
    pub(crate) fn end_what_is_due(&mut self) {
        let now_ms = self.now_ms();
        if self.clock.timer_ms.is_some_and(|at_ms| at_ms > now_ms) {
            return;
        }
        self.clock.timer_ms = None;
        // End the scan at the current time, because the store must step over the tombstones of deleted keys.
        let later = keys::end(now_ms.saturating_add(1), &[]);
        let due = self.store.range(self.clock.first_end(), Some(&later)).take(ENDS_PER_CALL_MAX);
        let due: Vec<_> = due.map(|pair| pair.key).collect();
        for key in due {
            let Some((at_ms, what, name)) = keys::read_end(&key) else { continue };
            match self.store.get(what).as_deref().and_then(Waiter::read) {
                // An adopted waiter has replaced one that timed out before the lock left this range.
                Some(waiter) if keys::is_waiter(what) && waiter.until_ms != at_ms => self.store.delete(&key),
                None if keys::is_waiter(what) => self.store.delete(&key),
                Some(waiter) if keys::is_waiter(what) => self.give_up(name, keys::number(what), &waiter),
                _ => drop(self.holder(name)),
            }
            self.clock.ended = key;
            if self.skipped_waiters >= SKIPPED_WAITERS_PER_CALL_MAX {
                break;
            }
        }
        self.wake_for_first();
    }

    /// Updates the clock and the timer after adopting a slice. `token` is the source range's last fencing
    /// token, and `earliest_ms` is the slice's earliest deadline.
    pub(crate) fn adopted(&mut self, token: u64, earliest_ms: u64) {
        self.clock.token = self.clock.token.max(token);
        self.clock.ended = keys::end(earliest_ms, &[]).min(self.clock.ended.clone());
        self.clock.timer_ms = None;
        self.wake_for_first();
    }

    fn wake_for_first(&mut self) {
        let first = self.store.range(self.clock.first_end(), Some(keys::BEHIND_ENDS)).page(1).next();
        match first.as_ref().and_then(|pair| keys::read_end(&pair.key)) {
            Some((at_ms, ..)) => self.wake_at(at_ms),
            None => self.context.cancel_timer(TIMER),
        }
    }

    fn emit(&self, topic: &str, name: &[u8], holder: &Holder) {
        let (name, owner) = (written(name), written(&holder.owner));
        self.context.emit(topic, format!("{name} {owner} {}", holder.token));
    }
}
