//! Reads a snapshot's data file sequentially, and verifies its checksums.

use super::{
    group_directory::{GroupDirectory, damaged},
    manifest::{Chunk, Manifest},
    snapshot_dir::DATA_FILE,
    snapshot_index::FinishedSnapshot,
};
use crate::StorageError;
use bytes::Bytes;
use quorate_replica::ports::{HostFault, SnapshotHeader};
use std::{
    fmt,
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::PathBuf,
    sync::Arc,
};

/// Reads a snapshot's data sequentially. The trailing session data is not returned, but loaded into the
/// snapshot's header. Each chunk is verified before any of its bytes are returned, and the file's length is
/// verified before end of file is reported.
///
/// Reading continues to work if the snapshot is removed.
pub struct SnapshotReader {
    manifest: Arc<Manifest>,
    header: SnapshotHeader,
    path: PathBuf,
    file: File,
    chunk: Vec<u8>,
    /// The number of bytes of `chunk` that were already returned.
    consumed: usize,
    /// The offset of the next chunk.
    offset: u64,
    /// The number of unread bytes before the session data.
    remaining: u64,
    status: ReadStatus,
}

/// Whether reading has ended. Once it has, every further read returns the same result.
enum ReadStatus {
    InProgress,
    Complete,
    Failed(String),
}

impl SnapshotReader {
    pub(super) fn open(store: &GroupDirectory, finished: FinishedSnapshot) -> Result<Self, StorageError> {
        let mut reader = Self::open_state(store, finished)?;
        if reader.manifest.sessions_bytes > 0 {
            reader.read_sessions()?;
        }
        Ok(reader)
    }

    /// Opens the snapshot to read only the state, without loading the session data into its header.
    pub(super) fn open_state(
        store: &GroupDirectory,
        finished: FinishedSnapshot,
    ) -> Result<Self, StorageError> {
        let path = finished.dir.path(&store.path).join(DATA_FILE);
        let file = File::open(&path).map_err(StorageError::io("open", &path))?;
        let manifest = finished.manifest;
        let remaining = manifest.info.bytes.saturating_sub(manifest.sessions_bytes);
        let header = manifest.info.header.clone();
        Ok(Self {
            manifest,
            header,
            path,
            file,
            chunk: Vec::new(),
            consumed: 0,
            offset: 0,
            remaining,
            status: ReadStatus::InProgress,
        })
    }

    /// Reads and verifies the session data that follows the state, and then rewinds the file.
    fn read_sessions(&mut self) -> Result<(), StorageError> {
        let Some(first) = self.manifest.chunk_at(self.remaining) else { return Ok(()) };
        let seek_error = || StorageError::io("read", &self.path);
        self.file.seek(SeekFrom::Start(first.start)).map_err(seek_error())?;
        self.offset = first.start;
        let state_bytes = usize::try_from(self.remaining - first.start).unwrap_or(usize::MAX);
        let mut bytes = Vec::new();
        while let Some(chunk) = self.manifest.chunk_at(self.offset) {
            self.read_chunk(chunk)?;
            bytes.extend_from_slice(&self.chunk);
        }
        let start = state_bytes.min(bytes.len());
        let sessions = Bytes::from(bytes).slice(start..);
        let decoded = self.header.point.tables.decode(sessions);
        decoded.map_err(|fault| damaged(&self.manifest, fault.to_string()))?;
        self.file.rewind().map_err(StorageError::io("read", &self.path))?;
        self.chunk.clear();
        self.offset = 0;
        Ok(())
    }

    /// Reads and verifies `chunk`, which must start at the file's current position.
    fn read_chunk(&mut self, chunk: Chunk) -> Result<(), StorageError> {
        self.chunk.resize(chunk.bytes, 0);
        self.file.read_exact(&mut self.chunk).map_err(|source| match source.kind() {
            io::ErrorKind::UnexpectedEof => damaged(&self.manifest, "its data is truncated"),
            _ => StorageError::io("read", &self.path)(source),
        })?;
        chunk.verify(&self.chunk).map_err(|detail| damaged(&self.manifest, detail))?;
        self.offset = self.offset.saturating_add(u64::from(self.manifest.chunk_bytes));
        Ok(())
    }

    /// The snapshot's header, from its manifest.
    #[must_use]
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// Reads and verifies the next chunk. After the last one, checks for trailing data and marks the reader
    /// as finished.
    fn next_chunk(&mut self) -> Result<(), StorageError> {
        // The session data after the state is verified by the callers that load it.
        let Some(chunk) = self.manifest.chunk_at(self.offset).filter(|_| self.remaining > 0) else {
            let end = SeekFrom::Start(self.manifest.info.bytes);
            self.file.seek(end).map_err(StorageError::io("read", &self.path))?;
            let read = self.file.read(&mut [0]).map_err(StorageError::io("read", &self.path))?;
            if read != 0 {
                return Err(damaged(&self.manifest, "unexpected trailing data"));
            }
            self.status = ReadStatus::Complete;
            return Ok(());
        };
        self.read_chunk(chunk)?;
        let bytes = usize::try_from(self.remaining).unwrap_or(usize::MAX).min(self.chunk.len());
        self.chunk.truncate(bytes);
        self.remaining = self.remaining.saturating_sub(u64::try_from(bytes).unwrap_or(u64::MAX));
        Ok(())
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        if self.consumed == self.chunk.len() {
            self.chunk.clear();
            self.consumed = 0;
            match &self.status {
                ReadStatus::InProgress => {}
                ReadStatus::Complete => return Ok(0),
                ReadStatus::Failed(detail) => {
                    return Err(io::Error::new(io::ErrorKind::InvalidData, detail.clone()));
                }
            }
            if let Err(error) = self.next_chunk() {
                self.chunk.clear();
                self.status = ReadStatus::Failed(error.to_string());
                return Err(io::Error::new(io::ErrorKind::InvalidData, HostFault::from(error)));
            }
        }
        let rest = &self.chunk[self.consumed..];
        let count = rest.len().min(buffer.len());
        buffer[..count].copy_from_slice(&rest[..count]);
        self.consumed += count;
        Ok(count)
    }
}

impl fmt::Debug for SnapshotReader {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SnapshotReader").field("path", &self.path).finish_non_exhaustive()
    }
}
