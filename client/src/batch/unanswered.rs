//! Tracks the requests in flight on a batch stream, and delivers their answers to the callers.

use crate::failed::Failed;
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
pub(crate) enum NotAnswered {
    /// The request was never sent.
    Unsent,
    /// The request was sent, but its outcome can no longer be determined.
    Lost,
    /// The stream ended with this error.
    Failed(Failed),
}

/// The final result of a batched request.
pub(crate) type Ending = Result<batched_answer::Result, NotAnswered>;

/// A message to a waiting caller.
#[derive(Debug)]
pub(super) enum Word {
    Answer(Ending),
    /// The caller must now set its own timer. The answer will arrive on this new receiver.
    Reminder(oneshot::Receiver<Word>),
}

/// The channel to a waiting caller. If it is dropped without an answer, the caller gets an error.
#[derive(Debug)]
pub(super) struct Told {
    reply: Option<oneshot::Sender<Word>>,
    is_sent: bool,
    is_reminded: bool,
}

impl Told {
    pub(super) fn new(reply: oneshot::Sender<Word>) -> Self {
        Self { reply: Some(reply), is_sent: false, is_reminded: false }
    }

    /// Returns whether the caller has stopped waiting.
    pub(super) fn is_gone(&self) -> bool {
        self.reply.as_ref().is_none_or(oneshot::Sender::is_closed)
    }

    /// Reminds the caller to set its own timer, unless it was already reminded.
    pub(super) fn remind(&mut self) {
        if !mem::replace(&mut self.is_reminded, true) {
            let (reply, answer) = oneshot::channel();
            self.say(Word::Reminder(answer));
            self.reply = Some(reply);
        }
    }

    fn tell(mut self, answer: Ending) {
        self.say(Word::Answer(answer));
    }

    fn say(&mut self, word: Word) {
        if let Some(reply) = self.reply.take() {
            // The caller may have stopped waiting.
            let _ = reply.send(word);
        }
    }
}

impl Drop for Told {
    fn drop(&mut self) {
        if self.reply.is_some() {
            self.say(Word::Answer(Err(if self.is_sent { NotAnswered::Lost } else { NotAnswered::Unsent })));
        }
    }
}

/// The callers whose requests were sent on one stream and are not answered yet.
#[derive(Debug)]
pub(super) struct Unanswered {
    /// The responders by sequence number, or `None` once the stream has ended.
    callers: Mutex<Option<FxHashMap<u64, Told>>>,
    /// The answers from the last response message that have not been delivered yet.
    answered: Mutex<vec::IntoIter<(Told, Option<batched_answer::Result>)>>,
    /// Whether the last message answered exactly one caller, and no other was waiting.
    was_alone: AtomicBool,
}

impl Default for Unanswered {
    fn default() -> Self {
        let callers = Mutex::new(Some(FxHashMap::default()));
        Self { callers, answered: Mutex::default(), was_alone: AtomicBool::new(false) }
    }
}

impl Unanswered {
    fn lock(&self) -> MutexGuard<'_, Option<FxHashMap<u64, Told>>> {
        self.callers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers requests that are about to be sent. Returns `false` if the stream has ended, in which case
    /// their callers get `NoAnswer::Unsent`.
    pub(super) fn sent(&self, requests: Vec<(u64, Told)>) -> bool {
        let mut callers = self.lock();
        let Some(callers) = callers.as_mut() else { return false };
        for (number, mut told) in requests {
            told.is_sent = true;
            callers.insert(number, told);
        }
        true
    }

    /// Returns whether the stream seems to have a single caller, and clears that hint until the next answer.
    pub(super) fn take_was_alone(&self) -> bool {
        self.was_alone.swap(false, Ordering::Relaxed)
    }

    /// Delivers answers to their callers. Only the stream's task calls this.
    pub(super) fn tell(&self, answers: Vec<BatchedAnswer>) {
        let mut told = Vec::with_capacity(answers.len());
        if let Some(callers) = self.lock().as_mut() {
            let waits = |answer: BatchedAnswer| Some((callers.remove(&answer.sequence)?, answer.result));
            told.extend(answers.into_iter().filter_map(waits));
            self.was_alone.store(told.len() == 1 && callers.is_empty(), Ordering::Relaxed);
        }
        *self.answered.lock().unwrap_or_else(PoisonError::into_inner) = told.into_iter();
        self.tell_the_rest();
    }

    /// Delivers the answers that [`deliver`](Self::deliver) has not reached yet. The thread that is woken for
    /// the first caller may preempt the delivering task. Without this step, it would send each caller's next
    /// request in a separate message.
    pub(super) fn tell_the_rest(&self) {
        let next = || self.answered.lock().unwrap_or_else(PoisonError::into_inner).next();
        while let Some((caller, result)) = next() {
            // A result that this client version does not know leaves the outcome unknown.
            caller.tell(result.ok_or(NotAnswered::Lost));
        }
    }

    /// Reminds all callers to set their own timers.
    pub(super) fn remind(&self) {
        self.lock().iter_mut().flat_map(FxHashMap::values_mut).for_each(Told::remind);
    }

    /// Marks the stream as ended, and fails all unanswered requests with `reason`.
    pub(super) fn end(&self, how: &NotAnswered) {
        let callers = self.lock().take();
        for caller in callers.into_iter().flat_map(FxHashMap::into_values) {
            caller.tell(Err(how.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_is_alone_only_if_nobody_else_was_answered_or_still_waits() {
        let was_alone = |sent: &[u64], answered: &[u64]| {
            let unanswered = Unanswered::default();
            assert!(
                unanswered
                    .sent(sent.iter().map(|number| (*number, Told::new(oneshot::channel().0))).collect())
            );
            unanswered.tell(
                answered.iter().map(|number| BatchedAnswer { sequence: *number, result: None }).collect(),
            );
            [unanswered.take_was_alone(), unanswered.take_was_alone()]
        };
        assert_eq!(was_alone(&[1], &[1]), [true, false]);
        assert_eq!(was_alone(&[1, 2], &[1]), [false, false]);
        assert_eq!(was_alone(&[1, 2], &[1, 2]), [false, false]);
    }
}
