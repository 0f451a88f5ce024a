//! Compiles components, and then returns the compiler's memory to the system.

use crate::{
    CheckedPlugin, EngineConfig, depth, execution::ExecutionRules, function_cache::FunctionCache, rewind,
    settings,
};
use quorate_types::{ExecutionVersion, MachineKind, PluginDigest};
use std::{sync::Arc, thread};
use wasmtime::{Engine, Result, component::Component};

/// Part of the code cache's key. Increment it when the instrumentation that is added to plugins changes
/// within a release.
pub(crate) const INSTRUMENTATION_REVISION: u32 = 1;

/// Compiles a component for `engine`, which must have been created with `config`. If `rewind_digest` holds the
/// plugin's digest, the code has accessors if that is possible.
///
/// An engine permanently retains, for each thread, the memory that its compiler needed for the largest
/// function. The work is therefore done by a temporary engine without an instance pool.
#[allow(unsafe_code)]
pub(crate) fn compile(
    engine: &Engine,
    config: &EngineConfig,
    function_cache: Option<&Arc<FunctionCache>>,
    version: ExecutionVersion,
    bytes: &[u8],
    rewind_digest: Option<PluginDigest>,
) -> Result<Component> {
    let build = |rewind_digest| {
        let code = precompile(config, function_cache, version, bytes, rewind_digest)?;
        // SAFETY: wasmtime has just produced these bytes.
        unsafe { Component::deserialize(engine, code) }
    };
    let component = if let Some(plugin) = rewind_digest {
        // If compiling with the accessor functions for resetting instances fails, compile without them. This
        // also covers a component that they push over an engine limit.
        build(rewind_digest).or_else(|reason| {
            tracing::debug!(%plugin, %reason, "cannot rewind a plugin's instances");
            build(None)
        })
    } else {
        build(None)
    };
    if let Some(total) = function_cache.map(|cache| cache.lookups()) {
        tracing::debug!(total.hits, total.misses, "compiled with the function cache");
    }
    return_free_memory(config);
    component
}

/// Whether the plugin's instances can be rewound (reset to their initial state for reuse). Memory machines
/// are excluded because their instances are long-lived, and execution version 1 because it runs components
/// without instrumentation.
pub(crate) fn may_rewind(checked: &CheckedPlugin, version: ExecutionVersion) -> bool {
    checked.kind == MachineKind::Store && allows_accessors(checked, version)
}

pub(crate) fn allows_accessors(checked: &CheckedPlugin, version: ExecutionVersion) -> bool {
    ExecutionRules::for_version(version).counts_depth && version <= checked.newest_execution
}

/// Fills an empty cache of compiled functions in the background, from a plugin whose code was loaded from
/// disk. Otherwise, after a restart, the first modified version of the plugin would have all its functions
/// recompiled.
pub(crate) fn warm_up(
    config: &EngineConfig,
    function_cache: &Arc<FunctionCache>,
    version: ExecutionVersion,
    bytes: &[u8],
    checked: &CheckedPlugin,
) {
    if function_cache.claim_warm_up() {
        // Instrument as a real compilation would: the added accessor functions shift type indexes, which are
        // part of the cache's keys.
        let rewind_digest = may_rewind(checked, version).then_some(checked.digest);
        let (config, function_cache, bytes) = (config.clone(), function_cache.clone(), bytes.to_vec());
        // A failure only makes the next compilation slower.
        let _ = thread::Builder::new().name("warm-up".to_owned()).spawn(move || {
            let _ = precompile(&config, Some(&function_cache), version, &bytes, rewind_digest);
            return_free_memory(&config);
        });
    }
}

/// Instruments and compiles a component. If `rewind_digest` holds the plugin's digest, also adds the accessor
/// functions through which the host resets an instance for reuse.
pub(crate) fn precompile(
    config: &EngineConfig,
    function_cache: Option<&Arc<FunctionCache>>,
    version: ExecutionVersion,
    bytes: &[u8],
    rewind_digest: Option<PluginDigest>,
) -> Result<Vec<u8>> {
    let mut settings = settings::config(config, version)?;
    if let Some(function_cache) = function_cache {
        settings.enable_incremental_compilation(function_cache.clone())?;
    }
    let compiler = Engine::new(&settings)?;
    if !ExecutionRules::for_version(version).counts_depth {
        return compiler.precompile_component(bytes);
    }
    let instrumented = depth::instrument(bytes)?;
    match rewind_digest {
        Some(plugin) => compiler.precompile_component(&rewind::instrument(&instrumented, plugin)?),
        None => compiler.precompile_component(&instrumented),
    }
}

/// Returns freed memory to the system. The allocator would do so only during later activity, which an idle
/// node lacks.
fn return_free_memory(config: &EngineConfig) {
    mimalloc::collect(true);
    if config.parallel_compilation {
        // A heap can only be collected by its own thread. Do not wait: the threads may be compiling another
        // plugin.
        rayon::spawn_broadcast(|_| mimalloc::collect(true));
    }
}
