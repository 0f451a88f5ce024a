use quorate_catalog::CatalogState;
use quorate_consensus::ReplicaStatus;
use quorate_replica::ports::AppliedPoint;
use quorate_types::{ClusterId, GroupId, Level, NodeId, PluginDigest};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// What a node knows when it decides.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// This node.
    pub node: NodeId,
    /// Its wall clock, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
    /// The catalog as this node has applied it.
    pub catalog: &'a CatalogState,
    /// Whether that is as new as the [`Refresh`](super::ControlEffect::Refresh) that this answers.
    pub is_fresh: bool,
    /// The groups to examine, from [`Controller::agenda`](super::Controller::agenda).
    pub groups: &'a BTreeSet<GroupId>,
    /// This node's leading replicas, at least those of `groups`.
    pub leading: &'a [LeadingReplica],
    /// How raft drives this node's replicas, when the [`Refresh`](super::ControlEffect::Refresh) asked for
    /// it.
    pub statuses: &'a BTreeMap<GroupId, ReplicaStatus>,
    /// The plugins whose bytes are on this node's disk.
    pub plugins: &'a BTreeSet<PluginDigest>,
    /// The nodes that were heard of lately, this one among them. Of a member on another node raft learns
    /// nothing while its group sleeps.
    pub reachable: &'a BTreeSet<NodeId>,
    /// What the nodes read that this one is connected to now, and it itself.
    pub reads: &'a BTreeMap<NodeId, Level>,
    /// The cluster that the node's data folder belongs to, if it has an id.
    pub cluster: Option<ClusterId>,
    /// The level that a release must support to open the node's data directory.
    pub stored_level: Level,
}

/// A replica that leads its group.
#[derive(Clone, Debug)]
pub struct LeadingReplica {
    /// The group.
    pub group: GroupId,
    /// How far the replica has come.
    pub applied: Arc<AppliedPoint>,
}
