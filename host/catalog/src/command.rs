use crate::{
    AccessChange, CatalogError, Group, LifecycleChange, Node, NodeStatus, OwnMembers, PlacementChange,
    PublishedPlugin, RangeChange, Requester, Resharding, Tenant, Token, Tombstone, wire,
};
use bytes::Bytes;
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_replica::ports::{ActivationRecord, GroupLimits, Outcome};
use quorate_types::{
    CheckpointMode, ClusterId, ExecutionVersion, FolderId, GroupId, GroupName, GroupPlacement, GroupSettings,
    Level, MachineKind, Member, MemberRole, NodeId, PlacementMode, PluginDigest, PluginReference, ReplicaId,
    Security, SettingsEdit, TenantName, TokenId,
};
use std::sync::Arc;

/// A change of the catalog, to be proposed to group 0.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CatalogCommand {
    /// Who asks for it, for the audit trail.
    pub actor: String,
    /// What is to change.
    pub change: Change,
    /// By whose right; none: a node asks by itself, or somebody without a token where not all nodes read
    /// [`Level::NOTED`].
    pub requester: Option<Requester>,
}

/// What is to change.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(clippy::large_enum_variant)] // One at a time, and taken apart at once.
pub enum Change {
    /// A node makes itself known, or says what changed about it. Doing it again is no change.
    RegisterNode {
        node: NodeId,
        /// Where it is reached.
        address: String,
        /// What its engine is and how it is set.
        engine_fingerprint: String,
        /// The data folder it lives in, which is refused when it is another than before.
        folder: FolderId,
    },
    /// A node is to be used otherwise.
    SetNodeStatus { node: NodeId, status: NodeStatus },
    /// A version of a plugin is published, whose bytes a majority of the nodes hold. Doing it again with the
    /// same digest is no change; with another digest it is refused.
    PublishPlugin(PluginToPublish),
    /// A version of a plugin that no group runs is removed.
    RemovePlugin { reference: PluginReference },
    /// A group is created.
    CreateGroup(NewGroup),
    /// The checkpoints of a group are to be taken in another way from now on.
    SetCheckpoints { name: GroupName, checkpoints: CheckpointMode },
    /// A group is to run another version. The nodes of its replicas make it ready, and its leader puts the
    /// activation into the group's own log. Takes the place of an upgrade that is under way.
    UpgradeGroup {
        name: GroupName,
        /// What it is to run; none: what it ran before the last upgrade.
        plugin: Option<PluginReference>,
    },
    /// A group is to continue with other settings. Carried out like an upgrade. Refused while a different upgrade or
    /// reconfiguration is in progress.
    ReconfigureGroup { name: GroupName, edit: SettingsEdit },
    /// The node of a replica has compiled the version that the group is to run, or cannot. Ignored when
    /// another upgrade was asked for meanwhile.
    NotePrepared {
        group: GroupId,
        /// Which upgrade of it.
        number: u64,
        node: NodeId,
        /// Why it cannot run there, whatever is tried.
        failure: Option<String>,
    },
    /// What came of an activation in a group's own log, which counts whatever was wanted. Ignored when it is
    /// known.
    NoteActivation {
        group: GroupId,
        /// What came of it.
        record: ActivationRecord,
        /// The settings in effect after it; none if the group was never reconfigured.
        settings: Option<Arc<GroupSettings>>,
    },
    /// An upgrade that is not in the group's log yet is given up.
    CancelUpgrade { name: GroupName },
    /// Other nodes are to hold replicas of a group. The group's leader carries it out; until then the
    /// group's record has the [`MembersChange`](crate::MembersChange). Asking for what is wanted already is
    /// no change. From [`Level::PLACEMENT`] on, a change pins the group.
    ChangeMembers {
        name: GroupName,
        /// What is to be different.
        edit: MembersEdit,
    },
    /// The group's leader has carried out a change of its members. Ignored when another was asked for
    /// meanwhile.
    CompleteMembersChange { group: GroupId, number: u64 },
    /// A group, or the catalog itself (group 0), has been recovered after it had lost a majority of its
    /// voters, and has these members alone: the others, and any change that was under way, are no more.
    /// Ignored unless the epoch is more than is known.
    NoteRecovery {
        group: GroupId,
        /// How many times it was recovered.
        epoch: u64,
        survivors: Vec<Member>,
    },
    /// Other nodes are to vote in the catalog's own group. Its leader carries it out.
    /// From [`Level::PLACEMENT`] on, a change pins the voters.
    ChangeOwnVoters {
        /// The nodes that vote from then on.
        voters: Vec<NodeId>,
        /// How many such changes whoever asks knows of: refused when there were more.
        changes: u64,
    },
    /// A replica is broken: its state is not that of the others, or what it has on disk is
    /// damaged. Noted as an [`Alarm`](crate::Alarm) of its group. Ignored when it is not the replica of that
    /// node any more.
    NoteBroken {
        group: GroupId,
        node: NodeId,
        replica: ReplicaId,
        /// What is wrong with it.
        what: String,
        /// It is to be replaced by a new one on the same node, as [`Group::renewal`](crate::Group::renewal)
        /// says. If not, a change of members that waits for it is taken back.
        renew: bool,
    },
    /// A group is deleted, with all it holds.
    DeleteGroup { name: GroupName },
    /// A node that holds nothing is removed. Its number is never used again. Doing it again is no change.
    RemoveNode { node: NodeId },
    /// All nodes read more than is made use of, which may be written from now on. Ignored when it is so
    /// already, or a node is registered that is not among the readers.
    RaiseLevel {
        /// What they read.
        level: Level,
        /// The id of the cluster, unless it has one.
        cluster: ClusterId,
        /// The nodes that read it.
        readers: Vec<NodeId>,
        /// Whether the cluster was just bootstrapped, and so starts with the current defaults.
        is_new: bool,
        /// The placement driver's initial mode, if the cluster is new. An upgraded cluster starts in advise mode.
        placement_mode: PlacementMode,
    },
    /// Others may do something, or more or less of it.
    Access(AccessChange),
    /// A step in the import or the deletion of a group.
    Lifecycle(LifecycleChange),
    /// A change of the placement driver's inputs, or its decisions.
    Placement(PlacementChange),
    /// A change of a sharded group.
    Ranges(RangeChange),
}

