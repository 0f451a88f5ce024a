//! Runs a [`Courier`] for each range that this node leads and that has pending messages.

use crate::{
    Deadline, clock,
    cluster::Cluster,
    replicas::{NewSenders, ReplicaShared},
    resharding::Resharders,
};
use quorate_node::courier::{Batch, Courier, Facts, Response};
use quorate_replica::ports::AppliedPoint;
use quorate_types::GroupId;
use std::{collections::BTreeMap, iter, sync::Arc, time::Duration};
use tokio::{task::JoinSet, time::sleep};

/// The timeout after which a batch is repeated.
const BATCH_TIMEOUT: Duration = Duration::from_secs(5);
/// After a poll that takes at least `SLOW_POLL`, a courier pauses for this multiple of its duration. A large
/// backlog thus cannot occupy a thread that all tenants share.
const PAUSE_FACTOR: u32 = 9;
const SLOW_POLL: Duration = Duration::from_millis(1);

pub(crate) struct Couriers {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) resharders: Arc<Resharders>,
    pub(crate) new_senders: Arc<NewSenders>,
}

impl Couriers {
    pub(crate) async fn run(self: Arc<Self>) {
        let (mut tasks, mut running) = (JoinSet::<()>::new(), BTreeMap::new());
        loop {
            let groups = tokio::select! {
                groups = self.new_senders.take() => groups,
                // A message may have been sent while the courier was finishing.
                Some(ended) = tasks.join_next_with_id() => {
                    let ended = ended.map_or_else(|panic| panic.id(), |(task, ())| task);
                    running.extract_if(.., |_, task| *task == ended).map(|(group, _)| group).collect()
                }
            };
            for group in groups {
                let has_messages =
                    |replica: Arc<ReplicaShared>| !replica.applied_point().tables.messages.outbox.is_empty();
                if self.resharders.leading_replica(group).is_some_and(has_messages) {
                    running.entry(group).or_insert_with(|| tasks.spawn(self.clone().drive(group)).id());
                }
            }
        }
    }

    async fn drive(self: Arc<Self>, group: GroupId) {
        let (mut courier, mut in_flight) = (Courier::default(), JoinSet::new());
        while let Some(replica) = self.resharders.leading_replica(group) {
            let (now, applied) = (clock::monotonic(), replica.applied_point());
            let next_poll = {
                let facts = Facts { catalog: &self.cluster.catalog_state(), group, applied: &applied };
                for batch in courier.poll(now, &facts) {
                    in_flight.spawn(self.clone().submit(batch));
                }
                let obstacles = courier.obstacles(&facts);
                *replica.outbox_obstacles() = obstacles;
                courier.next_poll(now, &facts)
            };
            let Some(next_poll) = next_poll else { return };
            let elapsed = clock::monotonic().saturating_sub(now);
            if elapsed >= SLOW_POLL {
                sleep((elapsed * PAUSE_FACTOR).min(BATCH_TIMEOUT)).await;
            }
            let first = tokio::select! {
                Some(completed) = in_flight.join_next() => Some(completed),
                () = outbox_changed(&replica, &applied) => None,
                () = sleep(next_poll.saturating_sub(clock::monotonic())) => None,
            };
            for completed in first.into_iter().chain(iter::from_fn(|| in_flight.try_join_next())) {
                let Ok((batch, response)) = completed else { return };
                courier.complete(clock::monotonic(), batch, response);
            }
        }
    }

    async fn submit(self: Arc<Self>, batch: Batch) -> (Batch, Response) {
        let (range, deadline) = (batch.range, Deadline::after(BATCH_TIMEOUT));
        let response = self.resharders.submit_messages(range, batch.commands.clone(), deadline).await;
        let response = response
            .inspect_err(|error| tracing::debug!(%range, %error, "a batch of messages failed; retrying"));
        (batch, response.unwrap_or_default())
    }
}

/// Waits until the replica's outbox differs from the one at `seen`.
async fn outbox_changed(replica: &ReplicaShared, seen: &AppliedPoint) {
    let mut applied = replica.applied.subscribe();
    let is_unchanged =
        || replica.applied_point().tables.messages.outbox.is_clone_of(&seen.tables.messages.outbox);
    while is_unchanged() && applied.changed().await.is_ok() {}
}
