//! Chooses the target for a replica that has to move.

use crate::{
    NodeFacts, NodeHealth, NodeIntent, Obstacle, Problem,
    domain_tree::{DomainTrees, SearchLimits},
    model::{Measure, Model, Replica},
    topology::Crowding,
};

/// A non-empty set of targets for a replica that all give the same spread.
#[derive(Clone, Copy)]
pub(crate) struct TargetTier {
    pub(crate) replica: Replica,
    pub(crate) crowding: Crowding,
    includes_failed: bool,
}

/// Searches the nodes that have enough disk space for a replica.
pub(crate) struct Targets(DomainTrees);

impl Targets {
    pub(crate) fn new(model: &Model<'_>) -> Self {
        Self(DomainTrees::new(model, |node| u64::MAX - node.headroom.unwrap_or(0)))
    }

    /// Returns the targets with the best spread, if their crowding is at most `crowding_max`.
    pub(crate) fn best_within(
        &mut self,
        model: &Model<'_>,
        replica: Replica,
        crowding_max: Crowding,
    ) -> Option<TargetTier> {
        self.narrow(model, TargetTier { replica, crowding: crowding_max, includes_failed: false })
    }

    /// Returns the targets with the best spread, with no limit on crowding. Nodes to which a move failed are
    /// the last resort.
    pub(crate) fn best_unbounded(&mut self, model: &Model<'_>, replica: Replica) -> Option<TargetTier> {
        self.best_within(model, replica, Crowding::MAX).or_else(|| {
            self.narrow(model, TargetTier { replica, crowding: Crowding::MAX, includes_failed: true })
        })
    }

    fn narrow(&mut self, model: &Model<'_>, mut tier: TargetTier) -> Option<TargetTier> {
        tier.crowding = self.find(model, &tier, |_| true)?;
        while let Some(crowding) = tier.crowding.checked_sub(1)
            && let Some(better) = self.find(model, &TargetTier { crowding, ..tier }, |_| true)
        {
            tier.crowding = better;
        }
        Some(tier)
    }

    fn find(
        &mut self,
        model: &Model<'_>,
        tier: &TargetTier,
        mut accept: impl FnMut(usize) -> bool,
    ) -> Option<Crowding> {
        let Replica { group, weight, .. } = tier.replica;
        let limits = SearchLimits { crowding: tier.crowding, rank: u64::MAX - weight[Measure::Bytes] };
        let found = self.0.find(model, &tier.replica, limits, |node| {
            model.nodes[node].has_space_for(weight)
                && !model.has_replica(group, node)
                && (tier.includes_failed || !model.is_failed_target(group, node))
                && accept(node)
        });
        found.map(|(_, crowding)| crowding)
    }

    /// Returns the emptiest node of the tier that has a free move slot.
    ///
    /// Returns `None` if that node is well above the tier's mean. Waiting for a slot on an emptier node is
    /// then cheaper than having balancing move the replica a second time.
    pub(crate) fn choose(&mut self, model: &Model<'_>, tier: &TargetTier) -> Option<usize> {
        let replica = &tier.replica;
        let mut nodes = Vec::new();
        self.find(model, tier, |node| {
            nodes.push(node);
            false
        });
        let is_preferred = |node: &usize| model.is_preferred(replica.group, *node);
        if model.decides_preference(replica) && nodes.iter().any(is_preferred) {
            nodes.retain(is_preferred);
        }
        let fullness = |node: usize| model.scale.dot_product(replica.weight, model.nodes[node].usage);
        let mean = nodes.iter().map(|node| fullness(*node)).sum::<f64>() / nodes.len() as f64;
        let tolerance = f64::from(model.facts.settings.tolerance_percent) / 100.0;
        let limit = mean * (1.0 + tolerance) + model.scale.dot_product(replica.weight, replica.weight);
        let free = nodes.into_iter().filter(|node| model.has_slot(*node) && fullness(*node) <= limit);
        free.min_by(|left, right| fullness(*left).total_cmp(&fullness(*right)).then(left.cmp(right)))
    }
}

/// Returns the reason why the node accepts no replicas at all.
pub(crate) fn node_obstacle(node: &NodeFacts) -> Option<Obstacle> {
    match (node.health, node.intent) {
        (NodeHealth::Dead, _) => Some(Obstacle::Dead),
        (NodeHealth::Silent, _) => Some(Obstacle::Silent),
        (_, NodeIntent::Drain { .. }) => Some(Obstacle::Draining),
        (_, NodeIntent::Closed) => Some(Obstacle::Closed),
        (NodeHealth::Live, NodeIntent::Open) => None,
    }
}

/// Returns the reason why a node without a desired member cannot take the replica, even for a repair.
pub(crate) fn hard_obstacle(model: &Model<'_>, replica: &Replica, index: usize) -> Option<Obstacle> {
    let node = &model.nodes[index];
    if let Some(obstacle) = node_obstacle(&node.facts) {
        Some(obstacle)
    } else if model.has_replica(replica.group, index) {
        Some(Obstacle::RemovalPending)
    } else if !model.pools.passes(replica.pool.engine, index) {
        Some(Obstacle::OtherEngine)
    } else if !node.has_space_for(replica.weight) {
        Some(Obstacle::NoSpace { limit_percent: model.facts.settings.disk_fill_percent })
    } else {
        None
    }
}

/// Describes a replica that has no target.
pub(crate) fn no_target(model: &Model<'_>, replica: &Replica) -> Problem {
    let others = (0..model.nodes.len()).filter(|node| {
        model.nodes[*node].is_registered && model.assignment_on(replica.group, *node).is_none()
    });
    let obstacles = others.filter_map(|node| Some((model.id(node), hard_obstacle(model, replica, node)?)));
    Problem::no_target(model.id(replica.assignment.node), obstacles)
}