impl Change {
    /// What a node has to read to know this change. One that does not would make something else of it than
    /// the others.
    #[must_use]
    pub fn level(&self) -> Level {
        match self {
            Self::RaiseLevel { level, .. } => *level,
            Self::RemoveNode { .. } => Level::NAMED,
            Self::ReconfigureGroup { edit, .. } => edit.level(),
            Self::Lifecycle(LifecycleChange::BeginImport(import)) => import.group.level().max(Level::BACKUPS),
            Self::Lifecycle(LifecycleChange::RecordBackup(_)) => Level::RANGES,
            Self::Lifecycle(_) => Level::BACKUPS,
            Self::Placement(PlacementChange::EditGroup { edit, .. }) if edit.replicas.is_some() => {
                Level::RELEASE_0_4
            }
            Self::Placement(_) => Level::PLACEMENT,
            Self::Ranges(_) => Level::RANGES,
            Self::CreateGroup(new) => new.level(),
            Self::NoteActivation { settings: Some(_), .. }
            | Self::NoteActivation { record: ActivationRecord { edit: Some(_), .. }, .. } => Level::EXECUTION,
            Self::Access(change) => change.level(),
            _ => Level::FIRST,
        }
    }
}

/// A group that is to be created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewGroup {
    /// Its name, which no other group has.
    pub name: GroupName,
    pub plugin: PluginReference,
    /// The nodes that hold its voters with data, as placement chose them.
    pub nodes: Vec<NodeId>,
    /// The nodes that hold its witnesses.
    pub witnesses: Vec<NodeId>,
    /// Anything but the default requires [`Level::PLACEMENT`].
    pub placement: GroupPlacement,
    /// The rules under which the plugin runs.
    pub execution: ExecutionVersion,
    /// What the plugin may use in it.
    pub limits: GroupLimits,
    /// How its checkpoints are taken.
    pub checkpoints: CheckpointMode,
    /// It freezes once so many commands have trapped in a row; 0: never.
    pub freeze_after_traps: u32,
}

