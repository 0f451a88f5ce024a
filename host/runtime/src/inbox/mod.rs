//! The inbox of the node's Raft workers. Routes each input to the queue of its group's worker, preserving
//! order.

mod awaited;
mod queue;

use crate::counters::DurationHistogram;
use queue::{ShardQueue, Wakeup};
use quorate_consensus::{Input, Partition, ReplicaLag, ReplicaStatus, RaftWorker, RaftWorkerStats};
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
const SHARD_MESSAGES_BYTES_MIN: usize = 16 << 20;

/// A request to remove a replica from this node permanently. The replica is closed, and deleted after its
/// pending writes.
pub(crate) struct Retirement {
    pub(crate) group: GroupId,
    pub(crate) replica: ReplicaId,
    pub(crate) done: oneshot::Sender<Result<(), StorageError>>,
}

/// A function that reads a Raft worker's state. It also receives the total time that the worker's steps have
/// taken.
type Inspection = Box<dyn FnOnce(&RaftWorker, Duration) + Send>;

/// A task that a Raft thread runs after a step.
pub(crate) enum ShardCall {
    Inspect(Inspection),
    /// Removes a replica that has been closed.
    Retire(Retirement),
}

/// Load statistics of all Raft workers.
pub(crate) struct Survey {
    pub(crate) work: RaftWorkerStats,
    /// The lagging replicas, sorted by group.
    pub(crate) lags: Vec<ReplicaLag>,
    /// The total time that each Raft worker has spent in steps.
    pub(crate) busy: Vec<Duration>,
}

/// Why the inbox refuses a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InboxError {
    /// The queue of the group's Raft worker is full.
    Full,
    /// The node is shutting down.
    Stopped,
}

pub(crate) struct ShardInbox {
    partition: Partition,
    queues: Vec<ShardQueue>,
    /// The limit for each queue. With a shared limit, one slow Raft worker would cause refusals on all.
    requests_max: AtomicUsize,
    waits: Arc<DurationHistogram>,
}

crate::thread_safety::threads_share!(ShardInbox { partition, queues, requests_max, waits });

impl ShardInbox {
    pub(crate) fn new(partition: Partition, requests_max: usize, measures_waits: bool) -> Self {
        let waits = Arc::<DurationHistogram>::default();
        let bytes_max = (MESSAGES_BYTES_MAX / partition.raft_workers()).max(SHARD_MESSAGES_BYTES_MIN);
        let queue = |_| ShardQueue::new(bytes_max, measures_waits.then(|| waits.clone()));
        let queues = (0..partition.raft_workers()).map(queue).collect();
        Self { partition, queues, requests_max: requests_max.into(), waits }
    }

    /// Returns the queue of the Raft worker with this index.
    pub(crate) fn queue(&self, shard: usize) -> &ShardQueue {
        &self.queues[shard]
    }

    /// Changes how many requests each Raft worker may have queued. Requests that are already queued stay.
    pub(crate) fn set_requests_max(&self, max: usize) {
        self.requests_max.store(max, Ordering::Relaxed);
    }

    /// Queues a request for a group of `tenant`. A batch of commands is accepted or refused as a whole. A full queue
    /// refuses only tenants that have used their share of it.
    pub(crate) fn request(&self, tenant: &str, input: Input) -> Result<(), InboxError> {
        let (max, mut result) = (self.requests_max.load(Ordering::Relaxed), Ok(()));
        self.partition.route(input, |shard, input| result = self.queues[shard].request(tenant, input, max));
        result
    }

    /// Queues a session's keep-alive. Keep-alives have their own capacity, equal to that of requests.
    pub(crate) fn sign_of_life(&self, input: Input) -> Result<(), InboxError> {
        let (max, mut result) = (self.requests_max.load(Ordering::Relaxed), Ok(()));
        self.partition.route(input, |shard, input| result = self.queues[shard].keep_alive(input, max));
        result
    }

    /// Queues a peer's messages, and returns how many were dropped.
    pub(crate) fn messages(&self, messages: impl Into<Vec<Input>>) -> usize {
        self.split(messages.into()).map(|(queue, messages, wakeup)| queue.messages(messages, wakeup)).sum()
    }

