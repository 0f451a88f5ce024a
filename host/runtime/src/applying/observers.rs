//! The observers of a replica, as those see them who have work for them.

use super::{ObserveWork, ObserveWorker};
use crate::{LiveConfig, pool::Mailbox, waiters::ReadTicket};
use quorate_replica::ReadPoint;
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};
use tokio::sync::oneshot;

/// The mailboxes of a replica's observers. Of a memory machine there is one, because it follows the log; of a
/// store machine there are several, so that queries run side by side.
#[derive(Clone)]
pub(crate) struct Observers {
    config: LiveConfig,
    mailboxes: Arc<[Arc<Mailbox<ObserveWorker>>]>,
    next: Arc<AtomicUsize>,
}

impl Observers {
    /// Makes observers that each take up to `observer_inbox_max` queries before they refuse more.
    pub(crate) fn new(mailboxes: Vec<Arc<Mailbox<ObserveWorker>>>, config: LiveConfig) -> Self {
        Self { config, mailboxes: mailboxes.into(), next: Arc::default() }
    }

    /// Distributes queries over the observers, and returns those that find a full queue. No observer is woken before
    /// all are queued, so that each answers its share with one instance.
    pub(crate) fn query(&self, point: &ReadPoint, tickets: Vec<ReadTicket>) -> Vec<ReadTicket> {
        if self.mailboxes.is_empty() {
            return tickets;
        }
        let (count, waiting_max) = (tickets.len(), self.config.current().observer_inbox_max);
        let first = self.next.fetch_add(count, Ordering::Relaxed) % self.mailboxes.len();
        let turns = self.mailboxes.iter().cycle().skip(first);
        let mut refused = Vec::new();
        for (ticket, mailbox) in tickets.into_iter().zip(turns.clone()) {
            let query = ObserveWork::Query { point: point.clone(), ticket };
            if let Err(ObserveWork::Query { ticket, .. }) = mailbox.try_push(query, waiting_max) {
                refused.push(ticket);
            }
        }
        turns.take(count.min(self.mailboxes.len())).for_each(Mailbox::wake);
        refused
    }

    /// Hands a callback to the observer that runs all callbacks, in order.
    pub(crate) fn callback(&self, work: ObserveWork) {
        if let Some(mailbox) = self.mailboxes.first() {
            mailbox.push(work);
        }
    }

    /// Closes all observers once what waits is done, and then says so.
    pub(crate) fn close(&self, done: oneshot::Sender<()>) {
        let done = Arc::new(CloseSignal(Some(done)));
        for mailbox in self.mailboxes.iter() {
            mailbox.push(ObserveWork::Close(done.clone()));
        }
    }

    /// Has all observers let go of what can be made again.
    pub(crate) fn rest(&self) {
        for mailbox in self.mailboxes.iter() {
            mailbox.push(ObserveWork::Rest);
        }
    }

    /// Hands a new observer to the worker of that number.
    pub(crate) fn renew(&self, number: usize, work: ObserveWork) {
        if let Some(mailbox) = self.mailboxes.get(number) {
            mailbox.push(work);
        }
    }
}

/// Says that a replica is closed when the last of its workers has dropped it.
pub(crate) struct CloseSignal(Option<oneshot::Sender<()>>);

impl Drop for CloseSignal {
    fn drop(&mut self) {
        if let Some(done) = self.0.take() {
            // Nobody waits when the node shuts down.
            let _ = done.send(());
        }
    }
}
