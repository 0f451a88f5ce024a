//! Compiles components, and gives back the memory that this took.

use crate::{EngineConfig, check::FEATURES, settings};
use wasmtime::{Engine, Result, component::Component};

/// Compiles a component for this engine, which was made with this configuration.
///
/// An engine keeps what its compiler needed for the largest function, for each thread and for good. So another one
/// compiles, which has no pool of instances, and goes.
#[allow(unsafe_code)]
pub(crate) fn compile(engine: &Engine, config: &EngineConfig, bytes: &[u8]) -> Result<Component> {
    let code = Engine::new(&settings::config(config, FEATURES)?)?.precompile_component(bytes);
    // SAFETY: the bytes are those that wasmtime has just made.
    let component = code.and_then(|code| unsafe { Component::deserialize(engine, code) });
    return_free_memory();
    component
}

/// By itself glibc returns only the end of a heap, and the compiler's memory lies between what stays.
fn return_free_memory() {
    // SAFETY: it takes a number, and touches nothing that is allocated.
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    #[allow(unsafe_code)]
    let _ = unsafe { libc::malloc_trim(0) };
}
