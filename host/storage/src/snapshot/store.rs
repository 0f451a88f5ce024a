//! The public interface to one group's snapshots.

use super::{
    group_directory::{GroupDirectory, damaged},
    incoming::IncomingSnapshot,
    incoming_tables::{IncomingTables, read_sessions},
    manifest::DataForm,
    reader::SnapshotReader,
    snapshot_index::FinishedSnapshot,
    source::SnapshotFile,
    stream_source::StreamSource,
    table_reader::TableReader,
    writer::Writer,
};
use crate::{StorageError, state::GroupState};
use bytes::Bytes;
use quorate_replica::{
    StoreStream,
    ports::{HostFault, SnapshotHeader, SnapshotInfo, SnapshotWriter, Snapshots},
};
use quorate_types::GroupId;
use std::{fmt, io::Read, sync::Arc};

/// One group's snapshots on this node. The local replica uses them through the [`Snapshots`] port, and the
/// other methods transfer them to and from peers.
pub struct SnapshotStore {
    directory: Arc<GroupDirectory>,
}

impl SnapshotStore {
    pub(super) fn new(directory: Arc<GroupDirectory>) -> Self {
        Self { directory }
    }

    #[must_use]
    pub fn group(&self) -> GroupId {
        self.directory.group
    }

    /// Lists the finished snapshots, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<SnapshotInfo> {
        self.directory.list()
    }

    /// Returns the newest of this replica's own snapshots. A received snapshot counts only once it has been
    /// loaded.
    #[must_use]
    pub fn latest(&self) -> Option<SnapshotInfo> {
        self.directory.latest()
    }

    /// Opens a snapshot for sequential reading, with checksum verification.
    ///
    /// # Errors
    /// If there is no snapshot at this index, or it cannot be opened.
    pub fn read(&self, index: u64) -> Result<Box<dyn Read + Send>, StorageError> {
        self.reader(self.directory.find(index)?)
    }

    fn reader(&self, finished: FinishedSnapshot) -> Result<Box<dyn Read + Send>, StorageError> {
        let manifest = finished.manifest.clone();
        match &manifest.form {
            DataForm::Tables(tables) => {
                let path = finished.dir.path(&self.directory.path);
                Ok(Box::new(TableReader::open(&self.directory, manifest.clone(), &path, tables)?))
            }
            DataForm::File | DataForm::Stream => {
                Ok(Box::new(SnapshotReader::open(&self.directory, finished)?))
            }
        }
    }

    /// Opens a snapshot for sending to a peer.
    ///
    /// # Errors
    /// If there is no snapshot at this index, or it cannot be opened.
    pub fn send(&self, index: u64) -> Result<SnapshotFile, StorageError> {
        SnapshotFile::open(&self.directory, index)
    }

    /// Starts receiving the snapshot that a peer announces, or resumes an interrupted transfer of it. The
    /// finished snapshot is stored alongside the existing ones until it is loaded, or Raft declines it
    /// ([`remove_unused`](Self::remove_unused)).
    ///
    /// # Errors
    /// If the manifest is invalid for this group, another snapshot is being received, or it cannot be stored.
    pub fn receive(&self, manifest: &Bytes, total_bytes: u64) -> Result<IncomingSnapshot, StorageError> {
        IncomingSnapshot::begin(self.directory.clone(), manifest, total_bytes)
    }

    /// Prepares a store machine's state for streaming to a peer. See
    /// [`receive_stream`](Self::receive_stream).
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn send_stream(&self, stream: StoreStream) -> Result<StreamSource, StorageError> {
        StreamSource::open(&self.directory, stream)
    }

    /// Starts receiving a store machine's state as a stream, or resumes an interrupted transfer of it. The
    /// result is treated like any other [received](Self::receive) snapshot, and `state` can ingest its table
    /// files directly.
    ///
    /// # Errors
    /// If the manifest is invalid for this group, another snapshot is being received, or it cannot be stored.
    pub fn receive_stream(
        &self,
        state: &Arc<GroupState>,
        manifest: &Bytes,
    ) -> Result<IncomingTables, StorageError> {
        IncomingTables::begin(self.directory.clone(), state.clone(), manifest)
    }

    /// Removes the finished snapshot at this index. Succeeds if there is none.
    ///
    /// # Errors
    /// If the snapshot cannot be removed.
    pub fn remove(&self, index: u64) -> Result<(), StorageError> {
        self.directory.remove_at(index)
    }

    /// Removes a received snapshot that Raft declined, unless the replica has taken or loaded the same
    /// snapshot, or Raft has yet to decide on another transfer of it. Call this once for each
    /// [received](Self::receive) snapshot that Raft did not accept.
    ///
    /// # Errors
    /// If the snapshot cannot be removed.
    pub fn remove_unused(&self, index: u64) -> Result<(), StorageError> {
        self.directory.release_delivery(index)
    }

    /// Removes the finished snapshots that do not belong to the log, and returns their indexes. They remain
    /// if a node stops after receiving a snapshot but before its log records it. Call this at startup, before
    /// restoring anything.
    ///
    /// # Errors
    /// If a snapshot cannot be removed.
    pub fn remove_foreign(&self, belongs: impl Fn(&SnapshotInfo) -> bool) -> Result<Vec<u64>, StorageError> {
        self.directory.remove_foreign(belongs)
    }
}

impl Snapshots for SnapshotStore {
    fn begin(&self, header: &SnapshotHeader) -> Result<Box<dyn SnapshotWriter>, HostFault> {
        Ok(Box::new(Writer::begin(self.directory.clone(), header)?))
    }

    fn newest(&self) -> Result<Option<SnapshotInfo>, HostFault> {
        Ok(self.latest())
    }

    fn newest_bytes(&self) -> Result<Option<u64>, HostFault> {
        Ok(self.directory.latest_bytes())
    }

    fn open(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        let finished = self.directory.adopt(index)?;
        match &finished.manifest.form {
            DataForm::Tables(_) => {
                let mut header = finished.manifest.info.header.clone();
                let total = usize::try_from(finished.manifest.sessions_bytes).unwrap_or(usize::MAX);
                let path = finished.dir.path(&self.directory.path);
                let sessions = read_sessions(&path, total).ok_or("its session data is incomplete".to_owned());
                let decoded = sessions.and_then(|sessions| {
                    header.point.tables.decode(sessions.freeze()).map_err(|fault| fault.to_string())
                });
                decoded.map_err(|detail| damaged(&finished.manifest, detail))?;
                Ok((header, self.reader(finished)?))
            }
            DataForm::File | DataForm::Stream => {
                let reader = SnapshotReader::open(&self.directory, finished)?;
                Ok((reader.header().clone(), Box::new(reader)))
            }
        }
    }

    fn open_state(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        let finished = self.directory.adopt(index)?;
        let header = finished.manifest.info.header.clone();
        match &finished.manifest.form {
            DataForm::Tables(_) => Ok((header, self.reader(finished)?)),
            DataForm::File | DataForm::Stream => {
                Ok((header, Box::new(SnapshotReader::open_state(&self.directory, finished)?)))
            }
        }
    }

    fn discard_through(&self, index: u64) -> Result<(), HostFault> {
        Ok(self.directory.remove_through(index)?)
    }

    fn discard(&self, index: u64) -> Result<(), HostFault> {
        Ok(self.remove(index)?)
    }
}

impl fmt::Debug for SnapshotStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SnapshotStore").field("group", &self.directory.group).finish_non_exhaustive()
    }
}
