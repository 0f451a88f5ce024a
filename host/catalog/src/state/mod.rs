//! What the catalog knows, and how a command changes it.

mod access;
mod apply;
mod backups;
mod broken;
mod creation;
mod decisions;
mod deletion;
mod groups;
mod imports;
mod journal;
mod known;
mod level;
mod members;
mod own_members;
mod placement;
mod reconfiguration;
mod removed_nodes;
mod resharding;
mod rollout;
mod sharded;
mod snapshot;
mod upgrades;

pub use backups::{BackupRecord, BackupScope};

use crate::{Access, AuditRecord, Group, Node, OwnMembers, PublishedPlugin, Tombstone};
use groups::GroupTable;
use journal::Journal;
use placement::PlacementState;
use quorate_types::{ClusterId, GroupId, GroupName, Level, NodeId, PluginDigest, PluginReference, ReplicaId};
use rpds::RedBlackTreeMapSync;
use sharded::ShardedTable;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// Everything the catalog knows as of one entry.
///
/// Cloning is cheap, and a change copies only what it touches: readers keep what they were given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogState {
    last_group: u64,
    last_replica: u64,
    /// How many times the catalog itself was recovered.
    epoch: u64,
    level: Level,
    delete_retention_ms: u64,
    cluster: Option<ClusterId>,
    own: Arc<OwnMembers>,
    nodes: Arc<BTreeMap<NodeId, Arc<Node>>>,
    removed_nodes: Arc<BTreeSet<NodeId>>,
    plugins: Arc<BTreeMap<PluginReference, Arc<PublishedPlugin>>>,
    groups: GroupTable,
    names: RedBlackTreeMapSync<GroupName, GroupId>,
    tombstones: Journal<Tombstone>,
    /// What people had changed.
    audit: Journal<AuditRecord>,
    /// What nodes changed by themselves, which is more, and pushes out none of the former.
    own_audit: Journal<AuditRecord>,
    access: Arc<Access>,
    placement: PlacementState,
    backups: Arc<BTreeMap<BackupScope, BackupRecord>>,
    sharded: ShardedTable,
}

impl CatalogState {
    /// The nodes, by number.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values().map(Arc::as_ref)
    }

    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id).map(Arc::as_ref)
    }

    /// The published plugins, by reference.
    pub fn plugins(&self) -> impl Iterator<Item = &PublishedPlugin> {
        self.plugins.values().map(Arc::as_ref)
    }

    /// One version of a plugin.
    #[must_use]
    pub fn plugin(&self, reference: &PluginReference) -> Option<&PublishedPlugin> {
        self.plugins.get(reference).map(Arc::as_ref)
    }

    /// A published plugin with these bytes.
    #[must_use]
    pub fn plugin_with_digest(&self, digest: PluginDigest) -> Option<&PublishedPlugin> {
        self.plugins().find(|plugin| plugin.digest == digest)
    }

    /// The groups, by number.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter()
    }

    #[must_use]
    pub fn group(&self, id: GroupId) -> Option<&Group> {
        self.groups.get(id)
    }

    /// The group of this name.
    #[must_use]
    pub fn group_named(&self, name: &GroupName) -> Option<&Group> {
        self.group(*self.names.get(name)?)
    }

    /// Whether a group of this number was given out and is gone. Numbers ascend, so this is known for ever,
    /// also when its tombstone is forgotten; and a state that is older than the group says no.
    #[must_use]
    pub fn was_deleted(&self, id: GroupId) -> bool {
        id.0 <= self.last_group && !id.is_catalog() && self.group(id).is_none()
    }

    /// Whether a replica of this number was given out.
    #[must_use]
    pub fn knows_replica(&self, id: ReplicaId) -> bool {
        id.0 <= self.last_replica
    }

    /// How many times the catalog itself was recovered after it had lost a majority of its voters.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// How many recoveries of a group are known, or of the catalog itself; none: there is no such group.
    #[must_use]
    pub fn epoch_of(&self, group: GroupId) -> Option<u64> {
        if group.is_catalog() { Some(self.epoch) } else { Some(self.group(group)?.epoch) }
    }

    /// The groups deleted lately, the newest last.
    pub fn tombstones(&self) -> impl DoubleEndedIterator<Item = &Tombstone> {
        self.tombstones.iter()
    }

    /// The latest changes, the newest last.
    pub fn audit(&self) -> impl DoubleEndedIterator<Item = &AuditRecord> {
        self.audit_behind(None).into_iter()
    }

    /// Those of them behind this index and ordinal of the catalog's log; none: all.
    #[must_use]
    pub fn audit_behind(&self, seen: Option<(u64, u32)>) -> Vec<&AuditRecord> {
        let place = |record: &AuditRecord| (record.position.index, record.position.ordinal);
        let mut behind = Vec::new();
        for records in [&self.audit, &self.own_audit] {
            let first = behind.len();
            behind.extend(
                records.iter().rev().take_while(|record| seen.is_none_or(|seen| place(record) > seen)),
            );
            behind[first..].reverse();
        }
        behind.sort_by_key(|record| place(record));
        behind
    }

    /// Whether the limit on the number of audit records may have evicted some after this index and ordinal.
    #[must_use]
    pub fn audit_has_gap_after(&self, seen: (u64, u32)) -> bool {
        let full = [&self.audit, &self.own_audit]
            .into_iter()
            .filter(|records| records.len() >= crate::limits::AUDIT_RECORDS_MAX);
        full.filter_map(Journal::oldest).any(|oldest| (oldest.position.index, oldest.position.ordinal) > seen)
    }
}
