//! Defines the effects that the `Controller` asks its node to execute.

use quorate_catalog::{Change, Group, ReplacementPlan};
use quorate_consensus::Request;
use quorate_types::{ClusterId, CodeId, GroupId, Level, Member, NodeId, PluginDigest, ReplicaId};
use std::collections::BTreeSet;

/// An action that the node must execute for its controller.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant)] // There are only a few at a time, and they are executed immediately.
pub enum ControlEffect {
    /// Bring the local copy of the catalog up to date. Answered by a call to
    /// [`decide`](super::Controller::decide) with a fresh [`View`](super::View), or by
    /// [`RefreshFailed`](super::ControlInput::RefreshFailed).
    Refresh {
        /// The groups whose Raft status the refreshed view must include.
        statuses: BTreeSet<GroupId>,
    },
    /// Propose a catalog change. Answered by [`ChangeFinished`](super::ControlInput::ChangeFinished).
    Change {
        /// Identifies the change in the answer.
        id: ChangeId,
        change: Change,
    },
    /// Submit a request to Raft. There is no answer: later reconciliation passes observe the result.
    Request {
        /// A group that this node leads.
        group: GroupId,
        request: Request,
    },
    /// Propose a membership change in a group that this node leads. Answered by
    /// [`MembersAnswered`](super::ControlInput::MembersAnswered).
    ProposeMembers {
        group: GroupId,
        /// The sequence number, in the catalog, of the membership change that this proposal is a step of.
        change_number: u64,
        /// The new members.
        members: Vec<Member>,
        /// The node whose replica is being replaced, and whose leader election priority the group must keep.
        replacing: Option<NodeId>,
    },
    /// Store the cluster ID in the data directory, and use it in handshakes. Answered by
    /// [`ClusterStored`](super::ControlInput::ClusterStored).
    StoreClusterId(ClusterId),
    /// Store the cluster's finalized protocol level in the data directory, so that releases that do not
    /// support it cannot open the directory. Answered by
    /// [`ClusterStored`](super::ControlInput::ClusterStored).
    StoreLevel(Level),
    /// Create a replica on disk. Answered by [`Created`](super::ControlInput::Created).
    Create {
        /// The group's record in the catalog.
        group: Group,
        replica: ReplicaId,
    },
    /// Open a replica that is on disk, so that it participates in its group. Answered by
    /// [`Opened`](super::ControlInput::Opened).
    Open {
        /// The group's record in the catalog.
        group: Group,
        replica: ReplicaId,
        /// The plugin that the replica runs, or `None` for a witness.
        plugin: Option<CodeId>,
    },
    /// Permanently remove a replica, whether or not it is running: first from Raft, then from the disk.
    /// Answered by [`Removed`](super::ControlInput::Removed).
    Remove { group: GroupId, replica: ReplicaId },
    /// Fetch a plugin's file from another node. Answered by [`Fetched`](super::ControlInput::Fetched).
    Fetch {
        plugin: PluginDigest,
        /// The nodes that should have the plugin, most likely first.
        from: Vec<NodeId>,
    },
    /// Compile a plugin, and cache the result. Answered by [`Compiled`](super::ControlInput::Compiled).
    Compile(CodeId),
    /// Evict a compiled plugin, or its compilation error, from the cache.
    ReleasePlugin(CodeId),
    /// Delete these unreferenced plugins from the disk, unless they are running or were used recently. An
    /// upload stores a plugin's file before the catalog refers to it.
    RemovePlugins(BTreeSet<PluginDigest>),
    /// Pass a compiled plugin to a replica that is [`Blocked`](super::ControlInput::Blocked) on it.
    ProvidePlugin { group: GroupId, plugin: CodeId },
    /// Quarantine a broken replica's data for diagnosis, before the replica is removed. Answered by
    /// [`EvidencePreserved`](super::ControlInput::EvidencePreserved).
    PreserveEvidence {
        group: GroupId,
        replica: ReplicaId,
        /// The fault that broke the replica.
        reason: String,
    },
    /// Report an event to the operator.
    Notice(Notice),
}

/// Identifies a catalog change that a node proposes. At most one change per ID is in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeId {
    /// Registers the node, or updates its address or engine fingerprint.
    Registration,
    /// The labels in the node's configuration have changed.
    Labels,
    /// Raises the cluster's protocol level, because all nodes support a higher one.
    Level,
    /// Makes newly configured nodes voters of the catalog.
    CatalogVoters,
    /// Deleted groups or stalled imports have expired.
    Expiry,
    /// Reports whether this node could compile the plugin of the group's pending upgrade.
    Prepared(GroupId),
    /// Reports that the group's replica on this node is broken.
    Broken(GroupId),
    /// Reports whether the group has switched to another plugin version.
    Activation(GroupId),
    /// Reports that the group was recovered from quorum loss.
    Recovery(GroupId),
    /// Reports that the group's membership change is complete.
    Members(GroupId),
}

/// A controller event that is logged for the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// A broken replica is being reported to the catalog.
    Broken {
        group: GroupId,
        replica: ReplicaId,
        /// The fault that broke the replica.
        reason: String,
        /// Whether and when the group can replace the replica.
        plan: ReplacementPlan,
        /// Whether this node will host the replacement.
        hosts_replacement: bool,
    },
    /// The group's replicas keep breaking on this node, so this replica is not replaced.
    BrokenRepeatedly { group: GroupId, replica: ReplicaId },
    /// A membership change has been proposed.
    ChangingMembers {
        group: GroupId,
        /// The new members.
        members: Vec<Member>,
    },
    /// Raft refused a step of a membership change. The step will be retried.
    MembersRefused {
        group: GroupId,
        /// Raft's reason for the refusal.
        reason: String,
    },
    /// A group is about to switch to another plugin version or new settings.
    Activating {
        group: GroupId,
        /// The upgrade's sequence number within the group.
        number: u64,
        /// The plugin version or the new settings.
        target: String,
    },
}
