//! Who waits for what came of which request.

use crate::{Deadline, RequestError, view::Queried};
use bytes::Bytes;
use quorate_consensus::{Refusal, RequestId};
use quorate_node::{
    applying::Answer,
    requests::{Came, PendingBatches, PendingRequests, Unanswered},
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

/// Waits for what came of a request that may be in the log by now.
pub(crate) async fn answered(
    deadline: Deadline,
    answer: oneshot::Receiver<Result<Answer, Unanswered>>,
) -> Result<Answer, Unanswered> {
    match timeout(deadline.remaining(), answer).await {
        Ok(Ok(answered)) => answered,
        Ok(Err(_)) => Err(Unanswered::SHUT_DOWN),
        Err(_) => Err(Unanswered::LATE),
    }
}

/// How an attempt to read failed.
#[derive(Debug)]
pub(crate) enum ReadFailure {
    /// Raft does not answer it.
    Unanswered(Unanswered),
    /// Asking again is of no use.
    Error(RequestError),
}

/// A read that waits for its turn, and perhaps for queries to be run.
pub(crate) struct ReadTicket {
    /// What to ask the plugin; nothing: only that the state is new enough.
    pub(crate) requests: Vec<Bytes>,
    /// The route of each request; empty if none has one.
    pub(crate) routes: Vec<Option<quorate_types::Route>>,
    /// The caller of all these requests.
    pub(crate) caller: Option<quorate_types::Caller>,
    /// When it was asked, by the monotonic clock, if a majority is to confirm it.
    pub(crate) asked: Option<Duration>,
    /// The trace that it belongs to.
    pub(crate) trace: Option<TraceContext>,
    /// Where the answers go: that of the first request, and of some behind it.
    pub(crate) reply: oneshot::Sender<Result<Vec<Queried>, ReadFailure>>,
    /// Set once it is known how new the state must be, so that whoever runs out of time knows what was
    /// missing.
    pub(crate) is_confirmed: Arc<AtomicBool>,
}

impl ReadTicket {
    /// Gives up on it.
    pub(crate) fn fail(self, failure: ReadFailure) {
        // Whoever asked may have gone.
        let _ = self.reply.send(Err(failure));
    }

    /// Raft does not answer it.
    pub(crate) fn refuse(self, refusal: Refusal) {
        self.fail(ReadFailure::Unanswered(refusal.into()));
    }
}

/// What a request waits for.
pub(crate) enum Waiter {
    /// What the replica says once the request is applied.
    Answer(oneshot::Sender<Result<Answer, Unanswered>>),
    /// The moment when a read may be answered.
    Read(ReadTicket),
    /// The moment when another replica leads.
    Transfer(oneshot::Sender<Result<Member, Unanswered>>),
}

impl Waiter {
    /// Whoever asked may have gone. A request that is answered by what its waiter does not wait for is
    /// dropped.
    fn tell(self, answer: Result<Answer, Unanswered>) {
        match (self, answer) {
            (Self::Answer(reply), answer) => drop(reply.send(answer)),
            (Self::Read(ticket), Err(unanswered)) => ticket.fail(ReadFailure::Unanswered(unanswered)),
            (Self::Transfer(reply), Err(unanswered)) => drop(reply.send(Err(unanswered))),
            (Self::Read(_) | Self::Transfer(_), Ok(_)) => {}
        }
    }
}

/// What came of requests of one batch.
pub(crate) type BatchAnswers = Vec<(RequestId, Result<Answer, Unanswered>)>;

#[derive(Default)]
struct Pending {
    requests: PendingRequests<Waiter>,
    batches: PendingBatches<mpsc::UnboundedSender<BatchAnswers>>,
}

/// Every request of this node that is not answered.
#[derive(Default)]
pub(crate) struct Waiters {
    next: AtomicU64,
    pending: Mutex<Pending>,
}

crate::thread_safety::threads_share!(Waiters { next, pending });

impl Waiters {
    fn lock(&self) -> MutexGuard<'_, Pending> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many requests wait.
    pub(crate) fn count(&self) -> usize {
        let pending = self.lock();
        pending.requests.count() + pending.batches.count()
    }

    /// A number for a request that nobody waits for.
    pub(crate) fn number(&self) -> RequestId {
        RequestId(self.next.fetch_add(1, Ordering::Relaxed))
    }

    /// Has `waiter` wait for a request. It is forgotten when what is returned is dropped.
    pub(crate) fn wait(self: &Arc<Self>, waiter: Waiter) -> Waiting {
        let request = self.number();
        self.lock().requests.begin(request, waiter);
        Waiting { waiters: self.clone(), request }
    }

    /// Has one wait for so many requests, whose numbers follow each other. All of them are forgotten when
    /// what is returned is dropped.
    pub(crate) fn wait_for_all(
        self: &Arc<Self>,
        count: usize,
        reply: mpsc::UnboundedSender<BatchAnswers>,
    ) -> Waiting {
        let numbers = u64::try_from(count).unwrap_or(u64::MAX);
        let request = RequestId(self.next.fetch_add(numbers, Ordering::Relaxed));
        self.lock().batches.begin(request, count, reply);
        Waiting { waiters: self.clone(), request }
    }

    /// Answers the requests of one entry: those for which one waits at once.
    pub(crate) fn answer(&self, answers: Vec<(RequestId, Answer)>) {
        if answers.is_empty() {
            return;
        }
        let (mut alone, mut together) = (Vec::new(), Vec::<(mpsc::UnboundedSender<_>, BatchAnswers)>::new());
        let mut pending = self.lock();
        for (request, answer) in answers {
            let came = Came::Answered(answer);
            let Some(reply) = pending.batches.get(request) else {
                alone.extend(pending.requests.end(request, came));
                continue;
            };
            match together.last_mut() {
                Some((same, told)) if same.same_channel(reply) => told.push((request, came.into_answer())),
                _ => together.push((reply.clone(), vec![(request, came.into_answer())])),
            }
        }
        // Whoever is woken may take the core of this thread, and needs the lock next.
        drop(pending);
        alone.into_iter().for_each(|(waiter, answer)| waiter.tell(answer));
        for (reply, answers) in together {
            // Whoever asked may have gone.
            let _ = reply.send(answers);
        }
    }

    /// Raft does not answer this request.
    pub(crate) fn refuse(&self, request: RequestId, refusal: Refusal) {
        let came = Came::Refused(refusal);
        let mut pending = self.lock();
        if let Some(reply) = pending.batches.get(request) {
            let _ = reply.send(vec![(request, came.into_answer())]);
        } else if let Some((waiter, answer)) = pending.requests.end(request, came) {
            waiter.tell(answer);
        }
    }

    /// The read that this request stands for, if somebody still waits for it.
    pub(crate) fn read(&self, request: RequestId) -> Option<ReadTicket> {
        match self.take(request)? {
            Waiter::Read(ticket) => Some(ticket),
            _ => None,
        }
    }

    /// The leadership that this request was to hand over is this member's now.
    pub(crate) fn transferred(&self, request: RequestId, leader: Member) {
        if let Some(Waiter::Transfer(reply)) = self.take(request) {
            let _ = reply.send(Ok(leader));
        }
    }

    fn take(&self, request: RequestId) -> Option<Waiter> {
        self.lock().requests.take(request)
    }
}

/// A request, or a batch of them, that somebody waits for.
pub(crate) struct Waiting {
    waiters: Arc<Waiters>,
    request: RequestId,
}

impl Waiting {
    /// Its number; the first of a batch.
    pub(crate) fn request(&self) -> RequestId {
        self.request
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        // When the caller has gone or its time is over, the table must not grow by what nobody will take.
        let mut pending = self.waiters.lock();
        let waiter = pending.requests.take(self.request);
        let batch = pending.batches.take(self.request);
        drop(pending);
        drop((waiter, batch));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_nobody_waits_for_any_more_leaves_nothing_behind() {
        let waiters = Arc::<Waiters>::default();
        let (reply, answer) = oneshot::channel();
        let waiting = waiters.wait(Waiter::Answer(reply));
        let request = waiting.request();
        drop(waiting);
        assert!(waiters.lock().requests.get(request).is_none());
        waiters.refuse(request, Refusal::Witness);
        assert!(answer.blocking_recv().is_err());
    }

    #[test]
    fn a_refusal_reaches_whoever_waits() {
        let waiters = Arc::<Waiters>::default();
        let (reply, answer) = oneshot::channel();
        let waiting = waiters.wait(Waiter::Answer(reply));
        waiters.refuse(waiting.request(), Refusal::Witness);
        assert_eq!(answer.blocking_recv(), Ok(Err(Unanswered::Refused(Refusal::Witness))));
    }
}
