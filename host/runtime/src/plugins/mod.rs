//! Publishes, stores and loads plugins. An upload is validated and compiled locally, stored on a majority of
//! the nodes, and then published in the catalog.

mod cache;
mod exchange;
mod stored;
mod validation;
mod validator;

pub use cache::PluginLoader;
pub(crate) use cache::{PluginCache, PluginFailure, PluginPreferences};
pub(crate) use exchange::PluginExchange;
pub(crate) use stored::StoredPlugins;
pub use validation::{ValidatedPlugin, validate, validate_and_log};
pub(crate) use validator::UploadValidator;

use crate::{Deadline, RequestError, catalog::Catalog, cluster::Cluster, health::StorageHealth};
use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use quorate_catalog::{CatalogReply, Change, PluginToPublish, PublishedPlugin};
use quorate_machine::CONTRACT_VERSION;
use quorate_types::{Declarations, Level, NodeId, PluginDigest, PluginReference};
use std::sync::Arc;
use tokio_util::task::TaskTracker;

/// Serves the API calls that upload, list and remove plugins.
pub struct PublishedPlugins {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) exchange: Arc<PluginExchange>,
    pub(crate) validator: UploadValidator,
    pub(crate) health: Arc<StorageHealth>,
    pub(crate) tasks: TaskTracker,
}

crate::thread_safety::impl_send_sync!(PublishedPlugins {
    cluster,
    catalog,
    exchange,
    validator,
    health,
    tasks
});

