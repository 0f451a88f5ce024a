//! Test support for replicas: plugins in native code, and random histories ([`fuzz`]).
//!
//! The unit tests of `quorate-replica` include this source as a module, so its paths must not start with `crate`.

mod counters;
pub mod fuzz;
mod plugin;

pub use counters::{CounterPlugin, Flaw};
pub use plugin::NativePlugin;
pub use quorate_replica::determinism::Random;
