//! Upgrades of Quorate itself: reports their state, and finalizes them.

use super::Nodes;
use crate::{Deadline, RequestError};
use quorate_catalog::CatalogReply;
use quorate_node::finalization::{Blocker, blockers, raise_level};
use quorate_types::{ExecutionVersion, GroupId, Level};
use std::collections::BTreeMap;

/// The upgrade state of the cluster, as one node knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterVersion {
    /// The level that the cluster uses.
    pub level: Level,
    /// The nodes that prevent finalization; empty if it is possible or done.
    pub blockers: Vec<Blocker>,
    /// The number of groups on each execution version.
    pub groups: BTreeMap<ExecutionVersion, u64>,
}

impl ClusterVersion {
    /// Whether the cluster uses everything that this release supports.
    #[must_use]
    pub fn is_finalized(&self) -> bool {
        self.level >= Level::SUPPORTED_MAX
    }
}

impl Nodes {
    /// The level that all nodes support, from this node's copy of the catalog.
    #[must_use]
    pub fn level(&self) -> Level {
        self.cluster.catalog_state().level()
    }

    /// The upgrade state of the cluster, from this node's copy of the catalog.
    #[must_use]
    pub fn cluster_version(&self) -> ClusterVersion {
        let catalog = self.cluster.catalog_state();
        let mut version =
            ClusterVersion { level: catalog.level(), blockers: Vec::new(), groups: BTreeMap::new() };
        for group in catalog.groups().filter(|group| group.phase.is_active()) {
            *version.groups.entry(group.execution).or_default() += 1;
        }
        if !version.is_finalized() {
            version.blockers = blockers(self.cluster.known_nodes(), &self.cluster.readable_levels());
        }
        version
    }

    /// Finalizes the upgrade to this release, and returns the cluster's level. Does nothing if it is already
    /// finalized.
    ///
    /// # Errors
    /// [`RequestError::FinalizationBlocked`] while a node is unreachable or runs an older release, and the
    /// errors of any catalog change.
    pub async fn finalize(&self, deadline: Deadline) -> Result<Level, RequestError> {
        loop {
            self.requests.barrier(GroupId::CATALOG, deadline).await?;
            let catalog = self.cluster.catalog_state();
            if catalog.level() >= Level::SUPPORTED_MAX {
                return Ok(catalog.level());
            }
            // The known nodes include every node of `catalog`, which was read earlier.
            let blockers = blockers(self.cluster.known_nodes(), &self.cluster.readable_levels());
            if !blockers.is_empty() {
                let detail = blockers.iter().map(Blocker::to_string).collect::<Vec<_>>().join("; ");
                return Err(RequestError::FinalizationBlocked { detail });
            }
            let change = raise_level(
                &catalog,
                Level::SUPPORTED_MAX,
                self.cluster.id(),
                &self.config.cluster,
                self.config.initial_placement_mode,
            );
            match self.catalog.change(change, deadline).await? {
                CatalogReply::Level(level) if level >= Level::SUPPORTED_MAX => {
                    tracing::info!(%level, "the upgrade is finalized");
                    return Ok(level);
                }
                // A node registered in the meantime, and must be checked too.
                CatalogReply::Level(_) => {}
                _ => return Err(RequestError::unexpected_reply()),
            }
        }
    }
}
