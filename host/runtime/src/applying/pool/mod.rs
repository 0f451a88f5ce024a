//! Threads that work off mailboxes: each mailbox in order, by one thread at a time, many side by side, in turns
//! by tenant.
//!
//! A turn ends after a moment, unless a plugin holds it up: one command may burn fuel for minutes. So a tenant has
//! only so many turns at a time, and there is one thread more than that, and another for every turn that lasts:
//! whoever comes meanwhile finds a thread that is free.

mod long_turns;

use crate::thread_priority::{lower_priority, take_short_turns_at_first};
use long_turns::{LongTurns, Slots, current_thread};
use quorate_types::shares::{FairQueue, WEIGHT_DEFAULT};
use std::{
    collections::{BTreeMap, VecDeque},
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

/// A mailbox is worked off for so long before the next one has its turn.
const TURN_MAX: Duration = Duration::from_millis(2);
/// A thread that is there because of long turns ends after so long without work.
const IDLE_MAX: Duration = Duration::from_secs(10);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // What the mutexes of this file guard is changed by single steps that cannot panic.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

trait Turn: Send + Sync {
    /// Works off some of what waits; true when more waits.
    fn turn(&self, begun: Instant) -> bool;
}

#[derive(Default)]
struct Ready {
    mailboxes: FairQueue<Arc<dyn Turn>>,
    /// Their numbers, which their mailboxes share.
    tenants: BTreeMap<String, Arc<usize>>,
    /// Also of tenants without mailboxes: a job has one only until it is done.
    weights: BTreeMap<String, u32>,
    /// Threads that wait for a mailbox.
    sleeping: usize,
    /// Threads that did, and were woken for one.
    woken: usize,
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

    /// Whether a thread is to be woken: one sleeps, and a mailbox waits whose tenant may have another turn.
    fn wakes_one(&mut self, turns_max: usize) -> bool {
        let slots = &self.slots;
        let wakes =
            self.sleeping > 0 && self.mailboxes.peek(|tenant| slots.turns_of(tenant) < turns_max).is_some();
        if wakes {
            self.sleeping -= 1;
            self.woken += 1;
        }
        wakes
    }

    /// Whether nothing waits that would be kept back until turns are over.
    fn has_free_thread(&self) -> bool {
        self.sleeping > 0 && self.mailboxes.is_empty()
    }

    /// A thread sleeps no more, whether it was woken or not.
    fn awake(&mut self) {
        let awake = if self.woken > 0 { &mut self.woken } else { &mut self.sleeping };
        *awake -= 1;
    }
}

struct Shared {
    name: String,
    /// The most turns that a tenant has at a time.
    turns_max: usize,
    /// Whether they all have a lower priority.
    gives_way: bool,
    ready: Mutex<Ready>,
    filled: Condvar,
    /// A thread has ended.
    ended: Condvar,
    long_turns: LongTurns,
}

impl Shared {
    fn schedule(&self, tenant: usize, mailbox: Arc<dyn Turn>) {
        let mut ready = lock(&self.ready);
        ready.mailboxes.push(tenant, mailbox);
        // A thread that is awake looks before it sleeps. To wake nobody would cost a call of the system all
        // the same.
        let wakes = ready.wakes_one(self.turns_max);
        drop(ready);
        if wakes {
            self.filled.notify_one();
        } else if self.long_turns.is_asleep() {
            self.long_turns.wake();
        }
    }

    /// The threads that there are while no turn lasts.
    fn threads(&self) -> usize {
        self.turns_max + 1
    }

    /// Works until the pool ends, or this thread is one too many.
    fn work(&self) {
        let thread = current_thread();
        if !self.gives_way {
            take_short_turns_at_first();
        } else if thread.is_some() {
            lower_priority(thread);
        }
        let mut ready = lock(&self.ready);
        let slot = ready.slots.enter(thread);
        loop {
            let Ready { mailboxes, slots, .. } = &mut *ready;
            let next = mailboxes.pop(|tenant| slots.turns_of(tenant) < self.turns_max);
            let Some((tenant, mailbox)) = next else {
                if ready.stopped && ready.mailboxes.is_empty() {
                    break;
                }
                ready.sleeping += 1;
                let waited = self.filled.wait_timeout(ready, IDLE_MAX);
                let (woken, timeout) = waited.unwrap_or_else(PoisonError::into_inner);
                ready = woken;
                ready.awake();
                if timeout.timed_out() && ready.threads > self.threads() + ready.slots.long() {
                    break;
                }
                continue;
            };
            let begun = Instant::now();
            slots.begin(slot, tenant, begun);
            let wakes_watch = !ready.has_free_thread() && self.long_turns.is_asleep();
            // Nobody was woken for what came while its tenant had as many turns as it may.
            let wakes = ready.wakes_one(self.turns_max);
            drop(ready);
            if wakes {
                self.filled.notify_one();
            }
            if wakes_watch {
                self.long_turns.wake();
            }
            let has_more = mailbox.turn(begun);
            // The last of a mailbox takes a whole replica along, for which nobody else is to wait.
            let mailbox = has_more.then_some(mailbox);
            ready = lock(&self.ready);
            let (cost, gives_way) = ready.slots.end(slot);
            ready.mailboxes.charge(tenant, cost);
            if let Some(mailbox) = mailbox {
                ready.mailboxes.push(tenant, mailbox);
            }
            if gives_way && ready.threads > self.threads() {
                break;
            }
        }
        ready.slots.leave(slot);
        ready.threads -= 1;
        drop(ready);
        // For what this one was woken for, or leaves behind.
        self.filled.notify_one();
        self.ended.notify_all();
    }
}

/// The threads.
pub(crate) struct Pool {
    shared: Arc<Shared>,
    watch: Mutex<Option<JoinHandle<()>>>,
}

impl Pool {
    /// Starts threads of that name, on which a tenant has so many turns at a time.
    pub(crate) fn start(name: &str, turns_max: usize) -> io::Result<Self> {
        Self::start_with(name, turns_max, false)
    }

    /// The same for work that waits while anybody else wants the cores.
    pub(crate) fn start_in_background(name: &str, turns_max: usize) -> io::Result<Self> {
        Self::start_with(name, turns_max, true)
    }

    fn start_with(name: &str, turns_max: usize, gives_way: bool) -> io::Result<Self> {
        let shared = Arc::new(Shared {
            name: name.to_owned(),
            turns_max: turns_max.max(1),
            gives_way,
            ready: Mutex::default(),
            filled: Condvar::new(),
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

    /// A mailbox of this tenant, whose work this pool does.
    pub(crate) fn mailbox<W: Worker>(&self, tenant: &str, worker: W) -> Arc<Mailbox<W>> {
        let tenant = lock(&self.shared.ready).tenant(tenant);
        Arc::new(Mailbox {
            shared: self.shared.clone(),
            tenant,
            waiting: Mutex::new(WaitingWork { queue: VecDeque::new(), count: 0, scheduled: false }),
            worker: Mutex::new(worker),
        })
    }

    /// Does something once, when it is the turn of this tenant.
    pub(crate) fn spawn(&self, tenant: &str, job: impl FnOnce() + Send + 'static) {
        self.mailbox(tenant, Jobs).push(Box::new(job));
    }

    /// Gives tenants these weights, and all others the default. Those that have no mailbox any more are forgotten.
    pub(crate) fn set_weights(&self, weights: &BTreeMap<String, u32>) {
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
    pub(crate) fn waiting(&self) -> usize {
        lock(&self.shared.ready).mailboxes.len()
    }

    /// Works off what waits and ends the threads.
    pub(crate) fn stop(&self) {
        let mut ready = lock(&self.shared.ready);
        ready.stopped = true;
        self.shared.filled.notify_all();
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
    let started = thread::Builder::new().name(shared.name.clone()).spawn(move || working.work());
    if started.is_err() {
        lock(&shared.ready).threads -= 1;
    }
    started.map(drop)
}

/// Does the work of one mailbox.
pub(crate) trait Worker: Send + 'static {
    /// A piece of work.
    type Work: Send;

    /// For how many pieces this one counts while it waits.
    fn count(_work: &Self::Work) -> usize {
        1
    }

    /// Does it, or begins it.
    fn work(&mut self, work: Self::Work);

    /// Does the next part of what it has begun. False: there is none.
    fn go_on(&mut self) -> bool {
        false
    }

    /// Lets go of what it holds for the work that follows at once: nothing more waits, or others have their turn.
    fn end_turn(&mut self) {}

    /// The work panicked with this message; what `self` holds may be half changed.
    fn panicked(&mut self, message: String);
}

/// Work that has no state.
struct Jobs;

impl Worker for Jobs {
    type Work = Box<dyn FnOnce() + Send>;

    fn work(&mut self, job: Self::Work) {
        job();
    }

    fn panicked(&mut self, message: String) {
        tracing::error!(message, "work in the background panicked");
    }
}

struct WaitingWork<W: Worker> {
    queue: VecDeque<W::Work>,
    /// What all of it [counts](Worker::count) for.
    count: usize,
    scheduled: bool,
}

impl<W: Worker> WaitingWork<W> {
    fn push(&mut self, work: W::Work) {
        self.count += W::count(&work);
        self.queue.push_back(work);
    }

    fn pop(&mut self) -> Option<W::Work> {
        self.queue.pop_front().inspect(|work| self.count -= W::count(work))
    }
}

/// Work for one worker, done in order.
pub(crate) struct Mailbox<W: Worker> {
    shared: Arc<Shared>,
    tenant: Arc<usize>,
    waiting: Mutex<WaitingWork<W>>,
    worker: Mutex<W>,
}

impl<W: Worker> Mailbox<W> {
    /// Adds work at the end.
    pub(crate) fn push(self: &Arc<Self>, work: W::Work) {
        let mut waiting = lock(&self.waiting);
        waiting.push(work);
        self.wake(waiting);
    }

    /// Adds work at the end unless so much waits already; gives it back then.
    pub(crate) fn try_push(self: &Arc<Self>, work: W::Work, waiting_max: usize) -> Result<(), W::Work> {
        let mut waiting = lock(&self.waiting);
        if waiting.count >= waiting_max {
            return Err(work);
        }
        waiting.push(work);
        self.wake(waiting);
        Ok(())
    }

    fn wake(self: &Arc<Self>, mut waiting: MutexGuard<'_, WaitingWork<W>>) {
        if !waiting.scheduled {
            waiting.scheduled = true;
            drop(waiting);
            self.shared.schedule(*self.tenant, self.clone());
        }
    }

    /// The next piece of work; none: nobody is to come for more until there is some.
    fn next(&self, worker: &mut W) -> Option<W::Work> {
        let work = lock(&self.waiting).pop();
        if work.is_some() {
            return work;
        }
        // Before another thread may come, which would wait for it.
        worker.end_turn();
        let mut waiting = lock(&self.waiting);
        let work = waiting.pop();
        if work.is_none() {
            waiting.scheduled = false;
            // There are several for every replica, and most of them have nothing to do for long.
            waiting.queue.shrink_to_fit();
        }
        work
    }
}

impl<W: Worker> Turn for Mailbox<W> {
    fn turn(&self, begun: Instant) -> bool {
        let mut worker = lock(&self.worker);
        loop {
            let has_worked = attempt(&mut *worker, |worker| {
                if worker.go_on() {
                    return true;
                }
                match self.next(worker) {
                    Some(work) => worker.work(work),
                    None => return false,
                }
                true
            });
            if has_worked == Some(false) {
                return false;
            }
            if begun.elapsed() >= TURN_MAX {
                attempt(&mut *worker, W::end_turn);
                return true;
            }
        }
    }
}

/// Has a worker do something. None if it panicked, which it has been told then.
fn attempt<W: Worker, T>(worker: &mut W, part: impl FnOnce(&mut W) -> T) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(|| part(worker))) {
        Ok(done) => Some(done),
        Err(panic) => {
            worker.panicked(panic_message(panic.as_ref()));
            None
        }
    }
}

/// What a panic said.
pub(crate) fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    panic
        .downcast_ref::<&str>()
        .map(|&text| text.to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::thread_priority::takes_short_turns;
    use std::{sync::mpsc, time::Duration};

    struct Collector {
        seen: mpsc::Sender<Result<u32, String>>,
    }

    impl Worker for Collector {
        type Work = u32;

        fn work(&mut self, work: u32) {
            assert!(work != 13, "thirteen");
            self.seen.send(Ok(work)).expect("the test listens");
        }

        fn panicked(&mut self, message: String) {
            self.seen.send(Err(message)).expect("the test listens");
        }
    }

    #[test]
    fn work_of_one_mailbox_is_done_in_order_whatever_the_number_of_threads() {
        let pool = Pool::start("test", 4).expect("threads");
        let (seen, order) = mpsc::channel();
        let mailbox = pool.mailbox("acme", Collector { seen });
        for number in 100..1100 {
            mailbox.push(number);
        }
        pool.stop();
        drop(mailbox);
        let seen: Vec<_> = order.iter().map(|number| number.expect("no panic")).collect();
        assert_eq!(seen, (100..1100).collect::<Vec<_>>());
    }

    #[test]
    fn work_takes_as_much_room_as_it_counts_for_until_it_is_done() {
        struct Counted;
        impl Worker for Counted {
            type Work = usize;
            fn count(work: &usize) -> usize {
                *work
            }
            fn work(&mut self, _: usize) {}
            fn panicked(&mut self, _: String) {}
        }
        let pool = Pool::start("test", 1).expect("threads");
        pool.stop();
        let mailbox = pool.mailbox("acme", Counted);
        assert_eq!([9, 2, 1].map(|work| mailbox.try_push(work, 10)), [Ok(()), Ok(()), Err(1)]);
        while mailbox.turn(Instant::now()) {}
        assert_eq!(mailbox.try_push(1, 1), Ok(()));
    }

    #[test]
    fn tenants_without_mailboxes_are_forgotten() {
        let pool = Pool::start("test", 1).expect("threads");
        let (seen, _order) = mpsc::channel();
        let kept = pool.mailbox("kept", Collector { seen: seen.clone() });
        drop(pool.mailbox("gone", Collector { seen }));
        pool.set_weights(&BTreeMap::new());
        assert_eq!(lock(&pool.shared.ready).tenants.keys().collect::<Vec<_>>(), ["kept"]);
        drop(kept);
        pool.stop();
    }

    #[test]
    fn a_tenant_has_its_weight_from_its_first_mailbox_on() {
        struct Idle;
        impl Turn for Idle {
            fn turn(&self, _: Instant) -> bool {
                false
            }
        }
        let mut ready =
            Ready { weights: [("heavy".to_owned(), 2 * WEIGHT_DEFAULT)].into(), ..Ready::default() };
        let (light, heavy) = (ready.tenant("light"), ready.tenant("heavy"));
        for tenant in [&light, &heavy] {
            ready.mailboxes.charge(**tenant, 1_000_000);
            ready.mailboxes.push(**tenant, Arc::new(Idle));
        }
        assert_eq!(ready.mailboxes.pop(|_| true).map(|(tenant, _)| tenant), Some(*heavy));
    }

    #[test]
    fn a_thread_that_is_about_to_sleep_is_woken() {
        /// Work for which nobody is woken is never done.
        const PATIENCE: Duration = Duration::from_secs(60);
        let pool = Pool::start("test", 2).expect("threads");
        let (seen, done) = mpsc::channel();
        let mailboxes = [(); 3].map(|()| pool.mailbox("acme", Collector { seen: seen.clone() }));
        for number in 100..3_100 {
            mailboxes.iter().for_each(|mailbox| mailbox.push(number));
            for _ in &mailboxes {
                assert_eq!(done.recv_timeout(PATIENCE), Ok(Ok(number)));
            }
        }
        pool.stop();
    }

    #[test]
    fn no_thread_that_may_have_to_give_way_does_what_others_wait_for() {
        let pool = Pool::start("test", 1).expect("threads");
        let (told, is_trusted) = mpsc::channel();
        pool.spawn("acme", move || told.send(takes_short_turns()).expect("the test listens"));
        assert_eq!(is_trusted.recv(), Ok(false));
        pool.stop();
    }

    #[test]
    fn what_goes_with_a_mailbox_holds_up_nobody() {
        struct Last(Arc<Pool>);
        impl Worker for Last {
            type Work = ();
            fn work(&mut self, (): ()) {}
            fn panicked(&mut self, _: String) {}
        }
        impl Drop for Last {
            fn drop(&mut self) {
                // This takes the lock under which threads find their next turn.
                self.0.waiting();
            }
        }
        let pool = Arc::new(Pool::start("test", 1).expect("threads"));
        for _ in 0..100 {
            pool.mailbox("acme", Last(pool.clone())).push(());
        }
        pool.stop();
    }

    #[test]
    fn a_panic_is_told_to_the_worker_and_the_mailbox_goes_on() {
        let pool = Pool::start("test", 1).expect("threads");
        let (seen, order) = mpsc::channel();
        let mailbox = pool.mailbox("acme", Collector { seen });
        for number in [12, 13, 14] {
            mailbox.push(number);
        }
        pool.stop();
        drop(mailbox);
        let seen: Vec<_> = order.iter().collect();
        assert_eq!(seen, [Ok(12), Err("thirteen".to_owned()), Ok(14)]);
    }

    #[test]
    fn a_turn_ends_before_others_have_theirs_and_when_nothing_waits() {
        struct Turns(mpsc::Sender<Option<u32>>);
        impl Worker for Turns {
            type Work = u32;
            fn work(&mut self, work: u32) {
                thread::sleep(TURN_MAX);
                self.0.send(Some(work)).expect("the test listens");
            }
            fn end_turn(&mut self) {
                self.0.send(None).expect("the test listens");
            }
            fn panicked(&mut self, _: String) {}
        }
        let pool = Pool::start("test", 1).expect("threads");
        let (told, seen) = mpsc::channel();
        let mailbox = pool.mailbox("acme", Turns(told));
        mailbox.push(1);
        mailbox.push(2);
        pool.stop();
        drop(mailbox);
        let mut seen: Vec<_> = seen.iter().collect();
        // One that ended with work behind it begins once more to find nothing.
        seen.dedup();
        assert_eq!(seen, [Some(1), None, Some(2), None]);
    }

    #[test]
    fn a_full_mailbox_gives_the_work_back() {
        struct Blocked(mpsc::Receiver<()>);
        impl Worker for Blocked {
            type Work = u32;
            fn work(&mut self, _: u32) {
                // Until the test lets go.
                let _ = self.0.recv();
            }
            fn panicked(&mut self, _: String) {}
        }
        let pool = Pool::start("test", 1).expect("threads");
        let (release, blocked) = mpsc::channel();
        let mailbox = pool.mailbox("acme", Blocked(blocked));
        mailbox.push(1);
        mailbox.push(2);
        let refused = mailbox.try_push(3, 1);
        drop(release);
        pool.stop();
        assert_eq!(refused, Err(3), "one or two wait already, and one may");
    }

    /// Turns that last until the test lets go, or are over at once.
    struct Lasting {
        begun: mpsc::Sender<()>,
        goes_on: Arc<Mutex<mpsc::Receiver<()>>>,
    }

    impl Worker for Lasting {
        type Work = ();

        fn work(&mut self, (): ()) {
            self.begun.send(()).expect("the test listens");
            // Until the test lets go.
            let _ = lock(&self.goes_on).recv();
        }

        fn panicked(&mut self, _: String) {}
    }

    #[test]
    fn who_comes_beside_turns_that_last_finds_a_thread() {
        const PATIENCE: Duration = Duration::from_secs(60);
        let pool = Pool::start("test", 2).expect("threads");
        let ((begun, lasts), (release, goes_on)) = (mpsc::channel(), mpsc::channel());
        let goes_on = Arc::new(Mutex::new(goes_on));
        let lasting = || Lasting { begun: begun.clone(), goes_on: goes_on.clone() };
        let greedy = [(); 5].map(|()| pool.mailbox("greedy", lasting()));
        greedy.iter().for_each(|mailbox| mailbox.push(()));
        (0..2).for_each(|_| lasts.recv_timeout(PATIENCE).expect("it has two turns"));
        let (seen, done) = mpsc::channel();
        let modest = pool.mailbox("modest", Collector { seen });
        for number in 0..10 {
            modest.push(number);
            assert_eq!(done.recv_timeout(PATIENCE), Ok(Ok(number)));
        }
        assert!(lasts.try_recv().is_err(), "it has as many turns as there are threads without them");
        drop(release);
        pool.stop();
        assert_eq!(lasts.try_iter().count(), 3);
    }

    #[test]
    fn a_turn_that_lasts_keeps_nobody_back_when_the_pool_ends() {
        const PATIENCE: Duration = Duration::from_secs(60);
        const TAKES: Duration = Duration::from_millis(20);
        const JOBS: usize = 9;
        let pool = Pool::start("test", 1).expect("threads");
        let ((begun, lasts), (release, goes_on)) = (mpsc::channel(), mpsc::channel());
        let goes_on = Arc::new(Mutex::new(goes_on));
        let lasting = || Lasting { begun: begun.clone(), goes_on: goes_on.clone() };
        let greedy = [(); 2].map(|()| pool.mailbox("greedy", lasting()));
        greedy.iter().for_each(|mailbox| mailbox.push(()));
        lasts.recv_timeout(PATIENCE).expect("it has a turn");
        let (seen, done) = mpsc::channel();
        for _ in 0..JOBS {
            let seen = seen.clone();
            let job = move || {
                thread::sleep(TAKES);
                seen.send(()).expect("the test listens");
            };
            pool.spawn("modest", job);
        }
        thread::scope(|scope| {
            scope.spawn(|| pool.stop());
            let ended = (0..JOBS).take_while(|_| done.recv_timeout(PATIENCE).is_ok()).count();
            drop(release);
            assert_eq!(ended, JOBS);
        });
    }
}
