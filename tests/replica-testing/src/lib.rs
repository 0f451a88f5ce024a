//! Test support for replicas: a plugin in native code, and random histories ([`fuzz`]).
//!
//! The unit tests of `quorate-replica` include this source as a module, so its paths must not start with `crate`.

pub mod fuzz;
mod plugin;

pub use plugin::NativePlugin;
pub use quorate_replica::determinism::Random;
