//! Routes commands and queries through Raft, and returns their outcomes.

mod admission;
mod batches;
mod consumers;
mod levels;
mod live;
mod messages;
mod reads;
mod router;

pub use batches::{BatchedCommand, BatchedOutcome, Batches};
pub use live::{LiveAnswers, LiveQuery, LiveRegistration};
pub(crate) use router::Router;

use crate::{
    Deadline, NodeConfig, RequestError,
    counters::Metrics,
    inbox::{InboxError, RaftInbox},
    replicas::{Caller, EventReceiver, ReplicaShared},
    traces::Traces,
    view::{AppliedCommand, SnapshotTaken},
    waiters::{Waiter, Waiters, await_answer},
};
use quorate_catalog::Denied;
use quorate_consensus::{Command, Input, ReplicaStatus, Request};
use quorate_node::{
    applying::{Answer, ApplyInput},
    quotas::RateExceeded,
    requests::{ReadRetryPolicy, Unanswered, open_session},
};
use quorate_types::GroupId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// The delay before a read that no replica could serve is retried.
const READ_RETRY_DELAY: Duration = Duration::from_millis(25);
/// The timeout of one read attempt, in election timeouts. The read is then retried, since its messages may
/// have been lost.
const READ_ATTEMPT_ELECTIONS: u32 = 2;
/// The timeout of a session whose client specifies none, unless its group's limit is lower.
const SESSION_TIMEOUT_MS_DEFAULT: u64 = 60_000;

/// Passes requests to the replicas on this node, and waits for their outcomes.
pub struct Requests {
    pub(crate) router: Arc<Router>,
    inbox: Arc<RaftInbox>,
    waiters: Arc<Waiters>,
    metrics: Arc<Metrics>,
    traces: Arc<Traces>,
    attempts: ReadRetryPolicy,
    stopping: CancellationToken,
}

crate::thread_safety::impl_send_sync!(Requests {
    router,
    inbox,
    waiters,
    metrics,
    traces,
    attempts,
    stopping
});

impl Requests {
    pub(crate) fn new(
        config: &NodeConfig,
        router: Arc<Router>,
        inbox: Arc<RaftInbox>,
        waiters: Arc<Waiters>,
        metrics: Arc<Metrics>,
        traces: Arc<Traces>,
        stopping: CancellationToken,
    ) -> Self {
        let attempts = ReadRetryPolicy {
            attempt_timeout_max: config.election_timeout * READ_ATTEMPT_ELECTIONS,
            retry_delay: READ_RETRY_DELAY,
        };
        Self { router, inbox, waiters, metrics, traces, attempts, stopping }
    }

    /// Replicates a command, and returns once it is applied or found to be a duplicate. Works only on the
    /// group's leader.
    ///
    /// The command is queued before the first `await`, so futures that are polled in order keep their order,
    /// unless this node does not know yet that [all nodes support](Self::is_available) this kind of command.
    ///
    /// # Errors
    /// If the command was not applied, or [`RequestError::OutcomeUnknown`] if that is uncertain. A command
    /// with a ticket (a session ID and sequence number) or an idempotency key may then be submitted again.
    pub async fn submit(
        &self,
        group: GroupId,
        command: impl Into<Command>,
        deadline: Deadline,
    ) -> Result<AppliedCommand, RequestError> {
        refuse_catalog(group)?;
        let command = command.into();
        if !self.is_available(&command) {
            Box::pin(self.require_finalized(command.level(), levels::feature(&command), deadline)).await?;
        }
        self.propose(group, command, deadline).await
    }

    /// Opens a session, whose ID is in the outcome. A timeout of 0 selects the default.
    ///
    /// # Errors
    /// Those of [`submit`](Self::submit).
    pub async fn open_session(
        &self,
        group: GroupId,
        timeout_ms: u64,
        deadline: Deadline,
    ) -> Result<AppliedCommand, RequestError> {
        let catalog = self.router.cluster.catalog_state();
        let limit_ms = catalog.group(group).map_or(u64::MAX, |group| group.limits.session_timeout_ms_max);
        let timeout_ms = if timeout_ms == 0 { SESSION_TIMEOUT_MS_DEFAULT.min(limit_ms) } else { timeout_ms };
        let command = open_session(&catalog, group, timeout_ms);
        drop(catalog);
        self.submit(group, command, deadline).await
    }

    /// Converts the answer to a command of size `bytes` into the result for its caller.
    fn command_result(
        &self,
        group: GroupId,
        bytes: usize,
        answer: Result<Answer, Unanswered>,
    ) -> Result<AppliedCommand, RequestError> {
        match answer {
            Ok(Answer::Applied(submitted)) if submitted.outcome.is_closed_to_users() => {
                Err(Denied::PluginClosedToUsers.into())
            }
            Ok(Answer::Applied(submitted)) => Ok(submitted),
            Ok(Answer::SessionRefused(refusal)) => Err(RequestError::SessionRefused { group, refusal }),
            Ok(Answer::RetentionRefused(refusal)) => Err(self.router.retention_error(group, refusal)),
            Ok(Answer::RangeRefused(refusal)) => Err(self.router.range_error(group, refusal)),
            Ok(Answer::Frozen) => Err(self.router.frozen_error(group)),
            Ok(Answer::Full) => Err(self.router.quota_error(group)),
            Ok(other) => {
                Err(RequestError::Internal { detail: format!("unexpected response to a command: {other:?}") })
            }
            Err(unanswered) => Err(self.router.unanswered_error(group, bytes, unanswered)),
        }
    }

