//! The changes and records that concern the placement driver. All require [`Level::PLACEMENT`].
//!
//! [`Level::PLACEMENT`]: quorate_types::Level::PLACEMENT

use quorate_types::{
    GroupName, GroupPlacementEdit, LabelKey, Labels, NodeId, PlacementDecision, PlacementRule,
    PlacementSettingsEdit,
};

/// A change of the driver's inputs, or a batch of its decisions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlacementChange {
    /// A node reports the labels in its configuration, which replace those that it reported before.
    ConfigureLabels { node: NodeId, labels: Labels },
    /// An operator sets and removes labels that override the configured ones. A label that is only configured cannot
    /// be removed.
    EditLabels { node: NodeId, set: Labels, remove: Vec<LabelKey> },
    /// Changes the driver's settings.
    EditSettings(PlacementSettingsEdit),
    /// Rejects all placement decisions for `duration_ms` of log time. Replaces any current pause. Moves in
    /// flight continue.
    Pause { duration_ms: u64 },
    /// Ends the current pause, if any.
    Resume,
    /// Changes a group's preferences. The catalog's own group can only be pinned and unpinned.
    EditGroup { name: GroupName, edit: GroupPlacementEdit },
    /// Closes a node to new replicas, and asks the driver to empty it. Setting the node's status ends the drain.
    Drain { node: NodeId, concurrent_moves_max: u32 },
    /// Like [`Change::ChangeCatalogVoters`](crate::Change::ChangeCatalogVoters), but does not pin the voters.
    /// Nodes propose this change because of their configuration, so the driver's mode and pause do not apply.
    GrowCatalogVoters { voters: Vec<NodeId>, changes: u64 },
    /// Accepts or rejects each decision, in order. See [`CatalogReply::Decided`](crate::CatalogReply::Decided).
    Decide(Vec<PlacementDecision>),
}

/// An operator's request to empty a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Drain {
    /// The drain starts no further move while this many moves off the node are in flight, whichever rule
    /// started them.
    pub concurrent_moves_max: u32,
}

/// A move in flight that the driver started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DrivenMove {
    pub from: NodeId,
    pub to: NodeId,
    pub rule: PlacementRule,
}

/// An accepted placement decision, as recorded in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementRecord {
    /// The log time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    /// The group's name at the time of the decision.
    pub name: GroupName,
    pub decision: PlacementDecision,
}
