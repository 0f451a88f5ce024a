//! On which nodes a new group is placed.

use crate::{Deadline, RequestError, clock, cluster::Cluster};
use quorate_catalog::NodeStatus;
use quorate_placement::{NodeFacts, Wanted, place, place_witnesses, prevailing_engine};
use quorate_types::NodeId;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// So long after this node has started it waits for others that it knows and does not hear: they may be
/// starting, too.
const START_MAX: Duration = Duration::from_secs(10);
/// The wait later on, when whoever is not heard is more likely gone.
const NODES_WAIT: Duration = Duration::from_secs(1);

/// Chooses nodes for the replicas of new groups.
pub(crate) struct NodeChoice {
    pub(crate) cluster: Arc<Cluster>,
    /// When this node has started.
    pub(crate) started: Duration,
}

impl NodeChoice {
    /// How long to wait for nodes that are known and not heard.
    fn patience(&self, deadline: Deadline) -> Deadline {
        let runs = clock::monotonic().saturating_sub(self.started);
        deadline.at_most(START_MAX.saturating_sub(runs).max(NODES_WAIT))
    }

    /// Nodes for a new group, or how many there are and why not more. Those that are known and not heard of
    /// get some time: the cluster may only be starting.
    pub(super) async fn nodes(
        &self,
        wanted: usize,
        taken: &[NodeId],
        deadline: Deadline,
    ) -> Result<Vec<NodeId>, (usize, String)> {
        let patience = self.patience(deadline);
        loop {
            let mut facts = self.facts();
            facts.retain(|node| !taken.contains(&node.id));
            let engine = prevailing_engine(&facts).unwrap_or_default();
            let placed = place(&facts, Wanted { replicas: wanted, engine_fingerprint: engine });
            let error = match placed {
                Ok(nodes) => return Ok(nodes),
                Err(error) => error,
            };
            let known = self.cluster.known_nodes().len();
            if wanted > known || !patience.allows_another_look().await {
                return Err((error.fitting(), error.to_string()));
            }
        }
    }

    /// Nodes for the witnesses of a new group, whose data is on these. They get as much time.
    pub(super) async fn witnesses(
        &self,
        data: &[NodeId],
        wanted: usize,
        deadline: Deadline,
    ) -> Result<Vec<NodeId>, RequestError> {
        let patience = self.patience(deadline);
        loop {
            let error = match place_witnesses(&self.facts(), data, wanted) {
                Ok(nodes) => return Ok(nodes),
                Err(error) => error,
            };
            let known = self.cluster.known_nodes().len();
            if data.len() + wanted > known || !patience.allows_another_look().await {
                let why = format!("among the nodes without a data replica of the group, {error}");
                return Err(RequestError::NotEnoughNodes { wanted, available: error.fitting(), why });
            }
        }
    }

    fn facts(&self) -> Vec<NodeFacts> {
        let state = self.cluster.catalog_state();
        let replicas = state.replicas_by_node();
        let mut first_choices: BTreeMap<NodeId, usize> = BTreeMap::new();
        for first in state.groups().filter_map(|group| group.members.first()) {
            *first_choices.entry(first.node).or_default() += 1;
        }
        let facts = state.nodes().map(|node| NodeFacts {
            id: node.id,
            is_live: self.cluster.is_reachable(node.id),
            is_open: node.status == NodeStatus::Active,
            engine_fingerprint: node.engine_fingerprint.clone(),
            replicas: replicas.get(&node.id).copied().unwrap_or_default(),
            first_choices: first_choices.get(&node.id).copied().unwrap_or_default(),
        });
        facts.collect()
    }

    /// The nodes that were asked for, once they are registered: founders may only be starting.
    pub(super) async fn named(
        &self,
        nodes: Vec<NodeId>,
        deadline: Deadline,
    ) -> Result<Vec<NodeId>, RequestError> {
        let patience = self.patience(deadline);
        loop {
            let state = self.cluster.catalog_state();
            let Some(missing) = nodes.iter().copied().find(|node| state.node(*node).is_none()) else {
                return Ok(nodes);
            };
            if !self.cluster.known_nodes().contains(&missing) || !patience.allows_another_look().await {
                return Err(RequestError::NodeNotFound { node: missing });
            }
        }
    }
}
