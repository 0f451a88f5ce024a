//! Turns that last, and the threads that there are beside them.

use super::{Ready, Shared, lock, start_thread};
use crate::{
    clock::ThreadClock,
    thread_priority::{Priority, lower_priority},
};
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

/// A turn that has taken so long lasts: there is another thread for it.
const LONG: Duration = Duration::from_millis(10);
/// When it has had a core for so long since, its thread gives way to others: it has a part of a core that they want as
/// well. A turn that only waits, for a core or the disk, would last longer by that.
const COMPUTES_LONG: Duration = Duration::from_millis(10);
/// While no turns last, nobody waits and a thread is free, it is looked only so often.
const LOOK_PAUSE_MAX: Duration = Duration::from_millis(100);
/// Behind a turn that has lasted, others that do are expected for so long.
const EXPECTED_MAX: Duration = Duration::from_secs(2);
/// The most threads beside those that there always are.
const SPARE_THREADS_MAX: usize = 62;

/// What each thread does.
#[derive(Default)]
pub(super) struct Slots {
    threads: Vec<Option<Thread>>,
    /// How many turns last.
    long: usize,
}

struct Thread {
    /// By this the system knows it, and its clock; none: its priority stays as it is.
    id: Option<(Pid, ThreadClock)>,
    turn: Option<CurrentTurn>,
    /// Whether it has a lower priority.
    gives_way: bool,
}

struct CurrentTurn {
    tenant: usize,
    begun: Instant,
    /// Until when its tenant has been charged for it.
    charged: Instant,
    is_long: bool,
    /// The processor time of its thread when it was first seen to last.
    computed: Option<Duration>,
}

impl CurrentTurn {
    /// What is to be charged now, in nanoseconds.
    fn charge(&mut self) -> u64 {
        let before = std::mem::replace(&mut self.charged, Instant::now());
        u64::try_from((self.charged - before).as_nanos()).unwrap_or(u64::MAX)
    }
}

impl Slots {
    /// The thread that calls begins to work; its place. Only one with an id is ever told to give way.
    pub(super) fn enter(&mut self, id: Option<Pid>) -> usize {
        let thread = Some(Thread { id: id.zip(ThreadClock::own()), turn: None, gives_way: false });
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

    /// How many turns a tenant has now.
    pub(super) fn turns_of(&self, tenant: usize) -> usize {
        let turns = self.threads.iter().flatten().filter_map(|thread| thread.turn.as_ref());
        turns.filter(|turn| turn.tenant == tenant).count()
    }

    pub(super) fn begin(&mut self, place: usize, tenant: usize, begun: Instant) {
        if let Some(thread) = &mut self.threads[place] {
            thread.turn = Some(CurrentTurn { tenant, begun, charged: begun, is_long: false, computed: None });
        }
    }

    /// Ends a turn: what its tenant is still to be charged for it, in nanoseconds, and whether its thread has a lower
    /// priority now, which it cannot raise again.
    pub(super) fn end(&mut self, place: usize) -> (u64, bool) {
        let Some(thread) = &mut self.threads[place] else { return (0, false) };
        let Some(mut turn) = thread.turn.take() else { return (0, thread.gives_way) };
        self.long -= usize::from(turn.is_long);
        (turn.charge(), thread.gives_way)
    }

    /// Looks which turns last, and charges their tenants for them. Whether any does.
    fn look(&mut self, mut charge: impl FnMut(usize, u64)) -> bool {
        for thread in self.threads.iter_mut().flatten() {
            let Some(turn) = &mut thread.turn else { continue };
            let took = turn.begun.elapsed();
            if took >= LONG && !turn.is_long {
                turn.is_long = true;
                self.long += 1;
            }
            if !turn.is_long {
                continue;
            }
            charge(turn.tenant, turn.charge());
            if let Some((id, clock)) = thread.id.filter(|_| !thread.gives_way) {
                let computed = clock.read();
                thread.gives_way =
                    computed.saturating_sub(*turn.computed.get_or_insert(computed)) >= COMPUTES_LONG;
                if thread.gives_way {
                    lower_priority(Some(id), Priority::Lower);
                }
            }
        }
        self.long > 0
    }
}

/// Looks less often while there is a thread that is free, nobody waits for one, and no turns last.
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

/// Starts a thread for every turn that lasts, and charges its tenant for it, until all threads have ended: what others
/// still have to do then is not to wait for it either.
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
        // Those that were kept back may have had less by now.
        let wakes = ready.wakes_one(shared.turns_max);
        let ends = ready.stopped && ready.mailboxes.is_empty();
        let lacks = !ends && ready.threads < shared.threads() + ready.slots.long().min(SPARE_THREADS_MAX);
        let is_free = ready.has_free_thread();
        drop(ready);
        if wakes {
            shared.filled.notify_one();
        }
        if lacks
            && let Err(error) = start_thread(shared)
            && !std::mem::replace(&mut is_told, true)
        {
            tracing::warn!(%error, pool = shared.name, "there is no thread to be had beside turns that last");
        }
        if is_free && lasted.is_none_or(|lasted| lasted.elapsed() >= EXPECTED_MAX) {
            shared.long_turns.sleep();
        }
        // Whoever wakes it does so at most so often.
        thread::sleep(LONG);
    }
}

/// By what the system knows the thread that calls. None where threads have no priority of their own.
pub(super) fn current_thread() -> Option<Pid> {
    let path = fs::read_link("/proc/thread-self").ok()?;
    Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?)
}
