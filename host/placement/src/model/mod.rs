//! The facts, indexed for planning. Moves in flight and planned moves count as done.
//!
//! Nodes and groups are sorted by ID, and referred to by their index.

mod build;
mod measure;
mod pools;

pub(crate) use build::only_in;
pub(crate) use measure::{Amounts, Measure, Scale};
pub(crate) use pools::{Filter, Pool, Pools};

use crate::{
    ClusterFacts, GroupFacts, NodeFacts, NodeStats,
    topology::{Crowding, Peers},
};
use quorate_types::{MemberRole, NodeId};
use std::{borrow::Cow, ops::Range};

pub(crate) struct Model<'a> {
    pub(crate) facts: &'a ClusterFacts,
    pub(crate) nodes: Vec<Node<'a>>,
    pub(crate) groups: Vec<Group<'a>>,
    pub(crate) pools: Pools<'a>,
    pub(crate) scale: Scale,
    /// The number of moves that may still start.
    pub(crate) moves_left: u32,
    pub(crate) moves_per_node_max: u32,
    /// The desired members of all groups. Each group refers to its range of this list.
    assignments: Vec<Assignment>,
}

pub(crate) struct Node<'a> {
    pub(crate) facts: Cow<'a, NodeFacts>,
    pub(crate) is_registered: bool,
    pub(crate) usage: Amounts,
    /// The number of active groups that the node leads.
    pub(crate) leaders: u64,
    pub(crate) query_load: u64,
    /// The size of the largest state that still fits on the disk, or `None` if the disk is over the fill
    /// limit.
    pub(crate) headroom: Option<u64>,
    pub(crate) moves_in: u32,
    pub(crate) moves_out: u32,
    /// The total size of the states that are moving off the node.
    pub(crate) bytes_out: u64,
    /// The groups that had a desired member on the node before this plan.
    pub(crate) groups: Vec<usize>,
}

pub(crate) struct Group<'a> {
    pub(crate) facts: &'a GroupFacts,
    pub(crate) pool: Pool,
    pub(crate) leader: Option<usize>,
    /// This plan already has a decision for the group.
    pub(crate) is_decided: bool,
    /// The group is active, unpinned and healthy, has a leader and has no change in flight, so it can afford
    /// an optional move.
    pub(crate) is_movable: bool,
    is_changing: bool,
    weight: Amounts,
    assignments: Range<usize>,
}

/// A desired member of a group: its node index and role.
#[derive(Clone, Copy)]
pub(crate) struct Assignment {
    pub(crate) node: usize,
    pub(crate) role: MemberRole,
}

/// A member that might move, with its requirements for a target node.
#[derive(Clone, Copy)]
pub(crate) struct Replica {
    pub(crate) group: usize,
    pub(crate) assignment: Assignment,
    pub(crate) weight: Amounts,
    pub(crate) pool: Pool,
    pub(crate) peers: Peers,
}

impl Node<'_> {
    pub(crate) fn is_target(&self) -> bool {
        self.facts.accepts_replicas() && self.headroom.is_some()
    }

    /// Returns whether repair or a drain is removing the node's replicas.
    pub(crate) fn is_leaving(&self) -> bool {
        self.facts.is_dead() || self.facts.is_draining()
    }

    pub(crate) fn has_space_for(&self, weight: Amounts) -> bool {
        self.headroom >= Some(weight[Measure::Bytes])
    }

    pub(crate) fn stats(&self) -> NodeStats {
        NodeStats {
            node: self.facts.id,
            replicas: self.usage[Measure::Count],
            leaders: self.leaders,
            bytes: self.usage[Measure::Bytes],
            command_load: self.usage[Measure::Load],
            query_load: self.query_load,
        }
    }
}

impl Group<'_> {
    pub(crate) fn weight(&self, role: MemberRole) -> Amounts {
        if role.is_witness() { Amounts::for_replica(0, 0) } else { self.weight }
    }
}

