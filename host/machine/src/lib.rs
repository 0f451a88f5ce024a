//! Validates, compiles and runs plugins in a wasmtime sandbox, under the contract and the groups' limits.
//!
//! A node creates one [`Engine`]. [`Engine::check`] validates an upload, and [`Engine::compile`] turns it
//! into a [`CompiledPlugin`], which implements the `Plugin` trait of the crate `replica`.
//!
//! This crate does not decide which instance runs a call, or what a trap means for a group: `replica` does.
//! No code that a plugin can reach reads a clock, a file or the network.

mod advice;
mod byte_arena;
mod call_log;
mod check;
mod code_cache;
mod compiler;
mod config;
mod depth;
mod diagnostics;
mod engine;
mod execution;
mod fingerprint;
mod fuel;
mod function_cache;
mod imports;
mod instance;
mod instance_pool;
mod labels;
mod map_limit;
mod memory;
mod outcome;
mod plugin;
mod random;
mod refusal;
mod rewind;
mod sections;
mod settings;
mod slots;
mod stack;
mod state;
mod text;

#[cfg(test)]
mod tests;

pub use check::{CheckedPlugin, PluginLimits, newest_execution_version, requests_timer_retries};
pub use code_cache::CodeCacheConfig;
pub use config::EngineConfig;
pub use diagnostics::{Diagnostics, Frame, Profile, Profiled, TableUse};
pub use engine::{Engine, EngineError};
pub use fingerprint::{EngineFingerprint, WASMTIME_VERSION};
#[cfg(any(test, fuzzing))]
pub use imports::store_text::fuzz;
pub use instance_pool::InstanceStats;
pub use labels::Labels;
pub use memory::{MemoryByTenant, memory_bytes};
pub use plugin::{CodeOrigin, CompiledPlugin};
pub use refusal::PluginRefusal;
pub use stack::{THREAD_STACK_BYTES, on_plugin_stack};

/// The version of the contract (`wit/machine.wit`) that this host implements.
pub const CONTRACT_VERSION: &str = "0.1.0";
