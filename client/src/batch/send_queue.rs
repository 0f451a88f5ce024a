//! The queue of requests that wait to be sent on a batch stream.
//!
//! A channel would not work: the shared timer must be able to notify the callers of queued requests, and a
//! request that is sent into a closing channel stays there unanswered as long as any sender exists.

use super::QueuedRequest;
use std::{
    collections::VecDeque,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
    task::{Poll, Waker},
};

/// The requests that are not yet sent on one stream. Dropping the queue notifies their callers that they were
/// never sent.
#[derive(Debug, Default)]
pub(super) struct SendQueue(Mutex<QueueState>);

#[derive(Debug, Default)]
struct QueueState {
    requests: VecDeque<QueuedRequest>,
    /// The waker of the task that builds messages, while it waits for a request.
    waker: Option<Waker>,
    is_closed: bool,
}

impl SendQueue {
    fn lock(&self) -> MutexGuard<'_, QueueState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn count(&self) -> usize {
        self.lock().requests.len()
    }

    /// Waits until a request is queued. Returns `None` once the queue is empty and closed.
    pub(super) async fn wait_nonempty(&self) -> Option<()> {
        poll_fn(|context| {
            let mut queue = self.lock();
            if !queue.requests.is_empty() {
                Poll::Ready(Some(()))
            } else if queue.is_closed {
                Poll::Ready(None)
            } else {
                queue.waker = Some(context.waker().clone());
                Poll::Pending
            }
        })
        .await
    }

    /// Runs `work` on the queued requests, in order, while holding the lock.
    pub(super) fn with_all<T>(&self, work: impl FnOnce(&mut VecDeque<QueuedRequest>) -> T) -> T {
        work(&mut self.lock().requests)
    }

    fn update_and_wake(&self, update: impl FnOnce(&mut QueueState)) {
        let mut queue = self.lock();
        update(&mut queue);
        let waker = queue.waker.take();
        drop(queue);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

/// The handle through which callers add requests. Dropping it ends the stream after the last queued request.
#[derive(Debug)]
pub(super) struct RequestSender(Weak<SendQueue>);

impl RequestSender {
    pub(super) fn new(send_queue: &Arc<SendQueue>) -> Self {
        Self(Arc::downgrade(send_queue))
    }

    /// Queues a request, or returns it if the stream has ended.
    pub(super) fn add(&self, request: QueuedRequest) -> Option<QueuedRequest> {
        let Some(send_queue) = self.0.upgrade() else { return Some(request) };
        send_queue.update_and_wake(|queue| queue.requests.push_back(request));
        None
    }
}

impl Drop for RequestSender {
    fn drop(&mut self) {
        if let Some(send_queue) = self.0.upgrade() {
            send_queue.update_and_wake(|queue| queue.is_closed = true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::in_flight::{NoAnswer, Notification};
    use futures::FutureExt;
    use std::{
        pin::pin,
        sync::atomic::{AtomicUsize, Ordering},
        task::{Context, Wake},
    };

    #[derive(Default)]
    struct WakeCounter(AtomicUsize);

    impl Wake for WakeCounter {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn request_queued_as_stream_ends_fails_as_unsent_or_is_returned_to_caller() {
        let send_queue = Arc::default();
        let (requests, (early, mut receiver)) =
            (RequestSender::new(&send_queue), QueuedRequest::for_group(0));
        assert!(requests.add(early).is_none());
        drop(send_queue);
        assert!(matches!(receiver.try_recv(), Ok(Notification::Answer(Err(NoAnswer::Unsent)))));
        assert!(requests.add(QueuedRequest::for_group(0).0).is_some());
    }

    #[test]
    fn dropping_sender_ends_idle_stream() {
        let (send_queue, wakes) = (Arc::<SendQueue>::default(), Arc::<WakeCounter>::default());
        let (requests, mut nonempty) = (RequestSender::new(&send_queue), pin!(send_queue.wait_nonempty()));
        assert!(nonempty.poll_unpin(&mut Context::from_waker(&wakes.clone().into())).is_pending());
        drop(requests);
        assert_eq!((wakes.0.load(Ordering::Relaxed), nonempty.now_or_never()), (1, Some(None)));
    }
}
