//! Calls for the placement driver, node labels and placement preferences.

use crate::{Client, ClientError, attempt::Attempt, reason, retry::RetryPolicy};
use quorate_proto::v1::{
    ClusterPlan, DrainNodeRequest, DrainPlan, ExplainPlacementRequest, ExplainPlacementResponse,
    PlacementDecision, PlacementHistoryRequest, PlacementSettings, PlacementStatus, PlanPlacementRequest,
    PlanPlacementResponse, RebalancePlan, RebalanceScope, SetGroupPlacementRequest,
    SetGroupPlacementResponse, SetNodeLabelsRequest, SetNodeLabelsResponse, SetPlacementRequest,
};
use std::time::Duration;

/// The name of the catalog group, on whose leader the placement driver runs.
const CATALOG: &str = "quorate/catalog";

fn missing_plan_error() -> ClientError {
    ClientError::unexpected("the node's response contains no plan")
}

impl Client {
    /// Returns the state of the cluster and the placement driver's next decisions, without changing anything.
    ///
    /// # Errors
    /// Returns `NOT_FINALIZED` before the cluster is finalized, as do all placement calls. Also fails if the catalog
    /// has no leader before the deadline.
    pub async fn placement_plan(&self) -> Result<ClusterPlan, ClientError> {
        self.plan(PlanPlacementRequest::default()).await?.cluster.ok_or_else(missing_plan_error)
    }

    /// Returns the moves that remain to empty `node`, without changing anything.
    ///
    /// # Errors
    /// Fails if the node does not exist, or the catalog has no leader before the deadline.
    pub async fn plan_drain(&self, node: u64) -> Result<DrainPlan, ClientError> {
        let request = PlanPlacementRequest { drain_node: Some(node), rebalance: None };
        self.plan(request).await?.drain.ok_or_else(missing_plan_error)
    }

    /// Returns the transfers that would distribute leaders evenly. Execute them with [`Client::transfer_group`].
    ///
    /// # Errors
    /// Fails if the catalog has no leader before the deadline.
    pub async fn plan_rebalance(&self, scope: RebalanceScope) -> Result<RebalancePlan, ClientError> {
        let request = PlanPlacementRequest { drain_node: None, rebalance: Some(scope) };
        self.plan(request).await?.rebalance.ok_or_else(missing_plan_error)
    }

    async fn plan(&self, request: PlanPlacementRequest) -> Result<PlanPlacementResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.placement().plan(request).await }
        };
        Ok(self.call(self.leader_call(CATALOG, RetryPolicy::Read), run).await?.into_inner())
    }

    /// Explains a group's placement: what it lacks, what happens next, and why each other node was not chosen.
    ///
    /// # Errors
    /// Fails if the group does not exist, or the catalog has no leader before the deadline.
    pub async fn explain_placement(&self, name: &str) -> Result<ExplainPlacementResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(ExplainPlacementRequest { name: name.to_owned() });
            async move { attempt.placement().explain(request).await }
        };
        Ok(self.call(self.leader_call(CATALOG, RetryPolicy::Read), run).await?.into_inner())
    }

    /// Returns the driver's last `count` decisions, oldest first, optionally for one group. A `count` of 0 selects 100.
    ///
    /// # Errors
    /// Fails if `count` exceeds 1,000, or no node can respond before the deadline.
    pub async fn placement_history(
        &self,
        group: Option<&str>,
        count: u32,
    ) -> Result<Vec<PlacementDecision>, ClientError> {
        let run = |attempt: Attempt| {
            let group = group.unwrap_or_default().to_owned();
            let request = attempt.request(PlacementHistoryRequest { group, count });
            async move { attempt.placement().history(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Read), run).await?.into_inner().decisions)
    }

    /// Changes the driver's settings, and returns all of them. Absent fields keep their values.
    ///
    /// # Errors
    /// Fails if a value is out of range, or the catalog cannot be updated before the deadline.
    pub async fn set_placement(&self, settings: PlacementSettings) -> Result<PlacementStatus, ClientError> {
        self.control_placement(SetPlacementRequest { settings: Some(settings), pause_ms: None }).await
    }

    /// Pauses the driver for `duration` from now, including repairs and drains. Moves in flight continue.
    ///
    /// The pause replaces any current one, so a zero duration resumes the driver.
    ///
    /// # Errors
    /// Fails if the duration is too long, or the catalog cannot be updated before the deadline.
    pub async fn pause_placement(&self, duration: Duration) -> Result<PlacementStatus, ClientError> {
        let pause_ms = Some(u64::try_from(duration.as_millis()).unwrap_or(u64::MAX));
        self.control_placement(SetPlacementRequest { settings: None, pause_ms }).await
    }

    /// Ends the driver's pause, if there is one.
    ///
    /// # Errors
    /// Fails if the catalog cannot be updated before the deadline.
    pub async fn resume_placement(&self) -> Result<PlacementStatus, ClientError> {
        self.pause_placement(Duration::ZERO).await
    }

    async fn control_placement(&self, request: SetPlacementRequest) -> Result<PlacementStatus, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request);
            async move { attempt.placement().set(request).await }
        };
        let response = self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner();
        response.status.ok_or_else(|| ClientError::unexpected("the node's response contains no status"))
    }

    /// Checks that the cluster has a driver, with no more permissions than creating `group` needs.
    pub(crate) async fn require_placement_driver(&self, group: &str) -> Result<(), ClientError> {
        if self.list_nodes().await?.placement.is_some() {
            return Ok(());
        }
        // Unlike `list_nodes`, this call waits for a new cluster to start its driver.
        match self.explain_placement(group).await {
            Err(error) if error.reason == reason::GROUP_NOT_FOUND => Ok(()),
            Err(error) if !error.is_transient() => Err(ClientError::no_placement_driver()),
            result => result.map(drop),
        }
    }

    /// Changes a group's placement preferences. One that the nodes cannot satisfy is accepted with a warning.
    ///
    /// # Errors
    /// Fails if the group does not exist, a label is malformed, or the catalog cannot be updated before the deadline.
    pub async fn set_group_placement(
        &self,
        request: SetGroupPlacementRequest,
    ) -> Result<SetGroupPlacementResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.groups().set_placement(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Sets and removes a node's labels, and returns the labels in effect.
    ///
    /// # Errors
    /// Fails if the node does not exist, a label is malformed, or the catalog cannot be updated before the deadline.
    pub async fn set_node_labels(
        &self,
        request: SetNodeLabelsRequest,
    ) -> Result<SetNodeLabelsResponse, ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(request.clone());
            async move { attempt.nodes().set_labels(request).await }
        };
        Ok(self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?.into_inner())
    }

    /// Asks the driver to move all replicas off `node`, at most `at_once` at a time. Returns once that is recorded.
    ///
    /// [`Client::plan_drain`] reports the remaining moves, and [`Client::set_node_use`] ends the drain.
    ///
    /// # Errors
    /// Fails if the node does not exist, `at_once` exceeds 64, or the catalog cannot be updated before the deadline.
    pub async fn drain_node(&self, node: u64, at_once: u32) -> Result<(), ClientError> {
        let run = |attempt: Attempt| {
            let request = attempt.request(DrainNodeRequest { node, at_once });
            async move { attempt.nodes().drain(request).await }
        };
        self.call(self.any_node_call(RetryPolicy::Idempotent), run).await?;
        Ok(())
    }
}
