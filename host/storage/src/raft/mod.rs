//! Stores Raft logs, hard states, replica records, tombstones and plugins. Every write is synced, because
//! peers and clients rely on its durability.
//!
//! A batch is validated (`staging`), and its `updates` become one write to the newest of the `segments`. An
//! in-memory `overlay` indexes the segments until a `purge` moves the live data of the oldest one into the
//! `database`. Plugins are written directly to the database, and so is everything else in a data directory
//! that older releases must still be able to open.

mod batch;
mod database;
mod entries;
mod history;
mod keys;
mod load;
mod overlay;
mod plugins;
mod purge;
mod reclaim;
mod records;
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
pub(crate) use store::RaftOpenOptions;
pub use store::RaftStore;

/// A key and its value, as RocksDB returns them.
type KeyAndRecord = (Box<[u8]>, Box<[u8]>);
