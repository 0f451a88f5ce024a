//! The protocol of the `naming` and `config` plugins: their commands, queries and answers, the validation of
//! names, and the selection of the instances that a subscriber sees.
//!
//! Rust clients of the plugins use these types. Clients in other languages send the same JSON.

pub mod changes;
pub mod config;
pub mod gray;
pub mod inspection;
pub mod listeners;
mod names;
pub mod naming;
pub mod search;
mod selection;

pub use names::{DEFAULT_CLUSTER, DEFAULT_GROUP, DEFAULT_NAMESPACE};
pub use selection::{SelectedInstances, select};
