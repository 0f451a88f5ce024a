//! Detects long-running turns of a pool's threads, starts spare threads for them, and lowers their priority.

use super::{Ready, Shared, lock, start_thread};
use crate::{
    clock::ThreadClock,
    thread_priority::{Priority, lower_priority},
};
use quorate_node::quotas::Load;
use rustix::process::Pid;
use std::{
    fs,
    sync::{
        Arc, Condvar, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

/// A turn that runs for this long counts as long-running, and the pool starts a spare thread for it.
const LONG: Duration = Duration::from_millis(10);
/// The CPU time that a long turn may use before its thread's priority is lowered. Wall time does not count,
/// because a lower priority would only prolong a turn that waits for a core or the disk.
const COMPUTES_LONG: Duration = Duration::from_millis(10);
/// The interval between checks while the pool is idle: no turn is long, no mailbox waits, and a thread is
/// free.
const LOOK_PAUSE_MAX: Duration = Duration::from_millis(100);
/// How long the monitor keeps checking frequently after a long turn, because more are likely to follow.
const EXPECTED_MAX: Duration = Duration::from_secs(2);
/// The maximum number of threads in addition to the pool's permanent threads.
const SPARE_THREADS_MAX: usize = 62;

/// The state of each thread of a pool.
#[derive(Default)]
pub(super) struct Slots {
    threads: Vec<Option<Thread>>,
    /// The number of long turns in progress.
    long: usize,
}

struct Thread {
    /// The OS thread ID and the thread's CPU clock, if the platform provides them.
    id: Option<(Pid, ThreadClock)>,
    turn: Option<CurrentTurn>,
    priority: Priority,
    /// The thread's CPU time that has been added to tenants' loads so far. Wall time would be wrong, because
    /// a tenant that is starved of CPU is not busy.
    counted: Duration,
}

impl Thread {
    fn count(&mut self, computed: Duration) {
        // The monitor may already have recorded a later reading of the clock.
        let more = computed.saturating_sub(self.counted);
        self.counted += more;
        if let Some(turn) = &self.turn {
            turn.load.note_work(more);
        }
    }

    /// Records the CPU time of a long turn, and lowers the thread's priority if that time is high or the
    /// tenant is throttled.
    fn look_at_long_turn(&mut self) {
        let Some((id, clock)) = self.id else { return };
        let computed = clock.read();
        self.count(computed);
        let Some(turn) = &mut self.turn else { return };
        let wanted = if turn.load.gives_way() {
            Priority::Lowest
        } else if computed.saturating_sub(*turn.computed.get_or_insert(computed)) >= COMPUTES_LONG {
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
    begun: Instant,
    /// The time up to which the tenant has been charged for this turn.
    charged: Instant,
    is_long: bool,
    /// The thread's CPU time when the turn was first found to be long.
    computed: Option<Duration>,
}

impl CurrentTurn {
    /// Returns the wall time since the last charge, in nanoseconds, and marks it as charged.
    fn charge(&mut self) -> u64 {
        let before = std::mem::replace(&mut self.charged, Instant::now());
        u64::try_from((self.charged - before).as_nanos()).unwrap_or(u64::MAX)
    }
}

impl Slots {
    /// Registers the calling thread, and returns its slot index.
    pub(super) fn enter(&mut self, id: Option<Pid>, priority: Priority) -> usize {
        let thread =
            Some(Thread { id: id.zip(ThreadClock::own()), turn: None, priority, counted: Duration::ZERO });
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

    pub(super) fn leave(&mut self, place: usize) {
        self.threads[place] = None;
    }

    pub(super) fn long(&self) -> usize {
        self.long
    }

    /// Returns the number of turns that a tenant has in progress.
    pub(super) fn turns_of(&self, tenant: usize) -> usize {
        let turns = self.threads.iter().flatten().filter_map(|thread| thread.turn.as_ref());
        turns.filter(|turn| turn.tenant == tenant).count()
    }

    pub(super) fn begin(&mut self, place: usize, tenant: usize, load: Arc<Load>, begun: Instant) {
        if let Some(thread) = &mut self.threads[place] {
            thread.turn =
                Some(CurrentTurn { tenant, load, begun, charged: begun, is_long: false, computed: None });
        }
    }

    /// Ends the turn of a thread whose total CPU time is `cpu_time`. Returns the time still to be charged to
    /// the tenant, in nanoseconds, and the thread's priority, which it cannot raise again.
    pub(super) fn end(&mut self, place: usize, computed: Duration) -> (u64, Priority) {
        let Some(thread) = &mut self.threads[place] else { return (0, Priority::Usual) };
        thread.count(computed);
        let Some(mut turn) = thread.turn.take() else { return (0, thread.priority) };
        self.long -= usize::from(turn.is_long);
        (turn.charge(), thread.priority)
    }

    /// Detects long turns, and charges their tenants. Returns whether any turn is long.
    fn look(&mut self, mut charge: impl FnMut(usize, u64)) -> bool {
        for thread in self.threads.iter_mut().flatten() {
            let Some(turn) = &mut thread.turn else { continue };
            let took = turn.begun.elapsed();
            if took >= LONG && !turn.is_long {
                turn.is_long = true;
                self.long += 1;
            }
            if turn.is_long {
                charge(turn.tenant, turn.charge());
                thread.look_at_long_turn();
            }
        }
        self.long > 0
    }
}

/// Lets the monitor thread sleep longer while a thread is free, no mailbox waits, and no turn is long.
#[derive(Default)]
pub(super) struct LongTurns {
    asleep: AtomicBool,
    woken: Mutex<bool>,
    wake: Condvar,
}

impl LongTurns {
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
        let woken = self.wake.wait_timeout_while(woken, LOOK_PAUSE_MAX, |woken| !*woken);
        *woken.unwrap_or_else(PoisonError::into_inner).0 = false;
        self.asleep.store(false, Ordering::Relaxed);
    }
}

/// Starts a spare thread for each long turn, and charges its tenant. Runs until all threads have exited, so
/// that a long turn does not delay other tenants' remaining work during shutdown either.
pub(super) fn watch(shared: &Arc<Shared>) {
    let (mut is_told, mut lasted) = (false, None::<Instant>);
    loop {
        let mut ready = lock(&shared.ready);
        if ready.stopped && ready.threads == 0 {
            return;
        }
        let Ready { mailboxes, slots, .. } = &mut *ready;
        if slots.look(|tenant, cost| mailboxes.charge(tenant, cost)) {
            lasted = Some(Instant::now());
        }
        // After these charges, a tenant that was held back may be eligible to run.
        let sleeper = ready.take_sleeper(shared.turns_max);
        let ends = ready.stopped && ready.mailboxes.is_empty();
        let lacks = !ends && ready.threads < shared.threads() + ready.slots.long().min(SPARE_THREADS_MAX);
        let is_free = ready.has_free_thread();
        drop(ready);
        if let Some(sleeper) = sleeper {
            sleeper.notify_one();
        }
        if lacks
            && let Err(error) = start_thread(shared)
            && !std::mem::replace(&mut is_told, true)
        {
            tracing::warn!(
                %error, pool = shared.name,
                "failed to start a spare thread during long-running plugin calls"
            );
        }
        if is_free && lasted.is_none_or(|lasted| lasted.elapsed() >= EXPECTED_MAX) {
            shared.long_turns.sleep();
        }
        // Limits how often the monitor can be woken.
        thread::sleep(LONG);
    }
}

/// Returns the OS ID of the calling thread, or `None` on platforms without per-thread priorities.
pub(super) fn current_thread() -> Option<Pid> {
    let path = fs::read_link("/proc/thread-self").ok()?;
    Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?)
}
