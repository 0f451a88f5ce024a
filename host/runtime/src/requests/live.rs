//! Opens live queries on this node's replicas, and receives their answers.

use super::{Requests, Router, levels::ROUTING_FEATURE, refuse_catalog};
use crate::{
    Deadline, RequestError,
    counters::Metrics,
    replicas::{ApplyWork, LiveWork, ReplicaShared},
    view::QueryResult,
};
use quorate_catalog::Denied;
use quorate_node::live::{LiveAnswer, LiveId, LiveRequest};
use quorate_replica::ports::Outcome;
use quorate_types::{Caller, GroupId, GroupName, Level, RangeRefusal};
use std::sync::{
    Arc, Weak,
    atomic::{AtomicU64, Ordering},
};
use tokio::{sync::watch, time::timeout};

static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// An open live query.
pub struct LiveQuery {
    /// The first answer, which is linearizable.
    pub first: QueryResult,
    pub answers: LiveAnswers,
    pub registration: LiveRegistration,
}

/// Receives a live query's answers. Only the newest unread one is kept.
pub struct LiveAnswers {
    origin: Origin,
    receiver: watch::Receiver<Option<LiveAnswer>>,
    last: Option<Outcome>,
}

/// Keeps a live query running until it is dropped.
pub struct LiveRegistration {
    origin: Origin,
    id: LiveId,
    caller: Option<Caller>,
    replica: Weak<ReplicaShared>,
    /// Closes when the replica's watches end.
    end: watch::Receiver<()>,
    metrics: Arc<Metrics>,
}

/// The group of a live query, for its errors.
#[derive(Clone)]
struct Origin {
    router: Arc<Router>,
    group: GroupId,
    name: GroupName,
}

impl Requests {
    /// Opens a live query on `group`, to which `name` has resolved, and waits for its first answer.
    pub(crate) async fn live_query(
        &self,
        name: &GroupName,
        group: GroupId,
        request: LiveRequest,
        deadline: Deadline,
    ) -> Result<LiveQuery, RequestError> {
        refuse_catalog(group)?;
        if request.route.is_some() {
            self.require_finalized(Level::RANGES, ROUTING_FEATURE, deadline).await?;
        }
        let (bytes, bytes_max) = (request.payload.len(), self.admit_query(group)?);
        if bytes > bytes_max {
            return Err(RequestError::RequestTooLarge { group, bytes, bytes_max });
        }
        // The replica is chosen first, because the barrier would not cover one that is opened later.
        let replica = Arc::downgrade(&self.router.replica(group)?.shared);
        self.barrier(group, deadline).await?;
        let end = self.begin_watch(group, |replica| replica.events.end_signal())?;
        let origin = Origin { router: self.router.clone(), group, name: name.clone() };
        let id = LiveId(NEXT_ID.fetch_add(1, Ordering::Relaxed));
        let (caller, metrics) = (request.caller.clone(), self.metrics.clone());
        metrics.live_queries.fetch_add(1, Ordering::Relaxed);
        let registration = LiveRegistration { origin: origin.clone(), id, caller, replica, end, metrics };
        let (sender, receiver) = watch::channel(None);
        registration.send(LiveWork::Open { id, request, answers: sender });
        let mut answers = LiveAnswers { origin, receiver, last: None };
        let first = timeout(deadline.remaining(), answers.next()).await.map_err(|_| {
            let waiting_for = "the first answer of the live query".to_owned();
            RequestError::DeadlineExceeded { waiting_for, waited: deadline.elapsed() }
        })??;
        Ok(LiveQuery { first, answers, registration })
    }
}

impl LiveAnswers {
    /// Waits for an answer that differs from the previous one. This method is cancellation safe.
    ///
    /// # Errors
    /// If the replica has stopped, or no longer serves the routing key or the caller. The live query then ends.
    pub async fn next(&mut self) -> Result<QueryResult, RequestError> {
        loop {
            self.receiver.changed().await.map_err(|_| self.origin.ended())?;
            let answer = self.receiver.borrow_and_update().clone();
            let Some(LiveAnswer { applied, outcome, fuel, is_final, .. }) = answer else { continue };
            if is_final {
                return Err(self.refusal(outcome));
            }
            // A slow reader may have skipped the answers between two equal ones.
            if self.last.as_ref() != Some(&outcome) {
                self.last = Some(outcome.clone());
                return Ok(QueryResult { applied, outcome, fuel });
            }
        }
    }

    fn refusal(&self, outcome: Outcome) -> RequestError {
        let Origin { router, group, name } = &self.origin;
        match outcome {
            // The client must reconnect, because the HTTP API can then derive the routing key.
            Outcome::Range(RangeRefusal::KeyRequired) if self.last.is_some() => self.origin.ended(),
            Outcome::Range(RangeRefusal::KeyRequired) => RequestError::KeyRequired { name: name.clone() },
            Outcome::Range(refusal) => router.range_error(*group, refusal),
            outcome if outcome.is_closed_to_users() => Denied::PluginClosedToUsers.into(),
            _ => self.origin.ended(),
        }
    }
}

impl LiveRegistration {
    /// Reruns the query for `caller`, unless that is its caller already.
    pub fn set_caller(&mut self, caller: Option<Caller>) {
        if self.caller != caller {
            self.caller.clone_from(&caller);
            self.send(LiveWork::SetCaller(self.id, caller));
        }
    }

    /// Resolves when the replica's watches end, as when replication stalls. This method is cancellation safe.
    pub async fn ended(&mut self) -> RequestError {
        while self.end.changed().await.is_ok() {}
        self.origin.ended()
    }

    fn send(&self, work: LiveWork) {
        if let Some(replica) = self.replica.upgrade() {
            replica.send_to_apply(ApplyWork::Live(work));
        }
    }
}

impl Drop for LiveRegistration {
    fn drop(&mut self) {
        self.metrics.live_queries.fetch_sub(1, Ordering::Relaxed);
        self.send(LiveWork::Close(self.id));
    }
}

impl Origin {
    fn ended(&self) -> RequestError {
        if self.router.cluster.catalog_state().record_named(&self.name).is_none() {
            return RequestError::GroupNotFound { name: self.name.to_string() };
        }
        let detail =
            "the group was replaced or sharded, or its replica on this node has stopped or lost its leader";
        RequestError::GroupNotReady { group: self.group, detail: detail.to_owned() }
    }
}
