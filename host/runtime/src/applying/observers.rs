//! The observers of a replica, as those see them who have work for them.

use super::{ObserveWork, ObserveWorker};
use crate::{LiveConfig, pool::Mailbox};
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

    /// Hands a query to one observer; gives it back when too many wait.
    #[allow(clippy::result_large_err)] // Handed back as it came.
    pub(crate) fn query(&self, work: ObserveWork) -> Result<(), ObserveWork> {
        let turn = self.next.fetch_add(1, Ordering::Relaxed) % self.mailboxes.len().max(1);
        match self.mailboxes.get(turn) {
            Some(mailbox) => mailbox.try_push(work, self.config.current().observer_inbox_max),
            None => Err(work),
        }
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
