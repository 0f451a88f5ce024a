//! Callers that wait for an answer.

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

/// Why a caller has no answer.
#[derive(Clone, Debug)]
pub(crate) enum NotAnswered {
    /// The request never left.
    Unsent,
    /// Nobody can tell any more.
    Lost,
    /// The stream ended so.
    Failed(Failed),
}

/// What comes of a request.
pub(crate) type Ending = Result<batched_answer::Result, NotAnswered>;

/// What a caller is told.
#[derive(Debug)]
pub(super) enum Word {
    Answer(Ending),
    /// To keep its own time. The answer comes here.
    Reminder(oneshot::Receiver<Word>),
}

/// A caller. Whatever happens, it is told something.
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

    /// Whether the caller waits no longer.
    pub(super) fn is_gone(&self) -> bool {
        self.reply.as_ref().is_none_or(oneshot::Sender::is_closed)
    }

    /// Has the caller keep its own time, unless it does.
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
            // The caller may have gone.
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

/// The callers whose requests were sent over one stream.
#[derive(Debug)]
pub(super) struct Unanswered {
    /// By the number of the request; none once the stream has ended.
    callers: Mutex<Option<FxHashMap<u64, Told>>>,
    /// The callers that the last message has answered, and that are yet to be told.
    answered: Mutex<vec::IntoIter<(Told, Option<batched_answer::Result>)>>,
    /// Whether the last answer was the only one that anybody waited for.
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

    /// These are about to be sent. False when the stream has ended: then they are told that they were not.
    pub(super) fn sent(&self, requests: Vec<(u64, Told)>) -> bool {
        let mut callers = self.lock();
        let Some(callers) = callers.as_mut() else { return false };
        for (number, mut told) in requests {
            told.is_sent = true;
            callers.insert(number, told);
        }
        true
    }

    /// Whether the stream seems to have one caller, which is then taken as not known until the next answer.
    pub(super) fn take_was_alone(&self) -> bool {
        self.was_alone.swap(false, Ordering::Relaxed)
    }

    /// Tells callers their answers. One task alone calls it.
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

    /// Tells those whom [`tell`](Self::tell) has not come to yet. The thread that is woken for the first caller may take
    /// the core from it, and would send that caller's next request alone, and so on for each of them.
    pub(super) fn tell_the_rest(&self) {
        let next = || self.answered.lock().unwrap_or_else(PoisonError::into_inner).next();
        while let Some((caller, result)) = next() {
            // A result that this version does not know says as little as none.
            caller.tell(result.ok_or(NotAnswered::Lost));
        }
    }

    /// Has all callers keep their own time.
    pub(super) fn remind(&self) {
        self.lock().iter_mut().flat_map(FxHashMap::values_mut).for_each(Told::remind);
    }

    /// The stream has ended: all that is without an answer ends so.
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
