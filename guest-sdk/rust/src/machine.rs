//! The traits for the two kinds of state machine: store machines and memory machines.

use crate::{Context, Host, Rejection, Reply, SnapshotReader, SnapshotWriter, Store, StoreView};
use std::io;

/// A state machine that keeps its state in an ordered key-value store managed by the host.
///
/// Each log entry runs on a fresh instance, so the type must not hold state. Use a unit struct, and export it
/// with [`export_store_machine!`](crate::export_store_machine).
pub trait StoreMachine: Default {
    /// Applies one committed command. Runs on every replica, and must be deterministic.
    ///
    /// # Errors
    /// Return a [`Rejection`] to refuse the command. The client receives it, and the writes are discarded.
    fn apply(&self, context: &Context, store: &mut Store, command: &[u8]) -> Result<Reply, Rejection>;

    /// Answers a read-only query. Queries bypass the log.
    ///
    /// # Errors
    /// Return a [`Rejection`] to refuse the query. The client receives it.
    fn query(&self, host: &Host, store: &StoreView, request: &[u8]) -> Result<Reply, Rejection>;
}

/// A machine that keeps its state in its own fields.
///
/// Export it with [`export_memory_machine!`](crate::export_memory_machine).
pub trait MemoryMachine: Sized {
    /// Creates the initial state.
    fn new() -> Self;

    /// Applies one committed command. Runs on every replica, and must be deterministic.
    ///
    /// # Errors
    /// Return a [`Rejection`] to refuse the command. The state must be unchanged, so validate first.
    fn apply(&mut self, context: &Context, command: &[u8]) -> Result<Reply, Rejection>;

    /// Answers a read-only query. Queries bypass the log.
    ///
    /// # Errors
    /// Return a [`Rejection`] to refuse the query. The client receives it.
    fn query(&self, host: &Host, request: &[u8]) -> Result<Reply, Rejection>;

    /// Writes the whole state. Equal states must give equal bytes, on every replica.
    ///
    /// # Errors
    /// Return an error if the state cannot be written. The replica reports it and stops.
    fn save(&self, snapshot: &mut SnapshotWriter) -> io::Result<()>;

    /// Reads the whole state, as [`save`](Self::save) wrote it.
    ///
    /// # Errors
    /// Return an error if the snapshot is invalid. The replica reports it and stops.
    fn load(snapshot: &mut SnapshotReader) -> io::Result<Self>;
}
