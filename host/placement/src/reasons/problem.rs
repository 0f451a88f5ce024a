//! The problems that a group's placement can have.

use super::{Obstacle, count_text, nodes_text};
use quorate_types::{GroupId, Label, NodeId};
use std::fmt;

/// A defect in a group's placement, or a condition that prevents a rule from changing the placement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Problem {
    NoQuorum,
    DeadMember {
        node: NodeId,
    },
    SilentMember {
        node: NodeId,
    },
    DrainingMember {
        node: NodeId,
    },
    FullDisk {
        node: NodeId,
        limit_percent: u32,
    },
    /// The replica on `node` has no eligible target. `obstacles` covers all nodes without a member.
    NoTarget {
        node: NodeId,
        obstacles: Vec<(Obstacle, Vec<NodeId>)>,
    },
    SharedDomain {
        key: String,
        value: String,
        nodes: Vec<NodeId>,
    },
    /// No usable node has a label over which the group should be spread.
    UnknownLabel {
        key: String,
    },
    TooFewDomains {
        key: String,
        domains: usize,
        voters: usize,
    },
    UnlabelledVoters {
        key: String,
        nodes: Vec<NodeId>,
    },
    MisplacedLeader {
        node: NodeId,
        label: Label,
    },
    NoPreferredNode {
        label: Label,
    },
    NoPreferredVoter {
        label: Label,
    },
    Priorities,
    NoLeader,
    LaggingMembers {
        nodes: Vec<NodeId>,
    },
    ChangeInFlight,
    NotActive,
    Pinned,
    Cooldown,
    HeldLeader,
    RecentTransfer,
    /// The group does not have its desired number of replicas yet.
    ReplicaCount {
        wanted: u32,
        reason: String,
    },
    /// A range is due for a split, but cannot be split.
    CannotSplit {
        reason: String,
    },
    /// A range is due for a merge into its upper neighbor, but cannot be merged.
    CannotMerge {
        reason: String,
    },
    ReshardingInFlight,
    ReshardingFailed {
        reason: String,
    },
    /// The group is sharded, and the rest of the explanation describes its first range.
    Sharded {
        ranges: usize,
        first: GroupId,
    },
    /// A problem in a range other than the one being explained.
    InRange {
        range: GroupId,
        problem: Box<Problem>,
    },
}

