//! Defines the view of the catalog and of the local node on which a reconciliation pass is based.

use crate::LeadingReplica;
use quorate_catalog::CatalogState;
use quorate_consensus::ReplicaStatus;
use quorate_types::{ClusterId, GroupId, Level, NodeId, PluginDigest};
use std::collections::{BTreeMap, BTreeSet};

/// The state that the controller observes in one reconciliation pass.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// The local node.
    pub node: NodeId,
    /// The node's wall clock, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
    /// The catalog as this node has applied it.
    pub catalog: &'a CatalogState,
    /// Whether this view answers a [`Refresh`](super::ControlEffect::Refresh), so that `catalog` is at least
    /// as recent as that request.
    pub is_fresh: bool,
    /// The groups to examine, from [`Controller::work_set`](super::Controller::work_set).
    pub groups: &'a BTreeSet<GroupId>,
    /// This node's replicas that lead their groups. Includes at least the leaders of the groups in `groups`.
    pub leading: &'a [LeadingReplica],
    /// The Raft statuses of the local replicas that the [`Refresh`](super::ControlEffect::Refresh) requested.
    pub statuses: &'a BTreeMap<GroupId, ReplicaStatus>,
    /// The plugins whose files are on this node's disk.
    pub plugins: &'a BTreeSet<PluginDigest>,
    /// The nodes with recent contact, including this node. Raft itself learns nothing about remote members
    /// while their group hibernates.
    pub reachable: &'a BTreeSet<NodeId>,
    /// The highest protocol level that each connected node supports, including this node.
    pub supported_levels: &'a BTreeMap<NodeId, Level>,
    /// The cluster ID in the node's data directory, if it has one.
    pub cluster: Option<ClusterId>,
    /// The protocol level that a release must support to open the node's data directory.
    pub stored_level: Level,
}
