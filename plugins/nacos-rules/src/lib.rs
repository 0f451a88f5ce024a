//! What the plugins `naming` and `config` are told and answer, what names may be, and what a subscriber sees of
//! a service.
//!
//! Whoever speaks to the plugins in Rust uses these types; everybody else writes the same JSON.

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
pub use selection::{Selected, select};
