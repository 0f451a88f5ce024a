//! Tracks the cluster's protocol level and its ID.

use super::{CatalogState, apply::ChangeResult};
use crate::{CatalogReply, limits::DELETE_RETENTION_MS_DEFAULT};
use quorate_types::{ClusterId, Level, NodeId, PlacementMode};

impl CatalogState {
    /// Returns the protocol level that every node supports. Formats up to this level may be written.
    #[must_use]
    pub fn level(&self) -> Level {
        self.level
    }

    /// Returns the cluster's ID, or `None` if the cluster predates IDs and not all its nodes support them
    /// yet.
    #[must_use]
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// Raises the protocol level. Does nothing unless every node is in `supported_by`: a node that registered
    /// while this change was in flight may run an older release.
    pub(super) fn raise_level(
        &mut self,
        level: Level,
        cluster: ClusterId,
        supported_by: &[NodeId],
        is_new_cluster: bool,
        placement_mode: PlacementMode,
    ) -> ChangeResult {
        let is_supported = self.nodes().all(|node| supported_by.contains(&node.id));
        if level <= self.level || !is_supported {
            return Ok((CatalogReply::Level(self.level), None));
        }
        if level >= Level::PLACEMENT && !self.is_placement_enabled() {
            // In an upgraded cluster, the placement driver starts in advise mode, where it only plans moves
            // and drains nodes, because nothing records which groups were placed manually.
            self.start_placement(if is_new_cluster { placement_mode } else { PlacementMode::Advise });
        }
        self.level = level;
        // Only new clusters retain deleted groups by default. In an upgraded cluster, users may rely on a
        // deletion removing the data.
        if is_new_cluster && level >= Level::BACKUPS {
            self.delete_retention_ms = DELETE_RETENTION_MS_DEFAULT;
        }
        let cluster = *self.cluster.get_or_insert(cluster);
        let audit_text = format!("all nodes read level {level}; the cluster is {cluster}");
        Ok((CatalogReply::Level(level), Some(audit_text)))
    }
}
