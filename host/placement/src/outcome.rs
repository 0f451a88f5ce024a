//! The planner's results.

use crate::{Obstacle, Problem, Wait};
use quorate_types::{GroupId, MemberRole, NodeId, PlacementDecision};

/// What to do next, and the state of the cluster before that.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// At most one decision per group, the most urgent first. Together they respect the bounds.
    pub decisions: Vec<PlacementDecision>,
    /// What keeps the planner from doing more.
    pub waits: Vec<Wait>,
    pub counts: GroupCounts,
    /// The registered nodes by ID. Moves in flight count as done, and `decisions` do not.
    pub nodes: Vec<NodeFigures>,
}

/// The numbers of groups that need attention, without the catalog. A move counts once it has finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupCounts {
    /// Groups with a member on a dead node.
    pub under_replicated: u64,
    /// Groups that cannot reach a majority of their voters.
    pub without_quorum: u64,
    /// Active, unpinned groups whose voters the open nodes could spread better.
    pub badly_spread: u64,
    /// Active groups whose leader lacks the preferred label.
    pub misplaced_leaders: u64,
}

/// What a node holds, without the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeFigures {
    pub node: NodeId,
    pub replicas: u64,
    pub leaders: u64,
    pub bytes: u64,
    /// In microseconds per second.
    pub command_load: u64,
    /// In microseconds per second.
    pub query_load: u64,
}

/// Why a group is placed as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// What is missing, and what holds the group back. Empty if all is well.
    pub problems: Vec<Problem>,
    /// The group's decision in the current plan.
    pub decision: Option<PlacementDecision>,
    /// The cluster-wide waits that delay a remedy.
    pub waits: Vec<Wait>,
    /// The member that moves or most needs to. `nodes` judges each node as a replacement for it, or else for
    /// the member that suits that node best.
    pub replacing: Option<NodeId>,
    /// All nodes by ID.
    pub nodes: Vec<NodeVerdict>,
}

/// One node's part in an [`Explanation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeVerdict {
    pub node: NodeId,
    /// The role of the node's replica, if it has one.
    pub role: Option<MemberRole>,
    /// Why the node was passed over. `None` for a member and for the chosen target.
    pub obstacle: Option<Obstacle>,
}

/// One replica of a node that is drained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrainMove {
    pub group: GroupId,
    pub role: MemberRole,
    pub step: DrainStep,
}

/// How a replica leaves a node that is drained.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DrainStep {
    /// The replica will move to this node.
    MoveTo(NodeId),
    /// The catalog will continue with fewer voters, because the cluster becomes too small for their number.
    Remove,
    /// A change in flight removes the replica, and may add one on this node.
    InFlight(Option<NodeId>),
    /// The replica cannot move: [`Problem::NoQuorum`] or [`Problem::NoTarget`].
    Blocked(Problem),
}

/// A leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandOver {
    pub group: GroupId,
    pub from: NodeId,
    pub to: NodeId,
}

/// The result of a requested leader rebalance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rebalance {
    /// At most one transfer per group, in the order of execution.
    pub hand_overs: Vec<HandOver>,
    /// How many selected groups each node leads before the transfers, for the nodes that lead one or could.
    pub leaders: Vec<(NodeId, u64)>,
}
