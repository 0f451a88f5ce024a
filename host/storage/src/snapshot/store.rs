//! The public interface to one group's snapshots.

use super::{
    group_folder::{GroupFolder, damaged},
    incoming::IncomingSnapshot,
    incoming_tables::{IncomingTables, read_sessions},
    manifest::Form,
    reader::SnapshotReader,
    snapshot_index::Finished,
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
    folder: Arc<GroupFolder>,
}

impl SnapshotStore {
    pub(super) fn new(folder: Arc<GroupFolder>) -> Self {
        Self { folder }
    }

    #[must_use]
    pub fn group(&self) -> GroupId {
        self.folder.group
    }

    /// Lists the finished snapshots, oldest first.
    #[must_use]
    pub fn list(&self) -> Vec<SnapshotInfo> {
        self.folder.list()
    }

    /// Returns the newest of this replica's own snapshots. A received snapshot counts only once it has been
    /// loaded.
    #[must_use]
    pub fn latest(&self) -> Option<SnapshotInfo> {
        self.folder.latest()
    }

    /// Opens a snapshot for sequential reading, with checksum verification.
    ///
    /// # Errors
    /// If there is no snapshot at this index, or it cannot be opened.
    pub fn read(&self, index: u64) -> Result<Box<dyn Read + Send>, StorageError> {
        self.reader(self.folder.find(index)?)
    }

    fn reader(&self, finished: Finished) -> Result<Box<dyn Read + Send>, StorageError> {
        let manifest = finished.manifest.clone();
        match &manifest.form {
            Form::Tables(tables) => {
                let from = finished.dir.path(&self.folder.path);
                Ok(Box::new(TableReader::open(&self.folder, manifest.clone(), &from, tables)?))
            }
            Form::Data | Form::Stream => Ok(Box::new(SnapshotReader::open(&self.folder, finished)?)),
        }
    }

    /// Opens a snapshot for sending to a peer.
    ///
    /// # Errors
    /// If there is no snapshot at this index, or it cannot be opened.
    pub fn send(&self, index: u64) -> Result<SnapshotFile, StorageError> {
        SnapshotFile::open(&self.folder, index)
    }

    /// Starts receiving the snapshot that a peer announces, or resumes an interrupted transfer of it. The
    /// finished snapshot is stored alongside the existing ones until it is loaded, or Raft declines it
    /// ([`remove_unused`](Self::remove_unused)).
    ///
    /// # Errors
    /// If the manifest is invalid for this group, another snapshot is being received, or it cannot be stored.
    pub fn receive(&self, manifest: &Bytes, total_bytes: u64) -> Result<IncomingSnapshot, StorageError> {
        IncomingSnapshot::begin(self.folder.clone(), manifest, total_bytes)
    }

    /// Prepares a store machine's state for streaming to a peer. See
    /// [`receive_stream`](Self::receive_stream).
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn send_stream(&self, stream: StoreStream) -> Result<StreamSource, StorageError> {
        StreamSource::open(&self.folder, stream)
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
        IncomingTables::begin(self.folder.clone(), state.clone(), manifest)
    }

    /// Removes the finished snapshot at this index. Succeeds if there is none.
    ///
    /// # Errors
    /// If the snapshot cannot be removed.
    pub fn remove(&self, index: u64) -> Result<(), StorageError> {
        self.folder.remove_at(index)
    }

    /// Removes a received snapshot that Raft declined, unless it has become this replica's own, or another
    /// delivery of it is still pending. Call this once for each [received](Self::receive) snapshot that Raft
    /// did not accept.
    ///
    /// # Errors
    /// If the snapshot cannot be removed.
    pub fn remove_unused(&self, index: u64) -> Result<(), StorageError> {
        self.folder.remove_unused(index)
    }

    /// Removes the finished snapshots that do not belong to the log, and returns their indexes. They remain
    /// if a node stops after receiving a snapshot but before its log records it. Call this at startup, before
    /// restoring anything.
    ///
    /// # Errors
    /// If a snapshot cannot be removed.
    pub fn remove_foreign(&self, belongs: impl Fn(&SnapshotInfo) -> bool) -> Result<Vec<u64>, StorageError> {
        self.folder.remove_foreign(belongs)
    }
}

impl Snapshots for SnapshotStore {
    fn begin(&self, header: &SnapshotHeader) -> Result<Box<dyn SnapshotWriter>, HostFault> {
        Ok(Box::new(Writer::begin(self.folder.clone(), header)?))
    }

    fn newest(&self) -> Result<Option<SnapshotInfo>, HostFault> {
        Ok(self.latest())
    }

    fn newest_bytes(&self) -> Result<Option<u64>, HostFault> {
        Ok(self.folder.latest_bytes())
    }

    fn open(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        let finished = self.folder.adopt(index)?;
        match &finished.manifest.form {
            Form::Tables(_) => {
                let mut header = finished.manifest.info.header.clone();
                let total = usize::try_from(finished.manifest.sessions_bytes).unwrap_or(usize::MAX);
                let from = finished.dir.path(&self.folder.path);
                let sessions = read_sessions(&from, total).ok_or("its session data is incomplete".to_owned());
                let decoded = sessions.and_then(|sessions| {
                    header.point.tables.decode(sessions.freeze()).map_err(|fault| fault.to_string())
                });
                decoded.map_err(|what| damaged(&finished.manifest, what))?;
                Ok((header, self.reader(finished)?))
            }
            Form::Data | Form::Stream => {
                let reader = SnapshotReader::open(&self.folder, finished)?;
                Ok((reader.header().clone(), Box::new(reader)))
            }
        }
    }

    fn open_state(&self, index: u64) -> Result<(SnapshotHeader, Box<dyn Read + Send>), HostFault> {
        let finished = self.folder.adopt(index)?;
        let header = finished.manifest.info.header.clone();
        match &finished.manifest.form {
            Form::Tables(_) => Ok((header, self.reader(finished)?)),
            Form::Data | Form::Stream => {
                Ok((header, Box::new(SnapshotReader::open_state(&self.folder, finished)?)))
            }
        }
    }

    fn discard_through(&self, index: u64) -> Result<(), HostFault> {
        Ok(self.folder.remove_through(index)?)
    }

    fn discard(&self, index: u64) -> Result<(), HostFault> {
        Ok(self.remove(index)?)
    }
}

impl fmt::Debug for SnapshotStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SnapshotStore").field("group", &self.folder.group).finish_non_exhaustive()
    }
}
