//! The planner's results.

use crate::{Obstacle, Problem, Wait};
use quorate_types::{GroupId, MemberRole, NodeId, PlacementDecision};

/// The planner's next decisions, and statistics of the cluster before they are executed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// At most one decision per group, the most urgent first. Together they respect the limits on moves and
    /// transfers.
    pub decisions: Vec<PlacementDecision>,
    /// The conditions that prevent further decisions.
    pub waits: Vec<Wait>,
    pub counts: GroupCounts,
    /// The registered nodes, sorted by ID. Moves in flight count as done, and `decisions` do not.
    pub nodes: Vec<NodeStats>,
}

/// The numbers of groups that need attention, without the catalog. A move counts once it has finished.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GroupCounts {
    /// Groups with a member on a dead node.
    pub under_replicated: u64,
    /// Groups that cannot reach a majority of their voters.
    pub without_quorum: u64,
    /// Active, unpinned groups whose voters could be spread better over the open nodes.
    pub badly_spread: u64,
    /// Active groups whose leader lacks the preferred label.
    pub misplaced_leaders: u64,
}

/// The replicas and load of a node, without the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeStats {
    pub node: NodeId,
    pub replicas: u64,
    pub leaders: u64,
    pub bytes: u64,
    /// The time spent on commands, in microseconds per second.
    pub command_load: u64,
    /// The time spent on queries, in microseconds per second.
    pub query_load: u64,
}

/// The reasons for a group's current placement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// The group's placement problems, and the conditions that prevent fixing them. Empty if the group is
    /// well placed.
    pub problems: Vec<Problem>,
    /// The group's decision in the current plan.
    pub decision: Option<PlacementDecision>,
    /// The cluster-wide waits that delay a remedy.
    pub waits: Vec<Wait>,
    /// The node of the member that is moving or most needs to move. `nodes` evaluates each node as a
    /// replacement for that member. If `None`, each node is evaluated against the member that suits it best.
    pub replacing: Option<NodeId>,
    /// All nodes, sorted by ID.
    pub nodes: Vec<NodeVerdict>,
}

/// The evaluation of one node in an [`Explanation`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeVerdict {
    pub node: NodeId,
    /// The role of the node's replica, if it has one.
    pub role: Option<MemberRole>,
    /// The reason why the node was not chosen. `None` for a member and for the chosen target.
    pub obstacle: Option<Obstacle>,
}

/// The planned step for one replica of a drained node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DrainMove {
    pub group: GroupId,
    pub role: MemberRole,
    pub step: DrainStep,
}

/// How a replica leaves a drained node.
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
pub struct PlannedTransfer {
    pub group: GroupId,
    pub from: NodeId,
    pub to: NodeId,
}

/// The result of a requested leader rebalance.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Rebalance {
    /// At most one transfer per group, in the order of execution.
    pub transfers: Vec<PlannedTransfer>,
    /// The number of selected groups that each node leads before the transfers. Lists only the nodes that
    /// lead, or could lead, a selected group.
    pub leaders: Vec<(NodeId, u64)>,
}
