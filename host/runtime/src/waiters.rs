//! Tracks this node's pending requests, and delivers each outcome to the task that waits for it.

use crate::{Deadline, RequestError, view::QueryResult};
use bytes::Bytes;
use quorate_consensus::{Refusal, RequestId};
use quorate_node::{
    applying::Answer,
    requests::{PendingBatches, PendingRequests, RequestOutcome, Unanswered},
};
use quorate_types::{Member, TraceContext};
use std::{
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{mpsc, oneshot},
    time::timeout,
};

/// Waits until the deadline for the outcome of a request that may already be in the log.
pub(crate) async fn await_answer(
    deadline: Deadline,
    answer: oneshot::Receiver<Result<Answer, Unanswered>>,
) -> Result<Answer, Unanswered> {
    match timeout(deadline.remaining(), answer).await {
        Ok(Ok(result)) => result,
        Ok(Err(_)) => Err(Unanswered::SHUT_DOWN),
        Err(_) => Err(Unanswered::TIMED_OUT),
    }
}

/// Why a read attempt failed.
#[derive(Debug)]
pub(crate) enum ReadFailure {
    /// Raft did not serve the read.
    Unanswered(Unanswered),
    /// A permanent error, which a retry would not fix.
    Error(RequestError),
}

/// A read that waits for the replica's state to be current enough, and then runs its queries, if any.
pub(crate) struct PendingRead {
    /// The queries for the plugin. If empty, the read is only a barrier.
    pub(crate) requests: Vec<Bytes>,
    /// The routing key of each request, which selects its range; empty if no request has one.
    pub(crate) routes: Vec<Option<quorate_types::Route>>,
    /// The caller of all these requests.
    pub(crate) caller: Option<quorate_types::Caller>,
    /// When the read was issued, by the monotonic clock. Set only for linearizable reads, which a quorum
    /// confirms.
    pub(crate) issued_at: Option<Duration>,
    pub(crate) trace: Option<TraceContext>,
    /// Receives the results of a prefix of `requests`, which includes at least the first one.
    pub(crate) reply: oneshot::Sender<Result<Vec<QueryResult>, ReadFailure>>,
    /// Set once the read index is known, so that a timeout can report whether confirming or applying was too
    /// slow.
    pub(crate) is_confirmed: Arc<AtomicBool>,
}

impl PendingRead {
    /// Completes the read with a failure.
    pub(crate) fn fail(self, failure: ReadFailure) {
        // The caller may have stopped waiting.
        let _ = self.reply.send(Err(failure));
    }

    /// Fails the read because Raft refused it.
    pub(crate) fn refuse(self, refusal: Refusal) {
        self.fail(ReadFailure::Unanswered(refusal.into()));
    }
}

/// The completion handle of a pending request.
pub(crate) enum Waiter {
    /// Waits for the replica's answer once the request is applied.
    Answer(oneshot::Sender<Result<Answer, Unanswered>>),
    /// Waits until a read may be served.
    Read(PendingRead),
    /// Waits until another replica has become the leader.
    Transfer(oneshot::Sender<Result<Member, Unanswered>>),
}

impl Waiter {
    /// Delivers the answer. It is dropped if the caller has stopped waiting, or expects another kind of
    /// result.
    fn complete(self, answer: Result<Answer, Unanswered>) {
        match (self, answer) {
            (Self::Answer(reply), answer) => drop(reply.send(answer)),
            (Self::Read(read), Err(unanswered)) => read.fail(ReadFailure::Unanswered(unanswered)),
            (Self::Transfer(reply), Err(unanswered)) => drop(reply.send(Err(unanswered))),
            (Self::Read(_) | Self::Transfer(_), Ok(_)) => {}
        }
    }
}

/// The outcomes of requests that belong to one batch.
pub(crate) type BatchAnswers = Vec<(RequestId, Result<Answer, Unanswered>)>;

#[derive(Default)]
struct Pending {
    requests: PendingRequests<Waiter>,
    batches: PendingBatches<mpsc::UnboundedSender<BatchAnswers>>,
}

/// The table of this node's unanswered requests.
#[derive(Default)]
pub(crate) struct Waiters {
    next_id: AtomicU64,
    pending: Mutex<Pending>,
}

crate::thread_safety::impl_send_sync!(Waiters { next_id, pending });

impl Waiters {
    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of pending requests.
    pub(crate) fn count(&self) -> usize {
        let pending = self.lock();
        pending.requests.count() + pending.batches.request_count()
    }

    /// Allocates a request ID without registering a waiter.
    pub(crate) fn next_request_id(&self) -> RequestId {
        RequestId(self.next_id.fetch_add(1, Ordering::Relaxed))
    }

