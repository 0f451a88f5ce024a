//! Compiles components, and gives back the memory that this took.

use crate::{EngineConfig, depth, execution::Rules, settings};
use quorate_types::ExecutionVersion;
use wasmtime::{Engine, Result, component::Component};

/// Compiles a component for this engine, which was made with this configuration.
///
/// An engine keeps what its compiler needed for the largest function, for each thread and for good. So another one
/// compiles, which has no pool of instances, and goes.
#[allow(unsafe_code)]
pub(crate) fn compile(
    engine: &Engine,
    config: &EngineConfig,
    version: ExecutionVersion,
    bytes: &[u8],
) -> Result<Component> {
    let code = precompile(config, version, bytes);
    // SAFETY: the bytes are those that wasmtime has just made.
    let component = code.and_then(|code| unsafe { Component::deserialize(engine, code) });
    return_free_memory();
    component
}

fn precompile(config: &EngineConfig, version: ExecutionVersion, bytes: &[u8]) -> Result<Vec<u8>> {
    let compiler = Engine::new(&settings::config(config, version)?)?;
    if Rules::of(version).counts_depth {
        return compiler.precompile_component(&depth::instrument(bytes)?);
    }
    compiler.precompile_component(bytes)
}

/// By itself glibc returns only the end of a heap, and the compiler's memory lies between what stays.
fn return_free_memory() {
    // SAFETY: it takes a number, and touches nothing that is allocated.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[allow(unsafe_code)]
    let _ = unsafe { libc::malloc_trim(0) };
}
