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
    mutex::lock,
    thread_priority::{Priority, lower_priority, use_short_slices_until_lowered},
};
use long_turns::{MonitorSignal, ThreadSlots};
use quorate_node::quotas::Load;
use quorate_types::shares::{FairQueue, WEIGHT_DEFAULT};
use std::{
    collections::BTreeMap,
    io,
    sync::{Arc, Condvar, Mutex, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// A spare thread exits after being idle for this long.
const SPARE_THREAD_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

trait Runnable: Send + Sync {
    /// Returns the tracker of the tenant's recent CPU usage, to which the mailbox's CPU time is added.
    fn load(&self) -> Arc<Load>;

    /// Returns the CPU account of the replica that the mailbox works for, if any.
    fn account(&self) -> Option<CpuAccount> {
        None
    }

    /// Runs one time slice on a thread of `priority`. Returns the mailbox if it must be queued again in the
    /// same pool.
    fn run_turn(self: Arc<Self>, started: Instant, priority: Priority) -> Option<Arc<dyn Runnable>>;
}

#[derive(Default)]
struct PoolState {
    mailboxes: FairQueue<Arc<dyn Runnable>>,
    /// Each tenant's index in the fair queue, shared with the tenant's mailboxes.
    tenants: BTreeMap<String, Arc<usize>>,
    /// The tenants' weights. Includes tenants without mailboxes, because a job's mailbox exists only until
    /// the job is done.
    weights: BTreeMap<String, u32>,
    /// The condition variables of the idle threads, in the order in which the threads went to sleep.
    sleeping: Vec<Arc<Condvar>>,
    /// The number of threads that are running or starting.
    threads: usize,
    slots: ThreadSlots,
    stopped: bool,
}

impl PoolState {
    /// Returns a tenant's index in the fair queue, and adds the tenant if it is new.
    fn tenant_index(&mut self, name: &str) -> Arc<usize> {
        if let Some(index) = self.tenants.get(name) {
            return index.clone();
        }
        let index = Arc::new(self.mailboxes.add_tenant());
        self.mailboxes.set_weight(*index, self.weights.get(name).copied().unwrap_or(WEIGHT_DEFAULT));
        self.tenants.insert(name.to_owned(), index.clone());
        index
    }

    /// Returns a sleeping thread to wake, if a queued mailbox belongs to a tenant that occupies fewer than
    /// `tenant_turns_max` threads. Picks the most recently active thread, whose stack and free memory are
    /// still in the CPU caches.
    fn take_sleeper(&mut self, tenant_turns_max: usize) -> Option<Arc<Condvar>> {
        let slots = &self.slots;
        let is_wanted = !self.sleeping.is_empty()
            && self.mailboxes.peek(|tenant| slots.active_turns(tenant) < tenant_turns_max).is_some();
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

struct PoolShared {
    name: String,
    /// The maximum number of threads that may run one tenant's mailboxes at the same time.
    tenant_turns_max: usize,
    /// The priority of the pool's threads. It is lowered for a thread whose time slice overruns.
    priority: Priority,
    state: Mutex<PoolState>,
    /// Notified when a thread exits.
    thread_exited: Condvar,
    monitor_signal: MonitorSignal,
}

/// A tenant's handle to the run queue of a pool.
struct TenantQueue {
    shared: Arc<PoolShared>,
    tenant: Arc<usize>,
}

impl TenantQueue {
    /// Queues a mailbox to run for a time slice, or returns it if the pool has stopped.
    fn schedule(&self, mailbox: Arc<dyn Runnable>) -> Result<(), Arc<dyn Runnable>> {
        let shared = &self.shared;
        let mut state = lock(&shared.state);
        if state.stopped && state.threads == 0 {
            return Err(mailbox);
        }
        state.mailboxes.push(*self.tenant, mailbox);
        // A running thread checks the queue before it sleeps. Notify only an actual sleeper, because a
        // notification without one still costs a system call.
        let sleeper = state.take_sleeper(shared.tenant_turns_max);
        drop(state);
        if let Some(sleeper) = sleeper {
            sleeper.notify_one();
        } else if shared.monitor_signal.is_asleep() {
            shared.monitor_signal.wake();
        }
        Ok(())
    }
}

impl PoolShared {
    /// Returns the number of threads, excluding the spare ones that are started when time slices overrun.
    fn base_thread_count(&self) -> usize {
        self.tenant_turns_max + 1
    }

    /// Runs mailboxes until the pool stops, or this thread is no longer needed.
    fn run_thread(&self) {
        let thread = quorate_os::current_thread_id();
        if self.priority == Priority::Normal {
            use_short_slices_until_lowered();
        } else if thread.is_some() {
            lower_priority(thread, self.priority);
        }
        let wakeup = Arc::new(Condvar::new());
        let mut charged_cpu_time = clock::thread_cpu_time();
        let mut state = lock(&self.state);
        let slot = state.slots.register(thread, self.priority);
        loop {
            let PoolState { mailboxes, slots, .. } = &mut *state;
            let next = mailboxes.pop(|tenant| slots.active_turns(tenant) < self.tenant_turns_max);
            let Some((tenant, mailbox)) = next else {
                if state.stopped && state.mailboxes.is_empty() {
                    break;
                }
                state.sleeping.push(wakeup.clone());
                let waited = wakeup.wait_timeout(state, SPARE_THREAD_IDLE_TIMEOUT);
                let (woken, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
                state = woken;
                state.sleeping.retain(|sleeper| !Arc::ptr_eq(sleeper, &wakeup));
                if timeout.timed_out()
                    && state.threads > self.base_thread_count() + state.slots.long_turn_count()
                {
                    break;
                }
                continue;
            };
            let started = Instant::now();
            slots.begin_turn(slot, tenant, mailbox.load(), started);
            let wakes_monitor = !state.has_free_thread() && self.monitor_signal.is_asleep();
            // Wake another thread if needed, because none was woken for mailboxes that arrived while their
            // tenant already occupied its maximum number of threads.
            let sleeper = state.take_sleeper(self.tenant_turns_max);
            drop(state);
            if let Some(sleeper) = sleeper {
                sleeper.notify_one();
            }
            if wakes_monitor {
                self.monitor_signal.wake();
            }
            let account = mailbox.account();
            // Runs without the lock, because dropping the last reference to a mailbox drops a whole replica.
            let mailbox = mailbox.run_turn(started, self.priority);
            let cpu_time = clock::thread_cpu_time();
            if let Some(account) = account {
                account.charge(cpu_time.saturating_sub(charged_cpu_time));
            }
            charged_cpu_time = cpu_time;
            state = lock(&self.state);
            let (cost, priority) = state.slots.end_turn(slot, cpu_time);
            state.mailboxes.charge(tenant, cost);
            if let Some(mailbox) = mailbox {
                state.mailboxes.push(tenant, mailbox);
            }
            if priority != self.priority && state.threads > self.base_thread_count() {
                break;
            }
        }
        state.slots.unregister(slot);
        state.threads -= 1;
        // Another thread must take over the work that this thread was woken for or leaves behind.
        if state.stopped {
            state.wake_all();
        } else if let Some(sleeper) = state.take_sleeper(self.tenant_turns_max) {
            sleeper.notify_one();
        }
        drop(state);
        self.thread_exited.notify_all();
    }
}

/// A set of threads with the same priority, and the monitor thread that detects their overrunning time
/// slices.
struct Pool {
    shared: Arc<PoolShared>,
    monitor: Mutex<Option<JoinHandle<()>>>,
}

impl Pool {
    /// Starts a pool whose threads are called `name`, and in which each tenant may occupy `tenant_turns_max`
    /// threads at a time.
    fn start(name: &str, tenant_turns_max: usize, priority: Priority) -> io::Result<Self> {
        let shared = Arc::new(PoolShared {
            name: name.to_owned(),
            tenant_turns_max: tenant_turns_max.max(1),
            priority,
            state: Mutex::new(PoolState { mailboxes: FairQueue::with_credit(), ..PoolState::default() }),
            thread_exited: Condvar::new(),
            monitor_signal: MonitorSignal::default(),
        });
        for _ in 0..shared.base_thread_count() {
            start_thread(&shared)?;
        }
        let monitored = shared.clone();
        let monitor = thread::Builder::new().name(format!("{name}-watch"));
        let monitor = monitor.spawn(move || long_turns::run_monitor(&monitored))?;
        Ok(Self { shared, monitor: Mutex::new(Some(monitor)) })
    }

    fn queue(&self, tenant: &str) -> TenantQueue {
        TenantQueue { shared: self.shared.clone(), tenant: lock(&self.shared.state).tenant_index(tenant) }
    }

    /// Sets the tenants' weights; unlisted tenants get the default. Also removes the tenants that have no
    /// mailbox left.
    fn set_weights(&self, weights: &BTreeMap<String, u32>) {
        let mut state = lock(&self.shared.state);
        state.weights.clone_from(weights);
        let PoolState { mailboxes, tenants, .. } = &mut *state;
        tenants.retain(|tenant, index| {
            let has_mailboxes = Arc::strong_count(index) > 1;
            if has_mailboxes {
                mailboxes.set_weight(**index, weights.get(tenant).copied().unwrap_or(WEIGHT_DEFAULT));
            } else {
                mailboxes.remove_tenant(**index);
            }
            has_mailboxes
        });
    }

    /// Returns the number of mailboxes that wait for a thread.
    fn queued_mailboxes(&self) -> usize {
        lock(&self.shared.state).mailboxes.len()
    }

    /// Finishes the queued work, and stops the threads.
    fn stop(&self) {
        let mut state = lock(&self.shared.state);
        state.stopped = true;
        state.wake_all();
        while state.threads > 0 {
            state = self.shared.thread_exited.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
        drop(state);
        self.shared.monitor_signal.wake();
        if let Some(monitor) = lock(&self.monitor).take() {
            // The monitor thread cannot panic.
            let _ = monitor.join();
        }
    }
}

fn start_thread(shared: &Arc<PoolShared>) -> io::Result<()> {
    lock(&shared.state).threads += 1;
    let pool = shared.clone();
    let started = thread::Builder::new()
        .name(shared.name.clone())
        .stack_size(quorate_machine::THREAD_STACK_BYTES)
        .spawn(move || pool.run_thread());
    if started.is_err() {
        lock(&shared.state).threads -= 1;
    }
    started.map(drop)
}

#[cfg(test)]
mod tests;
