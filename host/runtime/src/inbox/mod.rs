//! The inbox of the node's Raft workers. Routes each input to the queue of its group's worker, preserving
//! order.

mod queue;
mod wakeable_mutex;

use crate::counters::DurationHistogram;
use queue::{RaftWorkerQueue, Wakeup};
use quorate_consensus::{Input, Partition, RaftWorker, RaftWorkerStats, ReplicaLag, ReplicaStatus};
use quorate_storage::StorageError;
use quorate_types::{GroupId, ReplicaId};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::sync::oneshot::{self, error::RecvError};

/// The maximum total size of the entries in queued messages, divided among the Raft workers.
const MESSAGES_BYTES_MAX: usize = 64 << 20;
/// The minimum message capacity of each Raft worker, which fits the entries that one group may have in
/// flight.
const WORKER_MESSAGES_BYTES_MIN: usize = 16 << 20;

/// A request to remove a replica from this node permanently. The replica is closed, and deleted after its
/// pending writes.
pub(crate) struct ReplicaRemoval {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) done: oneshot::Sender<Result<(), StorageError>>,
}

/// A function that reads a Raft worker's state. It also receives the total time that the worker's steps have
/// taken.
type Inspection = Box<dyn FnOnce(&RaftWorker, Duration) + Send>;

/// A task that a Raft thread runs after a step.
pub(crate) enum RaftWorkerCall {
    Inspect(Inspection),
    /// Removes a replica that has been closed.
    RemoveReplica(ReplicaRemoval),
}

/// Load statistics of all Raft workers.
pub(crate) struct RaftStats {
    pub(crate) work: RaftWorkerStats,
    /// The lagging replicas, sorted by group.
    pub(crate) lags: Vec<ReplicaLag>,
    /// The total time that each Raft worker has spent in steps.
    pub(crate) busy_times: Vec<Duration>,
}

/// Why the inbox refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InboxError {
    /// The queue of the group's Raft worker is full.
    Full,
    /// The node is shutting down.
    Stopped,
}

pub(crate) struct RaftInbox {
    partition: Partition,
    queues: Vec<RaftWorkerQueue>,
    /// The limit for each queue. With a shared limit, one slow Raft worker would cause refusals on all.
    requests_max: AtomicUsize,
    queue_delay: Arc<DurationHistogram>,
}

crate::thread_safety::impl_send_sync!(RaftInbox { partition, queues, requests_max, queue_delay });

impl RaftInbox {
    pub(crate) fn new(partition: Partition, requests_max: usize, measures_delay: bool) -> Self {
        let queue_delay = Arc::<DurationHistogram>::default();
        let bytes_max = (MESSAGES_BYTES_MAX / partition.raft_workers()).max(WORKER_MESSAGES_BYTES_MIN);
        let queue = |_| RaftWorkerQueue::new(bytes_max, measures_delay.then(|| queue_delay.clone()));
        let queues = (0..partition.raft_workers()).map(queue).collect();
        Self { partition, queues, requests_max: requests_max.into(), queue_delay }
    }

    /// Returns the queue of the Raft worker with this index.
    pub(crate) fn queue(&self, raft_worker: usize) -> &RaftWorkerQueue {
        &self.queues[raft_worker]
    }

    /// Changes how many requests each Raft worker may have queued. Requests that are already queued stay.
    pub(crate) fn set_requests_max(&self, max: usize) {
        self.requests_max.store(max, Ordering::Relaxed);
    }

    /// Queues a request for a group of `tenant`. A batch of commands is accepted or refused as a whole. A full queue
    /// refuses only tenants that have used their share of it.
    pub(crate) fn push_request(&self, tenant: &str, input: Input) -> Result<(), InboxError> {
        let (max, mut result) = (self.requests_max.load(Ordering::Relaxed), Ok(()));
        self.partition.route(input, |raft_worker, input| {
            result = self.queues[raft_worker].push_request(tenant, input, max);
        });
        result
    }

    /// Queues a session's keep-alive. Keep-alives have their own capacity, equal to that of requests.
    pub(crate) fn push_keep_alive(&self, input: Input) -> Result<(), InboxError> {
        let (max, mut result) = (self.requests_max.load(Ordering::Relaxed), Ok(()));
        self.partition
            .route(input, |raft_worker, input| result = self.queues[raft_worker].push_keep_alive(input, max));
        result
    }

    /// Queues a peer's messages, and returns how many were dropped.
    pub(crate) fn push_messages(&self, messages: impl Into<Vec<Input>>) -> usize {
        self.split(messages.into())
            .map(|(queue, messages, wakeup)| queue.push_messages(messages, wakeup))
            .sum()
    }

    /// Queues the results of a log write. The caller must hold no lock that a Raft worker needs, because the
    /// step may run inline.
    pub(crate) fn push_write_results(&self, inputs: Vec<Input>) {
        self.split(inputs).for_each(|(queue, inputs, wakeup)| queue.push_feedback(inputs, wakeup));
    }

    /// Queues the results of a Raft worker's effects, or the node's own requests. These inputs are not
    /// subject to the queue limits.
    pub(crate) fn push_feedback(&self, inputs: impl IntoIterator<Item = Input>) {
        for (queue, inputs, _) in self.split(inputs.into_iter().collect()) {
            queue.push_feedback(inputs, Wakeup::Thread);
        }
    }

