//! Gates features on the cluster's `Level`, so that no node writes a format before all nodes can read it.

use super::Catalog;
use crate::{Deadline, RequestError};
use quorate_types::{GroupLimits, Level, MachineKind, NodeId};
use std::time::Duration;

/// The longest wait for the catalog to record a required protocol level.
const LEVEL_WAIT_MAX: Duration = Duration::from_secs(10);

impl Catalog {
    /// Refuses `feature` unless a finalized upgrade has raised the cluster's protocol level to at least
    /// `level`.
    pub(crate) async fn require_finalized(
        &self,
        level: Level,
        feature: &'static str,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        self.requests.require_finalized(level, feature, deadline).await
    }

    /// Refuses limits that need retained events and idempotency keys on disk, except for a store machine in a
    /// finalized cluster. The catalog refuses them too, but cannot state the remedy.
    pub(crate) async fn require_disk_for(
        &self,
        limits: &GroupLimits,
        kind: MachineKind,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        if !limits.needs_disk() {
            return Ok(());
        }
        if kind == MachineKind::Memory {
            limits.validate_for(kind, Level::SUPPORTED_MAX).map_err(|error| {
                let detail = format!(
                    "{error} for a memory machine, which keeps its retained events and idempotency keys in \
                     memory: choose a lower value, or use a store machine"
                );
                RequestError::InvalidArgument { argument: "a limit of the group", detail }
            })?;
        }
        let feature =
            "a limit above 1,000,000 idempotency keys, or above 256 MiB of keys or retained events,";
        self.require_finalized(Level::RELEASE_0_4, feature, deadline).await
    }

    /// Fails unless the cluster's finalized protocol level supports sharded groups. A new cluster is given
    /// time to reach its initial level.
    pub(crate) async fn require_ranges(&self, deadline: Deadline) -> Result<(), RequestError> {
        self.cluster.newest_execution(deadline).await;
        self.require_finalized(Level::RANGES, "sharding groups", deadline).await
    }

    /// Waits until the catalog records that all nodes support `level`. `feature` names what requires it, for
    /// the error message.
    pub(crate) async fn wait_for_level(
        &self,
        level: Level,
        feature: &str,
        deadline: Deadline,
    ) -> Result<(), RequestError> {
        let wait_deadline = deadline.at_most(LEVEL_WAIT_MAX);
        while self.cluster.catalog_state().level() < level {
            if !wait_deadline.wait_for_next_poll().await {
                let readable_levels = self.cluster.readable_levels();
                let is_outdated = |node: &NodeId| {
                    readable_levels.get(node).is_none_or(|readable_levels| *readable_levels < level)
                };
                let nodes = self.cluster.known_nodes().into_iter().filter(is_outdated);
                let nodes: Vec<String> = nodes.map(|node| node.to_string()).collect();
                let detail = format!(
                    "all nodes must run a release that supports {feature}: upgrade or start node {}",
                    nodes.join(", ")
                );
                return Err(RequestError::CatalogRefused { detail });
            }
        }
        Ok(())
    }
}
