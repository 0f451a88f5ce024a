//! Serves queries: establishes that the replica's state is current enough, and retries reads that get no
//! response.

use super::{Requests, inbox_error, levels::ROUTING_FEATURE, rate_exceeded, refuse_catalog};
use crate::{
    Deadline, RequestError, clock,
    traces::current_trace,
    view::{Consistency, QueryResult},
    waiters::{PendingRead, ReadFailure, Waiter, WaiterGuard},
};
use bytes::Bytes;
use quorate_catalog::Denied;
use quorate_consensus::{Input, ReadMode, Request};
use quorate_node::requests::{FinalReadError, ReadAttemptFailure, ReadStep};
use quorate_replica::ports::Outcome;
use quorate_types::{Caller, GroupId, Level, Route};
use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};
use tokio::{sync::oneshot, time::timeout};

/// A read attempt in flight.
struct ReadAttempt {
    answer: oneshot::Receiver<Result<Vec<QueryResult>, ReadFailure>>,
    is_confirmed: Arc<AtomicBool>,
    /// Unregisters the waiter when the attempt is dropped. `None` if the read bypassed Raft.
    _registration: Option<WaiterGuard>,
}

impl Requests {
    /// Answers a query from the state of this node's replica, whether or not it is the leader.
    ///
    /// # Errors
    /// If this node holds no working replica, or a linearizable query reaches no quorum.
    pub async fn query(
        &self,
        group: GroupId,
        request: Bytes,
        caller: Option<&Caller>,
        consistency: Consistency,
        deadline: Deadline,
    ) -> Result<QueryResult, RequestError> {
        self.routed_query(group, request, None, caller, consistency, deadline).await
    }

    /// Like [`query`](Self::query), but fails unless the group is the range (shard) that owns the routing key
    /// in `route`.
    pub(crate) async fn routed_query(
        &self,
        group: GroupId,
        request: Bytes,
        route: Option<Route>,
        caller: Option<&Caller>,
        consistency: Consistency,
        deadline: Deadline,
    ) -> Result<QueryResult, RequestError> {
        let results = self.queries(group, &[request], &[route], caller, consistency, deadline).await?.next();
        results.ok_or_else(|| RequestError::Internal {
            detail: "a query completed without a result".to_owned(),
        })?
    }

