//! Executes the placement driver of `quorate_node`, and serves the operators' calls about it.

mod disk;
mod effects;
mod reports;
mod samples;
mod stats;
mod task;
mod warm_up;

pub use quorate_node::placement::{
    DriverWait, GroupExplanation, Inspection, MoveInFlight, NodeOverview, Overview, RebalancePlan,
};
pub use quorate_placement::{
    DrainMove, DrainStep, Explanation, GroupCounts, GroupFacts, NodeFacts, NodeHealth, NodeIntent, NodeStats,
    NodeVerdict, Obstacle, PlannedTransfer, Problem, Rebalance,
};
pub(crate) use reports::SurveyResponder;
pub(crate) use stats::PlacementStats;

use crate::{
    Deadline, GroupView, RequestError,
    catalog::Catalog,
    cluster::Cluster,
    health::StorageHealth,
    replicas::Registry,
    requests::{Requests, Router},
};
use quorate_catalog::{CatalogState, Change, PlacementChange};
use quorate_placement::{disk_warnings, placement_warnings};
use quorate_transport::{Background, spawn_blocking_on};
use quorate_types::{GroupId, GroupName, Level, MemberRole, PlacementMode};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use task::InspectionRequest;
use tokio::{
    sync::{Notify, Semaphore, oneshot},
    time::timeout,
};
use tokio_util::sync::CancellationToken;

/// The maximum number of concurrent inspections, each of which may run the planner. Further inspections wait.
const INSPECTIONS_MAX: usize = 8;

/// The handles from which [`Placement`] is built.
pub(crate) struct PlacementHandles {
    pub(crate) reports: Arc<SurveyResponder>,
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) requests: Arc<Requests>,
    pub(crate) router: Arc<Router>,
    pub(crate) registry: Arc<Registry>,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) stopping: CancellationToken,
    pub(crate) background: Arc<Background>,
}

/// The placement driver. Its calls fail with `NOT_FINALIZED` until the cluster has reached [`Level::PLACEMENT`].
pub struct Placement {
    pub(crate) reports: Arc<SurveyResponder>,
    cluster: Arc<Cluster>,
    catalog: Arc<Catalog>,
    requests: Arc<Requests>,
    router: Arc<Router>,
    registry: Arc<Registry>,
    health: Arc<StorageHealth>,
    stopping: CancellationToken,
    background: Arc<Background>,
    inspection_permits: Arc<Semaphore>,
    inspection_requests: Mutex<Vec<InspectionRequest>>,
    requested: Notify,
    stats: Mutex<PlacementStats>,
}

crate::thread_safety::impl_send_sync!(Placement {
    reports,
    cluster,
    catalog,
    requests,
    router,
    registry,
    health,
    stopping,
    background,
    inspection_permits,
    inspection_requests,
    requested,
    stats
});

impl Placement {
    pub(crate) fn new(handles: PlacementHandles) -> Self {
        let PlacementHandles {
            reports,
            cluster,
            catalog,
            requests,
            router,
            registry,
            health,
            stopping,
            background,
        } = handles;
        Self {
            reports,
            cluster,
            catalog,
            requests,
            router,
            registry,
            health,
            stopping,
            background,
            inspection_permits: Arc::new(Semaphore::new(INSPECTIONS_MAX)),
            inspection_requests: Mutex::default(),
            requested: Notify::new(),
            stats: Mutex::default(),
        }
    }