    /// Queues feedback that is not urgent, without waking the Raft worker.
    pub(crate) fn push_without_wakeup(&self, input: Input) {
        self.partition
            .route(input, |raft_worker, input| self.queues[raft_worker].push_feedback([input], Wakeup::None));
    }

    /// Splits `inputs` by Raft worker, and returns each affected queue with its inputs and the way to wake
    /// it.
    fn split(&self, inputs: Vec<Input>) -> impl Iterator<Item = (&RaftWorkerQueue, Vec<Input>, Wakeup)> {
        let parts = self.partition.split(inputs);
        // Run inline only for a single Raft worker. A sender would step several of them sequentially, not in
        // parallel.
        let has_single_target = parts.iter().filter(|part| !part.is_empty()).count() == 1;
        let wakeup = if has_single_target { Wakeup::Inline } else { Wakeup::Thread };
        let parts = self.queues.iter().zip(parts).filter(|(_, part)| !part.is_empty());
        parts.map(move |(queue, part)| (queue, part, wakeup))
    }

    /// Closes a replica and removes it permanently.
    pub(crate) fn remove_replica(&self, removal: ReplicaRemoval) {
        let queue = &self.queues[self.partition.raft_worker_of(removal.group)];
        queue.push_feedback([Input::Close { group: removal.group }], Wakeup::None);
        queue.push_call(RaftWorkerCall::RemoveReplica(removal));
    }

    /// Returns the status of all replicas, in no particular order.
    pub(crate) async fn statuses(&self) -> Result<Vec<ReplicaStatus>, RecvError> {
        let statuses = self.inspect(|raft_worker, _| raft_worker.statuses().collect::<Vec<_>>()).await?;
        Ok(statuses.into_iter().flatten().collect())
    }

    /// Returns the status of the open replicas of these groups, in no particular order.
    pub(crate) async fn statuses_of(&self, groups: Arc<[GroupId]>) -> Result<Vec<ReplicaStatus>, RecvError> {
        let statuses = self.inspect(move |raft_worker, _| {
            groups.iter().filter_map(|group| raft_worker.status(*group)).collect::<Vec<_>>()
        });
        Ok(statuses.await?.into_iter().flatten().collect())
    }

    /// Returns the bytes that log holds retain in each group.
    pub(crate) async fn held_logs(&self) -> Result<Vec<(GroupId, u64)>, RecvError> {
        Ok(self.inspect(|raft_worker, _| raft_worker.held_logs()).await?.concat())
    }

    /// Collects load statistics from all Raft workers.
    pub(crate) async fn stats(&self) -> Result<RaftStats, RecvError> {
        let raft_workers = self
            .inspect(|raft_worker, busy| (raft_worker.stats(), busy, raft_worker.lags().collect::<Vec<_>>()))
            .await?;
        let work = raft_workers.iter().map(|(work, ..)| *work).sum();
        let busy_times = raft_workers.iter().map(|(_, busy, _)| *busy).collect();
        let mut lags: Vec<_> = raft_workers.into_iter().flat_map(|(.., lags)| lags).collect();
        lags.sort_by_key(|lag| lag.group);
        Ok(RaftStats { work, lags, busy_times })
    }

    /// Calls `read` on every Raft worker after its next step. Fails if the inbox is stopped.
    async fn inspect<T: Send + 'static>(
        &self,
        read: impl Fn(&RaftWorker, Duration) -> T + Clone + Send + 'static,
    ) -> Result<Vec<T>, RecvError> {
        let mut replies = Vec::new();
        for queue in &self.queues {
            let (sender, reply) = oneshot::channel();
            let read = read.clone();
            queue.push_call(RaftWorkerCall::Inspect(Box::new(move |raft_worker, busy| {
                _ = sender.send(read(raft_worker, busy));
            })));
            replies.push(reply);
        }
        let mut results = Vec::new();
        for reply in replies {
            results.push(reply.await?);
        }
        Ok(results)
    }

    /// Returns a tenant's weight for fair queuing.
    pub(crate) fn weight(&self, tenant: &str) -> u32 {
        self.queues[Partition::PRIMARY].weight(tenant)
    }

    /// Sets the weights of the given tenants, and resets all others to the default.
    pub(crate) fn set_weights(&self, weights: &BTreeMap<String, u32>) {
        self.queues.iter().for_each(|queue| queue.set_weights(weights.clone()));
    }

    /// Returns the number of queued requests and messages.
    pub(crate) fn count(&self) -> usize {
        self.queues.iter().map(RaftWorkerQueue::count).sum()
    }

    /// Returns the histogram of how long the first request of each step was queued.
    pub(crate) fn queue_delay(&self) -> &DurationHistogram {
        &self.queue_delay
    }

    /// Whether the node is shutting down, or a Raft worker has panicked.
    pub(crate) fn is_stopped(&self) -> bool {
        self.queues[Partition::PRIMARY].is_stopped()
    }

    /// Refuses further input. Each Raft thread exits once its queue is empty.
    pub(crate) fn stop(&self) {
        self.queues.iter().for_each(RaftWorkerQueue::stop);
    }
}
