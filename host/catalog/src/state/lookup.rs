//! Looks up the nodes, groups and plugins that a command refers to, and returns the matching error if they do
//! not exist.

use super::CatalogState;
use crate::{CatalogError, Group, Node, NodeStatus, PublishedPlugin};
use quorate_types::{GroupId, GroupName, Level, NodeId, PluginReference};

impl CatalogState {
    pub(super) fn require_node(&self, id: NodeId) -> Result<&Node, CatalogError> {
        self.node(id).ok_or(CatalogError::NodeUnknown { node: id })
    }

    /// Looks up a node that accepts new replicas.
    pub(super) fn require_active_node(&self, id: NodeId) -> Result<&Node, CatalogError> {
        let node = self.require_node(id)?;
        if node.status == NodeStatus::Draining {
            return Err(CatalogError::NodeDraining { node: id });
        }
        if self.level() >= Level::RELEASE_0_5 {
            self.require_not_lost(id)?;
        }
        Ok(node)
    }

    /// Looks up a group by the ID in a node's report. The group may have been deleted since.
    pub(super) fn require_group(&self, id: GroupId) -> Result<&Group, CatalogError> {
        self.group(id).ok_or(CatalogError::GroupIdUnknown { id })
    }

    pub(super) fn require_group_named(&self, name: &GroupName) -> Result<&Group, CatalogError> {
        let group = Some(self.require_record(name)?).filter(|record| !record.is_sharded());
        group.ok_or_else(|| CatalogError::RangeRequired { name: name.clone() })
    }

    /// Looks up any catalog record by name: an unsharded group, a sharded group, or one range of a sharded
    /// group.
    pub(super) fn require_record(&self, name: &GroupName) -> Result<&Group, CatalogError> {
        self.record_named(name).ok_or_else(|| CatalogError::GroupUnknown { name: name.clone() })
    }

    /// Looks up an unsharded group or a sharded group as a whole. Refuses the name of a single range of a
    /// sharded group.
    pub(super) fn require_top_level(&self, name: &GroupName) -> Result<&Group, CatalogError> {
        check_not_range(name)?;
        self.require_record(name)
    }

    pub(super) fn require_plugin(
        &self,
        reference: &PluginReference,
    ) -> Result<&PublishedPlugin, CatalogError> {
        self.plugin(reference).ok_or_else(|| CatalogError::PluginUnknown { reference: reference.clone() })
    }
}

pub(super) fn check_not_range(name: &GroupName) -> Result<(), CatalogError> {
    if name.range_id().is_some() {
        let cause = format!("{name} is the name of a range: use that of the whole group, {}", name.logical());
        return Err(CatalogError::Malformed { cause });
    }
    Ok(())
}
