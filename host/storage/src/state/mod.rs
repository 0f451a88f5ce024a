//! The database that holds the states of store machines (plugins that keep their state in the node's
//! key-value store). Commits are not synced to disk automatically, because the Raft log can replay them.
//! Callers must flush a state before they compact its log.

mod commit_buffer;
mod database;
mod group;
mod handle;
mod incarnation;
mod keys;
mod loader;
mod pair_buffer;
mod size;
mod sync;
mod table_writer;
mod tables;
#[cfg(test)]
mod tests;
mod tombstones;
mod value_cache;
mod view;

pub(crate) use database::{OpenDatabase, StateDatabase, ingest};
pub use group::GroupState;
pub(crate) use keys::DataKeys;
pub(crate) use table_writer::{Table, TableWriter};
pub(crate) use view::View;