impl Model<'_> {
    pub(crate) fn id(&self, node: usize) -> NodeId {
        self.nodes[node].facts.id
    }

    pub(crate) fn index(&self, id: NodeId) -> Option<usize> {
        self.nodes.binary_search_by_key(&id, |node| node.facts.id).ok()
    }

    pub(crate) fn ids_where(&self, matches: impl Fn(&Node<'_>) -> bool) -> Vec<NodeId> {
        self.nodes.iter().filter(|node| matches(node)).map(|node| node.facts.id).collect()
    }

    /// Returns the group's desired members before this plan.
    pub(crate) fn assignments(&self, group: usize) -> &[Assignment] {
        &self.assignments[self.groups[group].assignments.clone()]
    }

    pub(crate) fn assignment_on(&self, group: usize, node: usize) -> Option<Assignment> {
        self.assignments(group).iter().copied().find(|assignment| assignment.node == node)
    }

    /// Returns the members that stay when `assignment` moves, except for members on dead or draining nodes.
    fn remaining_members(&self, group: usize, assignment: Assignment) -> impl Iterator<Item = &Assignment> {
        self.assignments(group)
            .iter()
            .filter(move |other| other.node != assignment.node && !self.nodes[other.node].is_leaving())
    }

    pub(crate) fn replica(&self, group: usize, assignment: Assignment) -> Replica {
        let mut pool = self.groups[group].pool;
        pool.leader_label = Filter::ANY;
        if assignment.role.is_witness() {
            pool.engine = Filter::ANY;
        }
        let peers = Peers::new(
            assignment.role,
            self.remaining_members(group, assignment).map(|other| (other.node, other.role)),
        );
        Replica { group, assignment, weight: self.groups[group].weight(assignment.role), pool, peers }
    }

    pub(crate) fn crowding(&self, replica: &Replica, node: usize) -> Crowding {
        self.pools.topology(replica.pool).crowding(node, &replica.peers)
    }

    /// Whether a leader on `node` meets the group's preference, if it has one.
    pub(crate) fn is_preferred(&self, group: usize, node: usize) -> bool {
        self.pools.passes(self.groups[group].pool.leader_label, node)
    }

    /// Returns whether the group's leader preference depends on this replica's node, because no other voter
    /// can meet it.
    pub(crate) fn decides_preference(&self, replica: &Replica) -> bool {
        let Replica { group, assignment, .. } = *replica;
        let can_meet = |other: &Assignment| {
            other.role == MemberRole::Voter
                && self.is_preferred(group, other.node)
                && !self.groups[group].facts.outranked.contains(&self.id(other.node))
        };
        self.groups[group].pool.leader_label != Filter::ANY
            && assignment.role == MemberRole::Voter
            && !self.remaining_members(group, assignment).any(can_meet)
    }

    /// Whether the node has a replica of the group, including one that is being added or removed.
    pub(crate) fn has_replica(&self, group: usize, node: usize) -> bool {
        let Group { facts, is_changing, .. } = self.groups[group];
        let is_being_removed = |id: NodeId| {
            facts.members.iter().any(|member| member.node == id)
                || facts.change.as_ref().is_some_and(|change| change.leaving.contains(&id))
        };
        self.assignment_on(group, node).is_some() || (is_changing && is_being_removed(self.id(node)))
    }

    pub(crate) fn is_failed_target(&self, group: usize, node: usize) -> bool {
        self.groups[group].facts.failed_targets.contains(&self.id(node))
    }

    /// Returns whether the limits on concurrent moves allow one more move to the node.
    pub(crate) fn has_slot(&self, node: usize) -> bool {
        self.moves_left > 0 && self.nodes[node].moves_in < self.moves_per_node_max
    }

    /// Counts the group's current voters whose node and role satisfy `matches`.
    pub(crate) fn count_voters(
        &self,
        group: usize,
        matches: impl Fn(&NodeFacts, MemberRole) -> bool,
    ) -> usize {
        let counts = |assignment: &Assignment| {
            assignment.role.is_voting() && matches(&self.nodes[assignment.node].facts, assignment.role)
        };
        if !self.groups[group].is_changing {
            return self.assignments(group).iter().filter(|assignment| counts(assignment)).count();
        }
        let members = self.groups[group].facts.members.iter();
        members
            .filter_map(|member| Some(Assignment { node: self.index(member.node)?, role: member.role }))
            .filter(counts)
            .count()
    }

    /// Returns whether the group can commit a membership change. Silent nodes count as reachable if the group
    /// has a leader, which may reach them although the driver cannot. Dead nodes never count, because a
    /// hibernating leader does not notice that its followers have died.
    pub(crate) fn has_quorum(&self, group: usize) -> bool {
        let has_leader = self.groups[group].leader.is_some();
        let reachable = self.count_voters(group, |node, _| node.is_live() || (has_leader && !node.is_dead()));
        reachable * 2 > self.count_voters(group, |_, _| true)
    }

    /// Accounts for a planned move.
    pub(crate) fn apply_move(&mut self, replica: &Replica, to: usize) {
        let bytes = replica.weight[Measure::Bytes];
        let source = &mut self.nodes[replica.assignment.node];
        source.usage -= replica.weight;
        source.moves_out += 1;
        source.bytes_out = source.bytes_out.saturating_add(bytes);
        let target = &mut self.nodes[to];
        target.usage += replica.weight;
        target.moves_in += 1;
        target.headroom = target.headroom.and_then(|headroom| headroom.checked_sub(bytes));
        self.moves_left = self.moves_left.saturating_sub(1);
    }
}
