//! Reads a snapshot's data file sequentially, and verifies its checksums.

use super::{
    group_folder::{GroupFolder, damaged},
    manifest::{Chunk, Manifest},
    snapshot_dir::DATA,
    snapshot_index::Finished,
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

/// Reads a snapshot's data sequentially, without the trailing session data, which is loaded into its header.
/// Each chunk is verified before any of its bytes are returned, and the file's length before the end is
/// reported.
///
/// Reading continues to work if the snapshot is removed.
pub struct SnapshotReader {
    manifest: Arc<Manifest>,
    header: SnapshotHeader,
    path: PathBuf,
    file: File,
    chunk: Vec<u8>,
    /// The number of bytes of `chunk` that were already returned.
    given: usize,
    /// The offset of the next chunk.
    offset: u64,
    /// The number of unread bytes before the session data.
    left: u64,
    end: End,
}

/// Whether reading has ended. Once it has, every further read returns the same result.
enum End {
    NotYet,
    Whole,
    Failed(String),
}

impl SnapshotReader {
    pub(super) fn open(store: &GroupFolder, finished: Finished) -> Result<Self, StorageError> {
        let mut reader = Self::open_state(store, finished)?;
        if reader.manifest.sessions_bytes > 0 {
            reader.read_sessions()?;
        }
        Ok(reader)
    }

    /// Opens the snapshot without loading the host's tables, such as sessions, into its header.
    pub(super) fn open_state(store: &GroupFolder, finished: Finished) -> Result<Self, StorageError> {
        let path = finished.dir.path(&store.path).join(DATA);
        let file = File::open(&path).map_err(StorageError::io("open", &path))?;
        let manifest = finished.manifest;
        let left = manifest.info.bytes.saturating_sub(manifest.sessions_bytes);
        let header = manifest.info.header.clone();
        Ok(Self {
            manifest,
            header,
            path,
            file,
            chunk: Vec::new(),
            given: 0,
            offset: 0,
            left,
            end: End::NotYet,
        })
    }

    /// Reads and verifies the session data that follows the state, and then rewinds the file.
    fn read_sessions(&mut self) -> Result<(), StorageError> {
        let Some(first) = self.manifest.chunk_at(self.left) else { return Ok(()) };
        let seeking = || StorageError::io("read", &self.path);
        self.file.seek(SeekFrom::Start(first.start)).map_err(seeking())?;
        self.offset = first.start;
        let before = usize::try_from(self.left - first.start).unwrap_or(usize::MAX);
        let mut bytes = Vec::new();
        while let Some(chunk) = self.manifest.chunk_at(self.offset) {
            self.read_chunk(chunk)?;
            bytes.extend_from_slice(&self.chunk);
        }
        let start = before.min(bytes.len());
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
        chunk.check(&self.chunk).map_err(|what| damaged(&self.manifest, what))?;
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
        let Some(chunk) = self.manifest.chunk_at(self.offset).filter(|_| self.left > 0) else {
            let end = SeekFrom::Start(self.manifest.info.bytes);
            self.file.seek(end).map_err(StorageError::io("read", &self.path))?;
            let read = self.file.read(&mut [0]).map_err(StorageError::io("read", &self.path))?;
            if read != 0 {
                return Err(damaged(&self.manifest, "unexpected trailing data"));
            }
            self.end = End::Whole;
            return Ok(());
        };
        self.read_chunk(chunk)?;
        let bytes = usize::try_from(self.left).unwrap_or(usize::MAX).min(self.chunk.len());
        self.chunk.truncate(bytes);
        self.left = self.left.saturating_sub(u64::try_from(bytes).unwrap_or(u64::MAX));
        Ok(())
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if buffer.is_empty() {
            return Ok(0);
        }
        if self.given == self.chunk.len() {
            self.chunk.clear();
            self.given = 0;
            match &self.end {
                End::NotYet => {}
                End::Whole => return Ok(0),
                End::Failed(what) => return Err(io::Error::new(io::ErrorKind::InvalidData, what.clone())),
            }
            if let Err(error) = self.next_chunk() {
                self.chunk.clear();
                self.end = End::Failed(error.to_string());
                return Err(io::Error::new(io::ErrorKind::InvalidData, HostFault::from(error)));
            }
        }
        let rest = &self.chunk[self.given..];
        let given = rest.len().min(buffer.len());
        buffer[..given].copy_from_slice(&rest[..given]);
        self.given += given;
        Ok(given)
    }
}

impl fmt::Debug for SnapshotReader {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SnapshotReader").field("path", &self.path).finish_non_exhaustive()
    }
}
