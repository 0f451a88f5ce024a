//! Checks whether the replicas of a restarted node have caught up, so that a rolling restart may continue
//! with the next node.

use crate::{
    Deadline, cluster::Cluster, controller::ControllerHandle, replicas::Registry, requests::Requests,
    view::ReplicaState,
};
use futures::{StreamExt, stream};
use quorate_types::{GroupId, has_lost_quorum};
use std::{
    sync::{
        Arc, Once,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::time::{Instant, sleep};
use tokio_util::{sync::CancellationToken, task::TaskTracker};

/// How many replicas are checked concurrently.
const CHECKS_IN_FLIGHT_MAX: usize = 64;
/// The delay before lagging replicas are checked again.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// How many election timeouts one check may take: long enough for a group to elect a leader.
const ELECTIONS_PER_CHECK: u32 = 3;
/// A group that has had no leader for this many election timeouts is not waited for.
const LEADERLESS_ELECTIONS_MAX: u32 = 20;
/// The value of `lagging` until the catalog has caught up.
const UNKNOWN: usize = usize::MAX;

/// Checks each replica with a linearizable read, once in the life of the process.
///
/// The check starts only when its result is first requested, because it wakes every hibernating group.
pub(crate) struct CatchUp {
    cluster: Arc<Cluster>,
    requests: Arc<Requests>,
    registry: Arc<Registry>,
    control: Arc<ControllerHandle>,
    stopping: CancellationToken,
    tasks: TaskTracker,
    started: Once,
    /// The number of replicas that have not caught up yet.
    lagging: AtomicUsize,
}

impl CatchUp {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        requests: Arc<Requests>,
        registry: Arc<Registry>,
        control: Arc<ControllerHandle>,
        stopping: CancellationToken,
        tasks: TaskTracker,
    ) -> Self {
        let (started, lagging) = (Once::new(), AtomicUsize::new(UNKNOWN));
        Self { cluster, requests, registry, control, stopping, tasks, started, lagging }
    }

    /// Returns the reason why the node has not caught up yet, or `None` once it has.
    pub(crate) fn pending_reason(self: &Arc<Self>) -> Option<String> {
        self.started.call_once(|| {
            self.tasks.spawn(self.stopping.clone().run_until_cancelled_owned(self.clone().run()));
        });
        match self.lagging.load(Ordering::Relaxed) {
            0 => None,
            UNKNOWN => Some("its copy of the catalog is catching up".to_owned()),
            behind => Some(format!("{behind} of its replicas are starting or catching up")),
        }
    }

    async fn run(self: Arc<Self>) {
        while !self.is_current(GroupId::CATALOG).await {
            sleep(RETRY_DELAY).await;
        }
        let catalog = self.cluster.catalog_state();
        // An import may wait for its client indefinitely, and a deleted group serves no clients.
        let active = catalog.groups().filter(|group| group.phase.is_active());
        let local_groups = active.filter(|group| group.replica_on(self.cluster.node()).is_some());
        let mut lagging: Vec<_> = local_groups.map(|group| (group.id, Instant::now())).collect();
        loop {
            self.lagging.store(lagging.len(), Ordering::Relaxed);
            if lagging.is_empty() {
                return tracing::info!("all replicas have caught up");
            }
            let checks = stream::iter(lagging)
                .map(|(group, leader_seen_at)| self.still_lagging(group, leader_seen_at))
                .buffer_unordered(CHECKS_IN_FLIGHT_MAX);
            lagging = checks.collect::<Vec<_>>().await.into_iter().flatten().collect();
            if !lagging.is_empty() {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// Whether this node has applied everything that the group had committed before the call.
    async fn is_current(&self, group: GroupId) -> bool {
        let deadline = Deadline::after(self.cluster.config.election_timeout * ELECTIONS_PER_CHECK);
        self.requests.barrier(group, deadline).await.is_ok()
    }

    /// Returns the group if its replica is lagging and can still catch up. One broken group must not block a
    /// rollout. `leader_seen_at` is when the replica last knew a leader, or was not running yet.
    async fn still_lagging(&self, id: GroupId, mut leader_seen_at: Instant) -> Option<(GroupId, Instant)> {
        let catalog = self.cluster.catalog_state();
        let group = catalog.group(id).filter(|group| group.replica_on(self.cluster.node()).is_some())?;
        let is_lagging = match self.registry.get(id) {
            Some(replica) => {
                if self.is_current(id).await {
                    return None;
                }
                if replica.shared.raft_role().leader.is_some() {
                    leader_seen_at = Instant::now();
                } else if leader_seen_at.elapsed()
                    > self.cluster.config.election_timeout * LEADERLESS_ELECTIONS_MAX
                {
                    tracing::warn!(group = %group.name, "not waiting for a group that has no leader");
                    return None;
                }
                replica.shared.failure().is_none()
                    && !has_lost_quorum(&group.members, &self.cluster.reachable())
            }
            // A witness has no state to catch up, so it is enough that it is open.
            None => {
                leader_seen_at = Instant::now();
                self.registry.witness(id).is_none()
                    && !matches!(self.control.replica_state(id), ReplicaState::Failed { .. })
            }
        };
        is_lagging.then_some((id, leader_seen_at))
    }
}
