//! Detects long turns (time slices that a plugin call prolongs) on a pool's threads, starts spare threads for
//! them, and lowers their priority.

use super::{PoolShared, PoolState, lock, start_thread};
use crate::{
    clock::ThreadClock,
    thread_priority::{Priority, lower_priority},
};
use quorate_node::quotas::Load;
use rustix::process::Pid;
use std::{
    sync::{
        Arc, Condvar, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// A turn (one time slice of a mailbox) that runs for this long counts as long-running, and the pool starts a
/// spare thread to compensate.
const LONG_TURN_THRESHOLD: Duration = Duration::from_millis(10);
/// The CPU time that a turn (one time slice of a mailbox) may use after it is found to be long-running,
/// before its thread's priority is lowered. Wall time does not count, because a lower priority would only
/// prolong a turn that waits for a core or the disk.
const LONG_TURN_CPU_MAX: Duration = Duration::from_millis(10);
/// The interval between checks while the pool is idle: no time slice has overrun, no mailbox waits, and a
/// thread is free.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// How long the monitor keeps checking frequently after a time slice has overrun, because more overruns are
/// likely to follow.
const FREQUENT_CHECK_PERIOD: Duration = Duration::from_secs(2);
/// The maximum number of threads in addition to the pool's permanent threads.
const SPARE_THREADS_MAX: usize = 62;

/// The state of each thread of a pool.
#[derive(Default)]
pub(super) struct ThreadSlots {
    threads: Vec<Option<ThreadSlot>>,
    /// The number of threads whose current turn (time slice) is long-running.
    long_turn_count: usize,
}

struct ThreadSlot {
    /// The OS thread ID and the thread's CPU clock, if the platform provides them.
    id: Option<(Pid, ThreadClock)>,
    turn: Option<CurrentTurn>,
    priority: Priority,
    /// The thread's CPU time that has been added to tenants' loads so far. Wall time would be wrong, because
    /// a tenant that is starved of CPU is not busy.
    recorded_cpu_time: Duration,
}

impl ThreadSlot {
    fn record_cpu_time(&mut self, cpu_time: Duration) {
        // The monitor may already have recorded a later reading of the clock.
        let delta = cpu_time.saturating_sub(self.recorded_cpu_time);
        self.recorded_cpu_time += delta;
        if let Some(turn) = &self.turn {
            turn.load.record_work(delta);
        }
    }

    /// Records the CPU time of a long-running turn (time slice), and lowers the thread's priority if that
    /// time is high or the tenant is throttled.
    fn check_long_turn(&mut self) {
        let Some((id, clock)) = self.id else { return };
        let cpu_time = clock.read();
        self.record_cpu_time(cpu_time);
        let Some(turn) = &mut self.turn else { return };
        let wanted = if turn.load.is_throttled() {
            Priority::Lowest
        } else if cpu_time.saturating_sub(*turn.cpu_time_when_long.get_or_insert(cpu_time))
            >= LONG_TURN_CPU_MAX
        {
            Priority::Lower
        } else {
            return;
        };
        if wanted < self.priority {
            self.priority = wanted;
            lower_priority(Some(id), wanted);
        }
    }
}

struct CurrentTurn {
    tenant: usize,
    load: Arc<Load>,
    started: Instant,
    /// The time up to which the tenant has been charged for this turn (time slice).
    charged_until: Instant,
    is_long: bool,
    /// The thread's CPU time when this turn (time slice) was first found to be long-running.
    cpu_time_when_long: Option<Duration>,
}

impl CurrentTurn {
    /// Returns the wall time for which the tenant has not been charged yet, in nanoseconds, and marks it as
    /// charged.
    fn take_charge(&mut self) -> u64 {
        let before = std::mem::replace(&mut self.charged_until, Instant::now());
        u64::try_from((self.charged_until - before).as_nanos()).unwrap_or(u64::MAX)
    }
}

impl ThreadSlots {
    /// Registers the calling thread, and returns its slot index.
    pub(super) fn register(&mut self, id: Option<Pid>, priority: Priority) -> usize {
        let thread = Some(ThreadSlot {
            id: id.zip(ThreadClock::current()),
            turn: None,
            priority,
            recorded_cpu_time: Duration::ZERO,
        });
        match self.threads.iter().position(Option::is_none) {
            Some(free) => {
                self.threads[free] = thread;
                free
            }
            None => {
                self.threads.push(thread);
                self.threads.len() - 1
            }
        }
    }

    pub(super) fn unregister(&mut self, slot: usize) {
        self.threads[slot] = None;
    }

    pub(super) fn long_turn_count(&self) -> usize {
        self.long_turn_count
    }

    /// Returns the number of threads that are currently running a turn (time slice) for a tenant.
    pub(super) fn active_turns(&self, tenant: usize) -> usize {
        let turns = self.threads.iter().flatten().filter_map(|thread| thread.turn.as_ref());
        turns.filter(|turn| turn.tenant == tenant).count()
    }

    pub(super) fn begin_turn(&mut self, slot: usize, tenant: usize, load: Arc<Load>, started: Instant) {
        if let Some(thread) = &mut self.threads[slot] {
            thread.turn = Some(CurrentTurn {
                tenant,
                load,
                started,
                charged_until: started,
                is_long: false,
                cpu_time_when_long: None,
            });
        }
    }

    /// Ends the turn (time slice) of a thread whose total CPU time is `cpu_time`. Returns the time still to
    /// be charged to the tenant, in nanoseconds, and the thread's priority, which the thread cannot raise
    /// again once it was lowered.
    pub(super) fn end_turn(&mut self, slot: usize, cpu_time: Duration) -> (u64, Priority) {
        let Some(thread) = &mut self.threads[slot] else { return (0, Priority::Normal) };
        thread.record_cpu_time(cpu_time);
        let Some(mut turn) = thread.turn.take() else { return (0, thread.priority) };
        self.long_turn_count -= usize::from(turn.is_long);
        (turn.take_charge(), thread.priority)
    }

    /// Detects long-running turns (time slices), and charges the elapsed time to their tenants. Returns
    /// whether any turn is long-running.
    fn check_long_turns(&mut self, mut charge: impl FnMut(usize, u64)) -> bool {
        for thread in self.threads.iter_mut().flatten() {
            let Some(turn) = &mut thread.turn else { continue };
            let elapsed = turn.started.elapsed();
            if elapsed >= LONG_TURN_THRESHOLD && !turn.is_long {
                turn.is_long = true;
                self.long_turn_count += 1;
            }
            if turn.is_long {
                charge(turn.tenant, turn.take_charge());
                thread.check_long_turn();
            }
        }
        self.long_turn_count > 0
    }
}

/// Lets the monitor thread sleep longer while a thread is free, no mailbox waits, and no time slice has
/// overrun.
#[derive(Default)]
pub(super) struct MonitorSignal {
    asleep: AtomicBool,
    woken: Mutex<bool>,
    wake: Condvar,
}

impl MonitorSignal {
    pub(super) fn is_asleep(&self) -> bool {
        self.asleep.load(Ordering::Relaxed)
    }

    pub(super) fn wake(&self) {
        *lock(&self.woken) = true;
        self.asleep.store(false, Ordering::Relaxed);
        self.wake.notify_one();
    }

    fn sleep(&self) {
        let woken = lock(&self.woken);
        self.asleep.store(true, Ordering::Relaxed);
        let woken = self.wake.wait_timeout_while(woken, IDLE_CHECK_INTERVAL, |woken| !*woken);
        *woken.unwrap_or_else(PoisonError::into_inner).0 = false;
        self.asleep.store(false, Ordering::Relaxed);
    }
}

/// Starts a spare thread for each long-running turn (time slice), and charges the turn's time to its tenant.
/// Runs until all threads have exited, so that such a turn does not delay other tenants' remaining work
/// during shutdown either.
pub(super) fn run_monitor(shared: &Arc<PoolShared>) {
    let (mut has_warned, mut last_long_turn) = (false, None::<Instant>);
    loop {
        let mut state = lock(&shared.state);
        if state.stopped && state.threads == 0 {
            return;
        }
        let PoolState { mailboxes, slots, .. } = &mut *state;
        if slots.check_long_turns(|tenant, cost| mailboxes.charge(tenant, cost)) {
            last_long_turn = Some(Instant::now());
        }
        // Now that the running tenants have been charged for their time, the fair queue may let a waiting
        // tenant run.
        let sleeper = state.take_sleeper(shared.tenant_turns_max);
        let is_drained = state.stopped && state.mailboxes.is_empty();
        let needs_thread = !is_drained
            && state.threads
                < shared.base_thread_count() + state.slots.long_turn_count().min(SPARE_THREADS_MAX);
        let has_free_thread = state.has_free_thread();
        drop(state);
        if let Some(sleeper) = sleeper {
            sleeper.notify_one();
        }
        if needs_thread
            && let Err(error) = start_thread(shared)
            && !std::mem::replace(&mut has_warned, true)
        {
            tracing::warn!(
                %error, pool = shared.name,
                "failed to start a spare thread during long-running plugin calls"
            );
        }
        if has_free_thread
            && last_long_turn.is_none_or(|last_long_turn| last_long_turn.elapsed() >= FREQUENT_CHECK_PERIOD)
        {
            shared.monitor_signal.sleep();
        }
        // Limits how often the monitor can be woken.
        thread::sleep(LONG_TURN_THRESHOLD);
    }
}
