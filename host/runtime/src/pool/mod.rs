//! Thread pools that process mailboxes, with fair queuing by tenant. Each mailbox runs in order on one thread
//! at a time, and different mailboxes run concurrently.
//!
//! A *turn* is one time slice of a mailbox. It is short unless a plugin prolongs it: one command may burn
//! fuel for minutes. So each tenant has a limit on concurrent turns, and the pool has one thread more than
//! that limit, plus one for each long turn. Another tenant therefore always finds a free thread.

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
use long_turns::{MonitorSignal, ThreadSlots, current_thread_id};
use quorate_node::quotas::Load;
use quorate_types::shares::{FairQueue, WEIGHT_DEFAULT};
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// A spare thread exits after being idle for this long.
const IDLE_MAX: Duration = Duration::from_secs(10);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Poisoning is harmless, because the pool's state is changed only in single steps that cannot panic.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

trait Turn: Send + Sync {
    /// Returns the tenant's load, which is charged with the CPU time.
    fn load(&self) -> Arc<Load>;

    /// Returns the CPU account of the replica that the mailbox works for, if any.
    fn account(&self) -> Option<CpuAccount> {
        None
    }

    /// Runs one time slice on a thread of `priority`. Returns the mailbox if it must be queued again in the
    /// same pool.
    fn turn(self: Arc<Self>, begun: Instant, priority: Priority) -> Option<Arc<dyn Turn>>;
}

#[derive(Default)]
struct Ready {
    mailboxes: FairQueue<Arc<dyn Turn>>,
    /// Each tenant's index in the fair queue, shared with the tenant's mailboxes.
    tenants: BTreeMap<String, Arc<usize>>,
    /// Includes tenants without mailboxes, because a job's mailbox exists only until the job is done.
    weights: BTreeMap<String, u32>,
    /// The condition variables of the idle threads, in the order in which the threads went to sleep.
    sleeping: Vec<Arc<Condvar>>,
    /// The number of threads that are running or starting.
    threads: usize,
    slots: ThreadSlots,
    stopped: bool,
}

impl Ready {
    /// Returns a tenant's index in the fair queue, and adds the tenant if it is new.
    fn tenant(&mut self, name: &str) -> Arc<usize> {
        if let Some(number) = self.tenants.get(name) {
            return number.clone();
        }
        let number = Arc::new(self.mailboxes.add_tenant());
        self.mailboxes.set_weight(*number, self.weights.get(name).copied().unwrap_or(WEIGHT_DEFAULT));
        self.tenants.insert(name.to_owned(), number.clone());
        number
    }

    /// Returns a sleeping thread to wake, if a queued mailbox belongs to a tenant below its turn limit. Picks
    /// the most recently active thread, whose stack and free memory are still in the CPU caches.
    fn take_sleeper(&mut self, turns_max: usize) -> Option<Arc<Condvar>> {
        let slots = &self.slots;
        let is_wanted = !self.sleeping.is_empty()
            && self.mailboxes.peek(|tenant| slots.active_turns(tenant) < turns_max).is_some();
        self.sleeping.pop_if(|_| is_wanted)
    }

    /// Whether a thread is idle and no mailbox is queued.
    fn has_free_thread(&self) -> bool {
        !self.sleeping.is_empty() && self.mailboxes.is_empty()
    }

    /// Wakes all sleeping threads.
    fn wake_all(&mut self) {
        self.sleeping.drain(..).for_each(|thread| thread.notify_one());
    }
}

struct Shared {
    name: String,
    /// The maximum number of concurrent turns per tenant.
    turns_max: usize,
    /// The priority of the pool's threads, except during a long turn.
    priority: Priority,
    ready: Mutex<Ready>,
    /// Notified when a thread exits.
    ended: Condvar,
    long_turns: MonitorSignal,
}

/// A tenant's handle to the run queue of a pool.
struct Queue {
    shared: Arc<Shared>,
    tenant: Arc<usize>,
}