impl PublishedPlugins {
    /// Validates a plugin, stores it on a majority of the nodes, and publishes it. Uploading the same bytes
    /// again succeeds.
    ///
    /// # Errors
    /// If the bytes are not a valid plugin, the version is taken, or no majority is reachable.
    pub async fn upload(
        &self,
        reference: PluginReference,
        bytes: Bytes,
        deadline: Deadline,
    ) -> Result<PublishedPlugin, RequestError> {
        self.health.check(self.cluster.node())?;
        let published = |digest| {
            let catalog = self.cluster.catalog_state();
            catalog.plugin(&reference).filter(|published| published.digest == digest).cloned()
        };
        // Hashing a large plugin is slow, and must not block this thread, which also serves other calls and
        // peers.
        let hashed = bytes.clone();
        let digest = crate::spawn_blocking(move || PluginDigest::of(&hashed)).await;
        let digest = digest.map_err(|error| RequestError::Internal {
            detail: format!("failed to hash the plugin: {error}"),
        })?;
        // A plugin that is already published is not validated again, because the rules may have become
        // stricter.
        if let Some(published) = published(digest) {
            // Store the bytes again, because the cluster may have lost them. The other nodes then fetch them
            // from this node.
            self.exchange.put(digest, bytes).await?;
            return Ok(published);
        }
        // Also compile and test-run the plugin, so that a broken one is never published.
        let newest = self.cluster.newest_execution(deadline).await;
        let checked =
            self.validator.validate(reference.name.tenant(), bytes.clone(), newest, deadline).await?;
        let digest = checked.digest;
        if let Some(published) = published(digest) {
            return Ok(published);
        }
        if self.cluster.catalog_state().plugin(&reference).is_some() {
            return Err(RequestError::VersionTaken { reference });
        }
        if checked.imports_caller {
            self.catalog
                .require_finalized(Level::CALLERS, "uploading a plugin that imports `caller`", deadline)
                .await?;
        }
        if checked.imports_range || checked.has_resharding {
            self.catalog
                .require_finalized(
                    Level::RANGES,
                    "uploading a plugin that uses `range` or `resharding`",
                    deadline,
                )
                .await?;
        }
        if checked.requests_upgrade_timer {
            let feature = "uploading a plugin that requests the upgrade timer, such as a typed plugin";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if checked.imports_event_key {
            let feature =
                "uploading a plugin that imports `event-key`, such as a typed plugin that emits events";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if checked.imports_user {
            let feature = "uploading a plugin that imports `user`";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if checked.imports_outbox || checked.has_answers {
            let feature = "uploading a plugin that uses `outbox` or `answers`";
            self.catalog.require_finalized(Level::RELEASE_0_4, feature, deadline).await?;
        }
        if checked.imports_store_text {
            let feature =
                "uploading a plugin that imports `store-text`, such as a typed plugin in TypeScript";
            self.catalog.require_finalized(Level::RELEASE_0_5, feature, deadline).await?;
        }
        if checked.declarations != Declarations::default() {
            let feature = "uploading a plugin that declares namespaces or leases";
            self.catalog.require_finalized(Level::RELEASE_0_5, feature, deadline).await?;
        }
        let is_finalized = self.cluster.catalog_state().level() >= Level::RELEASE_0_5;
        let mut plugin = PluginToPublish {
            reference,
            digest,
            bytes: u64::try_from(bytes.len()).unwrap_or(u64::MAX),
            kind: checked.kind,
            has_lifecycle: checked.has_lifecycle,
            has_timers: checked.has_timers,
            declarations: is_finalized.then_some(checked.declarations),
            contract_version: CONTRACT_VERSION.to_owned(),
            stored_on: Vec::new(),
        };
        // Check first that the catalog would accept the plugin, because stored bytes stay on the nodes' disks
        // for hours even if they are never published.
        self.catalog.check(&Change::PublishPlugin(plugin.clone()), deadline).await?;
        self.exchange.put(digest, bytes.clone()).await?;
        plugin.stored_on = self.replicate(&plugin.reference, digest, &bytes, deadline).await?;
        match self.catalog.change(Change::PublishPlugin(plugin), deadline).await? {
            CatalogReply::Plugin(published) => {
                tracing::info!(plugin = %published.reference, %digest, "plugin published");
                Ok(published)
            }
            _ => Err(RequestError::unexpected_reply()),
        }
    }

    /// Removes a published version. Nodes delete its bytes later, once no group's history refers to them.
    ///
    /// # Errors
    /// If it is not published, or a group runs it, is being upgraded to it or can be rolled back to it.
    pub async fn remove(&self, reference: PluginReference, deadline: Deadline) -> Result<(), RequestError> {
        match self.catalog.change(Change::RemovePlugin { reference }, deadline).await? {
            CatalogReply::PluginRemoved(reference) => {
                tracing::info!(plugin = %reference, "plugin removed");
                Ok(())
            }
            _ => Err(RequestError::unexpected_reply()),
        }
    }

    /// Lists all published plugins, from this node's copy of the catalog.
    pub fn list(&self) -> Vec<PublishedPlugin> {
        self.cluster.catalog_state().plugins().cloned().collect()
    }

    /// Pushes a plugin to the other nodes, and returns the nodes that store it once they are a majority. The
    /// remaining pushes continue in the background.
    async fn replicate(
        &self,
        reference: &PluginReference,
        digest: PluginDigest,
        bytes: &Bytes,
        deadline: Deadline,
    ) -> Result<Vec<NodeId>, RequestError> {
        let nodes = self.cluster.known_nodes();
        let majority = nodes.len() / 2 + 1;
        let mut pushes: FuturesUnordered<_> = nodes
            .into_iter()
            .filter(|node| *node != self.cluster.node())
            .map(|node| {
                let (exchange, reference, bytes) =
                    (self.exchange.clone(), reference.to_string(), bytes.clone());
                self.tasks.spawn(async move {
                    exchange.push_with_retries(node, digest, &reference, bytes, deadline).await
                })
            })
            .collect();
        let mut held_by = vec![self.cluster.node()];
        let registered = |held_by: &[NodeId]| {
            let state = self.cluster.catalog_state();
            held_by.iter().copied().filter(|node| state.node(*node).is_some()).collect::<Vec<_>>()
        };
        while held_by.len() < majority {
            match pushes.next().await {
                Some(Ok(Some(node))) => held_by.push(node),
                Some(_) => {}
                None => {
                    let (wanted, available) = (majority, held_by.len());
                    let detail = "a plugin must be stored on a majority of the nodes before it is published"
                        .to_owned();
                    return Err(RequestError::NotEnoughNodes { wanted, available, detail });
                }
            }
        }
        // Return only registered nodes, because the catalog cannot list others as storing the plugin. Nodes
        // that are about to register are omitted, but keep the bytes.
        Ok(registered(&held_by))
    }
}
