//! Work that is done in order, by one thread of a pool at a time.

use super::{Queue, Turn, lock};
use crate::{counters::CpuAccount, thread_priority::Priority};
use quorate_node::quotas::Load;
use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// A mailbox is worked off for so long before the next one has its turn.
pub(super) const TURN_MAX: Duration = Duration::from_millis(2);

/// Does the work of one mailbox.
pub(crate) trait Worker: Send + 'static {
    /// A piece of work.
    type Work: Send;

    /// For how many pieces this one counts while it waits.
    fn count(_work: &Self::Work) -> usize {
        1
    }

    /// Where its CPU time is recorded, besides the tenant's load.
    fn account(&self) -> Option<CpuAccount> {
        None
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
pub(super) struct Jobs;

impl Worker for Jobs {
    type Work = Box<dyn FnOnce() + Send>;

    fn work(&mut self, job: Self::Work) {
        job();
    }

    fn panicked(&mut self, message: String) {
        tracing::error!(message, "background task panicked");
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
    /// That of its tenant.
    load: Arc<Load>,
    account: Option<CpuAccount>,
    usual: Queue,
    /// Where it waits instead while its tenant gives way.
    giving_way: Queue,
    waiting: Mutex<WaitingWork<W>>,
    worker: Mutex<W>,
}

impl<W: Worker> Mailbox<W> {
    pub(super) fn new(load: Arc<Load>, usual: Queue, giving_way: Queue, worker: W) -> Arc<Self> {
        let waiting = Mutex::new(WaitingWork { queue: VecDeque::new(), count: 0, scheduled: false });
        Arc::new(Self {
            load,
            account: worker.account(),
            usual,
            giving_way,
            waiting,
            worker: Mutex::new(worker),
        })
    }

    /// Adds work at the end.
    pub(crate) fn push(self: &Arc<Self>, work: W::Work) {
        let mut waiting = lock(&self.waiting);
        waiting.push(work);
        self.wake_locked(waiting);
    }

    /// Adds work at the end unless so much waits already; gives it back then. The caller must [wake](Self::wake) the
    /// mailbox afterwards.
    pub(crate) fn try_push(self: &Arc<Self>, work: W::Work, waiting_max: usize) -> Result<(), W::Work> {
        let mut waiting = lock(&self.waiting);
        if waiting.count >= waiting_max {
            return Err(work);
        }
        waiting.push(work);
        Ok(())
    }

    /// Has what lies there done.
    pub(crate) fn wake(self: &Arc<Self>) {
        self.wake_locked(lock(&self.waiting));
    }

    fn wake_locked(self: &Arc<Self>, mut waiting: MutexGuard<'_, WaitingWork<W>>) {
        if !waiting.scheduled && !waiting.queue.is_empty() {
            waiting.scheduled = true;
            drop(waiting);
            self.schedule();
        }
    }

    /// Where it is to wait now.
    fn queue(&self) -> &Queue {
        if self.load.gives_way() { &self.giving_way } else { &self.usual }
    }

    fn schedule(self: &Arc<Self>) {
        // The threads of those that give way end first. Behind the others nothing is done any more.
        let _ = self.queue().schedule(self.clone()).or_else(|mailbox| self.usual.schedule(mailbox));
    }

    /// Has it wait for other threads than those of this priority, if it is to and they are there. Whether it does.
    fn leaves(self: &Arc<Self>, priority: Priority) -> bool {
        let queue = self.queue();
        queue.shared.priority != priority && queue.schedule(self.clone()).is_ok()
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

    /// Works off some of what waits; true when more waits.
    pub(super) fn work_off(&self, begun: Instant) -> bool {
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

impl<W: Worker> Turn for Mailbox<W> {
    fn load(&self) -> Arc<Load> {
        self.load.clone()
    }

    fn account(&self) -> Option<CpuAccount> {
        self.account.clone()
    }

    fn turn(self: Arc<Self>, begun: Instant, priority: Priority) -> Option<Arc<dyn Turn>> {
        // Its tenant may have begun or ceased to give way since it began to wait: one turn can take minutes.
        if self.leaves(priority) {
            return None;
        }
        (self.work_off(begun) && !self.leaves(priority)).then_some(self)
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
