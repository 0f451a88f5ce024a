//! Collects a node's metrics for a scrape.
//!
//! Workers update relaxed atomics, once per entry rather than per command. A scrape reads them and sends one
//! request to each Raft worker. The size of the response does not grow with the number of hibernating groups.

mod groups;
mod outboxes;
mod placement;
mod problems;
mod ranges;
mod retention;
mod scrape;
mod system;
mod tenants;

pub use crate::counters::{Distribution, Family, Labels, MetricKind, Sample, SampleValue};
pub use scrape::NodeMetrics;
