//! Writes and loads the snapshots of store machines: the keys and values of a view, as a stream of
//! checksummed blocks.

mod format;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub(crate) mod pairs;
mod stream;
#[cfg(test)]
mod tests;

use crate::{
    ReplicaFault,
    host_keys::PluginView,
    ports::{HostFault, SnapshotHeader, SnapshotInfo, Snapshots, StateLoader, StateSize, StoreView},
};
use format::BlockReader;
pub use format::{StreamDecoder, StreamPosition};
use std::{io::Read, sync::Arc};
pub use stream::StoreStream;

/// A store machine's state at one index, not yet written as a snapshot. It can be written on another thread
/// while the replica keeps applying entries.
pub struct StoreSnapshot {
    pub(crate) header: SnapshotHeader,
    pub(crate) view: Arc<dyn StoreView>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
}

impl StoreSnapshot {
    /// Returns the header that describes the captured state.
    #[must_use]
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// Turns the snapshot into a stream, so that it can be sent without being written to disk.
    #[must_use]
    pub fn into_stream(self) -> StoreStream {
        StoreStream::new(self.header, self.view)
    }

    /// Reads the plugin's whole state, and returns the size that a snapshot would have. Calls `progress` with the
    /// byte count so far after each chunk of about 1 MiB.
    pub fn measure(mut self, mut progress: impl FnMut(u64)) -> Result<StateSize, ReplicaFault> {
        let (index, tables) = (self.header.point.index, &self.header.point.tables);
        let table_bytes = tables.encode().len() as u64 + tables.stored_bytes();
        if tables.is_on_disk() {
            self.view = Arc::new(PluginView(self.view));
        }
        let mut bytes = table_bytes;
        let mut stream = self.into_stream();
        while stream.advance().map_err(ReplicaFault::context("measuring the state"))? {
            bytes += stream.chunk().len() as u64;
            progress(bytes);
        }
        Ok(StateSize { index, bytes, table_bytes: Some(table_bytes) })
    }

    /// Writes the snapshot, and makes it durable.
    pub fn write(self) -> Result<SnapshotInfo, ReplicaFault> {
        self.write_with_progress(|_| {})
    }

    /// Like `write`, but calls `progress` with the byte count so far after each chunk of about 1 MiB.
    pub fn write_with_progress(self, mut progress: impl FnMut(u64)) -> Result<SnapshotInfo, ReplicaFault> {
        let snapshots = self.snapshots.clone();
        let write = || {
            let mut writer = snapshots.begin(&self.header)?;
            let (mut stream, mut bytes) = (self.into_stream(), 0);
            while stream.advance()? {
                writer.write_all(stream.chunk())?;
                bytes += stream.chunk().len() as u64;
                progress(bytes);
            }
            writer.finish()
        };
        write().map_err(ReplicaFault::context("writing a snapshot of the store"))
    }
}

/// Passes the pairs of a snapshot to `loader`, one block at a time.
pub(crate) fn load_pairs(source: &mut dyn Read, loader: &mut dyn StateLoader) -> Result<(), HostFault> {
    let mut blocks = BlockReader::begin(source)?;
    while let Some(pairs) = blocks.next_block()? {
        loader.put(pairs)?;
    }
    Ok(())
}
