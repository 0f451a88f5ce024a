//! Protobuf conversions for the records of nodes, plugins, groups, tombstones and the audit log.

use super::{
    checkpoints, declarations, digest, digest_bytes, execution, kind, lifecycle, malformed, members, nodes,
    optional, parse, placement, status, wire_checkpoints, wire_declarations, wire_kind, wire_nodes,
    wire_status,
};
use crate::{AuditRecord, CatalogError, CatalogMembers, Drain, Group, Node, PublishedPlugin, Tombstone};
use quorate_proto::catalog::v1;
use quorate_types::{DirectoryId, GroupId, NodeId, Position};
use std::sync::Arc;

impl From<&Node> for v1::Node {
    fn from(node: &Node) -> Self {
        Self {
            id: node.id.0,
            address: node.address.clone(),
            engine_fingerprint: node.engine_fingerprint.clone(),
            status: wire_status(node.status),
            folder: node.directory.0,
            configured_labels: node.configured_labels.to_string(),
            assigned_labels: node.assigned_labels.to_string(),
            drain_at_once: node.drain.map_or(0, |drain| drain.concurrent_moves_max),
        }
    }
}

impl TryFrom<v1::Node> for Node {
    type Error = CatalogError;

    fn try_from(node: v1::Node) -> Result<Self, CatalogError> {
        let status = status(node.status())?;
        Ok(Self {
            id: NodeId(node.id),
            address: node.address,
            engine_fingerprint: node.engine_fingerprint,
            status,
            directory: DirectoryId(node.folder),
            configured_labels: parse(&node.configured_labels)?,
            assigned_labels: parse(&node.assigned_labels)?,
            drain: (node.drain_at_once > 0).then_some(Drain { concurrent_moves_max: node.drain_at_once }),
        })
    }
}

impl From<&PublishedPlugin> for v1::Plugin {
    fn from(plugin: &PublishedPlugin) -> Self {
        Self {
            reference: plugin.reference.to_string(),
            digest: digest_bytes(plugin.digest),
            bytes: plugin.bytes,
            kind: wire_kind(plugin.kind),
            has_lifecycle: plugin.has_lifecycle,
            has_timers: plugin.has_timers,
            declarations: plugin.declarations.map(wire_declarations),
            contract_version: plugin.contract_version.clone(),
            held_by: wire_nodes(&plugin.stored_on),
            published_ms: plugin.published_ms,
        }
    }
}

impl TryFrom<v1::Plugin> for PublishedPlugin {
    type Error = CatalogError;

    fn try_from(plugin: v1::Plugin) -> Result<Self, CatalogError> {
        let kind = kind(plugin.kind())?;
        Ok(Self {
            reference: parse(&plugin.reference)?,
            digest: digest(&plugin.digest)?,
            bytes: plugin.bytes,
            kind,
            has_lifecycle: plugin.has_lifecycle,
            has_timers: plugin.has_timers,
            declarations: plugin.declarations.map(declarations),
            contract_version: plugin.contract_version,
            stored_on: nodes(plugin.held_by),
            published_ms: plugin.published_ms,
        })
    }
}

impl From<&Group> for v1::Group {
    fn from(group: &Group) -> Self {
        Self {
            id: group.id.0,
            name: group.name.to_string(),
            plugin: group.plugin.to_string(),
            digest: digest_bytes(group.digest),
            kind: wire_kind(group.kind),
            engine_fingerprint: group.engine_fingerprint.clone(),
            members: members::wire_members(&group.members),
            founders: members::wire_members(&group.initial_members),
            changes: group.membership_changes,
            change: group.pending_change.as_ref().map(members::wire_pending_change),
            epoch: group.epoch,
            founding: digest_bytes(group.initial_plugin),
            upgrades_asked: group.upgrades_requested,
            upgrades: group.upgrades.iter().map(Into::into).collect(),
            freeze_after_traps: group.freeze_after_traps,
            alarms: members::wire_alarms(&group.alarms),
            execution: group.execution.to_wire(),
            limits: Some((&group.limits).into()),
            initial_settings: group.initial_settings.as_deref().map(Into::into),
            checkpoints: wire_checkpoints(group.checkpoints),
            phase: lifecycle::wire_phase(&group.phase),
            origin: group.origin.as_deref().map(Into::into),
            range: group.range.as_deref().map(Into::into),
            placement: placement::wire_preferences(&group.placement),
            moved_ms: group.moved_ms,
            created_ms: group.created_ms,
        }
    }
}

