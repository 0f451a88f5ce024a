//! Dispatches catalog commands and writes their audit records. Also applies the changes to nodes and
//! published plugins.
//!
//! Audit descriptions and the causes of refusals, here and in the sibling modules, are replicated state, and
//! their wording must not change. Change what users see in [`crate::wording`] instead.

use super::CatalogState;
use crate::{
    AuditRecord, CatalogCommand, CatalogError, CatalogReply, Change, Group, LifecycleChange, Node,
    NodeStatus, PluginToPublish, PublishedPlugin,
    limits::{
        ACTOR_BYTES_MAX, ADDRESS_BYTES_MAX, AUDIT_RECORDS_MAX, AUDIT_RETENTION_MS,
        CONTRACT_VERSION_BYTES_MAX, FINGERPRINT_BYTES_MAX, NODES_MAX, PLUGINS_MAX,
    },
};
use quorate_types::{CheckpointMode, DirectoryId, GroupName, Level, NodeId, PluginReference, Position};
use std::sync::Arc;

/// The reply to a change, and its audit log text, which is `None` if there is nothing to record.
pub(super) type ChangeResult = Result<(CatalogReply, Option<String>), CatalogError>;

impl CatalogState {
    /// Applies a command. If it is refused, the state is unchanged.
    pub fn apply(
        &mut self,
        position: Position,
        command: &CatalogCommand,
    ) -> Result<CatalogReply, CatalogError> {
        check_text("the actor's name", &command.actor, ACTOR_BYTES_MAX)?;
        // Look up the tenant first, because the change may delete the token that identifies it. Before level 18, only
        // commands with a requester record a tenant, because older nodes do not write the field.
        let requester = command.requester.clone();
        let tenant = match &command.change {
            Change::Lifecycle(LifecycleChange::Evict(name)) if self.level >= Level::RELEASE_0_5 => {
                name.tenant().to_owned()
            }
            change => requester.as_ref().map_or_default(|_| self.tenant_of(change)),
        };
        let last_ids = (self.last_group_id, self.last_replica_id);
        let (reply, change) = match &command.change {
            Change::RegisterNode { node, address, engine_fingerprint, directory } => {
                self.register_node(*node, address, engine_fingerprint, *directory)
            }
            Change::SetNodeStatus { node, status } => self.set_node_status(*node, *status),
            Change::PublishPlugin(plugin) => self.publish_plugin(plugin, position.time_ms),
            Change::RemovePlugin { reference } => self.remove_plugin(reference),
            Change::CreateGroup(new) => self.create_group(new, position.time_ms),
            Change::Lifecycle(change) => self.change_lifecycle(change, position.time_ms),
            Change::SetCheckpoints { name, checkpoints } => self.set_checkpoints(name, *checkpoints),
            Change::UpgradeGroup { name, plugin } => {
                self.upgrade_group(name, plugin.as_ref(), &command.actor, position.time_ms)
            }
            Change::RecordPrepared { group, number, node, failure } => {
                self.record_prepared(*group, *number, *node, failure.as_deref(), position.time_ms)
            }
            Change::ReconfigureGroup { name, edit } => {
                self.reconfigure_group(name, edit, &command.actor, position.time_ms)
            }
            Change::RecordActivation { group, record, settings } => {
                self.record_activation(*group, record, settings.as_deref())
            }
            Change::CancelUpgrade { name } => self.cancel_upgrade(name, position.time_ms),
            Change::ChangeMembers { name, edit } => {
                self.change_members_manually(name, edit, position.time_ms)
            }
            Change::CompleteMembersChange { group, number } => {
                self.complete_members_change(*group, *number, position.time_ms)
            }
            Change::RecordBrokenReplica { group, node, replica, description, replace } => {
                let member = (*node, *replica);
                self.record_broken_replica(*group, member, description, *replace, position.time_ms)
            }
            Change::RecordRecovery { group, epoch, survivors } => {
                self.record_recovery(*group, *epoch, survivors)
            }
            Change::ChangeCatalogVoters { voters, changes } => {
                self.change_catalog_voters_manually(voters, *changes)
            }
            Change::DeleteGroup { name } => self.delete_group(name, position.time_ms),
            Change::RemoveNode { node } => self.remove_node(*node),
            Change::RaiseLevel { level, cluster, supported_by, is_new_cluster, placement_mode } => {
                self.raise_level(*level, *cluster, supported_by, *is_new_cluster, *placement_mode)
            }
            Change::Placement(change) => self.change_placement(change, &command.actor, position),
            Change::Ranges(change) => self.change_ranges(change, position.time_ms),
            Change::Access(change) => self.change_access(change, &command.actor, position),
        }?;
        if let (
            Change::RecordPrepared { .. } | Change::RecordActivation { .. } | Change::CancelUpgrade { .. },
            CatalogReply::Group(group),
        ) = (&command.change, &reply)
        {
            self.advance_rollout_of(group.id, position.time_ms);
        }
        // IDs must never be reused, because the group or replica that had the ID may have left data on a
        // disk.
        let is_monotonic = self.last_group_id >= last_ids.0 && self.last_replica_id >= last_ids.1;
        assert!(
            is_monotonic,
            "the last group and replica IDs fell below {last_ids:?}, so IDs would be reused"
        );
        if let Some(description) = change {
            self.append_audit_record(AuditRecord {
                position,
                actor: command.actor.clone(),
                description,
                requester,
                tenant,
            });
        }
        Ok(reply)
    }

