//! Shares one timer among all callers of a batch stream.
//!
//! Setting and clearing a timer for each call costs a tenth of the client's work per call, and these timers
//! almost never fire. So the first caller sets one, and later callers rely on it. When it fires, every
//! waiting caller gets a reminder to set its own timer.

use super::{unanswered::Unanswered, unsent::Unsent};
use rustc_hash::FxHashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use tokio::{
    runtime::{self, Handle},
    time::{Instant, sleep_until},
};

/// The shared timers of one stream. The references are weak, so that a timer does not keep callers waiting
/// after the stream has ended.
#[derive(Debug)]
pub(super) struct Reminders {
    unsent: Weak<Unsent>,
    unanswered: Weak<Unanswered>,
    /// The next reminder time for each runtime. Callers rely only on their own runtime's timer, because
    /// another runtime may not be driven.
    due: Mutex<FxHashMap<runtime::Id, Instant>>,
}

impl Reminders {
    pub(super) fn new(unsent: &Arc<Unsent>, unanswered: &Arc<Unanswered>) -> Arc<Self> {
        let (unsent, unanswered) = (Arc::downgrade(unsent), Arc::downgrade(unanswered));
        Arc::new(Self { unsent, unanswered, due: Mutex::default() })
    }

    fn due(&self) -> MutexGuard<'_, FxHashMap<runtime::Id, Instant>> {
        self.due.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ensures that every caller that is currently waiting is reminded no later than `at`.
    pub(super) fn remind_by(self: &Arc<Self>, at: Instant) {
        let (runtime, mut due) = (Handle::current().id(), self.due());
        if due.get(&runtime).is_some_and(|due| *due <= at) {
            return;
        }
        due.insert(runtime, at);
        drop(due);
        let reminder = Reminder { of: self.clone(), runtime, at };
        tokio::spawn(async move {
            sleep_until(at).await;
            drop(reminder);
        });
    }
}

/// A guard that sends the reminders when dropped: when its timer fires, or when its runtime shuts down
/// earlier.
struct Reminder {
    of: Arc<Reminders>,
    runtime: runtime::Id,
    at: Instant,
}

impl Drop for Reminder {
    fn drop(&mut self) {
        let mut due = self.of.due();
        // An earlier timer has replaced this one, and covers its callers.
        if due.get(&self.runtime) != Some(&self.at) {
            return;
        }
        // Remove the entry first, so that a concurrent caller is either reminded below or sets a new timer.
        due.remove(&self.runtime);
        drop(due);
        // Visit the queues in the order in which requests move through them, so that none is missed in
        // between.
        if let Some(unsent) = self.of.unsent.upgrade() {
            unsent.with_all(|all| all.iter_mut().for_each(|waiting| waiting.told.remind()));
        }
        if let Some(unanswered) = self.of.unanswered.upgrade() {
            unanswered.remind();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::{
        Waiting,
        unanswered::{Told, Word},
    };
    use quorate_proto::v1::BatchedAnswer;
    use std::time::Duration;
    use tokio::{
        runtime::{Builder, Runtime},
        sync::oneshot,
        time::timeout,
    };

    /// A generous timeout that only keeps a broken test from hanging.
    const GUARD: Duration = Duration::from_secs(60);

    struct Stream {
        unsent: Arc<Unsent>,
        unanswered: Arc<Unanswered>,
        reminders: Arc<Reminders>,
    }

    impl Stream {
        fn new() -> Self {
            let (unsent, unanswered) = (Arc::default(), Arc::default());
            Self { reminders: Reminders::new(&unsent, &unanswered), unsent, unanswered }
        }

        /// Queues a request that is never sent, and returns its caller's receiver.
        fn ask(&self, remind_by: Instant) -> oneshot::Receiver<Word> {
            let (waiting, word) = Waiting::of_group(0);
            self.unsent.with_all(|all| all.push_back(waiting));
            self.reminders.remind_by(remind_by);
            word
        }
    }

    /// Returns a time that is never reached during a test.
    fn never() -> Instant {
        Instant::now() + 100 * GUARD
    }

    fn runtime() -> Runtime {
        Builder::new_current_thread().enable_time().build().expect("a runtime")
    }

    fn within<T>(runtime: &Runtime, work: impl FnOnce() -> T) -> T {
        let _entered = runtime.enter();
        work()
    }

    /// Waits for a reminder, and returns the receiver on which the answer will arrive.
    async fn reminded(word: oneshot::Receiver<Word>) -> oneshot::Receiver<Word> {
        match timeout(GUARD, word).await {
            Ok(Ok(Word::Reminder(next))) => next,
            other => panic!("no reminder: {other:?}"),
        }
    }

    #[tokio::test]
    async fn callers_that_ask_one_after_the_other_have_one_timer() {
        let stream = Stream::new();
        let _words = [(); 100].map(|()| stream.ask(never()));
        assert_eq!(Handle::current().metrics().num_alive_tasks(), 1);
    }

    #[tokio::test]
    async fn all_are_reminded_once_by_the_time_of_the_least_patient_and_still_answered() {
        let (stream, (reply, sent)) = (Stream::new(), oneshot::channel());
        assert!(stream.unanswered.sent(vec![(1, Told::new(reply))]));
        let (patient, hurried) = (stream.ask(never()), stream.ask(Instant::now()));
        let (_, _, mut sent) = tokio::join!(reminded(patient), reminded(hurried), reminded(sent));
        // After the timer has fired, a new caller needs a new timer.
        reminded(stream.ask(Instant::now())).await;
        stream.unanswered.tell(vec![BatchedAnswer { sequence: 1, result: None }]);
        assert!(matches!(sent.try_recv(), Ok(Word::Answer(_))));
    }

    #[test]
    fn nobody_relies_on_the_timer_of_a_runtime_that_is_not_driven() {
        let (stream, runtimes) = (Stream::new(), [runtime(), runtime()]);
        let [_, word] = runtimes.each_ref().map(|runtime| within(runtime, || stream.ask(Instant::now())));
        runtimes[1].block_on(reminded(word));
    }

    #[test]
    fn a_runtime_that_stops_reminds_those_who_rely_on_its_timer() {
        let stream = Stream::new();
        let mut word = within(&runtime(), || stream.ask(never()));
        assert!(matches!(word.try_recv(), Ok(Word::Reminder(_))));
    }
}
