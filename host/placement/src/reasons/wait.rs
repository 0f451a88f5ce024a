//! The conditions that a plan waits for.

use super::{count_text, nodes_text};
use quorate_types::{NodeId, PlacementRule};
use std::fmt;

/// A condition that prevents the planner from making further decisions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Wait {
    /// These nodes are silent but not dead, so no optional move starts.
    SilentNodes(Vec<NodeId>),
    /// These nodes started recently, so no optional move starts.
    UnsettledNodes(Vec<NodeId>),
    /// These nodes are warming up, catching up or have a wrong clock, so they receive no leaders or catalog
    /// votes yet.
    ColdNodes(Vec<NodeId>),
    /// These nodes have full disks, so they receive no replicas.
    FullDisks(Vec<NodeId>),
    /// These nodes lack a label that others have.
    UnlabelledNodes { key: String, nodes: Vec<NodeId> },
    /// Further moves must wait for a move in flight to finish.
    MoveSlots,
    /// Further leadership transfers must wait for the rate limit.
    TransferRate,
    /// Further moves must wait for a cooldown to end.
    Cooldown,
    /// Further moves must wait for their groups to report a leader.
    Election,
    /// This many groups have no quorum, so they cannot change their members.
    NoQuorum { groups: u64 },
    /// This many replicas must move but have no eligible target.
    NoTarget { rule: PlacementRule, replicas: u64 },
    /// The catalog's voters are changing.
    CatalogChange,
    /// A dead or draining catalog voter has no replacement.
    NoCatalogVoter { replacing: NodeId },
}

impl Wait {
    /// Returns the stable name that the API uses.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            Self::SilentNodes(_) => "silent-nodes",
            Self::UnsettledNodes(_) => "unsettled-nodes",
            Self::ColdNodes(_) => "cold-nodes",
            Self::FullDisks(_) => "full-disks",
            Self::UnlabelledNodes { .. } => "unlabelled-nodes",
            Self::MoveSlots => "move-slots",
            Self::TransferRate => "transfer-rate",
            Self::Cooldown => "cooldown",
            Self::Election => "election",
            Self::NoQuorum { .. } => "no-quorum",
            Self::NoTarget { .. } => "no-target",
            Self::CatalogChange => "catalog-change",
            Self::NoCatalogVoter { .. } => "no-catalog-voter",
        }
    }

    /// Whether the wait can delay any group, instead of summarizing the problems of some.
    pub(crate) fn delays_all_groups(&self) -> bool {
        matches!(
            self,
            Self::SilentNodes(_)
                | Self::UnsettledNodes(_)
                | Self::ColdNodes(_)
                | Self::MoveSlots
                | Self::TransferRate
        )
    }
}

impl fmt::Display for Wait {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SilentNodes(nodes) => write!(
                formatter,
                "spread and balance wait for {} to respond or be declared dead",
                nodes_text(nodes)
            ),
            Self::UnsettledNodes(nodes) => write!(
                formatter,
                "spread and balance wait for {} to settle after starting",
                nodes_text(nodes)
            ),
            Self::ColdNodes(nodes) => write!(
                formatter,
                "leaders and catalog votes wait for {} to warm up, catch up and have a correct clock",
                nodes_text(nodes)
            ),
            Self::FullDisks(nodes) => write!(
                formatter,
                "the disk fill limit is reached on {}, including space reserved for snapshots; free disk \
                space or add a node",
                nodes_text(nodes)
            ),
            Self::UnlabelledNodes { key, nodes } => write!(
                formatter,
                "the {key} label is missing on {}, so labelled nodes are preferred; set it with `quorate \
                node label`",
                nodes_text(nodes)
            ),
            Self::MoveSlots => formatter.write_str("further moves wait for those in flight to finish"),
            Self::TransferRate => formatter.write_str("further leadership transfers wait for the rate limit"),
            Self::Cooldown => {
                formatter.write_str("balancing waits for the cooldown of recently moved groups")
            }
            Self::Election => formatter.write_str("further moves wait for their groups to report a leader"),
            Self::NoQuorum { groups } => write!(
                formatter,
                "{} without a quorum cannot be changed; restart the missing nodes, or use `quorate group \
                recover`",
                count_text(*groups, "group")
            ),
            Self::NoTarget { rule, replicas } => write!(
                formatter,
                "{rule} has no eligible node for {}; add a node, or see `quorate placement explain`",
                count_text(*replicas, "replica")
            ),
            Self::CatalogChange => formatter.write_str("a change of the catalog's voters is in flight"),
            Self::NoCatalogVoter { replacing } => {
                write!(formatter, "no node can replace the catalog voter on node {replacing} yet")
            }
        }
    }
}
