//! Defines the catalog's state and its read accessors. The submodules apply the commands.

mod access;
mod apply;
mod backups;
mod broken;
mod catalog_members;
mod creation;
mod decisions;
mod deletion;
mod groups;
mod imports;
mod issuers;
mod journal;
mod level;
mod lookup;
mod members;
mod message_grants;
mod placement;
mod reconfiguration;
mod removed_nodes;
mod resharding;
mod rollout;
mod sharded;
mod snapshot;
mod upgrades;

pub use backups::{BackupRecord, BackupScope};

use crate::{AccessState, AuditRecord, CatalogMembers, Group, Node, PublishedPlugin, Tombstone};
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

/// The complete state of the catalog as of one log entry.
///
/// Cloning is cheap. A change copies only the parts that it modifies, so readers' clones are unaffected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogState {
    last_group_id: u64,
    last_replica_id: u64,
    /// The number of times the catalog itself was recovered.
    epoch: u64,
    level: Level,
    delete_retention_ms: u64,
    cluster: Option<ClusterId>,
    catalog_members: Arc<CatalogMembers>,
    nodes: Arc<BTreeMap<NodeId, Arc<Node>>>,
    removed_nodes: Arc<BTreeSet<NodeId>>,
    plugins: Arc<BTreeMap<PluginReference, Arc<PublishedPlugin>>>,
    groups: GroupTable,
    names: RedBlackTreeMapSync<GroupName, GroupId>,
    tombstones: Journal<Tombstone>,
    /// The audit records of changes that clients requested.
    audit: Journal<AuditRecord>,
    /// The audit records of changes that nodes made on their own. These are more frequent, and are kept
    /// separately so that they do not evict the records in `audit`.
    system_audit: Journal<AuditRecord>,
    access: Arc<AccessState>,
    placement: PlacementState,
    backups: Arc<BTreeMap<BackupScope, BackupRecord>>,
    sharded: ShardedTable,
}

impl CatalogState {
    /// Returns the nodes, sorted by ID.
    pub fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes.values().map(Arc::as_ref)
    }

    #[must_use]
    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id).map(Arc::as_ref)
    }

    /// Returns the published plugins, sorted by reference.
    pub fn plugins(&self) -> impl Iterator<Item = &PublishedPlugin> {
        self.plugins.values().map(Arc::as_ref)
    }

    /// Looks up a published plugin version.
    #[must_use]
    pub fn plugin(&self, reference: &PluginReference) -> Option<&PublishedPlugin> {
        self.plugins.get(reference).map(Arc::as_ref)
    }

    /// Returns any published plugin version with this digest.
    #[must_use]
    pub fn plugin_with_digest(&self, digest: PluginDigest) -> Option<&PublishedPlugin> {
        self.plugins().find(|plugin| plugin.digest == digest)
    }

    /// Returns the groups, sorted by ID.
    pub fn groups(&self) -> impl Iterator<Item = &Group> {
        self.groups.iter()
    }

    #[must_use]
    pub fn group(&self, id: GroupId) -> Option<&Group> {
        self.groups.get(id)
    }

    /// Looks up a group by name.
    #[must_use]
    pub fn group_named(&self, name: &GroupName) -> Option<&Group> {
        self.group(*self.names.get(name)?)
    }

    /// Whether this group ID was assigned and the group no longer exists. IDs only increase, so this works
    /// even after the tombstone is dropped. Returns false for a group that is newer than this state.
    #[must_use]
    pub fn was_deleted(&self, id: GroupId) -> bool {
        id.0 <= self.last_group_id && !id.is_catalog() && self.group(id).is_none()
    }

    /// Whether this replica ID had been assigned as of this state.
    #[must_use]
    pub fn is_replica_id_assigned(&self, id: ReplicaId) -> bool {
        id.0 <= self.last_replica_id
    }

    /// Returns the number of times the catalog itself was recovered from quorum loss.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the recovery epoch of a group or of the catalog, or `None` if the group does not exist.
    #[must_use]
    pub fn epoch_of(&self, group: GroupId) -> Option<u64> {
        if group.is_catalog() { Some(self.epoch) } else { Some(self.group(group)?.epoch) }
    }

    /// Returns the tombstones of recently deleted groups, oldest first.
    pub fn tombstones(&self) -> impl DoubleEndedIterator<Item = &Tombstone> {
        self.tombstones.iter()
    }

    /// Returns the retained audit records, oldest first.
    pub fn audit(&self) -> impl DoubleEndedIterator<Item = &AuditRecord> {
        self.audit_after(None).into_iter()
    }

    /// Returns the audit records after this index and ordinal of the catalog's log, oldest first. `None`
    /// selects all records.
    #[must_use]
    pub fn audit_after(&self, seen: Option<(u64, u32)>) -> Vec<&AuditRecord> {
        let position_of = |record: &AuditRecord| (record.position.index, record.position.ordinal);
        let mut newer = Vec::new();
        for records in [&self.audit, &self.system_audit] {
            let first = newer.len();
            newer.extend(
                records.iter().rev().take_while(|record| seen.is_none_or(|seen| position_of(record) > seen)),
            );
            newer[first..].reverse();
        }
        newer.sort_by_key(|record| position_of(record));
        newer
    }

    /// Whether the limit on the number of audit records may have evicted some after this index and ordinal.
    #[must_use]
    pub fn audit_has_gap_after(&self, seen: (u64, u32)) -> bool {
        let full = [&self.audit, &self.system_audit]
            .into_iter()
            .filter(|records| records.len() >= crate::limits::AUDIT_RECORDS_MAX);
        full.filter_map(Journal::oldest).any(|oldest| (oldest.position.index, oldest.position.ordinal) > seen)
    }
}
