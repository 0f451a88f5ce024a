//! Compiles plugins for a replay, and caches the most recent ones.

use super::ReplayOptions;
use crate::BackupError;
use bytes::Bytes;
use quorate_machine::{Engine, EngineConfig};
use quorate_proto::errors;
use quorate_replica::ports::{Plugin, Plugins};
use quorate_types::CodeId;
use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

/// The number of instance slots: enough for two machines with their query and checkpoint instances. A slot
/// reserves only address space.
const INSTANCES_MAX: u32 = 16;
/// The capacity of the plugin cache. A history can have any number of upgrades, and a machine holds its own
/// reference to its running plugin.
const CACHED_PLUGINS_MAX: usize = 2;

type PluginCache = VecDeque<(CodeId, Arc<dyn Plugin>)>;

/// Compiles and caches plugins. A replay never ticks the watchdog: fuel bounds every call, and a slow
/// computer must not change an outcome.
pub(super) struct Compiler {
    pub(super) engine: Engine,
    cache: Mutex<PluginCache>,
}

impl Compiler {
    pub(super) fn new(options: &ReplayOptions) -> Result<Self, BackupError> {
        if let Some(engine) = options.engine.clone() {
            return Ok(Self { engine, cache: Mutex::default() });
        }
        let diagnostics = options.diagnostics.clone();
        let config = EngineConfig { instances_max: INSTANCES_MAX, diagnostics, ..EngineConfig::default() };
        let engine = Engine::new(&EngineConfig { code_cache: options.code_cache.clone(), ..config.clone() })
            .or_else(|_| Engine::new(&config))
            .map_err(|error| BackupError::new(errors::REPLAY_FAILED, error.to_string()))?;
        Ok(Self { engine, cache: Mutex::default() })
    }

    /// Returns the compiled plugin for `code`, which stays cached at least until the next call. Calls `read`
    /// only on a cache miss.
    pub(super) fn get_or_compile(
        &self,
        code: CodeId,
        read: impl FnOnce() -> Result<Bytes, BackupError>,
    ) -> Result<Arc<dyn Plugin>, BackupError> {
        if let Some(plugin) = self.compiled(code) {
            return Ok(plugin);
        }
        let plugin = self.engine.load(&read()?, code.execution).map_err(|refusal| {
            BackupError::new(errors::REPLAY_FAILED, format!("cannot compile plugin {code}"))
                .with_cause(refusal.to_string())
        })?;
        let mut cache = self.cache();
        cache.push_front((code, plugin.clone()));
        cache.truncate(CACHED_PLUGINS_MAX);
        Ok(plugin)
    }

    fn cache(&self) -> MutexGuard<'_, PluginCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Plugins for Compiler {
    fn compiled(&self, code: CodeId) -> Option<Arc<dyn Plugin>> {
        self.cache().iter().find(|(cached_code, _)| *cached_code == code).map(|(_, plugin)| plugin.clone())
    }
}
