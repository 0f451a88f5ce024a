//! Defines mailboxes: queues whose work runs in order, on one pool thread at a time.

use super::{Runnable, TenantQueue, lock};
use crate::{counters::CpuAccount, thread_priority::Priority};
use quorate_node::quotas::Load;
use std::{
    collections::VecDeque,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, MutexGuard},
    time::{Duration, Instant},
};

/// The time slice for which a thread processes one mailbox before it moves on to the next.
pub(super) const TIME_SLICE: Duration = Duration::from_millis(2);

/// Processes the work items of one mailbox.
pub(crate) trait Worker: Send + 'static {
    /// One work item.
    type Work: Send;

    /// Returns how much of the mailbox's capacity a queued item uses.
    fn weight(_work: &Self::Work) -> usize {
        1
    }

    /// Returns the account that is charged with the worker's CPU time, in addition to the tenant's load.
    fn account(&self) -> Option<CpuAccount> {
        None
    }

    /// Processes a work item, or starts it for `resume` to continue.
    fn process(&mut self, work: Self::Work);

    /// Runs the next step of a work item in progress. Returns `false` if there is none.
    fn resume(&mut self) -> bool {
        false
    }

    /// Releases the resources that are held across consecutive work items. Called when the mailbox is empty
    /// or its time slice ends.
    fn end_turn(&mut self) {}

    /// Handles a panic of the worker, which may have left `self` in an inconsistent state.
    fn on_panic(&mut self, message: String);
}

/// A stateless worker that runs closures.
pub(super) struct JobRunner;

impl Worker for JobRunner {
    type Work = Box<dyn FnOnce() + Send>;

    fn process(&mut self, job: Self::Work) {
        job();
    }

    fn on_panic(&mut self, message: String) {
        tracing::error!(message, "background task panicked");
    }
}

struct PendingWork<W: Worker> {
    queue: VecDeque<W::Work>,
    /// The total [weight](Worker::weight) of the queued items.
    weight: usize,
    scheduled: bool,
}

impl<W: Worker> PendingWork<W> {
    fn push(&mut self, work: W::Work) {
        self.weight += W::weight(&work);
        self.queue.push_back(work);
    }

    fn pop(&mut self) -> Option<W::Work> {
        self.queue.pop_front().inspect(|work| self.weight -= W::weight(work))
    }
}

/// A queue of work that one worker processes in order.
pub(crate) struct Mailbox<W: Worker> {
    /// The recent CPU usage and the throttling state of the mailbox's tenant.
    load: Arc<Load>,
    account: Option<CpuAccount>,
    normal: TenantQueue,
    /// The queue to use instead while the tenant is throttled.
    throttled: TenantQueue,
    waiting: Mutex<PendingWork<W>>,
    worker: Mutex<W>,
}

impl<W: Worker> Mailbox<W> {
    pub(super) fn new(load: Arc<Load>, normal: TenantQueue, throttled: TenantQueue, worker: W) -> Arc<Self> {
        let waiting = Mutex::new(PendingWork { queue: VecDeque::new(), weight: 0, scheduled: false });
        Arc::new(Self {
            load,
            account: worker.account(),
            normal,
            throttled,
            waiting,
            worker: Mutex::new(worker),
        })
    }

    /// Appends work, and schedules the mailbox.
    pub(crate) fn push(self: &Arc<Self>, work: W::Work) {
        let mut waiting = lock(&self.waiting);
        waiting.push(work);
        self.wake_locked(waiting);
    }

    /// Appends work, or returns it if the queued weight has reached `waiting_max`. The caller must
    /// [wake](Self::wake) the mailbox afterwards.
    pub(crate) fn try_push(self: &Arc<Self>, work: W::Work, waiting_max: usize) -> Result<(), W::Work> {
        let mut waiting = lock(&self.waiting);
        if waiting.weight >= waiting_max {
            return Err(work);
        }
        waiting.push(work);
        Ok(())
    }

