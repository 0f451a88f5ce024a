//! Turns that last, and the threads that there are beside them.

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
    /// By this the system knows it, and its clock, if it says so.
    id: Option<(Pid, ThreadClock)>,
    turn: Option<CurrentTurn>,
    priority: Priority,
    /// Its processor time, as far as it is added to the loads of tenants. The time that has passed would not do: a
    /// tenant that others keep from the cores is not busy.
    counted: Duration,
}

impl Thread {
    fn count(&mut self, computed: Duration) {
        // The watch may have read the clock later, and counted sooner.
        let more = computed.saturating_sub(self.counted);
        self.counted += more;
        if let Some(turn) = &self.turn {
            turn.load.note_work(more);
        }
    }

    /// Counts what a turn that lasts has computed, and lowers the priority if that is much or its tenant gives way.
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
    /// The thread that calls begins to work; its place.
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

    /// How many turns a tenant has now.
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

    /// Ends the turn of a thread that has computed for so long in all: what its tenant is still to be charged for it,
    /// in nanoseconds, and the priority of the thread, which it cannot raise again.
    pub(super) fn end(&mut self, place: usize, computed: Duration) -> (u64, Priority) {
        let Some(thread) = &mut self.threads[place] else { return (0, Priority::Usual) };
        thread.count(computed);
        let Some(mut turn) = thread.turn.take() else { return (0, thread.priority) };
        self.long -= usize::from(turn.is_long);
        (turn.charge(), thread.priority)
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
            if turn.is_long {
                charge(turn.tenant, turn.charge());
                thread.look_at_long_turn();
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
        // Whoever wakes it does so at most so often.
        thread::sleep(LONG);
    }
}

/// By what the system knows the thread that calls. None where threads have no priority of their own.
pub(super) fn current_thread() -> Option<Pid> {
    let path = fs::read_link("/proc/thread-self").ok()?;
    Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?)
}
