//! Tracks the requests that await an outcome, each with its waiter.

use super::Unanswered;
use crate::applying::Answer;
use quorate_consensus::{Refusal, RequestId};
use std::collections::BTreeMap;

/// How a request ended, as reported by the replica or by Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Came {
    /// The request reached the apply stage, and the replica returned this answer.
    Answered(Answer),
    /// Raft refused the request, or lost track of it.
    Refused(Refusal),
}

impl Came {
    /// Converts the outcome into the result for the caller.
    ///
    /// # Errors
    /// If the request was refused, or if it is unknown whether it took effect.
    pub fn into_answer(self) -> Result<Answer, Unanswered> {
        match self {
            Self::Answered(Answer::OutcomeUnknown) => Err(Refusal::LeadershipLost.into()),
            Self::Answered(answer) => Ok(answer),
            Self::Refused(refusal) => Err(refusal.into()),
        }
    }
}

/// A node's unanswered requests, each with a waiter of type `T`.
#[derive(Debug)]
pub struct PendingRequests<T> {
    waiting: BTreeMap<RequestId, T>,
}

impl<T> Default for PendingRequests<T> {
    fn default() -> Self {
        Self { waiting: BTreeMap::new() }
    }
}

impl<T> PendingRequests<T> {
    /// Registers the waiter of a request. The request ID must be unique.
    pub fn begin(&mut self, request: RequestId, who: T) {
        self.waiting.insert(request, who);
    }

    /// Removes a finished request, and returns its waiter with the result to deliver. Returns `None` if the
    /// caller no longer waits.
    pub fn end(&mut self, request: RequestId, came: Came) -> Option<(T, Result<Answer, Unanswered>)> {
        Some((self.take(request)?, came.into_answer()))
    }

    /// Removes and returns a request's waiter, to deliver something other than an answer or because the
    /// caller stopped waiting.
    pub fn take(&mut self, request: RequestId) -> Option<T> {
        self.waiting.remove(&request)
    }

    /// Returns the number of unanswered requests.
    #[must_use]
    pub fn count(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the waiter of a request, if it is still pending.
    #[must_use]
    pub fn get(&self, request: RequestId) -> Option<&T> {
        self.waiting.get(&request)
    }
}