    /// Queues the results of a log write. The caller must hold no lock that a Raft worker needs, because the
    /// step may run inline.
    pub(crate) fn written(&self, inputs: Vec<Input>) {
        self.split(inputs).for_each(|(queue, inputs, wakeup)| queue.feedback(inputs, wakeup));
    }

    /// Queues the results of a Raft worker's effects, or the node's own requests. These inputs are not
    /// subject to the queue limits.
    pub(crate) fn feedback(&self, inputs: impl IntoIterator<Item = Input>) {
        for (queue, inputs, _) in self.split(inputs.into_iter().collect()) {
            queue.feedback(inputs, Wakeup::Thread);
        }
    }

    /// Queues feedback that is not urgent, without waking the Raft worker.
    pub(crate) fn aside(&self, input: Input) {
        self.partition.route(input, |shard, input| self.queues[shard].feedback([input], Wakeup::None));
    }

    /// Splits `inputs` by Raft worker, and returns each affected queue with its inputs and the way to wake
    /// it.
    fn split(&self, inputs: Vec<Input>) -> impl Iterator<Item = (&ShardQueue, Vec<Input>, Wakeup)> {
        let parts = self.partition.split(inputs);
        // Run inline only for a single Raft worker. A sender would step several of them sequentially, not in
        // parallel.
        let is_for_one = parts.iter().filter(|part| !part.is_empty()).count() == 1;
        let wakeup = if is_for_one { Wakeup::Inline } else { Wakeup::Thread };
        let parts = self.queues.iter().zip(parts).filter(|(_, part)| !part.is_empty());
        parts.map(move |(queue, part)| (queue, part, wakeup))
    }

    /// Closes a replica and removes it permanently.
    pub(crate) fn retire(&self, retirement: Retirement) {
        let queue = &self.queues[self.partition.raft_worker_of(retirement.group)];
        queue.feedback([Input::Close { group: retirement.group }], Wakeup::None);
        queue.call(ShardCall::Retire(retirement));
    }

    /// Returns the status of all replicas, in no particular order.
    pub(crate) async fn statuses(&self) -> Result<Vec<ReplicaStatus>, RecvError> {
        let statuses = self.inspect(|shard, _| shard.statuses().collect::<Vec<_>>()).await?;
        Ok(statuses.into_iter().flatten().collect())
    }

    /// Returns the status of the open replicas of these groups, in no particular order.
    pub(crate) async fn statuses_of(&self, groups: Arc<[GroupId]>) -> Result<Vec<ReplicaStatus>, RecvError> {
        let statuses = self.inspect(move |shard, _| {
            groups.iter().filter_map(|group| shard.status(*group)).collect::<Vec<_>>()
        });
        Ok(statuses.await?.into_iter().flatten().collect())
    }

    /// Returns the bytes that log holds retain in each group.
    pub(crate) async fn held_logs(&self) -> Result<Vec<(GroupId, u64)>, RecvError> {
        Ok(self.inspect(|shard, _| shard.held_logs()).await?.concat())
    }

    /// Collects load statistics from all Raft workers.
    pub(crate) async fn survey(&self) -> Result<Survey, RecvError> {
        let shards =
            self.inspect(|shard, busy| (shard.stats(), busy, shard.lags().collect::<Vec<_>>())).await?;
        let work = shards.iter().map(|(work, ..)| *work).sum();
        let busy = shards.iter().map(|(_, busy, _)| *busy).collect();
        let mut lags: Vec<_> = shards.into_iter().flat_map(|(.., lags)| lags).collect();
        lags.sort_by_key(|lag| lag.group);
        Ok(Survey { work, lags, busy })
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
            queue.call(ShardCall::Inspect(Box::new(move |shard, busy| _ = sender.send(read(shard, busy)))));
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
        self.queues.iter().map(ShardQueue::count).sum()
    }

    /// Returns the histogram of how long the first request of each step was queued.
    pub(crate) fn waits(&self) -> &DurationHistogram {
        &self.waits
    }

    /// Whether the node is shutting down, or a Raft worker has panicked.
    pub(crate) fn is_stopped(&self) -> bool {
        self.queues[Partition::PRIMARY].is_stopped()
    }

    /// Refuses further input. Each Raft thread exits once its queue is empty.
    pub(crate) fn stop(&self) {
        self.queues.iter().for_each(ShardQueue::stop);
    }
}
