//! Defines the commands that change the catalog, and their replies.

use crate::{
    AccessChange, CatalogError, CatalogMembers, Group, Issuer, LifecycleChange, NewSharded, Node, NodeStatus,
    PlacementChange, PublishedPlugin, RangeChange, Requester, Resharding, Tenant, Token, Tombstone, wire,
};
use bytes::Bytes;
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_replica::ports::{ActivationRecord, GroupLimits, Outcome};
use quorate_types::{
    CheckpointMode, ClusterId, Declarations, DirectoryId, ExecutionVersion, GroupId, GroupName,
    GroupPlacement, GroupSettings, Level, MachineKind, Member, MemberRole, NodeId, PlacementMode,
    PluginDigest, PluginReference, ReplicaId, SecurityState, SettingsEdit, TenantName, TokenId,
};
use std::sync::Arc;

/// A change to the catalog, ready to be proposed to group 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogCommand {
    /// The name of the client or node that requested the change, for the audit log.
    pub actor: String,
    pub change: Change,
    /// The client on whose behalf the change is made. `None` if a node acts on its own, or for a client
    /// without a token while the cluster is below [`Level::ROLE_CHANGES`].
    pub requester: Option<Requester>,
}

/// An operation on the catalog.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // The size does not matter, because values are short-lived and handled one at a time.
pub enum Change {
    /// Registers a node, or updates its address and the fingerprint of its WebAssembly engine. Idempotent.
    RegisterNode {
        node: NodeId,
        /// The address at which clients and peers reach the node.
        address: String,
        /// Identifies the node's WebAssembly engine and its configuration.
        engine_fingerprint: String,
        /// The ID of the node's data directory. The change is refused if the node is registered with a
        /// different one.
        directory: DirectoryId,
    },
    /// Sets whether a node accepts new replicas.
    SetNodeStatus {
        node: NodeId,
        status: NodeStatus,
    },
    /// Publishes a plugin version that a majority of the nodes has stored. Repeating it with the same digest
    /// has no effect, and with a different digest is refused.
    PublishPlugin(PluginToPublish),
    /// Removes a plugin version that no group needs.
    RemovePlugin {
        reference: PluginReference,
    },
    CreateGroup(NewGroup),
    /// Sets whether a group's machine saves and reloads its state inline or in the background.
    SetCheckpoints {
        name: GroupName,
        checkpoints: CheckpointMode,
    },
    /// Requests an upgrade or rollback of a group's plugin, superseding any upgrade in progress. The
    /// replicas' nodes compile the new version, and then the leader appends an entry to the group's own log
    /// that activates it.
    UpgradeGroup {
        name: GroupName,
        /// The new version, or `None` to roll back the last upgrade.
        plugin: Option<PluginReference>,
    },
    /// Requests a change to a group's settings, which is carried out like an upgrade. Refused while a
    /// different upgrade or reconfiguration is in progress.
    ReconfigureGroup {
        name: GroupName,
        edit: SettingsEdit,
    },
    /// Records that a replica's node has compiled the target of an upgrade, or cannot. Ignored if a newer
    /// upgrade has been requested.
    RecordPrepared {
        group: GroupId,
        /// The upgrade's sequence number within the group.
        number: u64,
        node: NodeId,
        /// The reason why the node can never run the version, or `None` on success.
        failure: Option<String>,
    },
    /// Records the outcome of the entry in a group's own log that activates an upgrade. That outcome is
    /// authoritative even if the upgrade was canceled or superseded. Ignored if already recorded.
    RecordActivation {
        group: GroupId,
        record: ActivationRecord,
        /// The group's settings after the upgrade or reconfiguration was applied, or `None` if the group was
        /// never reconfigured.
        settings: Option<Arc<GroupSettings>>,
    },
    /// Cancels an upgrade that has not reached the group's log yet.
    CancelUpgrade {
        name: GroupName,
    },
    /// Requests a membership change. The group's record holds it as a [`MembersChange`](crate::MembersChange)
    /// until the group's leader has carried it out. Requesting the already desired membership has no effect.
    /// From [`Level::PLACEMENT`] on, a change also pins the group, so that its replicas move automatically
    /// only for repair or a drain.
    ChangeMembers {
        name: GroupName,
        edit: MembersEdit,
    },
    /// Records that the group's leader has carried out a membership change. Ignored if a newer change has
    /// been requested.
    CompleteMembersChange {
        group: GroupId,
        number: u64,
    },
    /// Records that a group, or the catalog itself (group 0), was recovered from quorum loss. The survivors
    /// become its only members, and any pending membership change is dropped. Ignored unless `epoch` is
    /// higher than the recorded one.
    RecordRecovery {
        group: GroupId,
        /// The group's epoch after the recovery. Each recovery increases the epoch, to exclude the former
        /// members.
        epoch: u64,
        survivors: Vec<Member>,
    },
    /// Sets the desired voters of the catalog's own Raft group, for its leader to carry out. From
    /// [`Level::PLACEMENT`] on, a change also pins the voters, so that automatic placement does not undo it.
    ChangeCatalogVoters {
        /// The complete new set of voters.
        voters: Vec<NodeId>,
        /// The number of voter changes that the requester has seen. The change is refused if the catalog's
        /// count differs.
        changes: u64,
    },
    /// Raises an [`Alarm`](crate::Alarm) for a replica that has diverged or whose data on disk is corrupt.
    /// Ignored if the node no longer hosts that replica.
    RecordBrokenReplica {
        group: GroupId,
        node: NodeId,
        replica: ReplicaId,
        /// A description of the fault.
        description: String,
        /// Whether to replace the replica with a new one on the same node, as
        /// [`Group::replacement_plan`](crate::Group::replacement_plan) determines. If false, a membership
        /// change that is waiting for the replica to join is reverted.
        replace: bool,
    },
    /// Deletes a group and all its data immediately.
    DeleteGroup {
        name: GroupName,
    },
    /// Removes a node that hosts no replicas. Its ID is never reused. Idempotent.
    RemoveNode {
        node: NodeId,
    },
    /// Raises the cluster's protocol level, which enables newer formats. Ignored if the level is already that
    /// high, or if a registered node is missing from `supported_by`.
    RaiseLevel {
        /// The new level.
        level: Level,
        /// The cluster ID to adopt if the catalog has none yet.
        cluster: ClusterId,
        /// The nodes that support the new level.
        supported_by: Vec<NodeId>,
        /// Whether the cluster was just bootstrapped, and so starts with the current defaults.
        is_new_cluster: bool,
        /// The placement driver's initial mode, if the cluster is new. An upgraded cluster starts in advise
        /// mode, in which the driver only plans moves and drains nodes.
        placement_mode: PlacementMode,
    },
    /// A change to tenants, tokens or the security setting.
    Access(AccessChange),
    /// A step in the import or the deletion of a group.
    Lifecycle(LifecycleChange),
    /// A change to the placement driver's inputs, or a set of decisions that the driver made.
    Placement(PlacementChange),
    /// A change of a sharded group.
    Ranges(RangeChange),
}

