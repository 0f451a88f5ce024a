//! The possible leadership transfers as a graph of nodes, and the searches that balance it.

use crate::model::Measure;
use std::cmp::Reverse;

/// A possible leadership transfer.
#[derive(Clone, Copy)]
pub(super) struct Edge {
    pub(super) group: usize,
    pub(super) to: usize,
    pub(super) query_load: u64,
}

#[derive(Clone, Default)]
pub(super) struct Vertex {
    pub(super) leaders: u64,
    pub(super) query_load: u64,
    pub(super) edges: Vec<Edge>,
}

/// A leadership transfer from `from` that serves to relieve `origin`. The two nodes differ if the transfer is
/// the last link of a chain.
#[derive(Clone, Copy)]
pub(super) struct Transfer {
    pub(super) origin: usize,
    pub(super) from: usize,
    pub(super) edge: Edge,
}

pub(super) struct LeaderGraph {
    nodes: Vec<Vertex>,
    tolerance_percent: u32,
    /// A node above this query load transfers the leadership of busy groups away.
    load_high: u64,
    /// Balancing by count adds busy groups to a node only up to this query load. The distance to `load_high`
    /// absorbs noise.
    load_low: u64,
    /// Marks the nodes from which a search by query load has failed. `count_search_failed` does the same for
    /// leader counts.
    load_search_failed: Vec<bool>,
    count_search_failed: Vec<bool>,
}

impl LeaderGraph {
    pub(super) fn new(nodes: Vec<Vertex>, mean_load: u64, tolerance_percent: u32) -> Self {
        let margin = Measure::Load.margin(mean_load, tolerance_percent);
        Self {
            tolerance_percent,
            load_high: mean_load.saturating_add(margin),
            load_low: mean_load.saturating_add(margin / 2),
            load_search_failed: vec![false; nodes.len()],
            count_search_failed: vec![false; nodes.len()],
            nodes,
        }
    }

    /// Accounts for a transfer, and excludes its group from further transfers.
    pub(super) fn apply(&mut self, Transfer { from, edge, .. }: Transfer) {
        let source = &mut self.nodes[from];
        source.edges.retain(|other| other.group != edge.group);
        source.leaders -= 1;
        source.query_load = source.query_load.saturating_sub(edge.query_load);
        let target = &mut self.nodes[edge.to];
        target.leaders += 1;
        target.query_load = target.query_load.saturating_add(edge.query_load);
    }

    /// Returns the transfer that best relieves the node with the highest query load.
    pub(super) fn next_by_load(&mut self) -> Option<Transfer> {
        let is_due =
            |node: &usize| !self.load_search_failed[*node] && self.nodes[*node].query_load > self.load_high;
        let mut sources: Vec<_> = (0..self.nodes.len()).filter(is_due).collect();
        sources.sort_by_key(|node| Reverse(self.nodes[*node].query_load));
        for from in sources {
            let source = &self.nodes[from];
            let margin = Measure::Load.margin(source.query_load, self.tolerance_percent);
            // Skip groups far below the node's average. Otherwise a node with one hot group would shed all
            // its quiet groups, to little effect.
            let load_min = (source.query_load / source.leaders.max(1) / 2).max(1);
            let candidates =
                source.edges.iter().filter(|edge| edge.query_load >= load_min).filter_map(|edge| {
                    let gap = source.query_load.checked_sub(self.nodes[edge.to].query_load)?;
                    let rest = gap.checked_sub(edge.query_load)?;
                    // Transfers of this load would even out the loads and the counts together.
                    let ideal = gap / source.leaders.saturating_sub(self.nodes[edge.to].leaders).max(2);
                    // The target must stay clearly below the source's previous load, or noise could reverse
                    // the transfer.
                    (rest >= margin.max(edge.query_load / 2))
                        .then_some(((Reverse(gap), edge.query_load.abs_diff(ideal)), *edge))
                });
            if let Some((_, edge)) = candidates.min_by_key(|(rank, _)| *rank) {
                return Some(Transfer { origin: from, from, edge });
            }
            self.load_search_failed[from] = true;
        }
        None
    }

    /// Returns the next transfer on the shortest path from the node with the most leaders to a node with too
    /// few.
    ///
    /// A chain is executed from its end. No step makes the counts less even, and each brings the shortage
    /// closer to the origin, so a plan may stop at any step and the next plan continues the chain.
    pub(super) fn next_by_count(&mut self) -> Option<Transfer> {
        let mut origins: Vec<_> = (0..self.nodes.len()).collect();
        origins.sort_by_key(|node| Reverse(self.nodes[*node].leaders));
        let mut visited = self.count_search_failed.clone();
        for origin in origins {
            if visited[origin] {
                continue;
            }
            if let Some(transfer) = self.search(origin, &mut visited) {
                return Some(transfer);
            }
            // The visited nodes have no more leaders than the origin, and reach no other nodes.
            self.count_search_failed.copy_from_slice(&visited);
        }
        None
    }

    fn search(&self, origin: usize, visited: &mut [bool]) -> Option<Transfer> {
        let leaders = |node: usize| self.nodes[node].leaders;
        let leaders_min =
            leaders(origin).saturating_sub(Measure::Count.margin(leaders(origin), self.tolerance_percent));
        let order = |candidate: &Transfer| {
            (leaders(candidate.edge.to), Reverse(leaders(candidate.from)), candidate.edge.query_load)
        };
        visited[origin] = true;
        let mut layer = vec![origin];
        let mut best: Option<Transfer> = None;
        while best.is_none() && !layer.is_empty() {
            for from in std::mem::take(&mut layer) {
                for edge in &self.nodes[from].edges {
                    if visited[edge.to] || !self.keeps_load_balanced(from, edge) {
                        continue;
                    }
                    let transfer = Transfer { origin, from, edge: *edge };
                    if leaders(edge.to) >= leaders_min {
                        visited[edge.to] = true;
                        layer.push(edge.to);
                    } else if best.is_none_or(|best| order(&transfer) < order(&best)) {
                        best = Some(transfer);
                    }
                }
            }
        }
        best
    }

    fn keeps_load_balanced(&self, from: usize, edge: &Edge) -> bool {
        let target = &self.nodes[edge.to];
        let after = target.query_load.saturating_add(edge.query_load);
        // Balancing by load ignores groups of up to twice this load, so it would not transfer this group
        // back.
        let is_quiet = edge.query_load <= target.query_load / target.leaders.max(1) / 4;
        // A busy group also needs a margin for the fluctuation of its own load.
        is_quiet
            || after.saturating_add(edge.query_load / 2) <= self.load_low
            || after <= self.nodes[from].query_load
    }
}
