//! Selects the nodes on which a new group is placed.

use super::reservations::{Reservation, Reservations};
use crate::{Deadline, RequestError, clock, cluster::Cluster};
use quorate_placement::{Requirements, most_common_engine, place, place_witnesses};
use quorate_types::{ExecutionVersion, GroupPlacement, NodeId};
use std::{sync::Arc, time::Duration};

/// For this long after startup, placement waits for known nodes that are unreachable, because they may be
/// starting too.
const STARTUP_GRACE_PERIOD: Duration = Duration::from_secs(10);
/// The wait for unreachable nodes after the startup grace period, when they are more likely to be down.
const UNREACHABLE_NODES_WAIT: Duration = Duration::from_secs(1);
/// The longest wait for the labels of a new cluster's nodes.
const LABELS_WAIT: Duration = Duration::from_secs(3);

/// Chooses nodes for the replicas of new groups.
pub(crate) struct NodeSelector {
    pub(crate) cluster: Arc<Cluster>,
    /// The monotonic time at which this node started.
    pub(crate) started: Duration,
    pub(crate) reservations: Reservations,
}

impl NodeSelector {
    /// Returns the deadline for waiting for known nodes that are unreachable.
    fn unreachable_deadline(&self, deadline: Deadline) -> Deadline {
        let uptime = clock::monotonic().saturating_sub(self.started);
        deadline.at_most(STARTUP_GRACE_PERIOD.saturating_sub(uptime).max(UNREACHABLE_NODES_WAIT))
    }

    /// Chooses nodes for a new group's data replicas. Waits briefly for unreachable nodes, because the
    /// cluster may still be starting. On failure, returns the number of eligible nodes and why there are no
    /// more.
    pub(super) async fn select_data_nodes(
        &self,
        wanted: usize,
        excluded: &[NodeId],
        execution: ExecutionVersion,
        placement: &GroupPlacement,
        reservation: &Reservation<'_>,
        deadline: Deadline,
    ) -> Result<Vec<NodeId>, (usize, String)> {
        self.wait_for_labels(deadline).await;
        let wait_deadline = self.unreachable_deadline(deadline);
        loop {
            let placed = reservation.choose(&self.cluster, |candidates| {
                let engine_fingerprint =
                    most_common_engine(candidates).filter(|_| execution.depends_on_engine());
                place(
                    candidates,
                    excluded,
                    Requirements { engine_fingerprint, ..self.requirements(wanted, placement) },
                )
            });
            let error = match placed {
                Ok(nodes) => return Ok(nodes),
                Err(error) => error,
            };
            let known = self.cluster.known_nodes().len();
            if wanted > known || !wait_deadline.wait_for_next_poll().await {
                return Err((error.eligible_count(), error.to_string()));
            }
        }
    }

    /// Chooses nodes for the witnesses of a new group whose data replicas are on `data`. Also waits briefly
    /// for unreachable nodes.
    pub(super) async fn select_witness_nodes(
        &self,
        data: &[NodeId],
        wanted: usize,
        placement: &GroupPlacement,
        reservation: &Reservation<'_>,
        deadline: Deadline,
    ) -> Result<Vec<NodeId>, RequestError> {
        if wanted == 0 {
            return Ok(Vec::new());
        }
        let wait_deadline = self.unreachable_deadline(deadline);
        loop {
            let placed = reservation.choose(&self.cluster, |candidates| {
                place_witnesses(candidates, data, self.requirements(wanted, placement))
            });
            let error = match placed {
                Ok(nodes) => return Ok(nodes),
                Err(error) => error,
            };
            let known = self.cluster.known_nodes().len();
            if data.len() + wanted > known || !wait_deadline.wait_for_next_poll().await {
                let detail = format!("among the nodes without a data replica of the group, {error}");
                return Err(RequestError::NotEnoughNodes {
                    wanted,
                    available: error.eligible_count(),
                    detail,
                });
            }
        }
    }

    fn requirements<'a>(&self, replicas: usize, placement: &'a GroupPlacement) -> Requirements<'a> {
        Requirements {
            replicas,
            engine_fingerprint: None,
            placement,
            bytes: 0,
            disk_fill_percent: self.cluster.catalog_state().placement_settings().disk_fill_percent,
        }
    }

    /// Nodes publish their labels shortly after they register. A group that is placed in between might end up
    /// in one zone, so a labeled node that has just started expects labels on its peers too.
    async fn wait_for_labels(&self, deadline: Deadline) {
        if self.cluster.config.labels.is_empty() || clock::monotonic() > self.started + STARTUP_GRACE_PERIOD {
            return;
        }
        let wait_deadline = deadline.at_most(LABELS_WAIT);
        loop {
            let state = self.cluster.catalog_state();
            let is_labeled = |node| state.node(node).is_some_and(|node| !node.labels().is_empty());
            if self.cluster.reachable().into_iter().all(is_labeled)
                || !wait_deadline.wait_for_next_poll().await
            {
                return;
            }
        }
    }

    /// Reserves the nodes that the request names, once they are registered. Waits briefly for initial nodes
    /// that may still be starting.
    pub(super) async fn reserve_named_nodes(
        &self,
        nodes: Vec<NodeId>,
        reservation: &Reservation<'_>,
        deadline: Deadline,
    ) -> Result<Vec<NodeId>, RequestError> {
        let wait_deadline = self.unreachable_deadline(deadline);
        loop {
            let state = self.cluster.catalog_state();
            let Some(missing) = nodes.iter().copied().find(|node| state.node(*node).is_none()) else {
                reservation.add(&nodes);
                return Ok(nodes);
            };
            if !self.cluster.known_nodes().contains(&missing) || !wait_deadline.wait_for_next_poll().await {
                return Err(RequestError::NodeNotFound { node: missing });
            }
        }
    }
}