    /// Surveys all nodes, and calls `answer` on a background thread with the driver's resulting state.
    ///
    /// # Errors
    /// If this node does not lead the catalog, the catalog has no quorum, or the deadline passes.
    pub async fn inspect<T: Send + 'static>(
        &self,
        deadline: Deadline,
        answer: impl FnOnce(&Inspection) -> T + Send + 'static,
    ) -> Result<T, RequestError> {
        self.current(deadline).await?;
        let inspect = async {
            let permit = self.inspection_permits.clone().acquire_owned().await;
            let inspection = self.fresh_inspection().await?;
            let answered = spawn_blocking_on(&self.background.handle(), move || {
                let _permit = permit;
                answer(&inspection)
            });
            answered
                .await
                .map_err(|error| RequestError::Internal { detail: format!("planning failed: {error}") })
        };
        timeout(deadline.remaining(), inspect).await.map_err(|_| RequestError::DeadlineExceeded {
            waiting_for: "the nodes' placement reports".to_owned(),
            waited: deadline.elapsed(),
        })?
    }

    async fn fresh_inspection(&self) -> Result<Arc<Inspection>, RequestError> {
        loop {
            self.router.leading_replica(GroupId::CATALOG)?;
            let (request, inspection) = oneshot::channel();
            self.inspection_requests().push(request);
            self.requested.notify_one();
            if let Some(Ok(inspection)) = self.stopping.run_until_cancelled(inspection).await {
                return Ok(inspection);
            }
            // A new leader starts its driver only once it has caught up.
            tokio::time::sleep(task::STEP_DELAY).await;
        }
    }

    /// The ID of a group, which may be sharded or the catalog.
    ///
    /// # Errors
    /// If there is no such group, or the catalog is unavailable.
    pub async fn find_group(&self, name: &GroupName, deadline: Deadline) -> Result<GroupId, RequestError> {
        match self.catalog.find_group_id(name, deadline).await {
            Err(RequestError::RangeRequired { .. }) => Ok(self.catalog.find_record(name, deadline).await?.id),
            found => found,
        }
    }

    /// This node's copy of the catalog, which may be stale. `None` if the cluster has no driver yet.
    #[must_use]
    pub fn state(&self) -> Option<Arc<CatalogState>> {
        Some(self.cluster.catalog_state()).filter(|state| state.level() >= Level::PLACEMENT)
    }

    /// The catalog, with every change that was committed before the call.
    ///
    /// # Errors
    /// If the catalog is unavailable.
    pub async fn current(&self, deadline: Deadline) -> Result<Arc<CatalogState>, RequestError> {
        self.require_driver(deadline).await?;
        self.requests.barrier(GroupId::CATALOG, deadline).await?;
        Ok(self.cluster.catalog_state())
    }

    /// Submits a placement change to the catalog, and returns a catalog state that includes it. Works on any
    /// node.
    ///
    /// # Errors
    /// If the catalog rejects the change, or is unavailable.
    pub async fn change(
        &self,
        change: PlacementChange,
        deadline: Deadline,
    ) -> Result<Arc<CatalogState>, RequestError> {
        self.require_driver(deadline).await?;
        let change = Change::Placement(change);
        self.catalog.require_finalized(change.level(), "setting the number of replicas", deadline).await?;
        self.catalog.change(change, deadline).await?;
        // The wait for the local replica ends at the deadline, and the state may then lack the change.
        if deadline.remaining().is_zero() {
            let detail = "this node did not apply the change in time";
            return Err(RequestError::OutcomeUnknown { group: GroupId::CATALOG, detail });
        }
        Ok(self.cluster.catalog_state())
    }

    /// Like [`change`](Self::change), but returns the named group, which may be the catalog.
    ///
    /// # Errors
    /// Those of `change`, or if there is no such group.
    pub async fn set_group(
        &self,
        name: &GroupName,
        change: PlacementChange,
        deadline: Deadline,
    ) -> Result<GroupView, RequestError> {
        self.change(change, deadline).await?;
        if *name == quorate_catalog::catalog_group().name {
            return self.catalog.raft_group_view();
        }
        Ok(self.catalog.group_view(&self.catalog.find_record(name, deadline).await?))
    }

    /// Returns warnings about the group's unmet placement preferences, and about its members on full disks.
    #[must_use]
    pub fn warnings(&self, group: &GroupView) -> Vec<Problem> {
        let Some(state) = self.state() else { return Vec::new() };
        let candidates = self.cluster.candidates(&state);
        let nodes = || candidates.iter().map(|candidate| &candidate.node);
        let members = group.pending_member_change.as_ref().map_or(&group.members, |change| &change.target);
        let first_range = group.sharded.as_ref().and_then(|sharded| state.group(sharded.ranges[0].group));
        let members = first_range.map_or(&members[..], |range| range.desired_members());
        let mut warnings = placement_warnings(nodes(), members, &group.placement);
        warnings.extend(disk_warnings(nodes(), members, state.placement_settings().disk_fill_percent));
        let voters = members.iter().filter(|member| member.role == MemberRole::Voter).count();
        if let Some(wanted) = group.placement.replicas.filter(|wanted| *wanted as usize != voters) {
            let obstacles = [
                (wanted as usize > candidates.len(), "the cluster has too few nodes"),
                (
                    state.placement_settings().mode == PlacementMode::Advise,
                    "the placement driver only advises",
                ),
            ];
            let obstacles = obstacles.into_iter().filter(|(applies, _)| *applies);
            warnings.extend(
                obstacles.map(|(_, detail)| Problem::ReplicaCount { wanted, reason: detail.to_owned() }),
            );
        }
        warnings
    }

    async fn require_driver(&self, deadline: Deadline) -> Result<(), RequestError> {
        // Waits for a new cluster to reach its level.
        self.cluster.newest_execution(deadline).await;
        self.catalog.require_finalized(Level::PLACEMENT, "automatic placement", deadline).await
    }

    pub(crate) fn stats(&self) -> MutexGuard<'_, PlacementStats> {
        self.stats.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn inspection_requests(&self) -> MutexGuard<'_, Vec<InspectionRequest>> {
        self.inspection_requests.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
