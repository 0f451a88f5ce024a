//! Defines the inputs of the `Controller`, and the node and replica descriptions that it starts with.

use super::ChangeId;
use crate::opening::ReplicaOpenError;
use quorate_types::{CodeId, DirectoryId, GroupId, Labels, Level, NodeId, PluginDigest, ReplicaId};
use std::collections::BTreeSet;

/// An event for the controller, usually the outcome of one of its effects.
#[derive(Debug)]
pub enum ControlInput {
    /// The catalog could not be refreshed. Answers [`Refresh`](super::ControlEffect::Refresh) instead of a
    /// fresh [`View`](super::View).
    RefreshFailed,
    /// The outcome of [`Change`](super::ControlEffect::Change).
    ChangeFinished {
        change: ChangeId,
        /// Whether the catalog is known to have applied the change.
        is_applied: bool,
    },
    /// The outcome of [`ProposeMembers`](super::ControlEffect::ProposeMembers).
    MembersAnswered {
        group: GroupId,
        /// The sequence number, in the catalog, of the membership change that the proposal was a step of.
        change_number: u64,
        /// Raft's reason for refusing the step, or `None` if the step was accepted.
        refusal: Option<String>,
    },
    /// The outcome of [`StoreClusterId`](super::ControlEffect::StoreClusterId) or
    /// [`StoreLevel`](super::ControlEffect::StoreLevel).
    ClusterStored {
        /// Whether the write succeeded.
        is_stored: bool,
    },
    /// The outcome of [`Create`](super::ControlEffect::Create).
    Created {
        group: GroupId,
        /// The new replica's ID, or the error message.
        result: Result<ReplicaId, String>,
    },
    /// The outcome of [`Open`](super::ControlEffect::Open).
    Opened { group: GroupId, result: Result<(), ReplicaOpenError> },
    /// The outcome of [`Remove`](super::ControlEffect::Remove).
    Removed { group: GroupId, result: Result<(), String> },
    /// The outcome of [`Fetch`](super::ControlEffect::Fetch).
    Fetched {
        plugin: PluginDigest,
        /// Whether the plugin's file is now on this node's disk.
        is_stored: bool,
    },
    /// The outcome of [`Compile`](super::ControlEffect::Compile). On success, it holds the level that the
    /// cluster needs before a group is upgraded to the plugin.
    Compiled { plugin: CodeId, result: Result<Level, CompileError> },
    /// The group's replica cannot apply entries until it has this plugin. Answered by
    /// [`ProvidePlugin`](super::ControlEffect::ProvidePlugin).
    Blocked { group: GroupId, plugin: CodeId },
    /// The leader of this group has applied a new term, a membership change, or a switch of plugin version or
    /// settings.
    LeaderAdvanced(GroupId),
    /// A replica on this node is permanently broken.
    ReplicaBroken(BrokenReplica),
    /// [`PreserveEvidence`](super::ControlEffect::PreserveEvidence) has finished, successfully or not.
    EvidencePreserved(GroupId),
}

/// A replica that must be replaced, because its state has diverged or its data on disk is corrupt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokenReplica {
    pub group: GroupId,
    /// The replica's ID, or `None` if it cannot be read from the damaged records.
    pub replica: Option<ReplicaId>,
    /// The fault that broke the replica.
    pub reason: String,
    /// Whether the replica has data that is worth preserving for diagnosis.
    pub has_evidence: bool,
}

/// The description of a node that is registered in the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeIdentity {
    pub node: NodeId,
    /// The address at which peers reach the node.
    pub address: String,
    /// Identifies the node's WebAssembly engine and its settings.
    pub engine_fingerprint: String,
    /// The ID of the node's data directory.
    pub directory: DirectoryId,
    /// The name of the cluster.
    pub cluster: String,
    /// The nodes in this node's configuration.
    pub configured_nodes: BTreeSet<NodeId>,
    /// The labels in this node's configuration.
    pub labels: Labels,
}

/// A replica that was found on the node's disk at startup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeldReplica {
    /// The replica's ID, or `None` if it cannot be read from the damaged records.
    pub replica: Option<ReplicaId>,
    /// A description of the damage to the replica's records, if any.
    pub damage: Option<String>,
}

/// The reason why a plugin was not compiled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CompileError {
    /// The plugin's file is temporarily unreadable.
    Unreadable,
    /// The engine refused the plugin, with this message.
    Refused(String),
}
