//! The reasons why the planner does not choose a node.

use super::count_text;
use quorate_types::NodeId;
use std::fmt;

/// Why a node does not get a replica of a group, or a vote in the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    Dead,
    Silent,
    Draining,
    Closed,
    /// An earlier replica of the group is still being removed from the node.
    RemovalPending,
    OtherEngine,
    NoSpace {
        limit_percent: u32,
    },
    WorseSpread {
        key: String,
        value: String,
    },
    Unlabelled {
        key: String,
    },
    RecentFailure,
    NotPreferred,
    Busy,
    /// The node is eligible, but another was chosen.
    RunnerUp {
        chosen: NodeId,
        replicas: u64,
    },
    /// The node is eligible, but the move cannot start.
    MoveWaits,
    /// The node is eligible, but no replica is due to move.
    NoMoveNeeded {
        replicas: u64,
    },
    /// The node is warming up, catching up or has a wrong clock. This and the following variants apply only
    /// to the catalog.
    Cold,
    Lost,
    NoVoteNeeded,
}

impl Obstacle {
    /// Returns the stable name that the API uses.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::Dead => "dead",
            Self::Silent => "silent",
            Self::Draining => "draining",
            Self::Closed => "closed",
            Self::RemovalPending => "removal-pending",
            Self::OtherEngine => "other-engine",
            Self::NoSpace { .. } => "no-room",
            Self::WorseSpread { .. } => "worse-spread",
            Self::Unlabelled { .. } => "unlabelled",
            Self::RecentFailure => "recent-failure",
            Self::NotPreferred => "not-preferred",
            Self::Busy => "busy",
            Self::RunnerUp { .. } => "runner-up",
            Self::MoveWaits => "move-waits",
            Self::NoMoveNeeded { .. } => "no-move-needed",
            Self::Cold => "cold",
            Self::Lost => "lost",
            Self::NoVoteNeeded => "no-vote-needed",
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Dead => formatter.write_str("the node is dead"),
            Self::Silent => formatter.write_str("the node cannot be reached"),
            Self::Draining => formatter.write_str("the node is draining"),
            Self::Closed => formatter.write_str("the node accepts no new replicas"),
            Self::RemovalPending => formatter.write_str("the node's earlier replica is still being removed"),
            Self::OtherEngine => formatter.write_str("the node runs a version with a different engine"),
            Self::NoSpace { limit_percent } => write!(
                formatter,
                "the disk would be over {limit_percent}% full, including space reserved for snapshots"
            ),
            Self::WorseSpread { key, value } => {
                write!(formatter, "a voter in {key}={value} would give a worse spread")
            }
            Self::Unlabelled { key } => {
                write!(formatter, "the node has no {key} label, so it may share its {key} with any voter")
            }
            Self::RecentFailure => {
                formatter.write_str("a move of this group to the node was cancelled recently")
            }
            Self::NotPreferred => formatter.write_str("the node lacks the preferred leader label"),
            Self::Busy => formatter.write_str("the node has the maximum number of moves in flight"),
            Self::RunnerUp { chosen, replicas } => write!(
                formatter,
                "the node is eligible and has {}, but node {chosen} suits the balance at least as well",
                count_text(*replicas, "replica")
            ),
            Self::MoveWaits => formatter.write_str("the node is eligible, but the move cannot start yet"),
            Self::NoMoveNeeded { replicas } => write!(
                formatter,
                "the node is eligible and has {}, but no rule moves this group now",
                count_text(*replicas, "replica")
            ),
            Self::Cold => formatter.write_str("the node is warming up, catching up or has a wrong clock"),
            Self::Lost => formatter.write_str("the catalog was recovered without the node"),
            Self::NoVoteNeeded => {
                formatter.write_str("the node is eligible, but the catalog does not need its vote")
            }
        }
    }
}
