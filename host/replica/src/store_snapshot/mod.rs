//! Snapshots of store machines: the keys and values of a view, as a stream of checked blocks.

mod format;
#[cfg(any(test, fuzzing))]
pub mod fuzz;
pub(crate) mod pairs;
mod stream;
#[cfg(test)]
mod tests;

use crate::{
    ReplicaFault,
    ports::{HostFault, SnapshotHeader, SnapshotInfo, Snapshots, StateLoader, StateSize, StoreView},
};
use format::BlockReader;
pub use format::{StreamDecoder, StreamMark};
use std::{io::Read, sync::Arc};
pub use stream::StoreStream;

/// A snapshot of a store machine that is yet to be written. May be sent to another thread; apply goes on
/// meanwhile.
pub struct StoreSnapshot {
    pub(crate) header: SnapshotHeader,
    pub(crate) view: Arc<dyn StoreView>,
    pub(crate) snapshots: Arc<dyn Snapshots>,
}

impl StoreSnapshot {
    /// What will be in it.
    #[must_use]
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// Turns the snapshot into a stream, to be sent without being written.
    #[must_use]
    pub fn into_stream(self) -> StoreStream {
        StoreStream::new(self.header, self.view)
    }

    /// Reads the whole state and returns the size that its snapshot would have. Reports the bytes so far after each
    /// piece of about a mebibyte.
    pub fn measure(self, mut progress: impl FnMut(u64)) -> Result<StateSize, ReplicaFault> {
        let (index, table_bytes) = (self.header.point.index, self.header.point.tables.encode().len() as u64);
        let mut bytes = table_bytes;
        let mut stream = self.into_stream();
        while stream.advance().map_err(ReplicaFault::while_doing("measuring the state"))? {
            bytes += stream.piece().len() as u64;
            progress(bytes);
        }
        Ok(StateSize { index, bytes, table_bytes: Some(table_bytes) })
    }

    /// Writes it.
    pub fn write(self) -> Result<SnapshotInfo, ReplicaFault> {
        self.write_in_pieces(|_| {})
    }

    /// Writes it, and tells behind each piece, of about a mebibyte, how many bytes it has by then.
    pub fn write_in_pieces(self, mut written: impl FnMut(u64)) -> Result<SnapshotInfo, ReplicaFault> {
        let snapshots = self.snapshots.clone();
        let write = || {
            let mut writer = snapshots.begin(&self.header)?;
            let (mut stream, mut bytes) = (self.into_stream(), 0);
            while stream.advance()? {
                writer.write_all(stream.piece())?;
                bytes += stream.piece().len() as u64;
                written(bytes);
            }
            writer.finish()
        };
        write().map_err(ReplicaFault::while_doing("writing a snapshot of the store"))
    }
}

/// Loads the pairs of a snapshot, in the chunks they were written in.
pub(crate) fn load_pairs(source: &mut dyn Read, loader: &mut dyn StateLoader) -> Result<(), HostFault> {
    let mut blocks = BlockReader::begin(source)?;
    while let Some(pairs) = blocks.next()? {
        loader.put(pairs)?;
    }
    Ok(())
}
