//! An index that finds a target for a replica without visiting every node.
//!
//! Most searches fail, because in a balanced or full cluster no node is better. The tree rules out whole
//! failure domains by their `Crowding` (a penalty for sharing a domain with the group's other voters) and by
//! the lowest rank (sort key) of their nodes, so such a search takes a few steps however many nodes there
//! are.

use crate::{
    model::{Model, Node, Pool, Replica},
    topology::{Crowding, PeerSet, Peers, Topology},
};
use std::collections::BTreeMap;

/// A domain ID that matches no node.
const EMPTY_DOMAIN: usize = usize::MAX;

/// The maximum crowding and rank (both inclusive) of the nodes that a search may return.
#[derive(Clone, Copy)]
pub(crate) struct SearchLimits {
    pub(crate) crowding: Crowding,
    pub(crate) rank: u64,
}

/// One tree of failure domains per node pool, built on first use.
pub(crate) struct DomainTrees {
    /// The sort key of each node, by node index, or `None` if the node accepts no replicas. Planned moves do
    /// not update the ranks, so callers must check the current usage of each node that a search offers.
    ranks: Vec<Option<u64>>,
    roots: BTreeMap<Pool, Domain>,
}

impl DomainTrees {
    pub(crate) fn new(model: &Model<'_>, rank: impl Fn(&Node<'_>) -> u64) -> Self {
        let ranks = model.nodes.iter().map(|node| node.is_target().then(|| rank(node)));
        Self { ranks: ranks.collect(), roots: BTreeMap::new() }
    }

    /// Calls `accept` for the nodes in the replica's pool that are within the limits. Returns the first
    /// accepted node and its crowding.
    pub(crate) fn find(
        &mut self,
        model: &Model<'_>,
        replica: &Replica,
        limits: SearchLimits,
        accept: impl FnMut(usize) -> bool,
    ) -> Option<(usize, Crowding)> {
        let topology = model.pools.topology(replica.pool);
        let root = self.roots.entry(replica.pool).or_insert_with(|| {
            let ranked = self.ranks.iter().enumerate().filter_map(|(node, rank)| Some(((*rank)?, node)));
            let mut nodes: Vec<_> =
                ranked.filter(|(_, node)| model.pools.contains(replica.pool, *node)).collect();
            nodes.sort_unstable();
            Domain::new(topology, 0, EMPTY_DOMAIN, nodes)
        });
        Search { topology, peers: &replica.peers, limits, accept }.visit(root, 0, PeerSet::MAX, 0)
    }
}

struct Domain {
    id: usize,
    rank_min: u64,
    /// The (rank, node index) pairs of the domain's nodes, in ascending order.
    nodes: Vec<(u64, usize)>,
    /// The subdomains, sorted by their lowest rank.
    children: Vec<Self>,
}

impl Domain {
    fn new(topology: &Topology<'_>, depth: usize, id: usize, nodes: Vec<(u64, usize)>) -> Self {
        let mut parts: BTreeMap<usize, Vec<_>> = BTreeMap::new();
        if let Some(level) = topology.levels.get(depth) {
            for (rank, node) in &nodes {
                parts.entry(level.domains[*node]).or_default().push((*rank, *node));
            }
        }
        let mut children: Vec<_> =
            parts.into_iter().map(|(id, nodes)| Self::new(topology, depth + 1, id, nodes)).collect();
        children.sort_by_key(|child| child.rank_min);
        Self { id, rank_min: nodes.first().map_or(u64::MAX, |(rank, _)| *rank), nodes, children }
    }
}

struct Search<'a, F> {
    topology: &'a Topology<'a>,
    peers: &'a Peers,
    limits: SearchLimits,
    accept: F,
}

impl<F: FnMut(usize) -> bool> Search<'_, F> {
    fn visit(
        &mut self,
        domain: &Domain,
        depth: usize,
        near: PeerSet,
        crowding: Crowding,
    ) -> Option<(usize, Crowding)> {
        let limits = self.limits;
        if near == 0 || domain.children.is_empty() {
            let mut nodes = domain.nodes.iter().take_while(|(rank, _)| *rank <= limits.rank);
            return nodes.find(|(_, node)| (self.accept)(*node)).map(|(_, node)| (*node, crowding));
        }
        // Unlabeled peers add the same crowding to every child, so this is a lower bound for all children.
        if crowding + self.topology.narrow(depth, EMPTY_DOMAIN, self.peers, near).1 > limits.crowding {
            return None;
        }
        for child in domain.children.iter().take_while(|child| child.rank_min <= limits.rank) {
            let (child_near, cost) = self.topology.narrow(depth, child.id, self.peers, near);
            if crowding + cost <= limits.crowding
                && let Some(found) = self.visit(child, depth + 1, child_near, crowding + cost)
            {
                return Some(found);
            }
        }
        None
    }
}
