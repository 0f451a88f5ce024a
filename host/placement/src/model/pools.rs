//! Resolves label and engine requirements once for all groups that share them.

use crate::{
    GroupFacts, NodeFacts,
    topology::{Topology, spread_keys},
};
use quorate_types::{Label, LabelKey};
use std::collections::BTreeMap;

/// The index of a set of nodes in [`Pools`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Filter(usize);

impl Filter {
    /// The filter that matches every node.
    pub(crate) const ANY: Self = Self(usize::MAX);
}

/// The nodes that are eligible for a replica, and their failure domains.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Pool {
    topology: usize,
    pub(crate) engine: Filter,
    /// The nodes with the preferred leader label.
    pub(crate) leader_label: Filter,
}

#[derive(Default)]
pub(crate) struct Pools<'a> {
    pub(crate) topologies: Vec<Topology<'a>>,
    filters: Vec<Vec<bool>>,
    spreads: BTreeMap<Option<&'a [LabelKey]>, usize>,
    engines: BTreeMap<&'a str, Filter>,
    leader_labels: BTreeMap<&'a Label, Filter>,
}

impl<'a> Pools<'a> {
    /// Returns the pool for the group's leader. `nodes` must be the same in every call.
    pub(super) fn resolve(&mut self, nodes: &[&NodeFacts], group: &'a GroupFacts) -> Pool {
        let topology = *self.spreads.entry(group.placement.spread.as_deref()).or_insert_with(|| {
            self.topologies.push(Topology::new(nodes.iter().copied(), &spread_keys(&group.placement)));
            self.topologies.len() - 1
        });
        let mut add = |passes: &dyn Fn(&NodeFacts) -> bool| {
            self.filters.push(nodes.iter().map(|node| passes(node)).collect());
            Filter(self.filters.len() - 1)
        };
        let engine = group.engine_fingerprint.as_deref().map_or(Filter::ANY, |engine| {
            *self.engines.entry(engine).or_insert_with(|| add(&|node| node.engine_fingerprint == engine))
        });
        let leader_label = group.placement.leader_label.as_ref().map_or(Filter::ANY, |label| {
            *self.leader_labels.entry(label).or_insert_with(|| add(&|node| node.has_label(label)))
        });
        Pool { topology, engine, leader_label }
    }

    pub(crate) fn topology(&self, pool: Pool) -> &Topology<'a> {
        &self.topologies[pool.topology]
    }

    pub(crate) fn passes(&self, filter: Filter, node: usize) -> bool {
        filter == Filter::ANY || self.filters[filter.0][node]
    }

    pub(crate) fn contains(&self, pool: Pool, node: usize) -> bool {
        self.passes(pool.engine, node) && self.passes(pool.leader_label, node)
    }
}
