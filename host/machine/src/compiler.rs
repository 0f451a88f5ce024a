//! Compiles components, and gives back the memory that this took.

use crate::{EngineConfig, depth, execution::Rules, function_cache::FunctionCache, settings};
use quorate_types::ExecutionVersion;
use std::{sync::Arc, thread};
use wasmtime::{Engine, Result, component::Component};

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
) -> Result<Component> {
    let code = precompile(config, functions, version, bytes);
    if let Some(total) = functions.map(|cache| cache.lookups()) {
        tracing::debug!(total.hits, total.misses, "compiled with the function cache");
    }
    // SAFETY: the bytes are those that wasmtime has just made.
    let component = code.and_then(|code| unsafe { Component::deserialize(engine, code) });
    return_free_memory(config);
    component
}

/// Fills an empty function cache in the background, from a plugin whose code was loaded from disk. Otherwise the first
/// edit after a restart would compile every function.
pub(crate) fn warm_up(
    config: &EngineConfig,
    functions: &Arc<FunctionCache>,
    version: ExecutionVersion,
    bytes: &[u8],
) {
    if functions.claim_warm_up() {
        let (config, functions, bytes) = (config.clone(), functions.clone(), bytes.to_vec());
        // A failure only makes the next compilation slower.
        let _ = thread::Builder::new().name("warm-up".to_owned()).spawn(move || {
            let _ = precompile(&config, Some(&functions), version, &bytes);
            return_free_memory(&config);
        });
    }
}

pub(crate) fn precompile(
    config: &EngineConfig,
    functions: Option<&Arc<FunctionCache>>,
    version: ExecutionVersion,
    bytes: &[u8],
) -> Result<Vec<u8>> {
    let mut settings = settings::config(config, version)?;
    if let Some(functions) = functions {
        settings.enable_incremental_compilation(functions.clone())?;
    }
    let compiler = Engine::new(&settings)?;
    if Rules::of(version).counts_depth {
        return compiler.precompile_component(&depth::instrument(bytes)?);
    }
    compiler.precompile_component(bytes)
}

/// The node's allocator returns freed memory only during later activity, which an idle node lacks.
fn return_free_memory(config: &EngineConfig) {
    mimalloc::collect(true);
    if config.parallel_compilation {
        // Only its own thread can collect a heap. Do not wait: the threads may be compiling another plugin.
        rayon::spawn_broadcast(|_| mimalloc::collect(true));
    }
}
