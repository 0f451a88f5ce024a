//! The phases of a group's life: imported, in service, and deleted.
//!
//! Outside of service, a group is *detached*: it runs, paused, under the name `tenant/name~ID`. Draining, repair,
//! recovery and export therefore work on it as on any other group.

use crate::NewGroup;
use quorate_replica::ports::StateDigest;
use quorate_types::{GroupId, GroupName, NodeId, PluginReference};
use std::sync::Arc;

/// The phase of a group's life.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Phase {
    /// The group has its name and serves clients.
    #[default]
    Active,
    /// The group is being restored or forked.
    Importing(Arc<Import>),
    /// The group is deleted, but its data is retained.
    Deleted {
        /// The end of the retention period, in milliseconds since the Unix epoch.
        expires_ms: u64,
        /// Whether another group has had the name since. Undeleting this one would then make indexes go backwards.
        is_superseded: bool,
    },
}

impl Phase {
    /// The time at which a detached group is removed, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn expires_ms(&self) -> Option<u64> {
        match self {
            Self::Active => None,
            Self::Importing(import) => Some(import.expires_ms),
            Self::Deleted { expires_ms, .. } => Some(*expires_ms),
        }
    }

    /// Whether the group is in service.
    #[must_use]
    pub fn is_active(&self) -> bool {
        *self == Self::Active
    }

    /// Whether the group is deleted.
    #[must_use]
    pub fn is_deleted(&self) -> bool {
        matches!(self, Self::Deleted { .. })
    }

    /// Whether the group's first replica must stay closed, because its state has not arrived.
    #[must_use]
    pub fn awaits_state(&self) -> bool {
        matches!(self, Self::Importing(import) if !import.has_state)
    }
}

/// An unfinished import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Import {
    /// The time at which the import counts as stalled, in milliseconds since the Unix epoch.
    pub expires_ms: u64,
    /// Whether the first replica has the state on disk.
    pub has_state: bool,
    /// The nodes of the final voters with data. The first receives the state.
    pub nodes: Vec<NodeId>,
    /// The nodes of the final witnesses.
    pub witnesses: Vec<NodeId>,
}

impl Import {
    /// The nodes that get a replica or a witness once the state is uploaded.
    pub(crate) fn planned_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().chain(&self.witnesses).copied()
    }
}

/// The point in another group's history that an import starts from, as reported by the importing client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportSource {
    /// The ID of the source cluster, as text.
    pub cluster: String,
    pub group: GroupId,
    pub name: GroupName,
    pub index: u64,
    pub term: u64,
    /// The log time, in milliseconds since the Unix epoch.
    pub time_ms: u64,
    pub digest: StateDigest,
    /// The versions that successive rollbacks would have returned to, oldest first.
    pub previous_plugins: Vec<PluginReference>,
}

/// The starting point of an imported group's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImportOrigin {
    pub source: ImportSource,
    /// The index after which the group's log begins.
    pub index: u64,
    /// The term of the entry at `index`.
    pub term: u64,
    /// How far `index`, interpreted as a time in microseconds, was ahead of the catalog's clock.
    pub clock_lead_ms: u64,
    /// The group that is deleted when this one gets its name.
    pub replaces: Option<GroupId>,
}

/// The parameters of an import to begin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewImport {
    pub group: NewGroup,
    pub source: ImportSource,
    /// Whether the import may replace the group that currently has the name.
    pub replace: bool,
    /// Whether the group stays paused afterwards.
    pub paused: bool,
}

/// A step in the import or the deletion of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LifecycleChange {
    /// Deletes a group, and retains its data if it is in service and the cluster has a retention period.
    SoftDelete(GroupName),
    /// Returns a deleted group to service. The group may be identified by its former name.
    Undelete(GroupName),
    /// Sets the retention period for future deletions.
    SetRetention { retention_ms: u64 },
    /// Removes the detached groups that have expired.
    Expire,
    /// Removes a deleted group early, because its tenant exceeds its storage quota.
    Evict(GroupName),
    /// Sets or removes the record of a scope's latest backup.
    RecordBackup(crate::BackupRecord),
    /// Creates a detached group with one replica, which waits for its state. Aborts other imports to the same name.
    BeginImport(Box<NewImport>),
    /// Postpones the expiry of an import.
    RenewImport(GroupName),
    /// Opens the first replica of an import, and adds the others.
    StateUploaded(GroupName),
    /// Gives an imported group its name, once it has all its replicas.
    FinishImport(GroupName),
}
