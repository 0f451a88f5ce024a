//! Requests that wait for a message.
//!
//! They are in no channel: a reminder has to reach them, and one that is sent into a channel while that closes stays
//! there, untold, as long as anybody has a sender.

use super::Waiting;
use std::{
    collections::VecDeque,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Poll, Waker},
};

/// What callers have asked of one stream, and has not left. They are told so when this is dropped.
#[derive(Debug, Default)]
pub(super) struct Unsent(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    waiting: VecDeque<Waiting>,
    /// Whoever makes messages, while it has nothing to make one of.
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

    /// Waits until there is one. None when nobody can ask any more.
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

    /// Does something with all of them, in their order. Nobody else sees them meanwhile.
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

/// Where callers add requests. The stream ends behind the last of them once this is dropped.
#[derive(Debug)]
pub(super) struct Requests(Weak<Unsent>);

impl Requests {
    pub(super) fn of(unsent: &Arc<Unsent>) -> Self {
        Self(Arc::downgrade(unsent))
    }

    /// Adds one, or gives it back if the stream has ended.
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
