//! Stores snapshots as files, and sends them to and receives them from peers.
//!
//! ```text
//! snapshots/<group>/
//!   <index>-<generation>/     complete: `manifest`, and `data` or the table files of a received state
//!   taking-<number>/          being written
//!   incoming-<index>-<term>/  being received; retained after an interruption, so that the transfer can resume
//!   removed-<number>/         being removed
//!   reading-<number>/         a temporary database through which table files are read
//! ```
//!
//! A new snapshot is made durable under its temporary name and then renamed, after which its parent directory
//! is synced.
//!
//! A snapshot's *session data* encodes all the tables that the host, rather than the plugin, keeps for a
//! group: sessions, retained events, idempotency keys and resharding slices (state in transit between
//! shards). These tables are unrelated to RocksDB's *table files*.

mod directories;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod group_directory;
mod import;
mod incoming;
mod incoming_tables;
mod manifest;
mod reader;
mod snapshot_dir;
mod snapshot_index;
mod source;
mod store;
mod stream_source;
mod table_reader;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use directories::SnapshotDirectories;
pub use import::{ImportFailure, SnapshotImport};
pub use incoming::IncomingSnapshot;
pub use incoming_tables::IncomingTables;
pub use manifest::{MANIFEST_BYTES_MAX, SNAPSHOT_CHUNK_BYTES};
pub use reader::SnapshotReader;
pub use source::SnapshotFile;
pub use store::SnapshotStore;
pub use stream_source::StreamSource;
