//! Checks and proposes the finalization of an upgrade: the operator's decision to use formats that the
//! previous release cannot read.

use quorate_catalog::{CatalogState, Change};
use quorate_types::{ClusterId, DirectoryId, Level, NodeId, PlacementMode};
use std::{collections::BTreeMap, fmt};

/// A node that prevents finalization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Blocker {
    pub node: NodeId,
    /// The level that the node supports, or `None` if it is unreachable and so could return with any release.
    pub supported_level: Option<Level>,
}

impl fmt::Display for Blocker {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.supported_level {
            Some(_) => write!(formatter, "node {} runs an older release", self.node),
            None => write!(formatter, "node {} is unreachable", self.node),
        }
    }
}

/// Returns the `nodes` that prevent finalization. `supported_levels` has the levels of the connected nodes.
#[must_use]
pub fn blockers(
    nodes: impl IntoIterator<Item = NodeId>,
    supported_levels: &BTreeMap<NodeId, Level>,
) -> Vec<Blocker> {
    let states =
        nodes.into_iter().map(|node| Blocker { node, supported_level: supported_levels.get(&node).copied() });
    states.filter(|state| state.supported_level < Some(Level::SUPPORTED_MAX)).collect()
}

/// Builds the change that raises the catalog's level. All nodes must be known to support that level.
///
/// `id` is the cluster ID in this node's data directory. A cluster without one gets an ID from its `name` and
/// its nodes. `initial_mode` applies only to a cluster that was just bootstrapped. The catalog ignores the
/// change if another node has registered in the meantime.
#[must_use]
pub fn raise_level(
    catalog: &CatalogState,
    level: Level,
    id: Option<ClusterId>,
    name: &str,
    initial_mode: PlacementMode,
) -> Change {
    let directories: BTreeMap<NodeId, DirectoryId> =
        catalog.nodes().map(|node| (node.id, node.directory)).collect();
    let cluster = id.unwrap_or_else(|| ClusterId::derive(name, &directories));
    let is_new = id.is_some() && catalog.cluster_id().is_none() && level >= Level::BACKUPS;
    let placement_mode =
        if is_new && level >= Level::PLACEMENT { initial_mode } else { PlacementMode::Advise };
    Change::RaiseLevel {
        level,
        cluster,
        supported_by: directories.into_keys().collect(),
        is_new_cluster: is_new,
        placement_mode,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_and_unreachable_nodes_block_finalization() {
        let levels =
            [(1, Level::SUPPORTED_MAX), (2, Level::AUTOMATIC_MAX), (4, Level(Level::SUPPORTED_MAX.0 + 1))];
        let supported_levels = levels.map(|(node, level)| (NodeId(node), level)).into();
        let descriptions: Vec<String> =
            blockers([1, 2, 3, 4].map(NodeId), &supported_levels).iter().map(Blocker::to_string).collect();
        assert_eq!(descriptions, ["node 2 runs an older release", "node 3 is unreachable"]);
    }
}