    /// Answers the first request as [`query`](Self::query) does, and as many of the following requests as
    /// finish quickly. The caller must resubmit the rest. `routes` has the routing key of each request.
    ///
    /// # Errors
    /// Those of `query`. [`RequestError::RequestTooLarge`] applies only to the first request, and any other
    /// error to all.
    pub async fn queries(
        &self,
        group: GroupId,
        requests: &[Bytes],
        routes: &[Option<Route>],
        caller: Option<&Caller>,
        consistency: Consistency,
        deadline: Deadline,
    ) -> Result<impl Iterator<Item = Result<QueryResult, RequestError>> + use<'_>, RequestError> {
        refuse_catalog(group)?;
        let routes = if routes.iter().any(Option::is_some) { routes } else { &[] };
        if !routes.is_empty() {
            self.require_finalized(Level::RANGES, ROUTING_FEATURE, deadline).await?;
        }
        let bytes_max = self.admit_query(group)?;
        let fitting = match requests.iter().position(|request| request.len() > bytes_max) {
            Some(0) => {
                return Err(RequestError::RequestTooLarge { group, bytes: requests[0].len(), bytes_max });
            }
            Some(too_large) => &requests[..too_large],
            None => requests,
        };
        let results = self.read(group, fitting, routes, caller, consistency, deadline).await?;
        if self.metrics.measures_requests {
            let latency = deadline.elapsed();
            results.iter().for_each(|_| self.metrics.query_latency.record(latency));
            if let Some(replica) = self.router.registry.get(group) {
                results.iter().for_each(|_| replica.shared.counters.query_latency.record(latency));
            }
        }
        Ok(results.into_iter().map(move |queried| match queried.outcome {
            Outcome::Range(refusal) => Err(self.router.range_error(group, refusal)),
            // This is not checked before the read, because the replica may still have to apply an upgrade.
            _ if queried.outcome.is_closed_to_users() => Err(Denied::PluginClosedToUsers.into()),
            _ => Ok(queried),
        }))
    }

    /// Checks the tenant's fuel quota, and returns the maximum size of a request in bytes.
    pub(super) fn admit_query(&self, group: GroupId) -> Result<usize, RequestError> {
        let replica = self.router.replica(group)?;
        let shared = &replica.shared;
        shared.meter.load().record_request();
        shared.limiter.admit_query(clock::monotonic).map_err(|exceeded| rate_exceeded(shared, exceeded))?;
        Ok(usize::try_from(shared.command_bytes_max.load(Ordering::Relaxed)).unwrap_or(usize::MAX))
    }

    /// Waits until this node has applied every command that any node acknowledged before the call.
    pub(crate) async fn barrier(&self, group: GroupId, deadline: Deadline) -> Result<(), RequestError> {
        // Boxed, because otherwise the future of every API call would reserve space for this read's future,
        // although few calls need it.
        Box::pin(self.read(group, &[], &[], None, Consistency::Linearizable, deadline)).await.map(|_| ())
    }

    async fn read(
        &self,
        group: GroupId,
        requests: &[Bytes],
        routes: &[Option<Route>],
        caller: Option<&Caller>,
        consistency: Consistency,
        deadline: Deadline,
    ) -> Result<Vec<QueryResult>, RequestError> {
        if group.is_catalog() {
            Box::pin(self.router.wait_for_membership(deadline)).await?;
        }
        loop {
            let mut attempt =
                self.start_attempt(group, requests.to_vec(), routes.to_vec(), caller, consistency)?;
            let mut attempt_timeout = self.attempts.attempt_timeout(deadline.remaining());
            let retry_delay = loop {
                let attempt_result = match timeout(attempt_timeout, &mut attempt.answer).await {
                    Ok(Ok(Ok(queried))) => return Ok(queried),
                    Ok(Ok(Err(ReadFailure::Error(error)))) => return Err(error),
                    Ok(Ok(Err(ReadFailure::Unanswered(unanswered)))) => {
                        ReadAttemptFailure::Unanswered(unanswered)
                    }
                    Ok(Err(_)) if self.stopping.is_cancelled() => return Err(RequestError::ShuttingDown),
                    Ok(Err(_)) => ReadAttemptFailure::Dropped,
                    Err(_) => ReadAttemptFailure::NoResponse {
                        is_confirmed: attempt.is_confirmed.load(Ordering::Relaxed),
                    },
                };
                match self.attempts.next_step(deadline.remaining(), attempt_result) {
                    ReadStep::Wait => attempt_timeout = deadline.remaining(),
                    ReadStep::Retry(retry_delay) => break retry_delay,
                    ReadStep::Fail(failure) => return Err(self.read_error(group, failure, deadline)),
                }
            };
            drop(attempt);
            tokio::time::sleep(retry_delay).await;
        }
    }

    fn start_attempt(
        &self,
        group: GroupId,
        requests: Vec<Bytes>,
        routes: Vec<Option<Route>>,
        caller: Option<&Caller>,
        consistency: Consistency,
    ) -> Result<ReadAttempt, RequestError> {
        let replica = self.router.replica(group)?;
        let (reply, answer) = oneshot::channel();
        let mode = consistency.read_mode(|max_staleness| replica.shared.is_within_staleness(max_staleness));
        let requested_at = (mode == Some(ReadMode::Linearizable)).then(clock::monotonic);
        let is_confirmed = Arc::new(AtomicBool::new(mode.is_none()));
        let (shared_is_confirmed, trace) = (is_confirmed.clone(), current_trace());
        let ticket = PendingRead {
            requests,
            routes,
            caller: caller.cloned(),
            issued_at: requested_at,
            trace,
            reply,
            is_confirmed: shared_is_confirmed,
        };
        let Some(mode) = mode else {
            replica.read(0, vec![ticket]);
            return Ok(ReadAttempt { answer, is_confirmed, _registration: None });
        };
        let registration = self.waiters.register(Waiter::Read(ticket));
        let read = Input::request(group, registration.request(), Request::Read(mode));
        self.inbox.push_request(replica.shared.info.name.tenant(), read).map_err(inbox_error)?;
        Ok(ReadAttempt { answer, is_confirmed, _registration: Some(registration) })
    }

    fn read_error(&self, group: GroupId, failure: FinalReadError, deadline: Deadline) -> RequestError {
        let waited = deadline.elapsed();
        match failure {
            FinalReadError::Refused(refusal) => self.router.refusal_error(group, 0, refusal),
            // Even a healthy quorum may take this long, for example during an election, so do not report
            // `NoQuorum` yet.
            FinalReadError::Unconfirmed if waited < self.attempts.attempt_timeout_max => {
                let waiting_for = "a quorum to confirm the read index".to_owned();
                RequestError::DeadlineExceeded { waiting_for, waited }
            }
            FinalReadError::Unconfirmed => {
                RequestError::NoQuorum { group, detail: "no majority confirmed the read", waited }
            }
            FinalReadError::TimedOut => {
                let waiting_for = "the replica to catch up and the plugin to respond".to_owned();
                RequestError::DeadlineExceeded { waiting_for, waited }
            }
        }
    }
}
