//! Tests of the engine. Each uses a small plugin written in the WebAssembly text format.

mod caller;
mod code_cache;
mod diagnostics;
mod engine;
mod execution;
mod fuel;
mod golden_fuel;
mod host;
mod instance_pool;
pub(crate) mod kit;
mod lifecycle;
mod memory;
mod messages;
mod resharding;
#[cfg(target_os = "linux")]
mod rewind;
mod slots;
mod snapshots;
mod store;
mod store_text;
mod timers;
mod traps;
mod upgrade;
mod upgrade_timer;
mod wasi;