impl Change {
    /// Returns the lowest protocol level that supports this change. A node below that level would interpret
    /// the change differently, and diverge.
    #[must_use]
    pub fn level(&self) -> Level {
        match self {
            Self::RaiseLevel { level, .. } => *level,
            Self::RemoveNode { .. } => Level::CLUSTER_ID,
            Self::PublishPlugin(plugin) if plugin.declarations.is_some() => Level::RELEASE_0_5,
            Self::ReconfigureGroup { edit, .. } => edit.level(),
            Self::Lifecycle(LifecycleChange::BeginImport(import)) => import.group.level().max(Level::BACKUPS),
            Self::Lifecycle(LifecycleChange::RecordBackup(_)) => Level::RANGES,
            Self::Lifecycle(_) => Level::BACKUPS,
            Self::Placement(PlacementChange::EditGroup { edit, .. }) if edit.replicas.is_some() => {
                Level::RELEASE_0_4
            }
            Self::Placement(_) => Level::PLACEMENT,
            Self::Ranges(RangeChange::Create(new)) => new.level(),
            Self::Ranges(RangeChange::BeginImport(import)) => import.sharded.level(),
            Self::Ranges(_) => Level::RANGES,
            Self::CreateGroup(new) => new.level(),
            Self::RecordActivation { settings: Some(settings), .. } if settings.limits.needs_disk() => {
                Level::RELEASE_0_4
            }
            Self::RecordActivation { settings: Some(_), .. }
            | Self::RecordActivation { record: ActivationRecord { edit: Some(_), .. }, .. } => {
                Level::EXECUTION
            }
            Self::Access(change) => change.level(),
            _ => Level::FIRST,
        }
    }
}

/// The parameters of a group to create.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewGroup {
    /// Must be unique in the cluster.
    pub name: GroupName,
    pub plugin: PluginReference,
    /// The nodes chosen for the voters that store data.
    pub nodes: Vec<NodeId>,
    /// The nodes chosen for the witnesses.
    pub witnesses: Vec<NodeId>,
    /// The group's placement preferences. Any value but the default requires [`Level::PLACEMENT`].
    pub placement: GroupPlacement,
    /// The version of the deterministic execution rules, such as fuel costs, under which the plugin runs.
    pub execution: ExecutionVersion,
    /// The resource limits for the group's plugin.
    pub limits: GroupLimits,
    pub checkpoints: CheckpointMode,
    /// The number of consecutive trapped commands after which the group freezes. 0 disables freezing.
    pub freeze_after_traps: u32,
}