impl NewGroup {
    fn level(&self) -> Level {
        if self.placement != GroupPlacement::default() {
            Level::PLACEMENT
        } else if self.limits.level() > Level::EXECUTION {
            self.limits.level()
        } else if self.execution == ExecutionVersion::V2 {
            Level::EXECUTION
        } else {
            Level::FIRST
        }
    }
}

/// What is to be different about the members of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembersEdit {
    /// Some of them, compared with those that are wanted now.
    Some {
        /// Nodes that are to hold a replica of this role.
        add: Vec<(NodeId, MemberRole)>,
        /// Nodes that are to hold none.
        remove: Vec<NodeId>,
        /// Nodes that hold a learner, which is to become a voter. A witness never does.
        promote: Vec<NodeId>,
    },
    /// All of them.
    All(Vec<(NodeId, MemberRole)>),
}

/// A version of a plugin that was checked and is to be published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PluginToPublish {
    /// Its name and version.
    pub reference: PluginReference,
    /// What its bytes are known by.
    pub digest: PluginDigest,
    /// How many they are.
    pub bytes: u64,
    /// Where its machines keep their state.
    pub kind: MachineKind,
    /// Whether it exports `lifecycle`.
    pub has_lifecycle: bool,
    /// Whether it exports `timers`.
    pub has_timers: bool,
    /// The version of `quorate:machine` it was built against.
    pub contract_version: String,
    /// The nodes that hold the bytes.
    pub held_by: Vec<NodeId>,
}

/// What was done.
#[derive(Clone, Debug, PartialEq, Eq)]
// One a change, taken apart at once.
#[allow(clippy::large_enum_variant)]
pub enum CatalogReply {
    /// The node, as it is now.
    Node(Node),
    /// The plugin, as it is published.
    Plugin(PublishedPlugin),
    /// The plugin that is no longer published.
    PluginRemoved(PluginReference),
    /// The group, as it was created.
    Group(Group),
    /// The group that was deleted.
    GroupDeleted(Tombstone),
    /// Who is to vote in the catalog's own group.
    OwnMembers(OwnMembers),
    /// The catalog itself, which was recovered.
    Recovered { epoch: u64 },
    /// What all nodes can read.
    Level(Level),
    /// The node that was removed.
    NodeRemoved(NodeId),
    /// The tenant, as it is now.
    Tenant(Tenant),
    /// The tenant that was deleted.
    TenantDeleted(TenantName),
    /// The group that was paused, or goes on.
    GroupPaused(GroupName),
    /// The token that was made.
    Token(Token),
    /// The token that was revoked.
    TokenRevoked(TokenId),
    /// What is done with clients that show no token.
    Security(Security),
    /// The change was made, and has no result.
    Acknowledged,
    /// Whether each placement decision was accepted, in order.
    Decided { accepted: Vec<bool> },
    /// The splits and merges that were started or stopped.
    Reshardings(Vec<Resharding>),
}

impl CatalogCommand {
    /// The bytes to propose.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        v1::Command::from(self).encode_to_vec().into()
    }

    /// Reads what [`CatalogCommand::encode`] wrote.
    pub fn decode(bytes: &Bytes) -> Result<Self, CatalogError> {
        v1::Command::decode(bytes.clone()).map_err(wire::damaged)?.try_into()
    }
}

impl CatalogReply {
    /// The bytes of the reply.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        v1::Reply::from(self).encode_to_vec().into()
    }

    /// Reads the outcome of a catalog command, as the machine answered it.
    pub fn from_outcome(outcome: &Outcome) -> Result<Self, CatalogError> {
        match outcome {
            Outcome::Reply(bytes) => v1::Reply::decode(bytes.clone()).map_err(wire::damaged)?.try_into(),
            Outcome::Rejection(bytes) => Err(CatalogError::decode(bytes)),
            Outcome::Trapped(trap) => Err(CatalogError::Malformed { cause: trap.to_string() }),
            Outcome::Frozen | Outcome::Full | Outcome::Retention(_) | Outcome::Range(_) => {
                Err(CatalogError::Malformed { cause: "the catalog is not accepting changes".into() })
            }
            Outcome::Session(_) => {
                Err(CatalogError::Malformed { cause: "the catalog has no sessions".into() })
            }
        }
    }
}
