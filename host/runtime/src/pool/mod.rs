//! Threads that work off mailboxes: each mailbox in order, by one thread at a time, many side by side, in turns
//! by tenant.
//!
//! A turn ends after a moment, unless a plugin holds it up: one command may burn fuel for minutes. So a tenant has
//! only so many turns at a time, and there is one thread more than that, and another for every turn that lasts:
//! whoever comes meanwhile finds a thread that is free.

mod long_turns;
mod mailbox;
mod pools;
mod workers;

pub(crate) use mailbox::{Mailbox, Worker, panic_message};
pub(crate) use pools::Pools;
pub(crate) use workers::Workers;

use crate::{
    clock,
    counters::CpuAccount,
    thread_priority::{Priority, lower_priority, take_short_turns_at_first},
};
use long_turns::{LongTurns, Slots, current_thread};
use quorate_node::quotas::Load;
use quorate_types::shares::{FairQueue, WEIGHT_DEFAULT};
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// A thread that is there because of long turns ends after so long without work.
const IDLE_MAX: Duration = Duration::from_secs(10);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // What the mutexes of a pool guard is changed by single steps that cannot panic.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

trait Turn: Send + Sync {
    /// What its processor time is added to.
    fn load(&self) -> Arc<Load>;

    /// The replica's account for the same time, if it works for one.
    fn account(&self) -> Option<CpuAccount> {
        None
    }

    /// Works off some of what waits, on a thread of this priority. Gives itself back if more waits for such a thread.
    fn turn(self: Arc<Self>, begun: Instant, priority: Priority) -> Option<Arc<dyn Turn>>;
}

#[derive(Default)]
struct Ready {
    mailboxes: FairQueue<Arc<dyn Turn>>,
    /// Their numbers, which their mailboxes share.
    tenants: BTreeMap<String, Arc<usize>>,
    /// Also of tenants without mailboxes: a job has one only until it is done.
    weights: BTreeMap<String, u32>,
    /// What each thread sleeps on that waits for a mailbox, in the order in which they fell asleep.
    sleeping: Vec<Arc<Condvar>>,
    /// Threads that there are, or that are being started.
    threads: usize,
    /// What each of them does.
    slots: Slots,
    stopped: bool,
}

impl Ready {
    /// The number of a tenant.
    fn tenant(&mut self, name: &str) -> Arc<usize> {
        if let Some(number) = self.tenants.get(name) {
            return number.clone();
        }
        let number = Arc::new(self.mailboxes.add_tenant());
        self.mailboxes.set_weight(*number, self.weights.get(name).copied().unwrap_or(WEIGHT_DEFAULT));
        self.tenants.insert(name.to_owned(), number.clone());
        number
    }

    /// The thread that is to be woken, if one sleeps and a mailbox waits whose tenant may have another turn. It is the
    /// one that worked last: its stack and its free memory are still in the processor's caches.
    fn take_sleeper(&mut self, turns_max: usize) -> Option<Arc<Condvar>> {
        let slots = &self.slots;
        let is_wanted = !self.sleeping.is_empty()
            && self.mailboxes.peek(|tenant| slots.turns_of(tenant) < turns_max).is_some();
        self.sleeping.pop_if(|_| is_wanted)
    }

    /// Whether nothing waits that would be kept back until turns are over.
    fn has_free_thread(&self) -> bool {
        !self.sleeping.is_empty() && self.mailboxes.is_empty()
    }

    /// Has all threads look whether there is something for them.
    fn wake_all(&mut self) {
        self.sleeping.drain(..).for_each(|thread| thread.notify_one());
    }
}

struct Shared {
    name: String,
    /// The most turns that a tenant has at a time.
    turns_max: usize,
    /// That of its threads, unless a turn lasts.
    priority: Priority,
    ready: Mutex<Ready>,
    /// A thread has ended.
    ended: Condvar,
    long_turns: LongTurns,
}

/// Where the mailboxes of one tenant wait for the threads of a pool.
struct Queue {
    shared: Arc<Shared>,
    tenant: Arc<usize>,
}

impl Queue {
    /// Has a mailbox wait for its turn; gives it back if the threads have ended.
    fn schedule(&self, mailbox: Arc<dyn Turn>) -> Result<(), Arc<dyn Turn>> {
        let shared = &self.shared;
        let mut ready = lock(&shared.ready);
        if ready.stopped && ready.threads == 0 {
            return Err(mailbox);
        }
        ready.mailboxes.push(*self.tenant, mailbox);
        // A thread that is awake looks before it sleeps. To wake nobody would cost a call of the system all
        // the same.
        let sleeper = ready.take_sleeper(shared.turns_max);
        drop(ready);
        if let Some(sleeper) = sleeper {
            sleeper.notify_one();
        } else if shared.long_turns.is_asleep() {
            shared.long_turns.wake();
        }
        Ok(())
    }
}

impl Shared {
    /// The threads that there are while no turn lasts.
    fn threads(&self) -> usize {
        self.turns_max + 1
    }

