//! Tracks the requests in flight on a batch stream, and delivers their answers to the callers.

use crate::attempt_error::AttemptError;
use quorate_proto::v1::{BatchedAnswer, batched_answer};
use rustc_hash::FxHashMap;
use std::{
    mem,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    vec,
};
use tokio::sync::oneshot;

/// The reason why a request got no answer.
#[derive(Clone, Debug)]
pub(crate) enum NoAnswer {
    /// The request was never sent.
    Unsent,
    /// The request was sent, but its outcome can no longer be determined.
    Lost,
    /// The stream ended with this error.
    StreamFailed(AttemptError),
}

/// The final result of a batched request.
pub(crate) type RequestResult = Result<batched_answer::Result, NoAnswer>;

/// A message to a waiting caller.
#[derive(Debug)]
pub(super) enum Notification {
    Answer(RequestResult),
    /// The stream's shared timer has fired, so the caller must now set its own timer. The answer will arrive
    /// on this new receiver.
    TimerFired(oneshot::Receiver<Notification>),
}

/// The channel to a waiting caller. If it is dropped without an answer, the caller gets an error.
#[derive(Debug)]
pub(super) struct Responder {
    sender: Option<oneshot::Sender<Notification>>,
    is_sent: bool,
    has_own_timer: bool,
}

impl Responder {
    pub(super) fn new(sender: oneshot::Sender<Notification>) -> Self {
        Self { sender: Some(sender), is_sent: false, has_own_timer: false }
    }

    /// Returns whether the caller has stopped waiting.
    pub(super) fn is_closed(&self) -> bool {
        self.sender.as_ref().is_none_or(oneshot::Sender::is_closed)
    }

    /// Notifies the caller that the shared timer has fired, so that it sets its own timer. Only the first
    /// call has an effect.
    pub(super) fn notify_timer_fired(&mut self) {
        if !mem::replace(&mut self.has_own_timer, true) {
            let (sender, receiver) = oneshot::channel();
            self.notify(Notification::TimerFired(receiver));
            self.sender = Some(sender);
        }
    }

    fn complete(mut self, answer: RequestResult) {
        self.notify(Notification::Answer(answer));
    }

    fn notify(&mut self, notification: Notification) {
        if let Some(sender) = self.sender.take() {
            // The caller may have stopped waiting.
            let _ = sender.send(notification);
        }
    }
}

impl Drop for Responder {
    fn drop(&mut self) {
        if self.sender.is_some() {
            self.notify(Notification::Answer(Err(if self.is_sent {
                NoAnswer::Lost
            } else {
                NoAnswer::Unsent
            })));
        }
    }
}

/// The callers whose requests were sent on one stream and are not answered yet.
#[derive(Debug)]
pub(super) struct InFlight {
    /// The responders by sequence number, or `None` once the stream has ended.
    responders: Mutex<Option<FxHashMap<u64, Responder>>>,
    /// The answers from the last response message that have not been delivered yet.
    undelivered: Mutex<vec::IntoIter<(Responder, Option<batched_answer::Result>)>>,
    /// Whether the last message answered exactly one caller, and no other was waiting.
    had_single_caller: AtomicBool,
}

impl Default for InFlight {
    fn default() -> Self {
        let responders = Mutex::new(Some(FxHashMap::default()));
        Self { responders, undelivered: Mutex::default(), had_single_caller: AtomicBool::new(false) }
    }
}

impl InFlight {
    fn lock(&self) -> MutexGuard<'_, Option<FxHashMap<u64, Responder>>> {
        self.responders.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers requests that are about to be sent. Returns `false` if the stream has ended, in which case
    /// their callers get `NoAnswer::Unsent`.
    pub(super) fn register(&self, requests: Vec<(u64, Responder)>) -> bool {
        let mut responders = self.lock();
        let Some(responders) = responders.as_mut() else { return false };
        for (sequence, mut responder) in requests {
            responder.is_sent = true;
            responders.insert(sequence, responder);
        }
        true
    }

    /// Returns whether the stream seems to have a single caller, and clears that hint until the next answer.
    pub(super) fn take_single_caller_hint(&self) -> bool {
        self.had_single_caller.swap(false, Ordering::Relaxed)
    }

    /// Delivers answers to their callers. Only the stream's task calls this.
    pub(super) fn deliver(&self, answers: Vec<BatchedAnswer>) {
        let mut answered = Vec::with_capacity(answers.len());
        if let Some(responders) = self.lock().as_mut() {
            let take_responder =
                |answer: BatchedAnswer| Some((responders.remove(&answer.sequence)?, answer.result));
            answered.extend(answers.into_iter().filter_map(take_responder));
            self.had_single_caller.store(answered.len() == 1 && responders.is_empty(), Ordering::Relaxed);
        }
        *self.undelivered.lock().unwrap_or_else(PoisonError::into_inner) = answered.into_iter();
        self.deliver_remaining();
    }

    /// Delivers the answers that [`deliver`](Self::deliver) has not handed out yet. The sending task calls
    /// this too, because waking the first caller may preempt the delivering task. Otherwise the callers would
    /// wake one at a time, and each one's next request would be sent in a separate message.
    pub(super) fn deliver_remaining(&self) {
        let next = || self.undelivered.lock().unwrap_or_else(PoisonError::into_inner).next();
        while let Some((responder, result)) = next() {
            // A result that this client version does not know leaves the outcome unknown.
            responder.complete(result.ok_or(NoAnswer::Lost));
        }
    }

    /// Notifies all callers that the shared timer has fired, so that they set their own timers.
    pub(super) fn notify_timer_fired(&self) {
        self.lock().iter_mut().flat_map(FxHashMap::values_mut).for_each(Responder::notify_timer_fired);
    }

    /// Marks the stream as ended, and fails all unanswered requests with `reason`.
    pub(super) fn fail_all(&self, reason: &NoAnswer) {
        let responders = self.lock().take();
        for responder in responders.into_iter().flat_map(FxHashMap::into_values) {
            responder.complete(Err(reason.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stream_appears_to_have_single_caller_only_after_one_answer_with_none_pending() {
        let had_single_caller = |sent: &[u64], answered: &[u64]| {
            let in_flight = InFlight::default();
            assert!(in_flight.register(
                sent.iter().map(|sequence| (*sequence, Responder::new(oneshot::channel().0))).collect()
            ));
            in_flight.deliver(
                answered.iter().map(|sequence| BatchedAnswer { sequence: *sequence, result: None }).collect(),
            );
            [in_flight.take_single_caller_hint(), in_flight.take_single_caller_hint()]
        };
        assert_eq!(had_single_caller(&[1], &[1]), [true, false]);
        assert_eq!(had_single_caller(&[1, 2], &[1]), [false, false]);
        assert_eq!(had_single_caller(&[1, 2], &[1, 2]), [false, false]);
    }
}
