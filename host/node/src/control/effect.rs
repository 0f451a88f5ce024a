use quorate_catalog::{Change, Group, Renewal};
use quorate_consensus::Request;
use quorate_types::{ClusterId, CodeId, GroupId, Level, Member, NodeId, PluginDigest, ReplicaId};
use std::collections::BTreeSet;

/// What is to be done for a node.
#[derive(Clone, Debug, PartialEq)]
#[allow(clippy::large_enum_variant)] // A handful at a time, carried out at once.
pub enum ControlEffect {
    /// The node is to learn how the catalog is now. Answered by a [`decide`](super::Controller::decide) with
    /// a fresh [`View`](super::View), or by [`NotRefreshed`](super::ControlInput::NotRefreshed).
    Refresh {
        /// The groups whose Raft status the fresh view must have.
        statuses: BTreeSet<GroupId>,
    },
    /// The catalog is to be changed. Answered by [`Changed`](super::ControlInput::Changed).
    Change {
        /// Which change it is.
        id: ChangeId,
        /// The change.
        change: Change,
    },
    /// Raft is asked for this. What comes of it the next looks tell.
    Request {
        /// The group, which this node leads.
        group: GroupId,
        /// The request.
        request: Request,
    },
    /// Raft is asked to change the members of a group that this node leads. Answered by
    /// [`MembersAnswered`](super::ControlInput::MembersAnswered).
    ProposeMembers {
        /// The group.
        group: GroupId,
        /// Which change of its members this is a step of.
        number: u64,
        /// The members from then on.
        members: Vec<Member>,
        /// The node whose replica is being replaced, and whose priority the group must keep.
        replacing: Option<NodeId>,
    },
    /// The cluster has this id: it is to be on disk, and in what the node says to others. Answered by
    /// [`ClusterKept`](super::ControlInput::ClusterKept).
    KeepCluster(ClusterId),
    /// The cluster is finalized at this level: the data directory must refuse releases that do not support it. Answered
    /// by [`ClusterKept`](super::ControlInput::ClusterKept).
    KeepLevel(Level),
    /// A replica is to be created on disk. Answered by [`Created`](super::ControlInput::Created).
    Create {
        /// The group, as the catalog has it.
        group: Group,
        /// The replica.
        replica: ReplicaId,
    },
    /// A replica that is on disk is to take part in its group. Answered by
    /// [`Opened`](super::ControlInput::Opened).
    Open {
        /// The group, as the catalog has it.
        group: Group,
        /// The replica.
        replica: ReplicaId,
        /// The plugin that it runs; none: it is a witness.
        plugin: Option<CodeId>,
    },
    /// A replica is to be removed for ever, running or not: out of raft, then off the disk. Answered by
    /// [`Removed`](super::ControlInput::Removed).
    Remove {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
    /// The bytes of a plugin are to be fetched. Answered by [`Fetched`](super::ControlInput::Fetched).
    Fetch {
        /// The plugin.
        plugin: PluginDigest,
        /// The nodes that should have it, the likeliest first.
        from: Vec<NodeId>,
    },
    /// A plugin is to be compiled, and kept. Answered by [`Compiled`](super::ControlInput::Compiled).
    Compile(CodeId),
    /// A compiled plugin, or the refusal of one, is to be kept no longer.
    Release(CodeId),
    /// Nothing refers to these plugins. Those are to be removed from the disk that nobody runs or has asked for lately:
    /// an upload brings the bytes before the catalog knows of them.
    RemovePlugins(BTreeSet<PluginDigest>),
    /// A replica that was [`Blocked`](super::ControlInput::Blocked) gets what it waits for.
    Provide {
        /// The group.
        group: GroupId,
        /// The plugin.
        plugin: CodeId,
    },
    /// What a broken replica had is to be moved aside, before its node removes it. Answered by
    /// [`EvidenceKept`](super::ControlInput::EvidenceKept).
    KeepEvidence {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// What is wrong with it.
        why: String,
    },
    /// Something that an operator may want to know.
    Notice(Notice),
}

/// Which change of the catalog a node asks for. At most one of each is under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeId {
    /// The node is to be known as it is.
    Registration,
    /// The labels in the node's configuration have changed.
    Labels,
    /// All nodes read more than is made use of.
    Level,
    /// Nodes that were added to the configuration are to vote in the catalog.
    OwnVoters,
    /// Deleted groups or stalled imports have expired.
    Expiry,
    /// This node has compiled the version that this group is to run, or cannot.
    Prepared(GroupId),
    /// The replica of this group on this node is broken.
    Broken(GroupId),
    /// This group runs another version, or could not.
    Activation(GroupId),
    /// This group was recovered after it had lost a majority of its voters.
    Recovery(GroupId),
    /// This group has the members that were wanted.
    Members(GroupId),
}

/// Something that an operator may want to know of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Notice {
    /// The catalog is told of a replica that is broken.
    Broken {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
        /// What is wrong with it.
        why: String,
        /// What becomes of it.
        renewal: Renewal,
        /// Whether this node takes a new one.
        renew: bool,
    },
    /// The replicas of a group on this node break again and again: this one is not replaced.
    BreaksAgain {
        /// The group.
        group: GroupId,
        /// The replica.
        replica: ReplicaId,
    },
    /// The members of a group are being changed.
    ChangesMembers {
        /// The group.
        group: GroupId,
        /// The members from then on.
        members: Vec<Member>,
    },
    /// Raft did not take a step towards the members that are wanted. It is tried again.
    MembersRefused {
        /// The group.
        group: GroupId,
        /// The reason.
        why: String,
    },
    /// A group is about to run another version.
    Activates {
        /// The group.
        group: GroupId,
        /// Which upgrade of it.
        number: u64,
        /// The plugin version or the new settings.
        target: String,
    },
}
