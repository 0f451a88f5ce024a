//! Fetches, compiles, provides and removes plugins on behalf of the controller.

use crate::{
    blocking::run_blocking,
    controller::ControllerHandle,
    plugins::{PluginCache, PluginExchange, PluginFailure},
    replicas::{ApplyWork, Registry},
};
use quorate_node::control::{CompileError, ControlInput};
use quorate_replica::ports::Plugin;
use quorate_storage::StorageError;
use quorate_types::{CodeId, GroupId, Level, NodeId, PluginDigest};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

/// Fetches and compiles plugins, retains them for replicas, and reports the results to the controller.
pub(crate) struct PluginManager {
    bytes: Arc<PluginExchange>,
    cache: Arc<PluginCache>,
    registry: Arc<Registry>,
    control: Arc<ControllerHandle>,
    /// Compiled plugins that are kept in memory although no replica runs them yet.
    compiled: Mutex<BTreeMap<CodeId, Arc<dyn Plugin>>>,
}

impl PluginManager {
    pub(crate) fn new(
        bytes: Arc<PluginExchange>,
        cache: Arc<PluginCache>,
        registry: Arc<Registry>,
        control: Arc<ControllerHandle>,
    ) -> Self {
        Self { bytes, cache, registry, control, compiled: Mutex::default() }
    }

    fn compiled(&self) -> MutexGuard<'_, BTreeMap<CodeId, Arc<dyn Plugin>>> {
        self.compiled.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) async fn fetch(&self, plugin: PluginDigest, from: Vec<NodeId>) {
        let is_stored = self.bytes.fetch(plugin, &from).await;
        self.control.send(ControlInput::Fetched { plugin, is_stored });
    }

    /// Compiles a plugin and retains it, so that it need not be compiled again when a replica needs it.
    pub(super) async fn compile(&self, plugin: CodeId) {
        let result = match self.cache.get(plugin).await {
            Ok(compiled_plugin) => {
                let level =
                    if compiled_plugin.requests_upgrade_timer() { Level::RELEASE_0_4 } else { Level::FIRST };
                self.compiled().insert(plugin, compiled_plugin);
                Ok(level)
            }
            Err(error) => {
                tracing::warn!(%plugin, %error, "failed to compile plugin");
                Err(match error {
                    PluginFailure::Refused { .. } => CompileError::Refused(error.to_string()),
                    PluginFailure::Missing(_) | PluginFailure::Storage(_) => CompileError::Unreadable,
                })
            }
        };
        self.control.send(ControlInput::Compiled { plugin, result });
    }

    /// Deletes from disk the plugins that the catalog did not reference at `decided_at`, except those that
    /// are still in use.
    pub(super) async fn remove(&self, mut unneeded: BTreeSet<PluginDigest>, decided_at: Instant) {
        // A group may run a plugin that the catalog does not know, if the catalog lost its latest changes in
        // a recovery.
        unneeded.retain(|plugin| !self.cache.is_in_use(*plugin));
        let (stored, cache) = (self.bytes.stored.clone(), self.cache.clone());
        let removed = run_blocking(move || {
            let mut has_removed_any = false;
            for plugin in unneeded {
                if stored.remove_unused(plugin, decided_at)? {
                    tracing::info!(%plugin, "unused plugin removed");
                    cache.evict(plugin);
                    has_removed_any = true;
                }
            }
            if has_removed_any {
                stored.reclaim_space();
            }
            Ok::<(), StorageError>(())
        });
        if let Err(error) = removed.await {
            tracing::warn!(error, "failed to remove an unused plugin");
        }
    }

    pub(super) fn release(&self, plugin: CodeId) {
        self.compiled().remove(&plugin);
    }

    /// Sends a replica the compiled plugin that it is waiting for.
    pub(super) fn provide(&self, group: GroupId, code: CodeId) {
        let plugin = self.compiled().get(&code).cloned();
        if let (Some(replica), Some(plugin)) = (self.registry.get(group), plugin) {
            replica.apply(ApplyWork::PluginReady { code, plugin });
        }
    }
}
