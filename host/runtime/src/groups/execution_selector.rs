//! Selects the execution version of a new group, and whether it retries timers by default.

use crate::{
    Deadline, RequestError,
    cluster::Cluster,
    plugins::{PluginCache, PluginExchange, PluginFailure, PluginPreferences},
};
use quorate_replica::ports::Plugin;
use quorate_types::{CodeId, ExecutionVersion, Level, PluginDigest};
use std::sync::Arc;
use tokio::time::timeout;

/// Restricts a plugin's preferences to those that the cluster supports.
pub(crate) struct ExecutionSelector {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) plugins: Arc<PluginCache>,
    pub(crate) bytes: Arc<PluginExchange>,
}

impl ExecutionSelector {
    /// Returns the state version of a plugin, after fetching and compiling it if necessary.
    pub(crate) async fn state_version(&self, code: CodeId, deadline: Deadline) -> Result<u32, RequestError> {
        Ok(self.compiled(code, deadline).await?.state_version())
    }

    /// Returns a compiled plugin, after fetching and compiling it if necessary.
    pub(crate) async fn compiled(
        &self,
        code: CodeId,
        deadline: Deadline,
    ) -> Result<Arc<dyn Plugin>, RequestError> {
        self.select(code.plugin, deadline).await?;
        let plugin = self.plugins.get(code).await;
        plugin.map_err(|error| RequestError::InvalidArgument {
            argument: "the plugin",
            detail: error.to_string(),
        })
    }

    pub(super) async fn select(
        &self,
        plugin: PluginDigest,
        deadline: Deadline,
    ) -> Result<PluginPreferences, RequestError> {
        let newest = self.cluster.newest_execution(deadline).await;
        if newest == ExecutionVersion::V1 {
            return Ok(PluginPreferences { execution: newest, retries_timers: false });
        }
        loop {
            match self.plugins.preferences(plugin).await {
                Ok(PluginPreferences { execution, retries_timers }) => {
                    let can_retry = self.cluster.catalog_state().level() >= Level::SAFEGUARDS;
                    return Ok(PluginPreferences {
                        execution: newest.min(execution),
                        retries_timers: retries_timers && can_retry,
                    });
                }
                Err(PluginFailure::Missing(_)) => {
                    let cluster = &self.cluster;
                    let others: Vec<_> =
                        cluster.reachable().into_iter().filter(|node| *node != cluster.node()).collect();
                    let is_fetched =
                        timeout(deadline.remaining(), self.bytes.fetch(plugin, &others)).await == Ok(true);
                    if !is_fetched && !deadline.wait_for_next_poll().await {
                        let waiting_for = "another node to send the plugin".to_owned();
                        return Err(RequestError::DeadlineExceeded {
                            waiting_for,
                            waited: deadline.elapsed(),
                        });
                    }
                }
                Err(error) => return Err(RequestError::Internal { detail: error.to_string() }),
            }
        }
    }
}