impl NewGroup {
    fn level(&self) -> Level {
        if self.placement != GroupPlacement::default() {
            self.limits.level().max(Level::PLACEMENT)
        } else if self.limits.level() > Level::EXECUTION {
            self.limits.level()
        } else if self.execution == ExecutionVersion::V2 {
            Level::EXECUTION
        } else {
            Level::FIRST
        }
    }
}

impl NewSharded {
    fn level(&self) -> Level {
        self.ranges.iter().map(|range| range.group.level()).fold(Level::RANGES, Level::max)
    }
}

/// A requested change to a group's membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembersEdit {
    /// Changes individual members, relative to the currently desired membership.
    Partial {
        /// The nodes to add a replica to, with its role.
        add: Vec<(NodeId, MemberRole)>,
        /// The nodes whose replicas to remove.
        remove: Vec<NodeId>,
        /// The nodes whose learners to promote to voters. A witness cannot be promoted.
        promote: Vec<NodeId>,
    },
    /// Replaces the entire membership.
    Full(Vec<(NodeId, MemberRole)>),
}

/// A validated plugin version that is ready to be published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginToPublish {
    /// The plugin's name and version.
    pub reference: PluginReference,
    /// The hash of the plugin's file.
    pub digest: PluginDigest,
    /// The size of the plugin's file.
    pub bytes: u64,
    /// Whether the plugin is a memory machine or a store machine.
    pub kind: MachineKind,
    /// Whether the plugin exports `lifecycle`.
    pub has_lifecycle: bool,
    /// Whether the plugin exports `timers`.
    pub has_timers: bool,
    /// Requires [`Level::RELEASE_0_5`].
    pub declarations: Option<Declarations>,
    /// The version of `quorate:machine` that the plugin was built against.
    pub contract_version: String,
    /// The nodes that have stored the plugin's file.
    pub stored_on: Vec<NodeId>,
}

/// The result of a successful catalog command.
#[derive(Clone, Debug, PartialEq, Eq)]
// The size does not matter, because there is only one short-lived value per change.
#[allow(clippy::large_enum_variant)]
pub enum CatalogReply {
    /// The node's record after the change.
    Node(Node),
    /// The published plugin's record.
    Plugin(PublishedPlugin),
    PluginRemoved(PluginReference),
    /// The group's record after the change.
    Group(Group),
    GroupDeleted(Tombstone),
    /// The desired membership of the catalog's own Raft group.
    CatalogMembers(CatalogMembers),
    /// The catalog's epoch (its recovery counter) after the catalog itself was recovered from quorum loss.
    Recovered {
        epoch: u64,
    },
    /// The cluster's protocol level after the change.
    Level(Level),
    NodeRemoved(NodeId),
    /// The tenant's record after the change.
    Tenant(Tenant),
    TenantDeleted(TenantName),
    /// The group that was paused or resumed.
    GroupPaused(GroupName),
    /// The token that was created or changed.
    Token(Token),
    TokenRevoked(TokenId),
    Issuer(Arc<Issuer>),
    /// The policy for clients without a token, after the change.
    Security(SecurityState),
    /// The change was made, and has no result.
    Acknowledged,
    /// Whether each placement decision was accepted, in order.
    Decided {
        accepted: Vec<bool>,
    },
    /// The splits and merges that were started or stopped.
    Reshardings(Vec<Resharding>),
}

impl CatalogCommand {
    /// Encodes the command for the catalog's log.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        v1::Command::from(self).encode_to_vec().into()
    }

    /// Decodes the output of [`CatalogCommand::encode`].
    pub fn decode(bytes: &Bytes) -> Result<Self, CatalogError> {
        v1::Command::decode(bytes.clone()).map_err(wire::decode_error)?.try_into()
    }
}

impl CatalogReply {
    /// Encodes the reply as the payload of an `Outcome::Reply`.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        v1::Reply::from(self).encode_to_vec().into()
    }

    /// Decodes the outcome of a catalog command into its reply or its error.
    pub fn from_outcome(outcome: &Outcome) -> Result<Self, CatalogError> {
        match outcome {
            Outcome::Reply(bytes) => v1::Reply::decode(bytes.clone()).map_err(wire::decode_error)?.try_into(),
            Outcome::Rejection(bytes) => Err(CatalogError::decode(bytes)),
            Outcome::Trapped(trap) => Err(CatalogError::Malformed { cause: trap.to_string() }),
            Outcome::Frozen
            | Outcome::Full
            | Outcome::Retention(_)
            | Outcome::Message(_)
            | Outcome::Range(_) => {
                Err(CatalogError::Malformed { cause: "the catalog is not accepting changes".into() })
            }
            Outcome::Session(_) => {
                Err(CatalogError::Malformed { cause: "the catalog has no sessions".into() })
            }
        }
    }
}
