//! Decides what a node remembers of its past: periodic samples, and a timeline of events.
//!
//! The records are the API's messages, because they are only stored and served. Nothing replicated depends on them.

mod changes;
mod contacts;
mod events;
mod problems;
mod samples;
#[cfg(test)]
mod tests;
mod timeline;

pub use changes::ChangeTracker;
pub use contacts::{ContactTracker, Contacts};
pub use events::{ReplicaEvent, event, trap_detail};
pub use problems::ProblemTracker;
pub use samples::{SAMPLE_MS, SAMPLES_MAX, Samples, increase, is_redirect, step_ms};
pub use timeline::{EventFilter, Timeline, keep_newest, merge};
