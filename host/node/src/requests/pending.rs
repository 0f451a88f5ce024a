//! Tracks the requests that await an outcome, each with its waiter.

use super::Unanswered;
use crate::applying::Answer;
use quorate_consensus::{Refusal, RequestId};
use std::collections::BTreeMap;

/// How a request ended, as reported by the replica or by Raft.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RequestOutcome {
    /// The request reached the apply stage, and the replica returned this answer.
    Answered(Answer),
    /// Raft refused the request, or lost track of it.
    Refused(Refusal),
}

impl RequestOutcome {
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
    waiters: BTreeMap<RequestId, T>,
}

impl<T> Default for PendingRequests<T> {
    fn default() -> Self {
        Self { waiters: BTreeMap::new() }
    }
}

impl<T> PendingRequests<T> {
    /// Registers the waiter of a request. The request ID must be unique.
    pub fn register(&mut self, request: RequestId, waiter: T) {
        self.waiters.insert(request, waiter);
    }

    /// Removes a finished request, and returns its waiter with the result to deliver. Returns `None` if the
    /// caller no longer waits.
    pub fn complete(
        &mut self,
        request: RequestId,
        outcome: RequestOutcome,
    ) -> Option<(T, Result<Answer, Unanswered>)> {
        Some((self.remove(request)?, outcome.into_answer()))
    }

    /// Removes and returns a request's waiter, to deliver something other than an answer or because the
    /// caller stopped waiting.
    pub fn remove(&mut self, request: RequestId) -> Option<T> {
        self.waiters.remove(&request)
    }

    /// Returns the number of unanswered requests.
    #[must_use]
    pub fn count(&self) -> usize {
        self.waiters.len()
    }

    /// Returns the waiter of a request, if it is still pending.
    #[must_use]
    pub fn get(&self, request: RequestId) -> Option<&T> {
        self.waiters.get(&request)
    }
}
