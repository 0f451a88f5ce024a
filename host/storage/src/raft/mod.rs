//! Logs, hard states, replicas, tombstones and plugins. Whatever is written here is synced, because a peer or a client
//! is promised that it stays.
//!
//! A batch is checked (`staging`), and its `updates` are one write to the newest of the `segments`. What these hold is
//! known in memory (`recent`), until a `purge` moves what is still needed of the oldest into the `database`. Plugins go
//! there at once, and so does everything in a folder that older versions must still be able to open.

mod batch;
mod database;
mod entries;
mod history;
mod keys;
mod load;
mod plugins;
mod purge;
mod recent;
mod records;
mod release;
mod segmented_log;
mod segments;
mod slots;
mod staging;
mod store;
#[cfg(test)]
mod tests;
mod updates;

pub use batch::{NewReplica, RaftBatch};
pub use history::GroupHistory;
pub use load::{DamagedReplica, LoadedReplicas, StoredReplica};
pub use plugins::{PLUGIN_BYTES_MAX, StoredPlugin};
#[cfg(any(test, fuzzing))]
pub use segments::fuzz;
pub(crate) use store::RaftOpening;
pub use store::RaftStore;

/// A record as the database gives it.
type KeyAndRecord = (Box<[u8]>, Box<[u8]>);
