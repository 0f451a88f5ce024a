//! Plugins written by hand in the text format of WebAssembly, each a few instructions that do what a test is
//! about.

mod caller;
mod code_cache;
mod engine;
mod execution;
mod fuel;
mod golden_fuel;
mod host;
mod instance_pool;
pub(crate) mod kit;
mod lifecycle;
mod memory;
mod resharding;
#[cfg(target_os = "linux")]
mod rewind;
mod slots;
mod snapshots;
mod store;
mod timers;
mod traps;
mod upgrade;
mod wasi;
