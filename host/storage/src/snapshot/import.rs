//! Writes the first snapshot of an imported group from untrusted bytes.

use super::{IncomingTables, SnapshotStore, manifest::Manifest};
use crate::GroupState;
use bytes::Bytes;
use quorate_replica::{
    portable::PairFramer,
    ports::{GroupLimits, HostFault, SnapshotHeader, SnapshotWriter, Snapshots, StateStore},
};
use quorate_types::MachineKind;
use std::{
    hash::{BuildHasher, RandomState},
    sync::Arc,
};

/// The reason why an import failed.
#[derive(Debug, thiserror::Error)]
pub enum ImportFailure {
    /// The state is malformed, or exceeds the group's limits.
    #[error("{0}")]
    Invalid(String),
    /// The node could not store the state.
    #[error(transparent)]
    Storage(#[from] HostFault),
}

/// Writes a state as the snapshot of a replica that has never been opened. All methods block.
pub struct SnapshotImport {
    sink: Sink,
    /// `None` for a memory machine, whose bytes are opaque.
    framer: Option<PairFramer>,
    bytes: u64,
    snapshot_bytes_max: u64,
}

struct Sink {
    snapshots: Arc<SnapshotStore>,
    state: Arc<GroupState>,
    header: SnapshotHeader,
    target: Option<Target>,
}

enum Target {
    /// For a memory machine, and for a store that is too small for table files.
    File(Box<dyn SnapshotWriter>),
    /// Table files, which the database ingests without copying them.
    Tables(Box<IncomingTables>),
}

impl SnapshotImport {
    /// Starts an import. Only one may run per group at a time.
    ///
    /// # Errors
    /// If the replica already has a snapshot.
    pub fn begin(
        snapshots: Arc<SnapshotStore>,
        state: Arc<GroupState>,
        header: SnapshotHeader,
        limits: &GroupLimits,
    ) -> Result<Self, ImportFailure> {
        if !snapshots.list().is_empty() {
            return Err(ImportFailure::Invalid("the group has already received a state".to_owned()));
        }
        let salt = RandomState::new().hash_one(header.point.index);
        let framer = || PairFramer::with_limits(limits).with_tables(&header.point.tables, limits, salt);
        Ok(Self {
            framer: (header.kind == MachineKind::Store).then(framer),
            sink: Sink { snapshots, state, header, target: None },
            bytes: 0,
            snapshot_bytes_max: limits.snapshot_bytes_max,
        })
    }

    /// Appends the next bytes: key-value pairs for a store machine, or saved bytes for a memory machine.
    ///
    /// # Errors
    /// If the bytes are invalid or cannot be written.
    pub fn write(&mut self, bytes: Bytes) -> Result<(), ImportFailure> {
        self.bytes = self.bytes.saturating_add(bytes.len() as u64);
        let max = self.snapshot_bytes_max;
        match &mut self.framer {
            Some(framer) => Ok(self
                .sink
                .write(&framer.push(&bytes).map_err(|fault| invalid(&fault))?, Sink::open_tables)?),
            None if self.bytes > max => {
                Err(ImportFailure::Invalid(format!("the state exceeds snapshot_bytes_max, which is {max}")))
            }
            None => Ok(self.sink.write(&[bytes], Sink::open_file)?),
        }
    }

    /// Makes the snapshot durable, so that the replica opens from it.
    ///
    /// # Errors
    /// If the state is incomplete or cannot be written.
    pub fn finish(mut self) -> Result<(), ImportFailure> {
        if let Some(framer) = self.framer {
            self.sink.write(&framer.finish().map_err(|fault| invalid(&fault))?, Sink::open_file)?;
        }
        Ok(self.sink.finish()?)
    }
}

fn invalid(fault: &HostFault) -> ImportFailure {
    ImportFailure::Invalid(fault.to_string())
}

impl Sink {
    fn open_file(&self) -> Result<Target, HostFault> {
        Ok(Target::File(self.snapshots.begin(&self.header)?))
    }

    fn open_tables(&self) -> Result<Target, HostFault> {
        let rows = self.header.point.tables.encode();
        let manifest = Manifest::for_stream(self.snapshots.group(), self.header.clone(), rows.len() as u64);
        let mut tables = self.snapshots.receive_stream(&self.state, &manifest.encoded)?;
        // Unlike a transfer between nodes, an import cannot resume, because the client may send different
        // bytes the second time.
        if tables.received_bytes() != Some(0) {
            return Err(HostFault::from_message("an earlier upload was interrupted; begin the import again"));
        }
        // The events and idempotency keys precede the pairs.
        tables.write(0, &rows)?;
        Ok(Target::Tables(Box::new(tables)))
    }

    /// Writes chunks of the snapshot. The first chunk triggers `open`.
    fn write(
        &mut self,
        chunks: &[Bytes],
        open: fn(&Self) -> Result<Target, HostFault>,
    ) -> Result<(), HostFault> {
        for chunk in chunks {
            let target = self.target.take().map_or_else(|| open(self), Ok)?;
            match self.target.insert(target) {
                Target::File(file) => file.write_all(chunk)?,
                Target::Tables(tables) => tables.write(tables.received_bytes().unwrap_or_default(), chunk)?,
            }
        }
        Ok(())
    }

    fn finish(mut self) -> Result<(), HostFault> {
        match self.target.take().map_or_else(|| self.open_file(), Ok)? {
            Target::File(file) => file.finish().map(drop),
            Target::Tables(tables) => {
                tables.finish()?;
                // Opening a received snapshot marks it as the replica's own.
                self.snapshots.open(self.header.point.index)?;
                // Only this handle knows the staged table files. If it cannot ingest them, the replica reads
                // them when it opens.
                self.state.ingest_prepared(&self.header.point).map(drop)
            }
        }
    }
}
