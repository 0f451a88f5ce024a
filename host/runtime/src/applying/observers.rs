//! Dispatches queries and callbacks to a replica's observer workers.

use super::{ObserveWork, ObserveWorker, live::LiveBatch};
use crate::{LiveConfig, pool::Mailbox, waiters::PendingRead};
use quorate_node::quotas::{Lane, Limiter};
use quorate_replica::ReadPoint;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use tokio::sync::oneshot;

/// The mailboxes of a replica's observers. A memory machine has one observer in each lane, because each must replay
/// the log. A store machine has several, so that queries run in parallel.
#[derive(Clone)]
pub(crate) struct Observers {
    config: LiveConfig,
    mailboxes: Arc<[Arc<Mailbox<ObserveWorker>>]>,
    /// The number of mailboxes of the fast lane, which come first.
    fast_count: usize,
    limiter: Arc<Limiter>,
    next: Arc<AtomicUsize>,
}

impl Observers {
    /// Each observer queues up to `observer_inbox_max` queries, and refuses any more.
    pub(crate) fn new(
        mailboxes: Vec<Arc<Mailbox<ObserveWorker>>>,
        fast_count: usize,
        limiter: Arc<Limiter>,
        config: LiveConfig,
    ) -> Self {
        Self { config, fast_count, limiter, mailboxes: mailboxes.into(), next: Arc::default() }
    }

    fn lane(&self, lane: Lane) -> &[Arc<Mailbox<ObserveWorker>>] {
        let (fast, slow) = self.mailboxes.split_at(self.fast_count);
        if lane == Lane::Slow && self.limiter.has_slow_observers() { slow } else { fast }
    }

    /// Distributes queries over the observers, and returns those that find a full queue. No observer is woken before
    /// all are queued, so that each answers its share with one instance.
    pub(crate) fn query(&self, lane: Lane, point: &ReadPoint, tickets: Vec<PendingRead>) -> Vec<PendingRead> {
        let mailboxes = self.lane(lane);
        if mailboxes.is_empty() || tickets.is_empty() {
            return tickets;
        }
        let (count, queued_max) = (tickets.len(), self.config.current().observer_inbox_max);
        let first = self.next.fetch_add(count, Ordering::Relaxed) % mailboxes.len();
        let round_robin = mailboxes.iter().cycle().skip(first);
        let mut refused = Vec::new();
        for (ticket, mailbox) in tickets.into_iter().zip(round_robin.clone()) {
            let query = ObserveWork::Query { point: point.clone(), ticket };
            if let Err(ObserveWork::Query { ticket, .. }) = mailbox.try_push(query, queued_max) {
                refused.push(ticket);
            }
        }
        round_robin.take(count.min(mailboxes.len())).for_each(Mailbox::wake);
        refused
    }

    /// Queues a batch of live queries. It needs no bound, because a lane has only one at a time.
    pub(super) fn run_live(&self, batch: LiveBatch) {
        if let Some(mailbox) = self.lane(batch.batch.lane()).last() {
            mailbox.push(ObserveWork::Live(Box::new(batch)));
        }
    }

    /// Queues a callback for the first observer, which runs all callbacks so that they stay in order.
    pub(crate) fn callback(&self, work: ObserveWork) {
        if let Some(mailbox) = self.mailboxes.first() {
            mailbox.push(work);
        }
    }

    /// Closes all observers after their queued work, then signals `done`.
    pub(crate) fn close(&self, done: oneshot::Sender<()>) {
        let done = Arc::new(CloseSignal(Some(done)));
        for mailbox in self.mailboxes.iter() {
            mailbox.push(ObserveWork::Close(done.clone()));
        }
    }

    /// Asks all observers to release the resources that can be recreated on demand.
    pub(crate) fn release(&self) {
        for mailbox in self.mailboxes.iter() {
            mailbox.push(ObserveWork::Release);
        }
    }

    /// Sends a replacement observer to the worker with the given index.
    pub(crate) fn replace_observer(&self, observer_index: usize, work: ObserveWork) {
        if let Some(mailbox) = self.mailboxes.get(observer_index) {
            mailbox.push(work);
        }
    }
}

/// Signals that a replica is closed, once the last of its observer workers drops this value.
pub(crate) struct CloseSignal(Option<oneshot::Sender<()>>);

impl Drop for CloseSignal {
    fn drop(&mut self) {
        if let Some(done) = self.0.take() {
            // The receiver is gone if the node is shutting down.
            let _ = done.send(());
        }
    }
}
