//! Compiles components, and gives back the memory that this took.

use crate::{
    CheckedPlugin, EngineConfig, depth, execution::Rules, function_cache::FunctionCache, rewind, settings,
};
use quorate_types::{ExecutionVersion, MachineKind, PluginDigest};
use std::{sync::Arc, thread};
use wasmtime::{Engine, Result, component::Component};

/// Part of the code cache's key. Increment it when plugins are rewritten differently within a release.
pub(crate) const INSTRUMENTATION_REVISION: u32 = 1;

/// Compiles a component for this engine, which was made with this configuration.
///
/// An engine keeps what its compiler needed for the largest function, for each thread and for good. So another one
/// compiles, which has no pool of instances, and goes.
#[allow(unsafe_code)]
pub(crate) fn compile(
    engine: &Engine,
    config: &EngineConfig,
    functions: Option<&Arc<FunctionCache>>,
    version: ExecutionVersion,
    bytes: &[u8],
    checked: &CheckedPlugin,
) -> Result<Component> {
    let build = |rewind_as| {
        let code = precompile(config, functions, version, bytes, rewind_as)?;
        // SAFETY: the bytes are those that wasmtime has just made.
        unsafe { Component::deserialize(engine, code) }
    };
    let component = if may_rewind(checked, version) {
        // This also covers a component that its accessors push over a limit of the engine.
        build(Some(checked.digest)).or_else(|reason| {
            tracing::debug!(plugin = %checked.digest, %reason, "cannot rewind a plugin's instances");
            build(None)
        })
    } else {
        build(None)
    };
    if let Some(total) = functions.map(|cache| cache.lookups()) {
        tracing::debug!(total.hits, total.misses, "compiled with the function cache");
    }
    return_free_memory(config);
    component
}

/// The instances of a memory machine are long-lived, and version 1 runs components unchanged.
fn may_rewind(checked: &CheckedPlugin, version: ExecutionVersion) -> bool {
    checked.kind == MachineKind::Store
        && Rules::of(version).counts_depth
        && version <= checked.newest_execution
}

/// Fills an empty function cache in the background, from a plugin whose code was loaded from disk. Otherwise the first
/// edit after a restart would compile every function.
pub(crate) fn warm_up(
    config: &EngineConfig,
    functions: &Arc<FunctionCache>,
    version: ExecutionVersion,
    bytes: &[u8],
    checked: &CheckedPlugin,
) {
    if functions.claim_warm_up() {
        // The accessors shift type indexes, which are part of the cache's keys.
        let rewind_as = may_rewind(checked, version).then_some(checked.digest);
        let (config, functions, bytes) = (config.clone(), functions.clone(), bytes.to_vec());
        // A failure only makes the next compilation slower.
        let _ = thread::Builder::new().name("warm-up".to_owned()).spawn(move || {
            let _ = precompile(&config, Some(&functions), version, &bytes, rewind_as);
            return_free_memory(&config);
        });
    }
}

/// Instruments and compiles a component. With `rewind_as`, its digest, it also gets the accessors for rewinding.
pub(crate) fn precompile(
    config: &EngineConfig,
    functions: Option<&Arc<FunctionCache>>,
    version: ExecutionVersion,
    bytes: &[u8],
    rewind_as: Option<PluginDigest>,
) -> Result<Vec<u8>> {
    let mut settings = settings::config(config, version)?;
    if let Some(functions) = functions {
        settings.enable_incremental_compilation(functions.clone())?;
    }
    let compiler = Engine::new(&settings)?;
    if !Rules::of(version).counts_depth {
        return compiler.precompile_component(bytes);
    }
    let counted = depth::instrument(bytes)?;
    match rewind_as {
        Some(plugin) => compiler.precompile_component(&rewind::instrument(&counted, plugin)?),
        None => compiler.precompile_component(&counted),
    }
}

/// The node's allocator returns freed memory only during later activity, which an idle node lacks.
fn return_free_memory(config: &EngineConfig) {
    mimalloc::collect(true);
    if config.parallel_compilation {
        // Only its own thread can collect a heap. Do not wait: the threads may be compiling another plugin.
        rayon::spawn_broadcast(|_| mimalloc::collect(true));
    }
}
