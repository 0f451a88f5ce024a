//! Shares one timer among all callers of a batch stream.
//!
//! Setting and clearing a timer for each call costs a tenth of the client's work per call, and these timers
//! almost never fire. So the first caller sets one, and later callers rely on it. When it fires, every
//! waiting caller is notified and sets its own timer.

use super::{in_flight::InFlight, send_queue::SendQueue};
use rustc_hash::FxHashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::{
    runtime::{self, Handle},
    time::{Instant, sleep_until},
};

/// The shared timers of one stream. The references are weak, so that a timer does not keep callers waiting
/// after the stream has ended.
#[derive(Debug)]
pub(super) struct SharedTimers {
    send_queue: Weak<SendQueue>,
    in_flight: Weak<InFlight>,
    /// The time at which each Tokio runtime's timer fires next. Callers rely only on their own runtime's
    /// timer, because another runtime may not be driven.
    due: Mutex<FxHashMap<runtime::Id, Instant>>,
}

impl SharedTimers {
    pub(super) fn new(send_queue: &Arc<SendQueue>, in_flight: &Arc<InFlight>) -> Arc<Self> {
        let (send_queue, in_flight) = (Arc::downgrade(send_queue), Arc::downgrade(in_flight));
        Arc::new(Self { send_queue, in_flight, due: Mutex::default() })
    }

    fn due(&self) -> MutexGuard<'_, FxHashMap<runtime::Id, Instant>> {
        self.due.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ensures that a timer fires no later than `at`. When it fires, it notifies every waiting caller.
    pub(super) fn fire_by(self: &Arc<Self>, at: Instant) {
        let (runtime, mut due) = (Handle::current().id(), self.due());
        if due.get(&runtime).is_some_and(|due| *due <= at) {
            return;
        }
        due.insert(runtime, at);
        drop(due);
        let guard = TimerGuard { timers: self.clone(), runtime, at };
        tokio::spawn(async move {
            sleep_until(at).await;
            drop(guard);
        });
    }
}

/// A guard that notifies the waiting callers when dropped: when its timer fires, or when its runtime shuts
/// down earlier.
struct TimerGuard {
    timers: Arc<SharedTimers>,
    runtime: runtime::Id,
    at: Instant,
}

impl Drop for TimerGuard {
    fn drop(&mut self) {
        let mut due = self.timers.due();
        // A timer with an earlier due time has replaced this one, and notifies this timer's callers instead.
        if due.get(&self.runtime) != Some(&self.at) {
            return;
        }
        // Remove the entry first, so that a concurrent caller is either notified below or sets a new timer.
        due.remove(&self.runtime);
        drop(due);
        // Visit the queues in the order in which requests move through them, so that none is missed in
        // between.
        if let Some(send_queue) = self.timers.send_queue.upgrade() {
            send_queue.with_all(|queued| {
                queued.iter_mut().for_each(|request| request.responder.notify_timer_fired());
            });
        }
        if let Some(in_flight) = self.timers.in_flight.upgrade() {
            in_flight.notify_timer_fired();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{
        QueuedRequest,
        in_flight::{Notification, Responder},
    };
    use quorate_proto::v1::BatchedAnswer;
    use std::time::Duration;
    use tokio::{
        runtime::{Builder, Runtime},
        sync::oneshot,
        time::timeout,
    };

    /// A generous timeout that only keeps a broken test from hanging.
    const TEST_TIMEOUT: Duration = Duration::from_secs(60);

    struct Stream {
        send_queue: Arc<SendQueue>,
        in_flight: Arc<InFlight>,
        timers: Arc<SharedTimers>,
    }

    impl Stream {
        fn new() -> Self {
            let (send_queue, in_flight) = (Arc::default(), Arc::default());
            Self { timers: SharedTimers::new(&send_queue, &in_flight), send_queue, in_flight }
        }

        /// Queues a request that is never sent, and returns its caller's receiver.
        fn enqueue(&self, deadline: Instant) -> oneshot::Receiver<Notification> {
            let (request, receiver) = QueuedRequest::for_group(0);
            self.send_queue.with_all(|queued| queued.push_back(request));
            self.timers.fire_by(deadline);
            receiver
        }
    }

    /// Returns a time that is never reached during a test.
    fn never() -> Instant {
        Instant::now() + 100 * TEST_TIMEOUT
    }

    fn runtime() -> Runtime {
        Builder::new_current_thread().enable_time().build().expect("a runtime")
    }

    fn in_runtime<T>(runtime: &Runtime, work: impl FnOnce() -> T) -> T {
        let _entered = runtime.enter();
        work()
    }

    /// Waits for the shared timer's notification, and returns the receiver on which the answer will arrive.
    async fn expect_timer_fired(
        receiver: oneshot::Receiver<Notification>,
    ) -> oneshot::Receiver<Notification> {
        match timeout(TEST_TIMEOUT, receiver).await {
            Ok(Ok(Notification::TimerFired(next))) => next,
            other => panic!("the timer did not fire: {other:?}"),
        }
    }

    #[tokio::test]
    async fn consecutive_callers_share_one_timer() {
        let stream = Stream::new();
        let _receivers = [(); 100].map(|()| stream.enqueue(never()));
        assert_eq!(Handle::current().metrics().num_alive_tasks(), 1);
    }

    #[tokio::test]
    async fn earliest_deadline_notifies_all_callers_once() {
        let (stream, (sender, sent)) = (Stream::new(), oneshot::channel());
        assert!(stream.in_flight.register(vec![(1, Responder::new(sender))]));
        let (late_deadline, early_deadline) = (stream.enqueue(never()), stream.enqueue(Instant::now()));
        let (_, _, mut sent) = tokio::join!(
            expect_timer_fired(late_deadline),
            expect_timer_fired(early_deadline),
            expect_timer_fired(sent)
        );
        // After the timer has fired, a new caller needs a new timer.
        expect_timer_fired(stream.enqueue(Instant::now())).await;
        stream.in_flight.deliver(vec![BatchedAnswer { sequence: 1, result: None }]);
        assert!(matches!(sent.try_recv(), Ok(Notification::Answer(_))));
    }

    #[test]
    fn callers_do_not_rely_on_another_runtimes_timer() {
        let (stream, runtimes) = (Stream::new(), [runtime(), runtime()]);
        let [_, receiver] =
            runtimes.each_ref().map(|runtime| in_runtime(runtime, || stream.enqueue(Instant::now())));
        runtimes[1].block_on(expect_timer_fired(receiver));
    }

    #[test]
    fn runtime_shutdown_notifies_waiting_callers() {
        let stream = Stream::new();
        let mut receiver = in_runtime(&runtime(), || stream.enqueue(never()));
        assert!(matches!(receiver.try_recv(), Ok(Notification::TimerFired(_))));
    }
}
