//! The execution version of a new group.

use crate::{
    Deadline, RequestError,
    catalog::Catalog,
    plugins::{PluginBytes, PluginCache, PluginFailure},
};
use quorate_types::{ExecutionVersion, PluginDigest};
use std::sync::Arc;
use tokio::time::timeout;

/// Chooses the newest execution version that both the cluster and the plugin support.
pub(crate) struct ExecutionChoice {
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) plugins: Arc<PluginCache>,
    pub(crate) bytes: Arc<PluginBytes>,
}

impl ExecutionChoice {
    pub(super) async fn of(
        &self,
        plugin: PluginDigest,
        deadline: Deadline,
    ) -> Result<ExecutionVersion, RequestError> {
        let newest = self.catalog.cluster.newest_execution(deadline).await;
        if newest == ExecutionVersion::V1 {
            return Ok(newest);
        }
        loop {
            match self.plugins.newest_execution(plugin).await {
                Ok(supported) => return Ok(newest.min(supported)),
                Err(PluginFailure::Missing(_)) => {
                    let cluster = &self.catalog.cluster;
                    let others: Vec<_> =
                        cluster.reachable().into_iter().filter(|node| *node != cluster.node()).collect();
                    let is_fetched =
                        timeout(deadline.remaining(), self.bytes.fetch(plugin, &others)).await == Ok(true);
                    if !is_fetched && !deadline.allows_another_look().await {
                        let what = "another node to send the plugin".to_owned();
                        return Err(RequestError::DeadlineExceeded { what, waited: deadline.waited() });
                    }
                }
                Err(error) => return Err(RequestError::Internal { why: error.to_string() }),
            }
        }
    }
}