impl TryFrom<v1::Group> for Group {
    type Error = CatalogError;

    fn try_from(group: v1::Group) -> Result<Self, CatalogError> {
        let kind = kind(group.kind())?;
        let checkpoints = checkpoints(group.checkpoints());
        let members = members::decode_members(&group.members);
        let initial_members = if group.founders.is_empty() {
            members.clone()
        } else {
            members::decode_members(&group.founders)
        };
        Ok(Self {
            id: GroupId(group.id),
            name: parse(&group.name)?,
            plugin: parse(&group.plugin)?,
            digest: digest(&group.digest)?,
            kind,
            engine_fingerprint: group.engine_fingerprint,
            initial_members,
            members,
            membership_changes: group.changes,
            pending_change: group.change.as_ref().map(members::pending_change).transpose()?,
            epoch: group.epoch,
            initial_plugin: digest(if group.founding.is_empty() { &group.digest } else { &group.founding })?,
            upgrades_requested: group.upgrades_asked,
            upgrades: group.upgrades.into_iter().map(TryInto::try_into).collect::<Result<_, _>>()?,
            freeze_after_traps: group.freeze_after_traps,
            alarms: members::alarms(group.alarms),
            execution: execution(group.execution)?,
            limits: group.limits.ok_or_else(|| malformed("a group has no limits"))?.into(),
            initial_settings: optional(group.initial_settings)?.map(Arc::new),
            checkpoints,
            phase: lifecycle::phase(group.phase),
            origin: optional(group.origin)?.map(Arc::new),
            range: group.range.map(|origin| Arc::new(origin.into())),
            placement: placement::preferences(group.placement)?,
            moved_ms: group.moved_ms,
            created_ms: group.created_ms,
        })
    }
}

impl From<&CatalogMembers> for v1::OwnMembers {
    fn from(members: &CatalogMembers) -> Self {
        Self {
            voters: wire_nodes(&members.voters),
            changes: members.changes,
            lost: wire_nodes(&members.lost),
            is_pinned: members.is_pinned,
        }
    }
}

impl From<v1::OwnMembers> for CatalogMembers {
    fn from(members: v1::OwnMembers) -> Self {
        Self {
            voters: nodes(members.voters),
            changes: members.changes,
            lost: nodes(members.lost),
            is_pinned: members.is_pinned,
        }
    }
}

impl From<&Tombstone> for v1::Tombstone {
    fn from(tombstone: &Tombstone) -> Self {
        Self {
            id: tombstone.id.0,
            name: tombstone.name.to_string(),
            deleted_ms: tombstone.deleted_ms,
            lead_ms: tombstone.clock_lead_ms,
        }
    }
}

impl TryFrom<v1::Tombstone> for Tombstone {
    type Error = CatalogError;

    fn try_from(tombstone: v1::Tombstone) -> Result<Self, CatalogError> {
        let name = parse(&tombstone.name)?;
        Ok(Self {
            id: GroupId(tombstone.id),
            name,
            deleted_ms: tombstone.deleted_ms,
            clock_lead_ms: tombstone.lead_ms,
        })
    }
}

impl From<&AuditRecord> for v1::AuditRecord {
    fn from(record: &AuditRecord) -> Self {
        Self {
            index: record.position.index,
            ordinal: record.position.ordinal,
            time_ms: record.position.time_ms,
            actor: record.actor.clone(),
            change: record.description.clone(),
            requester: record.requester.as_ref().map(Into::into),
            tenant: record.tenant.clone(),
        }
    }
}

impl TryFrom<v1::AuditRecord> for AuditRecord {
    type Error = CatalogError;

    fn try_from(record: v1::AuditRecord) -> Result<Self, CatalogError> {
        let position = Position { index: record.index, ordinal: record.ordinal, time_ms: record.time_ms };
        Ok(Self {
            position,
            actor: record.actor,
            description: record.change,
            requester: record.requester.map(TryInto::try_into).transpose()?,
            tenant: record.tenant,
        })
    }
}
