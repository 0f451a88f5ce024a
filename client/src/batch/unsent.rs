//! The queue of requests that wait to be sent on a batch stream.
//!
//! A channel would not work: reminders must reach the queued requests, and a request that is sent into a
//! closing channel stays there unanswered as long as any sender exists.

use super::Waiting;
use std::{
    collections::VecDeque,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Poll, Waker},
};

/// The requests that are not yet sent on one stream. Dropping the queue notifies their callers that they were
/// never sent.
#[derive(Debug, Default)]
pub(super) struct Unsent(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Waiting>,
    /// The waker of the task that builds messages, while it waits for a request.
    sender: Option<Waker>,
    is_closed: bool,
}

impl Unsent {
    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn count(&self) -> usize {
        self.lock().waiting.len()
    }

    /// Waits until a request is queued. Returns `None` once the queue is empty and closed.
    pub(super) async fn any(&self) -> Option<()> {
        poll_fn(|context| {
            let mut queue = self.lock();
            if !queue.waiting.is_empty() {
                Poll::Ready(Some(()))
            } else if queue.is_closed {
                Poll::Ready(None)
            } else {
                queue.sender = Some(context.waker().clone());
                Poll::Pending
            }
        })
        .await
    }

    /// Runs `work` on the queued requests, in order, while holding the lock.
    pub(super) fn with_all<T>(&self, work: impl FnOnce(&mut VecDeque<Waiting>) -> T) -> T {
        work(&mut self.lock().waiting)
    }

    fn change(&self, change: impl FnOnce(&mut Queue)) {
        let mut queue = self.lock();
        change(&mut queue);
        let sender = queue.sender.take();
        drop(queue);
        if let Some(sender) = sender {
            sender.wake();
        }
    }
}

/// The handle through which callers add requests. Dropping it ends the stream after the last queued request.
#[derive(Debug)]
pub(super) struct Requests(Weak<Unsent>);

impl Requests {
    pub(super) fn of(unsent: &Arc<Unsent>) -> Self {
        Self(Arc::downgrade(unsent))
    }

    /// Queues a request, or returns it if the stream has ended.
    pub(super) fn add(&self, waiting: Waiting) -> Option<Waiting> {
        let Some(unsent) = self.0.upgrade() else { return Some(waiting) };
        unsent.change(|queue| queue.waiting.push_back(waiting));
        None
    }
}

impl Drop for Requests {
    fn drop(&mut self) {
        if let Some(unsent) = self.0.upgrade() {
            unsent.change(|queue| queue.is_closed = true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::unanswered::{NotAnswered, Word};
    use futures::FutureExt;
    use std::{
        pin::pin,
        sync::atomic::{AtomicUsize, Ordering},
        task::{Context, Wake},
    };

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn a_request_that_meets_the_end_of_its_stream_is_told_or_given_back() {
        let unsent = Arc::default();
        let (requests, (early, mut word)) = (Requests::of(&unsent), Waiting::of_group(0));
        assert!(requests.add(early).is_none());
        drop(unsent);
        assert!(matches!(word.try_recv(), Ok(Word::Answer(Err(NotAnswered::Unsent)))));
        assert!(requests.add(Waiting::of_group(0).0).is_some());
    }

    #[test]
    fn a_stream_that_waits_ends_when_nobody_can_ask_any_more() {
        let (unsent, wakes) = (Arc::<Unsent>::default(), Arc::<Wakes>::default());
        let (requests, mut any) = (Requests::of(&unsent), pin!(unsent.any()));
        assert!(any.poll_unpin(&mut Context::from_waker(&wakes.clone().into())).is_pending());
        drop(requests);
        assert_eq!((wakes.0.load(Ordering::Relaxed), any.now_or_never()), (1, Some(None)));
    }
}