    fn change_lifecycle(&mut self, change: &LifecycleChange, time_ms: u64) -> ChangeResult {
        match change {
            LifecycleChange::SoftDelete(name) => self.soft_delete(name, time_ms),
            LifecycleChange::Undelete(name) => self.undelete(name),
            LifecycleChange::SetRetention { retention_ms } => self.set_retention(*retention_ms),
            LifecycleChange::Expire => self.expire(time_ms),
            LifecycleChange::RecordBackup(record) => self.record_backup(record, time_ms),
            LifecycleChange::Evict(name) => self.evict(name, time_ms),
            LifecycleChange::BeginImport(new) => self.begin_import(new, time_ms),
            LifecycleChange::RenewImport(name) => self.renew_import(name, time_ms),
            LifecycleChange::StateUploaded(name) => self.record_state_uploaded(name, time_ms),
            LifecycleChange::FinishImport(name) => self.finish_import(name, time_ms),
        }
    }

    pub(super) fn append_audit_record(&mut self, mut record: AuditRecord) {
        // Readers of the audit log resume after a log position, so the records of a batch of placement
        // decisions must each have a distinct position.
        if self.is_placement_enabled() {
            for last in [self.audit.newest(), self.system_audit.newest()].into_iter().flatten() {
                if last.position.index == record.position.index {
                    record.position.ordinal =
                        record.position.ordinal.max(last.position.ordinal.saturating_add(1));
                }
            }
        }
        let records = if record.requester.is_some() { &mut self.audit } else { &mut self.system_audit };
        let cutoff_ms = record.position.time_ms.saturating_sub(AUDIT_RETENTION_MS);
        records.push_bounded(record, AUDIT_RECORDS_MAX);
        while records.oldest().is_some_and(|first| first.position.time_ms < cutoff_ms) {
            records.drop_oldest();
        }
    }

    fn register_node(
        &mut self,
        id: NodeId,
        address: &str,
        fingerprint: &str,
        directory: DirectoryId,
    ) -> ChangeResult {
        check_text("the address", address, ADDRESS_BYTES_MAX)?;
        check_text("the engine's fingerprint", fingerprint, FINGERPRINT_BYTES_MAX)?;
        if id.0 == 0 {
            return Err(CatalogError::Malformed { cause: "nodes are numbered from 1".into() });
        }
        if self.was_removed(id) {
            return Err(CatalogError::NodeRemoved { node: id });
        }
        // From `Level::CLUSTER_ID` on, nodes may swap addresses or take over that of a dead node, because their
        // data directories identify them.
        let is_taken = |node: &&Node| node.address == address && node.id != id;
        if let Some(other) = self.nodes().find(is_taken).filter(|_| self.level() < Level::CLUSTER_ID) {
            return Err(CatalogError::AddressTaken { address: address.to_owned(), node: other.id });
        }
        let before = self.node(id);
        if before.is_some_and(|before| before.directory != directory) {
            return Err(CatalogError::DirectoryMismatch { node: id });
        }
        if before.is_none() {
            check_capacity("nodes", self.nodes.len(), NODES_MAX)?;
        }
        let node = Node {
            id,
            address: address.to_owned(),
            engine_fingerprint: fingerprint.to_owned(),
            status: before.map_or(NodeStatus::Active, |before| before.status),
            directory,
            configured_labels: before.map_or_default(|before| before.configured_labels.clone()),
            assigned_labels: before.map_or_default(|before| before.assigned_labels.clone()),
            drain: before.and_then(|before| before.drain),
        };
        Ok(self.put_node(node, format!("node {id} registered at {address}")))
    }