    /// Registers `waiter` under a new request ID. Dropping the returned guard unregisters it.
    pub(crate) fn register(self: &Arc<Self>, waiter: Waiter) -> WaiterGuard {
        let request = self.next_request_id();
        self.lock().requests.register(request, waiter);
        WaiterGuard { waiters: self.clone(), request }
    }

    /// Registers one channel for `count` requests with consecutive IDs. Dropping the returned guard
    /// unregisters them all.
    pub(crate) fn register_batch(
        self: &Arc<Self>,
        count: usize,
        reply: mpsc::UnboundedSender<BatchAnswers>,
    ) -> WaiterGuard {
        let id_count = u64::try_from(count).unwrap_or(u64::MAX);
        let request = RequestId(self.next_id.fetch_add(id_count, Ordering::Relaxed));
        self.lock().batches.register(request, count, reply);
        WaiterGuard { waiters: self.clone(), request }
    }

    /// Delivers the answers of one log entry. Consecutive answers for the same batch channel are sent as one
    /// message.
    pub(crate) fn answer(&self, answers: Vec<(RequestId, Answer)>) {
        if answers.is_empty() {
            return;
        }
        let (mut singles, mut batched) = (Vec::new(), Vec::<(mpsc::UnboundedSender<_>, BatchAnswers)>::new());
        let mut pending = self.lock();
        for (request, answer) in answers {
            let outcome = RequestOutcome::Answered(answer);
            let Some(reply) = pending.batches.get(request) else {
                singles.extend(pending.requests.complete(request, outcome));
                continue;
            };
            match batched.last_mut() {
                Some((channel, batch)) if channel.same_channel(reply) => {
                    batch.push((request, outcome.into_answer()));
                }
                _ => batched.push((reply.clone(), vec![(request, outcome.into_answer())])),
            }
        }
        // Unlock first: a woken thread may preempt this one, and then needs the lock.
        drop(pending);
        singles.into_iter().for_each(|(waiter, answer)| waiter.complete(answer));
        for (reply, answers) in batched {
            // The caller may have stopped waiting.
            let _ = reply.send(answers);
        }
    }

    /// Fails a request that Raft refused.
    pub(crate) fn refuse(&self, request: RequestId, refusal: Refusal) {
        let outcome = RequestOutcome::Refused(refusal);
        let mut pending = self.lock();
        if let Some(reply) = pending.batches.get(request) {
            let _ = reply.send(vec![(request, outcome.into_answer())]);
        } else if let Some((waiter, answer)) = pending.requests.complete(request, outcome) {
            waiter.complete(answer);
        }
    }

    /// Removes and returns the read with this request ID, if its caller is still waiting.
    pub(crate) fn take_read(&self, request: RequestId) -> Option<PendingRead> {
        match self.take(request)? {
            Waiter::Read(read) => Some(read),
            _ => None,
        }
    }

    /// Completes a leadership transfer request with the new leader.
    pub(crate) fn complete_transfer(&self, request: RequestId, leader: Member) {
        if let Some(Waiter::Transfer(reply)) = self.take(request) {
            let _ = reply.send(Ok(leader));
        }
    }

    fn take(&self, request: RequestId) -> Option<Waiter> {
        self.lock().requests.remove(request)
    }
}

/// A guard that keeps a request, or a batch of requests, registered until it is dropped.
pub(crate) struct WaiterGuard {
    waiters: Arc<Waiters>,
    request: RequestId,
}

impl WaiterGuard {
    /// The request's ID, or the first ID of a batch.
    pub(crate) fn request(&self) -> RequestId {
        self.request
    }
}

impl Drop for WaiterGuard {
    fn drop(&mut self) {
        // Unregister after a cancellation or timeout, so that abandoned requests do not accumulate.
        let mut pending = self.waiters.lock();
        let waiter = pending.requests.remove(self.request);
        let batch = pending.batches.remove(self.request);
        drop(pending);
        drop((waiter, batch));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropping_the_guard_unregisters_the_request() {
        let waiters = Arc::<Waiters>::default();
        let (reply, answer) = oneshot::channel();
        let guard = waiters.register(Waiter::Answer(reply));
        let request = guard.request();
        drop(guard);
        assert!(waiters.lock().requests.get(request).is_none());
        waiters.refuse(request, Refusal::Witness);
        assert!(answer.blocking_recv().is_err());
    }

    #[test]
    fn refusal_is_delivered_to_the_waiter() {
        let waiters = Arc::<Waiters>::default();
        let (reply, answer) = oneshot::channel();
        let guard = waiters.register(Waiter::Answer(reply));
        waiters.refuse(guard.request(), Refusal::Witness);
        assert_eq!(answer.blocking_recv(), Ok(Err(Unanswered::Refused(Refusal::Witness))));
    }
}
