use super::ChangeId;
use crate::opening::NotOpened;
use quorate_types::{CodeId, FolderId, GroupId, Labels, NodeId, PluginDigest, ReplicaId};
use std::collections::BTreeSet;

/// What a controller is told.
#[derive(Debug)]
pub enum ControlInput {
    /// Nobody could say how the catalog is. Answers [`Refresh`](super::ControlEffect::Refresh), in the place
    /// of a fresh [`View`](super::View).
    NotRefreshed,
    /// What came of [`Change`](super::ControlEffect::Change).
    Changed {
        /// The change.
        change: ChangeId,
        /// Whether the catalog has certainly made it.
        is_made: bool,
    },
    /// What came of [`ProposeMembers`](super::ControlEffect::ProposeMembers).
    MembersAnswered {
        /// The group.
        group: GroupId,
        /// Which change of its members.
        number: u64,
        /// Why raft did not take the step, if it did not.
        refused: Option<String>,
    },
    /// The result of [`KeepCluster`](super::ControlEffect::KeepCluster) or [`KeepLevel`](super::ControlEffect::KeepLevel).
    ClusterKept {
        /// Whether it is on disk.
        is_kept: bool,
    },
    /// What came of [`Create`](super::ControlEffect::Create).
    Created {
        /// The group.
        group: GroupId,
        /// The replica, or why there is none.
        created: Result<ReplicaId, String>,
    },
    /// What came of [`Open`](super::ControlEffect::Open).
    Opened {
        /// The group.
        group: GroupId,
        /// What came of it.
        opened: Result<(), NotOpened>,
    },
    /// What came of [`Remove`](super::ControlEffect::Remove).
    Removed {
        /// The group.
        group: GroupId,
        /// What came of it.
        removed: Result<(), String>,
    },
    /// What came of [`Fetch`](super::ControlEffect::Fetch).
    Fetched {
        /// The plugin.
        plugin: PluginDigest,
        /// Whether its bytes are on this node's disk now.
        is_here: bool,
    },
    /// What came of [`Compile`](super::ControlEffect::Compile).
    Compiled {
        /// The plugin.
        plugin: CodeId,
        /// What came of it.
        compiled: Result<(), NotCompiled>,
    },
    /// The replica of a group applies nothing before it has this plugin. Answered by
    /// [`Provide`](super::ControlEffect::Provide).
    Blocked {
        /// The group.
        group: GroupId,
        /// The plugin.
        plugin: CodeId,
    },
    /// The leading replica of this group has applied a new term, configuration or activation.
    LeaderAdvanced(GroupId),
    /// A replica on this node is broken.
    GivenUp(BrokenReplica),
    /// What came of [`KeepEvidence`](super::ControlEffect::KeepEvidence), well or not.
    EvidenceKept(GroupId),
}

/// A replica that is broken: its state is not that of the others, or what it has on disk is
/// damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenReplica {
    /// The group.
    pub group: GroupId,
    /// The number of the replica; none: its records are damaged so that nobody can tell.
    pub replica: Option<ReplicaId>,
    /// What is wrong with it.
    pub why: String,
    /// Whether it has anything that somebody may want to look into.
    pub has_evidence: bool,
}

/// A node, as the catalog is to know it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    /// The number of the node.
    pub node: NodeId,
    /// Where it is reached.
    pub address: String,
    /// What its engine is and how that is set.
    pub engine_fingerprint: String,
    /// The data folder it lives in.
    pub folder: FolderId,
    /// The name of the cluster.
    pub cluster: String,
    /// The nodes that the configuration lists.
    pub listed: BTreeSet<NodeId>,
    /// The labels in its configuration.
    pub labels: Labels,
}

/// A replica that was on a node's disk when it started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldReplica {
    /// The number of the replica; none: its records are damaged so that nobody can tell.
    pub replica: Option<ReplicaId>,
    /// What is wrong with its records, if anything is.
    pub damage: Option<String>,
}

/// Why a plugin was not compiled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NotCompiled {
    /// Its bytes cannot be read just now.
    Later,
    /// The engine does not take it, for this reason.
    Refused(String),
}
