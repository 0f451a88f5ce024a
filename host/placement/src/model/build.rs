//! Builds the model from the facts.

use super::{Amounts, Assignment, Group, Measure, Model, Node, Pools, Scale};
use crate::{
    ClusterFacts, DiskFacts, GroupFacts, GroupPhase, NodeFacts, NodeHealth, facts::DISK_BYTES_PER_STATE_BYTE,
};
use quorate_types::{Member, NodeId};
use std::{borrow::Cow, collections::BTreeSet};

impl<'a> Model<'a> {
    pub(crate) fn new(facts: &'a ClusterFacts) -> Self {
        let mut unregistered = BTreeSet::new();
        // Members on unregistered nodes are rare, so they cost a second pass instead of a search in every plan.
        loop {
            let known = unregistered.len();
            let model = Self::index_groups(facts, &mut unregistered);
            if unregistered.len() == known {
                return model.with_totals();
            }
        }
    }

    /// Builds the model without its totals. The result is incomplete if the call adds a node to
    /// `unregistered`.
    fn index_groups(facts: &'a ClusterFacts, unregistered: &mut BTreeSet<NodeId>) -> Self {
        let dead = unregistered
            .iter()
            .map(|id| Cow::Owned(NodeFacts { health: NodeHealth::Dead, ..NodeFacts::new(*id) }));
        let mut all: Vec<_> = facts.nodes.iter().map(Cow::Borrowed).chain(dead).collect();
        all.sort_by_key(|node| node.id);
        let nodes: Vec<&NodeFacts> = all.iter().map(AsRef::as_ref).collect();
        let ids: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
        let mut index = |id: NodeId| {
            let found = ids.binary_search(&id).ok();
            unregistered.extend(found.is_none().then_some(id));
            found
        };
        for voter in facts.catalog.voters.iter().chain(facts.catalog.wanted.iter().flatten()) {
            index(*voter);
        }
        let mut model = Self {
            facts,
            nodes: all.iter().cloned().map(Node::new).collect(),
            groups: Vec::with_capacity(facts.groups.len()),
            pools: Pools::default(),
            scale: Scale::default(),
            moves_left: facts.settings.moves_max,
            moves_per_node_max: facts.settings.moves_per_node_max,
            assignments: Vec::with_capacity(facts.groups.len() * 3),
        };
        let mut groups: Vec<&GroupFacts> = facts.groups.iter().collect();
        groups.sort_unstable_by_key(|group| group.id);
        for group in groups {
            model.add_group(&nodes, group, &mut index);
        }
        model
    }

    fn add_group(
        &mut self,
        nodes: &[&NodeFacts],
        facts: &'a GroupFacts,
        index: &mut impl FnMut(NodeId) -> Option<usize>,
    ) {
        let start = self.assignments.len();
        let wanted = facts.wanted().iter();
        self.assignments.extend(
            wanted.filter_map(|member| Some(Assignment { node: index(member.node)?, role: member.role })),
        );
        if facts.change.is_some() {
            for member in &facts.members {
                index(member.node);
            }
        }
        let assignments = &self.assignments[start..];
        let leader = facts.leader.and_then(index).filter(|node| !nodes[*node].is_dead());
        let is_active = facts.phase == GroupPhase::Active;
        let is_healthy = leader.is_some()
            && facts.lagging.is_empty()
            && assignments.iter().all(|assignment| nodes[assignment.node].is_live());
        let group = Group {
            facts,
            pool: self.pools.resolve(nodes, facts),
            leader,
            is_decided: false,
            is_movable: is_active && is_healthy && !facts.placement.is_pinned && facts.change.is_none(),
            is_changing: facts.change.is_some(),
            weight: Amounts::for_replica(facts.bytes, facts.command_load),
            assignments: start..self.assignments.len(),
        };
        for assignment in assignments {
            self.nodes[assignment.node].usage += group.weight(assignment.role);
            self.nodes[assignment.node].groups.push(self.groups.len());
        }
        if let Some(leader) = leader.filter(|_| is_active) {
            let node = &mut self.nodes[leader];
            node.leaders += 1;
            node.query_load = node.query_load.saturating_add(facts.query_load);
        }
        self.groups.push(group);
    }

    /// Accounts for the changes in flight, and derives the scale and each disk's headroom.
    fn with_totals(mut self) -> Self {
        let mut bytes_in = vec![0_u64; self.nodes.len()];
        for group in self.groups.iter().filter(|group| group.is_changing) {
            let (before, after) = (group.facts.members.as_slice(), group.facts.wanted());
            let moves = u32::from(group.facts.change.as_ref().is_some_and(|change| change.rule.is_some()));
            self.moves_left = self.moves_left.saturating_sub(moves);
            for member in only_in(after, before) {
                let Some(node) = self.index(member.node) else { continue };
                self.nodes[node].moves_in += moves;
                bytes_in[node] = bytes_in[node].saturating_add(group.weight(member.role)[Measure::Bytes]);
            }
            for member in only_in(before, after) {
                let Some(node) = self.index(member.node) else { continue };
                let node = &mut self.nodes[node];
                node.moves_out += moves;
                node.bytes_out = node.bytes_out.saturating_add(group.weight(member.role)[Measure::Bytes]);
            }
        }
        let mut total = Amounts::default();
        for (node, bytes_in) in self.nodes.iter_mut().zip(bytes_in) {
            total += node.usage;
            let Some(disk) = node.facts.disk else { continue };
            let on_disk = |bytes: u64| bytes.saturating_mul(DISK_BYTES_PER_STATE_BYTE);
            // The node's disk report may predate its latest replicas, or their first snapshots.
            let reserved = on_disk(node.usage[Measure::Bytes].saturating_add(node.bytes_out));
            let used_bytes = disk.used_bytes.saturating_add(on_disk(bytes_in)).max(reserved);
            node.headroom = DiskFacts { used_bytes, ..disk }.headroom(self.facts.settings.disk_fill_percent);
        }
        self.scale = Scale::new(total, self.nodes.iter().filter(|node| !node.is_leaving()).count());
        self
    }
}

impl<'a> Node<'a> {
    fn new(facts: Cow<'a, NodeFacts>) -> Self {
        Self {
            is_registered: matches!(facts, Cow::Borrowed(_)),
            facts,
            usage: Amounts::default(),
            leaders: 0,
            query_load: 0,
            headroom: Some(u64::MAX),
            moves_in: 0,
            moves_out: 0,
            bytes_out: 0,
            groups: Vec::new(),
        }
    }
}

/// Returns the `members` whose nodes do not appear in `others`.
pub(crate) fn only_in<'m>(members: &'m [Member], others: &'m [Member]) -> impl Iterator<Item = &'m Member> {
    members.iter().filter(|member| others.iter().all(|other| other.node != member.node))
}
