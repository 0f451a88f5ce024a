//! Caches the loaded plugins that replicas run, so that each is compiled only once.

use quorate_machine::{CodeOrigin, Engine};
use quorate_replica::ports::{Plugin, Plugins};
use quorate_storage::RaftStore;
use quorate_types::{CodeId, ExecutionVersion, PluginDigest};
use std::{
    collections::HashMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError, Weak},
};
use tokio::sync::OnceCell;

/// Turns uploaded bytes into a runnable plugin. A node uses its WebAssembly engine; a benchmark that compares
/// plugins with native code supplies its own loader.
pub trait PluginLoader: Send + Sync {
    /// Loads a plugin. May take seconds.
    ///
    /// # Errors
    /// A description of why the plugin cannot run on this node.
    fn load(&self, bytes: &[u8], execution: ExecutionVersion) -> Result<Arc<dyn Plugin>, String>;

    /// Returns the newest version of the deterministic execution rules (such as fuel costs) under which this
    /// plugin can be loaded.
    fn newest_execution(&self, _bytes: &[u8]) -> ExecutionVersion {
        ExecutionVersion::V1
    }

    /// Removes the on-disk artifacts, such as compiled code, of a plugin whose bytes were deleted.
    fn evict(&self, _plugin: PluginDigest) {}
}

impl PluginLoader for Engine {
    fn load(&self, bytes: &[u8], execution: ExecutionVersion) -> Result<Arc<dyn Plugin>, String> {
        let plugin = Self::load(self, bytes, execution).map_err(|refusal| refusal.to_string())?;
        let was_compiled = plugin.origin() == CodeOrigin::Compiled;
        tracing::debug!(plugin = %plugin.digest(), %execution, was_compiled, "plugin loaded");
        Ok(plugin)
    }

    fn newest_execution(&self, bytes: &[u8]) -> ExecutionVersion {
        quorate_machine::newest_execution_version(bytes)
    }

    fn evict(&self, plugin: PluginDigest) {
        self.remove_cached_code(plugin);
    }
}

/// The settings that a plugin prefers for a new group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PluginPreferences {
    /// The newest version of the deterministic execution rules (such as fuel costs) under which the plugin
    /// can run.
    pub(crate) execution: ExecutionVersion,
    pub(crate) retries_timers: bool,
}

/// The reason why a plugin cannot run on this node.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum PluginFailure {
    /// This node does not have the plugin's bytes.
    #[error("plugin {0} is not stored on this node")]
    Missing(PluginDigest),
    /// The plugin's bytes cannot be read.
    #[error("{0}")]
    Storage(String),
    /// The engine refused to load the plugin.
    #[error("plugin {digest} cannot run on this node: {detail}")]
    Refused {
        digest: PluginDigest,
        /// The engine's error message.
        detail: String,
    },
}

type CacheCell = Arc<OnceCell<Weak<dyn Plugin>>>;

/// Caches loaded plugins by weak reference, so a plugin is dropped once no replica runs it.
pub(crate) struct PluginCache {
    loader: Arc<dyn PluginLoader>,
    store: Arc<RaftStore>,
    loaded: Mutex<HashMap<CodeId, CacheCell>>,
    /// Each plugin's preferred group settings, cached to avoid reading a large plugin again for each new
    /// group.
    cached_preferences: Mutex<HashMap<PluginDigest, PluginPreferences>>,
}

impl Plugins for PluginCache {
    fn compiled(&self, code: CodeId) -> Option<Arc<dyn Plugin>> {
        let cell = self.lock().get(&code)?.clone();
        let plugin = cell.get()?.upgrade()?;
        Some(plugin)
    }
}

