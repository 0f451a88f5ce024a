//! What a node has counted and measured, for those who watch it.
//!
//! Workers count with relaxed atomics, all commands of an entry at a time. Whoever scrapes reads what they
//! have and asks the shard one question, whose answer does not grow with the number of groups that sleep.

mod groups;
mod placement;
mod ranges;
mod retention;
mod scrape;
mod system;
mod tenants;
mod troubles;

pub use crate::counters::{Distribution, Family, Kind, Labels, Sample, Value};
pub use scrape::NodeMetrics;