impl Problem {
    /// Returns the stable name that the API uses.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::NoQuorum => "no-quorum",
            Self::DeadMember { .. } => "dead-member",
            Self::SilentMember { .. } => "silent-member",
            Self::DrainingMember { .. } => "draining-member",
            Self::FullDisk { .. } => "full-disk",
            Self::NoTarget { .. } => "no-target",
            Self::SharedDomain { .. } => "shared-domain",
            Self::UnknownLabel { .. } => "unknown-label",
            Self::TooFewDomains { .. } => "too-few-domains",
            Self::UnlabelledVoters { .. } => "unlabelled-voters",
            Self::MisplacedLeader { .. } => "misplaced-leader",
            Self::NoPreferredNode { .. } => "no-preferred-node",
            Self::NoPreferredVoter { .. } => "no-preferred-voter",
            Self::Priorities => "priorities",
            Self::NoLeader => "no-leader",
            Self::LaggingMembers { .. } => "lagging-members",
            Self::ChangeInFlight => "change-in-flight",
            Self::NotActive => "not-active",
            Self::Pinned => "pinned",
            Self::Cooldown => "cooldown",
            Self::HeldLeader => "held-leader",
            Self::RecentTransfer => "recent-transfer",
            Self::ReplicaCount { .. } => "replica-count",
            Self::CannotSplit { .. } => "cannot-split",
            Self::CannotMerge { .. } => "cannot-merge",
            Self::ReshardingInFlight => "resharding-in-flight",
            Self::ReshardingFailed { .. } => "resharding-failed",
            Self::Sharded { .. } => "sharded",
            Self::InRange { problem, .. } => problem.name(),
        }
    }

    pub(crate) fn no_target(node: NodeId, others: impl Iterator<Item = (NodeId, Obstacle)>) -> Self {
        let mut obstacles: Vec<(Obstacle, Vec<NodeId>)> = Vec::new();
        for (other, obstacle) in others {
            match obstacles.iter_mut().find(|(known, _)| *known == obstacle) {
                Some((_, nodes)) => nodes.push(other),
                None => obstacles.push((obstacle, vec![other])),
            }
        }
        Self::NoTarget { node, obstacles }
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NoQuorum => formatter.write_str(
                "the group has no quorum, so its members cannot change; restart the missing nodes, or use \
                `quorate group recover`",
            ),
            Self::DeadMember { node } => {
                write!(formatter, "the group has a replica on node {node}, which is dead")
            }
            Self::SilentMember { node } => write!(
                formatter,
                "node {node} does not respond; its replica stays until the node is declared dead"
            ),
            Self::DrainingMember { node } => {
                write!(formatter, "the group has a replica on node {node}, which is draining")
            }
            Self::FullDisk { node, limit_percent } => write!(
                formatter,
                "the disk of node {node} is over {limit_percent}% full; free disk space or add a node"
            ),
            Self::NoTarget { node, obstacles } => write_no_target(formatter, *node, obstacles),
            Self::SharedDomain { key, value, nodes } => {
                write!(formatter, "the voters on {} share {key}={value}", nodes_text(nodes))
            }
            Self::UnknownLabel { key } => write!(
                formatter,
                "no available node has a {key} label, so the voters cannot be spread over it; set it with \
                `quorate node label`"
            ),
            Self::TooFewDomains { key, domains, voters } => write!(
                formatter,
                "the available nodes have {} of the {key} label, so some of the {voters} voters share \
                one; add a node in another {key}",
                count_text(*domains as u64, "value")
            ),
            Self::UnlabelledVoters { key, nodes } => write!(
                formatter,
                "the {key} label is missing on {}, so the spread is unknown; set it with `quorate node \
                label`",
                nodes_text(nodes)
            ),
            Self::MisplacedLeader { node, label } => {
                write!(formatter, "the leader is on node {node}, which lacks the label {label}")
            }
            Self::NoPreferredNode { label } => write!(
                formatter,
                "no available node has the preferred leader label {label}; set it with `quorate node \
                label`"
            ),
            Self::NoPreferredVoter { label } => write!(
                formatter,
                "no voter with data is on a node with the label {label}; one moves there only if the \
                spread allows it"
            ),
            Self::Priorities => formatter.write_str("explicit priorities outrank the leader preference"),
            Self::NoLeader => formatter.write_str("no node reports that it leads the group"),
            Self::LaggingMembers { nodes } => write!(
                formatter,
                "replicas move only for repair or a drain until the group is healthy on {}",
                nodes_text(nodes)
            ),
            Self::ReplicaCount { wanted, reason } => {
                write!(formatter, "the group should have {wanted} replicas, but {reason}")
            }
            Self::CannotSplit { reason } => {
                write!(formatter, "the range should be split, but cannot be: {reason}")
            }
            Self::CannotMerge { reason } => {
                write!(formatter, "the range should be merged, but cannot be: {reason}")
            }
            Self::ReshardingInFlight => formatter.write_str("a split or merge is in flight"),
            Self::ReshardingFailed { reason } => {
                write!(formatter, "the range's last split or merge failed: {reason}")
            }
            Self::Sharded { ranges, first } => write!(
                formatter,
                "the group has {}; the size and the loads are totals, and the nodes are those of range {first}",
                count_text(*ranges as u64, "range")
            ),
            Self::InRange { range, problem } => write!(formatter, "range {range}: {problem}"),
            Self::ChangeInFlight => formatter.write_str("a membership change is in flight"),
            Self::NotActive => formatter.write_str(
                "the group is deleted or being imported, so its replicas move only for repair or a drain",
            ),
            Self::Pinned => formatter.write_str(
                "the group is pinned, so its replicas move only for repair or a drain; undo this with \
                `quorate group placement --unpin`",
            ),
            Self::Cooldown => formatter
                .write_str("a replica moved recently, so balancing moves no other until the cooldown ends"),
            Self::HeldLeader => formatter
                .write_str("the leader is new or an operator chose it, so balancing keeps it for now"),
            Self::RecentTransfer => {
                formatter.write_str("a leadership transfer is in flight or failed recently")
            }
        }
    }
}

fn write_no_target(
    formatter: &mut fmt::Formatter<'_>,
    node: NodeId,
    obstacles: &[(Obstacle, Vec<NodeId>)],
) -> fmt::Result {
    if obstacles.is_empty() {
        return formatter.write_str("every other node already has a replica of this group; add a node");
    }
    write!(formatter, "no node can accept the replica from node {node}")?;
    obstacles
        .iter()
        .try_for_each(|(obstacle, nodes)| write!(formatter, "; {}: {obstacle}", nodes_text(nodes)))
}