    /// Works until the pool ends, or this thread is one too many.
    fn work(&self) {
        let thread = current_thread();
        if self.priority == Priority::Usual {
            take_short_turns_at_first();
        } else if thread.is_some() {
            lower_priority(thread, self.priority);
        }
        let filled = Arc::new(Condvar::new());
        let mut accounted = clock::of_thread();
        let mut ready = lock(&self.ready);
        let slot = ready.slots.enter(thread, self.priority);
        loop {
            let Ready { mailboxes, slots, .. } = &mut *ready;
            let next = mailboxes.pop(|tenant| slots.turns_of(tenant) < self.turns_max);
            let Some((tenant, mailbox)) = next else {
                if ready.stopped && ready.mailboxes.is_empty() {
                    break;
                }
                ready.sleeping.push(filled.clone());
                let waited = filled.wait_timeout(ready, IDLE_MAX);
                let (woken, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
                ready = woken;
                ready.sleeping.retain(|sleeper| !Arc::ptr_eq(sleeper, &filled));
                if timeout.timed_out() && ready.threads > self.threads() + ready.slots.long() {
                    break;
                }
                continue;
            };
            let begun = Instant::now();
            slots.begin(slot, tenant, mailbox.load(), begun);
            let wakes_watch = !ready.has_free_thread() && self.long_turns.is_asleep();
            // Nobody was woken for what came while its tenant had as many turns as it may.
            let sleeper = ready.take_sleeper(self.turns_max);
            drop(ready);
            if let Some(sleeper) = sleeper {
                sleeper.notify_one();
            }
            if wakes_watch {
                self.long_turns.wake();
            }
            let account = mailbox.account();
            // Without the lock: the last of a mailbox takes a whole replica along.
            let mailbox = mailbox.turn(begun, self.priority);
            let computed = clock::of_thread();
            if let Some(account) = account {
                account.charge(computed.saturating_sub(accounted));
            }
            accounted = computed;
            ready = lock(&self.ready);
            let (cost, priority) = ready.slots.end(slot, computed);
            ready.mailboxes.charge(tenant, cost);
            if let Some(mailbox) = mailbox {
                ready.mailboxes.push(tenant, mailbox);
            }
            if priority != self.priority && ready.threads > self.threads() {
                break;
            }
        }
        ready.slots.leave(slot);
        ready.threads -= 1;
        // For what this one was woken for, or leaves behind.
        if ready.stopped {
            ready.wake_all();
        } else if let Some(sleeper) = ready.take_sleeper(self.turns_max) {
            sleeper.notify_one();
        }
        drop(ready);
        self.ended.notify_all();
    }
}

/// The threads.
struct Pool {
    shared: Arc<Shared>,
    watch: Mutex<Option<JoinHandle<()>>>,
}

impl Pool {
    /// Starts threads of that name, on which a tenant has so many turns at a time.
    fn start(name: &str, turns_max: usize, priority: Priority) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            name: name.to_owned(),
            turns_max: turns_max.max(1),
            priority,
            ready: Mutex::new(Ready { mailboxes: FairQueue::with_credit(), ..Ready::default() }),
            ended: Condvar::new(),
            long_turns: LongTurns::default(),
        });
        for _ in 0..shared.threads() {
            start_thread(&shared)?;
        }
        let watched = shared.clone();
        let watch = thread::Builder::new().name(format!("{name}-watch"));
        let watch = watch.spawn(move || long_turns::watch(&watched))?;
        Ok(Self { shared, watch: Mutex::new(Some(watch)) })
    }

    fn queue(&self, tenant: &str) -> Queue {
        Queue { shared: self.shared.clone(), tenant: lock(&self.shared.ready).tenant(tenant) }
    }

    /// Gives tenants these weights, and all others the default. Those that have no mailbox any more are forgotten.
    fn set_weights(&self, weights: &BTreeMap<String, u32>) {
        let mut ready = lock(&self.shared.ready);
        ready.weights.clone_from(weights);
        let Ready { mailboxes, tenants, .. } = &mut *ready;
        tenants.retain(|tenant, number| {
            let has_mailboxes = Arc::strong_count(number) > 1;
            if has_mailboxes {
                mailboxes.set_weight(**number, weights.get(tenant).copied().unwrap_or(WEIGHT_DEFAULT));
            } else {
                mailboxes.remove_tenant(**number);
            }
            has_mailboxes
        });
    }

    /// How many mailboxes wait for a thread.
    fn waiting(&self) -> usize {
        lock(&self.shared.ready).mailboxes.len()
    }

    /// Works off what waits and ends the threads.
    fn stop(&self) {
        let mut ready = lock(&self.shared.ready);
        ready.stopped = true;
        ready.wake_all();
        while ready.threads > 0 {
            ready = self.shared.ended.wait(ready).unwrap_or_else(PoisonError::into_inner);
        }
        drop(ready);
        self.shared.long_turns.wake();
        if let Some(watch) = lock(&self.watch).take() {
            // It does nothing that could panic.
            let _ = watch.join();
        }
    }
}

fn start_thread(shared: &Arc<Shared>) -> io::Result<()> {
    lock(&shared.ready).threads += 1;
    let working = shared.clone();
    let started = thread::Builder::new()
        .name(shared.name.clone())
        .stack_size(quorate_machine::THREAD_STACK_BYTES)
        .spawn(move || working.work());
    if started.is_err() {
        lock(&shared.ready).threads -= 1;
    }
    started.map(drop)
}

#[cfg(test)]
mod tests;
