//! What all nodes can read, and which cluster they are.

use super::{CatalogState, apply::Changed};
use crate::{CatalogReply, limits::DELETE_RETENTION_MS_DEFAULT};
use quorate_types::{ClusterId, Level, NodeId, PlacementMode};

impl CatalogState {
    /// What every node can read: what needs no more may be written.
    #[must_use]
    pub fn level(&self) -> Level {
        self.level
    }

    /// The id of the cluster; none: it is older than ids are, and not all its nodes know of them yet.
    #[must_use]
    pub fn cluster(&self) -> Option<ClusterId> {
        self.cluster
    }

    /// A node that registered while this was on its way may be an older one.
    pub(super) fn raise_level(
        &mut self,
        level: Level,
        cluster: ClusterId,
        readers: &[NodeId],
        is_new: bool,
        placement_mode: PlacementMode,
    ) -> Changed {
        let is_read = self.nodes().all(|node| readers.contains(&node.id));
        if level <= self.level || !is_read {
            return Ok((CatalogReply::Level(self.level), None));
        }
        if level >= Level::PLACEMENT && !self.has_placement() {
            // Nothing records which groups of an upgraded cluster were placed manually.
            self.start_placement(if is_new { placement_mode } else { PlacementMode::Advise });
        }
        self.level = level;
        // In an upgraded cluster, users may rely on a deletion removing the data.
        if is_new && level >= Level::BACKUPS {
            self.delete_retention_ms = DELETE_RETENTION_MS_DEFAULT;
        }
        let cluster = *self.cluster.get_or_insert(cluster);
        let text = format!("all nodes read level {level}; the cluster is {cluster}");
        Ok((CatalogReply::Level(level), Some(text)))
    }
}