    fn set_node_status(&mut self, id: NodeId, status: NodeStatus) -> ChangeResult {
        let before = self.require_node(id)?;
        let text = match status {
            NodeStatus::Active => format!("node {id} made active"),
            NodeStatus::Draining if before.drain.is_some() => format!("drain of node {id} stopped"),
            NodeStatus::Draining => format!("node {id} made draining"),
        };
        Ok(self.put_node(Node { status, drain: None, ..before.clone() }, text))
    }

    /// Stores a node's record. Returns the reply, and `text` for the audit log if the record changed.
    pub(super) fn put_node(&mut self, node: Node, text: String) -> (CatalogReply, Option<String>) {
        let is_changed = self.node(node.id) != Some(&node);
        if is_changed {
            Arc::make_mut(&mut self.nodes).insert(node.id, Arc::new(node.clone()));
        }
        (CatalogReply::Node(node), is_changed.then_some(text))
    }

    fn publish_plugin(&mut self, plugin: &PluginToPublish, time_ms: u64) -> ChangeResult {
        check_text("the version of the contract", &plugin.contract_version, CONTRACT_VERSION_BYTES_MAX)?;
        for node in &plugin.stored_on {
            self.require_node(*node)?;
        }
        let reference = &plugin.reference;
        if let Some(published) = self.plugin(reference) {
            if published.digest == plugin.digest {
                return Ok((CatalogReply::Plugin(published.clone()), None));
            }
            let digest = published.digest;
            return Err(CatalogError::VersionTaken { reference: reference.clone(), digest });
        }
        check_capacity("plugins", self.plugins.len(), PLUGINS_MAX)?;
        self.check_plugin_quota(reference, plugin.bytes)?;
        let mut held_by = plugin.stored_on.clone();
        held_by.sort_unstable();
        held_by.dedup();
        let published = PublishedPlugin {
            reference: reference.clone(),
            digest: plugin.digest,
            bytes: plugin.bytes,
            kind: plugin.kind,
            has_lifecycle: plugin.has_lifecycle,
            has_timers: plugin.has_timers,
            declarations: plugin.declarations,
            contract_version: plugin.contract_version.clone(),
            stored_on: held_by,
            published_ms: time_ms,
        };
        Arc::make_mut(&mut self.plugins).insert(reference.clone(), Arc::new(published.clone()));
        let audit_text = format!("plugin {reference} published with digest {}", plugin.digest);
        Ok((CatalogReply::Plugin(published), Some(audit_text)))
    }

    fn remove_plugin(&mut self, reference: &PluginReference) -> ChangeResult {
        self.require_plugin(reference)?;
        let sharded = self.sharded_groups().map(|sharded| &sharded.record);
        if let Some(group) = sharded.chain(self.groups()).find(|group| group.needs_plugin(reference)) {
            let group = group.name.clone();
            return Err(CatalogError::PluginInUse { reference: reference.clone(), group });
        }
        Arc::make_mut(&mut self.plugins).remove(reference);
        let audit_text = format!("plugin {reference} removed");
        Ok((CatalogReply::PluginRemoved(reference.clone()), Some(audit_text)))
    }

    fn set_checkpoints(&mut self, name: &GroupName, checkpoints: CheckpointMode) -> ChangeResult {
        let (group, is_changed) =
            self.edit_with_ranges(name, |group| Ok(Group { checkpoints, ..group.clone() }))?;
        let audit_text = is_changed.then(|| format!("checkpoints of group {name} are taken {checkpoints}"));
        Ok((CatalogReply::Group(group), audit_text))
    }
}

/// Truncates `text` to at most `bytes_max` bytes, at a character boundary.
pub(super) fn truncate_text(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

pub(super) fn check_text(field: &str, text: &str, bytes_max: usize) -> Result<(), CatalogError> {
    if !text.is_empty() && text.len() <= bytes_max && !text.chars().any(char::is_control) {
        return Ok(());
    }
    let cause = format!("{field} must have 1 to {bytes_max} bytes and no control characters");
    Err(CatalogError::Malformed { cause })
}

pub(super) fn check_capacity(resource: &str, count: usize, max: usize) -> Result<(), CatalogError> {
    if count < max { Ok(()) } else { Err(capacity_exceeded(resource, max)) }
}

fn capacity_exceeded(resource: &str, max: usize) -> CatalogError {
    CatalogError::CapacityExceeded {
        resource: resource.to_owned(),
        max: u64::try_from(max).unwrap_or(u64::MAX),
    }
}

/// Returns the ID after `last`, or an error on overflow.
pub(super) fn next_id(last: u64, resource: &str) -> Result<u64, CatalogError> {
    last.checked_add(1).ok_or_else(|| capacity_exceeded(resource, usize::MAX))
}