    /// Sends a request other than a command to Raft, and returns its outcome.
    pub(crate) async fn send_raft_request(
        &self,
        group: GroupId,
        request: Request,
        deadline: Deadline,
    ) -> Result<Answer, Unanswered> {
        let (reply, answer) = oneshot::channel();
        let waiting = self.waiters.register(Waiter::Answer(reply));
        self.inbox.push_feedback([Input::request(group, waiting.request(), request)]);
        await_answer(deadline, answer).await
    }

    /// Takes a snapshot of the local replica, which must be the leader. A plugin with on-disk state is
    /// snapshotted immediately, and one with in-memory state at a checkpoint entry that the leader proposes.
    ///
    /// # Errors
    /// If this node does not lead the group, or the snapshot fails.
    pub async fn snapshot(&self, group: GroupId, deadline: Deadline) -> Result<SnapshotTaken, RequestError> {
        let replica = self.router.leading_replica(group)?;
        let (reply, answer) = oneshot::channel();
        replica.apply(ApplyInput::SnapshotRequested(Caller::Snapshot(reply)));
        drop(replica);
        match tokio::time::timeout(deadline.remaining(), answer).await {
            Ok(Ok(taken)) => taken,
            Ok(Err(_)) => Err(RequestError::ShuttingDown),
            Err(_) => {
                let waiting_for = "the snapshot to be written".to_owned();
                Err(RequestError::DeadlineExceeded { waiting_for, waited: deadline.elapsed() })
            }
        }
    }

    /// Subscribes to a group's events, as this node's replica applies them. A slow receiver loses the oldest
    /// events.
    ///
    /// # Errors
    /// If this node holds no working replica of the group, or replication to it has stalled.
    pub fn watch(&self, group: GroupId) -> Result<EventReceiver, RequestError> {
        self.begin_watch(group, |replica| replica.events.subscribe())
    }

    /// Subscribes to the replica with `begin`, which returns `None` while replication has stalled.
    pub(crate) fn begin_watch<T>(
        &self,
        group: GroupId,
        begin: impl FnOnce(&ReplicaShared) -> Option<T>,
    ) -> Result<T, RequestError> {
        let subscription = begin(&self.router.replica(group)?.shared);
        // Check again: a replica that stopped just before the subscription would never close this watch.
        self.router.replica(group)?;
        subscription.ok_or_else(|| {
            let detail = "its replica on this node is not receiving the log from a leader".to_owned();
            RequestError::GroupNotReady { group, detail }
        })
    }

    /// Whether the Raft workers are running, or stopped only because the node is shutting down.
    pub(crate) fn is_raft_running(&self) -> bool {
        self.stopping.is_cancelled() || !self.inbox.is_stopped()
    }

    /// Waits for each Raft worker's next step. Returns `false` if a worker has stopped.
    pub(crate) async fn ping_raft_workers(&self) -> bool {
        self.inbox.stats().await.is_ok()
    }

    /// Returns the Raft status of each local replica, by group.
    pub(crate) async fn statuses(&self) -> Result<BTreeMap<GroupId, ReplicaStatus>, RequestError> {
        let statuses = self.inbox.statuses().await.map_err(|_| RequestError::ShuttingDown)?;
        Ok(statuses.into_iter().map(|status| (status.group, status)).collect())
    }

    /// Like [`statuses`](Self::statuses), but only of these groups.
    pub(crate) async fn statuses_of(
        &self,
        groups: impl IntoIterator<Item = GroupId>,
    ) -> Result<BTreeMap<GroupId, ReplicaStatus>, RequestError> {
        let groups = groups.into_iter().collect();
        let statuses = self.inbox.statuses_of(groups).await.map_err(|_| RequestError::ShuttingDown)?;
        Ok(statuses.into_iter().map(|status| (status.group, status)).collect())
    }
}

/// Hides the catalog's group from clients.
fn refuse_catalog(group: GroupId) -> Result<(), RequestError> {
    if group.is_catalog() {
        return Err(RequestError::GroupNotFound { name: group.to_string() });
    }
    Ok(())
}

pub(crate) fn rate_exceeded(replica: &ReplicaShared, exceeded: RateExceeded) -> RequestError {
    RequestError::RateExceeded { tenant: replica.info.name.tenant().to_owned(), exceeded }
}

fn inbox_error(error: InboxError) -> RequestError {
    match error {
        InboxError::Full => RequestError::Overloaded { queue: "the node's request queue" },
        InboxError::Stopped => RequestError::ShuttingDown,
    }
}
