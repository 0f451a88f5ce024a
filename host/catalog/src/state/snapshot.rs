//! Encodes and decodes snapshots of the catalog's state.

use super::CatalogState;
use crate::{AccessState, CatalogError, wire};
use prost::Message;
use quorate_proto::catalog::v1;
use quorate_types::{Level, NodeId};
use std::sync::Arc;

impl CatalogState {
    /// Encodes the state for a snapshot.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        v1::State {
            format: wire::FORMAT_VERSION,
            last_group: self.last_group_id,
            last_replica: self.last_replica_id,
            epoch: self.epoch,
            delete_retention_ms: self.delete_retention_ms,
            backups: self.backups.values().map(Into::into).collect(),
            own_members: Some(self.catalog_members().into()),
            nodes: self.nodes().map(Into::into).collect(),
            plugins: self.plugins().map(Into::into).collect(),
            groups: self.groups().map(Into::into).collect(),
            tombstones: self.tombstones().map(Into::into).collect(),
            audit: self.audit().map(Into::into).collect(),
            removed_nodes: self.removed_nodes.iter().map(|node| node.0).collect(),
            level: self.level().to_wire(),
            cluster_id: self.cluster_id().map_or_default(wire::cluster_bytes),
            access: (*self.access != AccessState::default()).then(|| self.access().into()),
            placement_settings: self
                .is_placement_enabled()
                .then(|| wire::placement::wire_settings(self.placement.settings.into())),
            sharded_groups: self.sharded_groups().map(|sharded| sharded.as_ref().into()).collect(),
            last_resharding: self.sharded.last_resharding,
            placement_paused_until_ms: self.placement.paused_until_ms,
            placement_history: self.placement_history().map(Into::into).collect(),
        }
        .encode_to_vec()
    }

    /// Decodes the output of [`CatalogState::encode`].
    pub fn decode(bytes: &[u8]) -> Result<Self, CatalogError> {
        let state = v1::State::decode(bytes).map_err(wire::decode_error)?;
        wire::check_format(state.format)?;
        let mut decoded = Self {
            last_group_id: state.last_group,
            last_replica_id: state.last_replica,
            epoch: state.epoch,
            delete_retention_ms: state.delete_retention_ms,
            catalog_members: Arc::new(state.own_members.unwrap_or_default().into()),
            removed_nodes: Arc::new(state.removed_nodes.into_iter().map(NodeId).collect()),
            level: Level::from_wire(state.level),
            cluster: (!state.cluster_id.is_empty()).then(|| wire::cluster(&state.cluster_id)).transpose()?,
            access: Arc::new(state.access.map(AccessState::try_from).transpose()?.unwrap_or_default()),
            ..Self::default()
        };
        for record in state.backups {
            let record = crate::BackupRecord::try_from(record)?;
            Arc::make_mut(&mut decoded.backups).insert(record.scope.clone(), record);
        }
        let nodes = Arc::make_mut(&mut decoded.nodes);
        for node in state.nodes {
            let node = crate::Node::try_from(node)?;
            nodes.insert(node.id, Arc::new(node));
        }
        let plugins = Arc::make_mut(&mut decoded.plugins);
        for plugin in state.plugins {
            let plugin = crate::PublishedPlugin::try_from(plugin)?;
            plugins.insert(plugin.reference.clone(), Arc::new(plugin));
        }
        for group in state.groups {
            let group = crate::Group::try_from(group)?;
            decoded.names.insert_mut(group.name.clone(), group.id);
            decoded.groups.insert(group);
        }
        for sharded in state.sharded_groups {
            decoded.sharded.insert(sharded.try_into()?);
        }
        decoded.sharded.last_resharding = state.last_resharding;
        for tombstone in state.tombstones {
            decoded.tombstones.push(tombstone.try_into()?);
        }
        for record in state.audit {
            let record = crate::AuditRecord::try_from(record)?;
            let records =
                if record.requester.is_some() { &mut decoded.audit } else { &mut decoded.system_audit };
            records.push(record);
        }
        decoded.placement.settings = wire::placement::settings(state.placement_settings)?;
        decoded.placement.paused_until_ms = state.placement_paused_until_ms;
        for record in state.placement_history {
            decoded.placement.history.push(record.try_into()?);
        }
        Ok(decoded)
    }
}