    /// Schedules the mailbox if it has queued work.
    pub(crate) fn wake(self: &Arc<Self>) {
        self.wake_locked(lock(&self.waiting));
    }

    fn wake_locked(self: &Arc<Self>, mut waiting: MutexGuard<'_, PendingWork<W>>) {
        if !waiting.scheduled && !waiting.queue.is_empty() {
            waiting.scheduled = true;
            drop(waiting);
            self.schedule();
        }
    }

    /// Returns the run queue that matches the tenant's current throttling state.
    fn queue(&self) -> &TenantQueue {
        if self.load.is_throttled() { &self.throttled } else { &self.normal }
    }

    fn schedule(self: &Arc<Self>) {
        // The throttled pool stops first, so fall back to the normal pool. Once that has stopped too, no more
        // work runs.
        let _ = self.queue().schedule(self.clone()).or_else(|mailbox| self.normal.schedule(mailbox));
    }

    /// Moves the mailbox to the other pool, if it no longer belongs on a thread of `priority` and that pool
    /// is running. Returns whether it moved.
    fn try_switch_pool(self: &Arc<Self>, priority: Priority) -> bool {
        let queue = self.queue();
        queue.shared.priority != priority && queue.schedule(self.clone()).is_ok()
    }

    /// Pops the next work item. If there is none, marks the mailbox as unscheduled and returns `None`.
    fn next_work(&self, worker: &mut W) -> Option<W::Work> {
        let work = lock(&self.waiting).pop();
        if work.is_some() {
            return work;
        }
        // Let the worker release its resources before the mailbox is marked as unscheduled, or another thread
        // could pick up the mailbox and block on the worker's lock.
        worker.end_turn();
        let mut waiting = lock(&self.waiting);
        let work = waiting.pop();
        if work.is_none() {
            waiting.scheduled = false;
            // Free the queue's memory, because each replica has several mailboxes, and most are idle for long
            // periods.
            waiting.queue.shrink_to_fit();
        }
        work
    }

    /// Processes queued work for one time slice. Returns `true` if more work may remain.
    pub(super) fn run_time_slice(&self, started: Instant) -> bool {
        let mut worker = lock(&self.worker);
        loop {
            let has_worked = run_catching_panic(&mut *worker, |worker| {
                if worker.resume() {
                    return true;
                }
                match self.next_work(worker) {
                    Some(work) => worker.process(work),
                    None => return false,
                }
                true
            });
            if has_worked == Some(false) {
                return false;
            }
            if started.elapsed() >= TIME_SLICE {
                run_catching_panic(&mut *worker, W::end_turn);
                return true;
            }
        }
    }
}

impl<W: Worker> Runnable for Mailbox<W> {
    fn load(&self) -> Arc<Load> {
        self.load.clone()
    }

    fn account(&self) -> Option<CpuAccount> {
        self.account.clone()
    }

    fn run_turn(self: Arc<Self>, started: Instant, priority: Priority) -> Option<Arc<dyn Runnable>> {
        // The tenant's throttling state may have changed since the mailbox was queued, and a slow plugin call
        // can keep the mailbox on this thread for minutes.
        if self.try_switch_pool(priority) {
            return None;
        }
        (self.run_time_slice(started) && !self.try_switch_pool(priority)).then_some(self)
    }
}

/// Runs `step` on the worker. If it panics, notifies the worker and returns `None`.
fn run_catching_panic<W: Worker, T>(worker: &mut W, step: impl FnOnce(&mut W) -> T) -> Option<T> {
    match catch_unwind(AssertUnwindSafe(|| step(worker))) {
        Ok(result) => Some(result),
        Err(panic) => {
            worker.on_panic(panic_message(panic.as_ref()));
            None
        }
    }
}

/// Extracts the message from a panic payload.
pub(crate) fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    panic
        .downcast_ref::<&str>()
        .map(|&text| text.to_owned())
        .or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "a panic without a message".to_owned())
}
