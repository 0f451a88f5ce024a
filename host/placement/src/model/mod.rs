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
    ClusterFacts, GroupFacts, NodeFacts, NodeFigures,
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
    seats: Vec<Seat>,
}

pub(crate) struct Node<'a> {
    pub(crate) facts: Cow<'a, NodeFacts>,
    pub(crate) is_registered: bool,
    pub(crate) held: Amounts,
    /// The number of active groups that the node leads.
    pub(crate) leaders: u64,
    pub(crate) query_load: u64,
    /// The size of the largest state that still fits on the disk, or `None` if the disk is over the fill
    /// limit.
    pub(crate) room: Option<u64>,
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
    seats: Range<usize>,
}

/// A desired member of a group: its node index and role.
#[derive(Clone, Copy)]
pub(crate) struct Seat {
    pub(crate) node: usize,
    pub(crate) role: MemberRole,
}

/// A member that might move, with its requirements for a target node.
#[derive(Clone, Copy)]
pub(crate) struct Replica {
    pub(crate) group: usize,
    pub(crate) seat: Seat,
    pub(crate) weight: Amounts,
    pub(crate) pool: Pool,
    pub(crate) peers: Peers,
}

impl Node<'_> {
    pub(crate) fn is_target(&self) -> bool {
        self.facts.accepts_replicas() && self.room.is_some()
    }

    /// Returns whether repair or a drain is removing the node's replicas.
    pub(crate) fn is_leaving(&self) -> bool {
        self.facts.is_dead() || self.facts.is_draining()
    }

    pub(crate) fn has_room_for(&self, weight: Amounts) -> bool {
        self.room >= Some(weight[Measure::Bytes])
    }

    pub(crate) fn figures(&self) -> NodeFigures {
        NodeFigures {
            node: self.facts.id,
            replicas: self.held[Measure::Count],
            leaders: self.leaders,
            bytes: self.held[Measure::Bytes],
            command_load: self.held[Measure::Load],
            query_load: self.query_load,
        }
    }
}

impl Group<'_> {
    pub(crate) fn weight(&self, role: MemberRole) -> Amounts {
        if role.is_witness() { Amounts::of_replica(0, 0) } else { self.weight }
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
    pub(crate) fn seats(&self, group: usize) -> &[Seat] {
        &self.seats[self.groups[group].seats.clone()]
    }

    pub(crate) fn seat_on(&self, group: usize, node: usize) -> Option<Seat> {
        self.seats(group).iter().copied().find(|seat| seat.node == node)
    }

    /// Returns the members that stay when `assignment` moves, except for members on dead or draining nodes.
    fn others(&self, group: usize, seat: Seat) -> impl Iterator<Item = &Seat> {
        self.seats(group)
            .iter()
            .filter(move |other| other.node != seat.node && !self.nodes[other.node].is_leaving())
    }

    pub(crate) fn replica(&self, group: usize, seat: Seat) -> Replica {
        let mut pool = self.groups[group].pool;
        pool.lead = Filter::ANY;
        if seat.role.is_witness() {
            pool.engine = Filter::ANY;
        }
        let peers = Peers::new(seat.role, self.others(group, seat).map(|other| (other.node, other.role)));
        Replica { group, seat, weight: self.groups[group].weight(seat.role), pool, peers }
    }

    pub(crate) fn crowding(&self, replica: &Replica, node: usize) -> Crowding {
        self.pools.topology(replica.pool).crowding(node, &replica.peers)
    }

    /// Whether a leader on `node` meets the group's preference, if it has one.
    pub(crate) fn is_preferred(&self, group: usize, node: usize) -> bool {
        self.pools.passes(self.groups[group].pool.lead, node)
    }

    /// Returns whether the group's leader preference depends on this replica's node, because no other voter
    /// can meet it.
    pub(crate) fn decides_preference(&self, replica: &Replica) -> bool {
        let Replica { group, seat, .. } = *replica;
        let can_meet = |other: &Seat| {
            other.role == MemberRole::Voter
                && self.is_preferred(group, other.node)
                && !self.groups[group].facts.outranked.contains(&self.id(other.node))
        };
        self.groups[group].pool.lead != Filter::ANY
            && seat.role == MemberRole::Voter
            && !self.others(group, seat).any(can_meet)
    }

    /// Whether the node has a replica of the group, including one that is being added or removed.
    pub(crate) fn holds(&self, group: usize, node: usize) -> bool {
        let Group { facts, is_changing, .. } = self.groups[group];
        let is_being_removed = |id: NodeId| {
            facts.members.iter().any(|member| member.node == id)
                || facts.change.as_ref().is_some_and(|change| change.leaving.contains(&id))
        };
        self.seat_on(group, node).is_some() || (is_changing && is_being_removed(self.id(node)))
    }

    pub(crate) fn has_failed(&self, group: usize, node: usize) -> bool {
        self.groups[group].facts.failed_targets.contains(&self.id(node))
    }

    /// Returns whether the limits on concurrent moves allow one more move to the node.
    pub(crate) fn has_slot(&self, node: usize) -> bool {
        self.moves_left > 0 && self.nodes[node].moves_in < self.moves_per_node_max
    }

    /// Counts the group's current voters whose node and role satisfy `matches`.
    pub(crate) fn voters_where(
        &self,
        group: usize,
        matches: impl Fn(&NodeFacts, MemberRole) -> bool,
    ) -> usize {
        let counts = |seat: &Seat| seat.role.votes() && matches(&self.nodes[seat.node].facts, seat.role);
        if !self.groups[group].is_changing {
            return self.seats(group).iter().filter(|seat| counts(seat)).count();
        }
        let members = self.groups[group].facts.members.iter();
        members
            .filter_map(|member| Some(Seat { node: self.index(member.node)?, role: member.role }))
            .filter(counts)
            .count()
    }

    /// Returns whether the group can commit a membership change. Silent nodes count as reachable if the group
    /// has a leader, which may reach them although the driver cannot. Dead nodes never count, because a
    /// hibernating leader does not notice that its followers have died.
    pub(crate) fn has_quorum(&self, group: usize) -> bool {
        let is_led = self.groups[group].leader.is_some();
        let reachable = self.voters_where(group, |node, _| node.is_live() || (is_led && !node.is_dead()));
        reachable * 2 > self.voters_where(group, |_, _| true)
    }

    /// Accounts for a planned move.
    pub(crate) fn apply_move(&mut self, replica: &Replica, to: usize) {
        let bytes = replica.weight[Measure::Bytes];
        let source = &mut self.nodes[replica.seat.node];
        source.held -= replica.weight;
        source.moves_out += 1;
        source.bytes_out = source.bytes_out.saturating_add(bytes);
        let target = &mut self.nodes[to];
        target.held += replica.weight;
        target.moves_in += 1;
        target.room = target.room.and_then(|room| room.checked_sub(bytes));
        self.moves_left = self.moves_left.saturating_sub(1);
    }
}
