//! Defines `RaftBatch`, an atomic set of changes to the Raft logs and replica records of many groups.

use quorate_consensus::{Configuration, HardState, LogEntry, LogPoint, Persist, RaftState};
use quorate_types::{GroupId, Member, PluginDigest, ReplicaId};

/// The initial state of a replica to be created on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewReplica {
    pub group: GroupId,
    pub replica: ReplicaId,
    /// The log starts after this point.
    pub truncated: LogPoint,
    /// The membership as of `truncated`. Empty for a replica that joins an existing group.
    pub configuration: Configuration,
    pub hard_state: HardState,
    /// The group's plugin, if known.
    pub plugin: Option<PluginDigest>,
}

impl NewReplica {
    /// Describes a replica of a new group with these initial members.
    #[must_use]
    pub fn bootstrap(group: GroupId, replica: ReplicaId, members: Vec<Member>) -> Self {
        Self::from_start(RaftState::bootstrap(group, replica, members))
    }

    /// Describes a replica that joins an existing group.
    #[must_use]
    pub fn joining(group: GroupId, replica: ReplicaId) -> Self {
        Self::from_start(RaftState::joining(group, replica))
    }

    /// Describes a replica that starts from this Raft state, which has no entries.
    #[must_use]
    pub fn from_start(start: RaftState) -> Self {
        let RaftState { group, replica, truncated, configuration, hard_state, .. } = start;
        Self { group, replica, truncated, configuration, hard_state, plugin: None }
    }
}

/// Changes to the logs and records of any number of groups, which are written atomically.
///
/// The changes of a group are applied in the order in which they were added.
#[derive(Clone, Debug, Default)]
#[must_use = "nothing is changed until the batch is written"]
pub struct RaftBatch {
    pub(super) changes: Vec<Change>,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    Create(NewReplica),
    Restore { group: GroupId, truncated: LogPoint, configuration: Configuration },
    Append { group: GroupId, entries: Vec<LogEntry> },
    HardState { group: GroupId, hard_state: HardState },
    Compact { group: GroupId, truncated: LogPoint, configuration: Configuration },
    Remove { group: GroupId, replica: ReplicaId },
}

impl Change {
    pub(super) fn group(&self) -> GroupId {
        match self {
            Self::Create(replica) => replica.group,
            Self::Restore { group, .. }
            | Self::Append { group, .. }
            | Self::HardState { group, .. }
            | Self::Compact { group, .. }
            | Self::Remove { group, .. } => *group,
        }
    }
}

impl RaftBatch {
    /// Creates an empty batch.
    pub fn new() -> Self {
        Self::default()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Creates a replica on this node. The write is refused if the node already has a replica of the group,
    /// or if this replica was removed before.
    pub fn create(&mut self, replica: NewReplica) {
        self.changes.push(Change::Create(replica));
    }

    /// Adds the changes of a `Persist` request from consensus, which must be durable before it is
    /// acknowledged.
    pub fn persist(&mut self, persist: Persist) {
        let Persist { group, sequence: _, restored, entries, hard_state } = persist;
        if let Some(restored) = restored {
            self.restore(group, restored.truncated, restored.configuration);
        }
        self.append(group, entries);
        if let Some(hard_state) = hard_state {
            self.set_hard_state(group, hard_state);
        }
    }

    /// Discards a group's whole log, because a snapshot replaced it. The log then starts after `truncated`.
    pub fn restore(&mut self, group: GroupId, truncated: LogPoint, configuration: Configuration) {
        self.changes.push(Change::Restore { group, truncated, configuration });
    }

    /// Appends contiguous entries. They replace all existing entries from their first index onward.
    pub fn append(&mut self, group: GroupId, entries: Vec<LogEntry>) {
        if !entries.is_empty() {
            self.changes.push(Change::Append { group, entries });
        }
    }

    /// Replaces the hard state of a group.
    pub fn set_hard_state(&mut self, group: GroupId, hard_state: HardState) {
        self.changes.push(Change::HardState { group, hard_state });
    }

    /// Compacts a group's log through `truncated`, which a durable snapshot must cover, and records the
    /// membership at that point. Does nothing if the log is already compacted that far.
    pub fn compact(&mut self, group: GroupId, truncated: LogPoint, configuration: Configuration) {
        self.changes.push(Change::Compact { group, truncated, configuration });
    }

    /// Removes a replica and its log, even if it is damaged or never existed here. A tombstone prevents it
    /// from being created again.
    pub fn remove(&mut self, group: GroupId, replica: ReplicaId) {
        self.changes.push(Change::Remove { group, replica });
    }
}