impl PluginCache {
    /// Creates a cache that uses `loader` to load plugins from `store`.
    pub(crate) fn new(loader: Arc<dyn PluginLoader>, store: Arc<RaftStore>) -> Self {
        Self { loader, store, loaded: Mutex::default(), cached_preferences: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<CodeId, CacheCell>> {
        self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn cached_preferences(&self) -> MutexGuard<'_, HashMap<PluginDigest, PluginPreferences>> {
        self.cached_preferences.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The settings that a plugin prefers for a new group.
    pub(crate) async fn preferences(&self, digest: PluginDigest) -> Result<PluginPreferences, PluginFailure> {
        if let Some(cached) = self.cached_preferences().get(&digest) {
            return Ok(*cached);
        }
        let read = self.with_bytes(digest, |loader, bytes| {
            let retries_timers = quorate_machine::requests_timer_retries(bytes);
            Ok(PluginPreferences { execution: loader.newest_execution(bytes), retries_timers })
        });
        let preferences = read.await?;
        self.cached_preferences().insert(digest, preferences);
        Ok(preferences)
    }

    /// Whether a compiled form of the plugin is in memory, for any version of the execution rules.
    pub(crate) fn is_in_use(&self, plugin: PluginDigest) -> bool {
        ExecutionVersion::ALL
            .into_iter()
            .any(|execution| self.compiled(CodeId { plugin, execution }).is_some())
    }

    /// Returns the cache cell for `code`. Creating a new cell also evicts the cells of plugins that are
    /// neither in use nor loading.
    fn cell(&self, code: CodeId) -> CacheCell {
        let mut cells = self.lock();
        if let Some(cell) = cells.get(&code) {
            return cell.clone();
        }
        cells.retain(|_, cell| {
            Arc::strong_count(cell) > 1 || cell.get().is_some_and(|plugin| plugin.strong_count() > 0)
        });
        cells.entry(code).or_default().clone()
    }

    /// Removes the cached preferences and the loader's artifacts of a plugin whose bytes were deleted.
    pub(crate) fn evict(&self, digest: PluginDigest) {
        self.cached_preferences().remove(&digest);
        self.loader.evict(digest);
    }

    /// Returns the plugin, and loads it if necessary. Concurrent callers wait for the same load.
    pub(crate) async fn get(&self, code: CodeId) -> Result<Arc<dyn Plugin>, PluginFailure> {
        loop {
            let cell = self.cell(code);
            // Keeps a newly loaded plugin alive until the weak reference in the cell has been upgraded.
            let mut strong = None;
            let loaded = cell
                .get_or_try_init(|| async {
                    let plugin = self
                        .with_bytes(code.plugin, move |loader, bytes| loader.load(bytes, code.execution))
                        .await?;
                    let weak = Arc::downgrade(&plugin);
                    strong = Some(plugin);
                    Ok(weak)
                })
                .await?;
            if let Some(plugin) = loaded.upgrade() {
                return Ok(plugin);
            }
            // The plugin was dropped after its last use. Evict the cell and load it again.
            let mut cells = self.lock();
            if cells.get(&code).is_some_and(|cached| Arc::ptr_eq(cached, &cell)) {
                cells.remove(&code);
            }
        }
    }

    /// Runs the loader on the stored bytes of a plugin, on a thread that may block.
    async fn with_bytes<T: Send + 'static>(
        &self,
        digest: PluginDigest,
        work: impl FnOnce(&dyn PluginLoader, &[u8]) -> Result<T, String> + Send + 'static,
    ) -> Result<T, PluginFailure> {
        let (loader, store) = (self.loader.clone(), self.store.clone());
        let loaded = crate::spawn_blocking(move || {
            let bytes = store
                .plugin(digest)
                .map_err(|error| PluginFailure::Storage(error.to_string()))?
                .ok_or(PluginFailure::Missing(digest))?;
            work(loader.as_ref(), &bytes).map_err(|detail| PluginFailure::Refused { digest, detail })
        });
        loaded.await.unwrap_or_else(|error| {
            Err(PluginFailure::Refused { digest, detail: format!("the compilation task failed: {error}") })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use quorate_replica_testing::NativePlugin;
    use quorate_storage::{DataDirectory, NodeIdentity};
    use quorate_types::{MachineKind, NodeId};

    struct Native;

    impl PluginLoader for Native {
        fn load(&self, bytes: &[u8], _: ExecutionVersion) -> Result<Arc<dyn Plugin>, String> {
            if bytes == b"refused" {
                return Err("built for another engine".to_owned());
            }
            Ok(Arc::new(NativePlugin::new(MachineKind::Memory)))
        }
    }

    #[tokio::test]
    async fn unused_plugins_are_evicted() {
        let disk = tempfile::tempdir().expect("a temporary directory");
        let identity = NodeIdentity { cluster: "test".to_owned(), node: NodeId(1) };
        let store = DataDirectory::open(disk.path().join("data"), identity).expect("opened").raft();
        let [running, ended, refused, next] = [&b"running"[..], b"ended", b"refused", b"next"].map(|bytes| {
            let digest = PluginDigest::of(bytes);
            store.put_plugin(digest, &Bytes::from_static(bytes)).expect("stored");
            CodeId { plugin: digest, execution: ExecutionVersion::V1 }
        });
        let cache = PluginCache::new(Arc::new(Native), store);
        let in_use = cache.get(running).await.expect("loaded");
        drop(cache.get(ended).await.expect("loaded"));
        assert!(cache.get(refused).await.is_err());
        drop(cache.get(next).await.expect("loaded"));
        let cached: Vec<CodeId> = cache.lock().keys().copied().collect();
        assert!(cached.len() == 2 && cached.contains(&running) && cached.contains(&next), "{cached:?}");
        assert!(Arc::ptr_eq(&in_use, &cache.get(running).await.expect("cached")));
    }
}
