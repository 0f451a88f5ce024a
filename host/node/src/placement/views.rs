//! The placement driver's status types, for operators and metrics.

use quorate_placement::{Explanation, GroupCounts, GroupFacts, NodeFacts, NodeStats, Rebalance, Wait};
use quorate_types::{GroupId, NodeId, PlacementDecision, PlacementRule, PlacementSettings};
use std::fmt;

/// The state of the cluster, and what the driver would do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overview {
    /// The node that runs the driver.
    pub driver: NodeId,
    pub settings: PlacementSettings,
    /// The end of the current pause, in milliseconds since the Unix epoch.
    pub paused_until_ms: Option<u64>,
    /// The next decisions, regardless of the mode and of a pause.
    pub decisions: Vec<PlacementDecision>,
    pub waits: Vec<DriverWait>,
    pub counts: GroupCounts,
    /// The registered nodes, by ID.
    pub nodes: Vec<NodeOverview>,
    /// The driver's moves in flight, by group ID.
    pub moves: Vec<MoveInFlight>,
}

/// A node, as the driver sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeOverview {
    pub facts: NodeFacts,
    pub stats: NodeStats,
    /// `None` unless the node is live.
    pub uptime_ms: Option<u64>,
    /// How much of [`PlacementSettings::dead_after_ms`] has elapsed. It stays 0 while another node is in
    /// contact with this node.
    pub silent_ms: u64,
    /// The node responds, but its storage has failed or its data directory was lost. That counts as silence.
    pub is_failed: bool,
}

/// A replica move that the driver started and that has not finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MoveInFlight {
    pub group: GroupId,
    pub from: NodeId,
    pub to: NodeId,
    pub rule: PlacementRule,
    /// The start time, in milliseconds since the Unix epoch.
    pub began_ms: u64,
}

/// A reason why the placement driver is holding back further moves or transfers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DriverWait {
    /// An operator paused the driver.
    Paused,
    /// The driver is in advise mode.
    Advising,
    /// The driver lacks complete and current reports.
    Reports,
    Planner(Wait),
}

impl DriverWait {
    /// Returns the stable name that the API uses for this reason.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Paused => "paused",
            Self::Advising => "advise-mode",
            Self::Reports => "reports",
            Self::Planner(wait) => wait.name(),
        }
    }
}

impl fmt::Display for DriverWait {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Paused => formatter.write_str("the driver is paused"),
            Self::Advising => {
                formatter.write_str("the driver is in advise mode, and executes only requested drains")
            }
            Self::Reports => formatter.write_str("the driver is collecting reports from the nodes"),
            Self::Planner(wait) => wait.fmt(formatter),
        }
    }
}

/// The explanation of a group's current placement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupExplanation {
    /// For the catalog, only the voters, the leader and the pin are filled in.
    pub facts: GroupFacts,
    pub explanation: Explanation,
    /// The driver's own reasons for waiting, followed by the planner's reasons from `explanation`.
    pub waits: Vec<DriverWait>,
    pub in_flight: Option<MoveInFlight>,
}

/// The plan for a requested leader rebalance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebalancePlan {
    pub rebalance: Rebalance,
    /// The nodes that do not report. The groups that they lead are not counted.
    pub silent_nodes: Vec<NodeId>,
}

/// The driver's gauges as of its last plan, and its counters since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DriverMetrics {
    pub live_nodes: usize,
    pub silent_nodes: usize,
    pub dead_nodes: usize,
    pub groups: GroupCounts,
    pub moves_in_flight: usize,
    /// The number of decisions in the last plan, regardless of the mode and of a pause.
    pub planned_decisions: usize,
    /// Counts the plans. It stays constant in an idle cluster.
    pub plans: u64,
    /// Counts the accepted leader transfers that did not take effect.
    pub failed_transfers: u64,
}