impl Queue {
    /// Queues a mailbox for a turn, or returns it if the pool has stopped.
    fn schedule(&self, mailbox: Arc<dyn Turn>) -> Result<(), Arc<dyn Turn>> {
        let shared = &self.shared;
        let mut ready = lock(&shared.ready);
        if ready.stopped && ready.threads == 0 {
            return Err(mailbox);
        }
        ready.mailboxes.push(*self.tenant, mailbox);
        // A running thread checks the queue before it sleeps. Notify only an actual sleeper, because a
        // notification without one still costs a system call.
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
    /// Returns the number of threads while no turn is long.
    fn threads(&self) -> usize {
        self.turns_max + 1
    }

    /// Runs mailboxes until the pool stops, or this thread is no longer needed.
    fn work(&self) {
        let thread = current_thread_id();
        if self.priority == Priority::Usual {
            take_short_turns_at_first();
        } else if thread.is_some() {
            lower_priority(thread, self.priority);
        }
        let filled = Arc::new(Condvar::new());
        let mut accounted = clock::thread_cpu_time();
        let mut ready = lock(&self.ready);
        let slot = ready.slots.register(thread, self.priority);
        loop {
            let Ready { mailboxes, slots, .. } = &mut *ready;
            let next = mailboxes.pop(|tenant| slots.active_turns(tenant) < self.turns_max);
            let Some((tenant, mailbox)) = next else {
                if ready.stopped && ready.mailboxes.is_empty() {
                    break;
                }
                ready.sleeping.push(filled.clone());
                let waited = filled.wait_timeout(ready, IDLE_MAX);
                let (woken, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
                ready = woken;
                ready.sleeping.retain(|sleeper| !Arc::ptr_eq(sleeper, &filled));
                if timeout.timed_out() && ready.threads > self.threads() + ready.slots.long_turn_count() {
                    break;
                }
                continue;
            };
            let begun = Instant::now();
            slots.begin_turn(slot, tenant, mailbox.load(), begun);
            let wakes_watch = !ready.has_free_thread() && self.long_turns.is_asleep();
            // No thread was woken for mailboxes that arrived while their tenant was at its turn limit.
            let sleeper = ready.take_sleeper(self.turns_max);
            drop(ready);
            if let Some(sleeper) = sleeper {
                sleeper.notify_one();
            }
            if wakes_watch {
                self.long_turns.wake();
            }
            let account = mailbox.account();
            // Runs without the lock, because dropping the last reference to a mailbox drops a whole replica.
            let mailbox = mailbox.turn(begun, self.priority);
            let computed = clock::thread_cpu_time();
            if let Some(account) = account {
                account.charge(computed.saturating_sub(accounted));
            }
            accounted = computed;
            ready = lock(&self.ready);
            let (cost, priority) = ready.slots.end_turn(slot, computed);
            ready.mailboxes.charge(tenant, cost);
            if let Some(mailbox) = mailbox {
                ready.mailboxes.push(tenant, mailbox);
            }
            if priority != self.priority && ready.threads > self.threads() {
                break;
            }
        }
        ready.slots.unregister(slot);
        ready.threads -= 1;
        // Another thread must take over the work that this thread was woken for or leaves behind.
        if ready.stopped {
            ready.wake_all();
        } else if let Some(sleeper) = ready.take_sleeper(self.turns_max) {
            sleeper.notify_one();
        }
        drop(ready);
        self.ended.notify_all();
    }
}

/// A set of threads with the same priority, and the monitor of their long turns.
struct Pool {
    shared: Arc<Shared>,
    watch: Mutex<Option<JoinHandle<()>>>,
}

impl Pool {
    /// Starts a pool whose threads are called `name`, and that allows each tenant `tenant_turns_max`
    /// concurrent turns.
    fn start(name: &str, turns_max: usize, priority: Priority) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            name: name.to_owned(),
            turns_max: turns_max.max(1),
            priority,
            ready: Mutex::new(Ready { mailboxes: FairQueue::with_credit(), ..Ready::default() }),
            ended: Condvar::new(),
            long_turns: MonitorSignal::default(),
        });
        for _ in 0..shared.threads() {
            start_thread(&shared)?;
        }
        let watched = shared.clone();
        let watch = thread::Builder::new().name(format!("{name}-watch"));
        let watch = watch.spawn(move || long_turns::run_monitor(&watched))?;
        Ok(Self { shared, watch: Mutex::new(Some(watch)) })
    }

    fn queue(&self, tenant: &str) -> Queue {
        Queue { shared: self.shared.clone(), tenant: lock(&self.shared.ready).tenant(tenant) }
    }

    /// Sets the tenants' weights; unlisted tenants get the default. Also removes the tenants that have no
    /// mailbox left.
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

    /// Returns the number of mailboxes that wait for a thread.
    fn waiting(&self) -> usize {
        lock(&self.shared.ready).mailboxes.len()
    }

    /// Finishes the queued work, and stops the threads.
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
            // The monitor thread cannot panic.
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
