//! Reads a snapshot's data file at arbitrary offsets, for sending to a peer.

use super::{
    group_directory::{GroupDirectory, damaged},
    manifest::{Chunk, Manifest},
    snapshot_dir::DATA_FILE,
};
use crate::StorageError;
use bytes::Bytes;
use quorate_replica::ports::SnapshotInfo;
use std::{
    fmt,
    fs::File,
    io::{self, Read, Seek, SeekFrom},
    path::PathBuf,
    sync::Arc,
};

/// Random access to a snapshot's data, for sending to a peer. Each chunk is verified before any of its bytes
/// are returned.
///
/// Reading continues to work if the snapshot is removed.
pub struct SnapshotFile {
    manifest: Arc<Manifest>,
    path: PathBuf,
    file: File,
    /// The most recently read chunk, cached so that small reads do not verify it repeatedly.
    cached_chunk: Option<(Chunk, Bytes)>,
}

impl SnapshotFile {
    pub(super) fn open(store: &GroupDirectory, index: u64) -> Result<Self, StorageError> {
        let finished = store.find(index)?;
        let path = finished.dir.path(&store.path).join(DATA_FILE);
        let file = File::open(&path).map_err(StorageError::io("open", &path))?;
        Ok(Self { manifest: finished.manifest, path, file, cached_chunk: None })
    }

    #[must_use]
    pub fn info(&self) -> &SnapshotInfo {
        &self.manifest.info
    }

    /// The manifest, which the receiver needs before the first byte: see
    /// [`SnapshotStore::receive`](crate::SnapshotStore::receive).
    #[must_use]
    pub fn manifest(&self) -> Bytes {
        self.manifest.encoded.clone()
    }

    /// The size of the snapshot's data file.
    #[must_use]
    pub fn total_bytes(&self) -> u64 {
        self.manifest.info.bytes
    }

    /// Reads up to `bytes_max` bytes at `offset`. Returns at least one byte, unless the end is reached or
    /// `bytes_max` is 0.
    ///
    /// # Errors
    /// If the data cannot be read, or is damaged.
    pub fn read_at(&mut self, offset: u64, bytes_max: usize) -> Result<Bytes, StorageError> {
        let Some(chunk) = self.manifest.chunk_at(offset) else { return Ok(Bytes::new()) };
        let bytes = self.load_chunk(chunk)?;
        let Ok(from) = usize::try_from(offset - chunk.start) else { return Ok(Bytes::new()) };
        Ok(bytes.slice(from..bytes.len().min(from.saturating_add(bytes_max))))
    }

    fn load_chunk(&mut self, chunk: Chunk) -> Result<Bytes, StorageError> {
        if let Some((cached, bytes)) = &self.cached_chunk
            && *cached == chunk
        {
            return Ok(bytes.clone());
        }
        let mut bytes = vec![0; chunk.bytes];
        let read =
            self.file.seek(SeekFrom::Start(chunk.start)).and_then(|_| self.file.read_exact(&mut bytes));
        read.map_err(|source| match source.kind() {
            io::ErrorKind::UnexpectedEof => damaged(&self.manifest, "its data is truncated"),
            _ => StorageError::io("read", &self.path)(source),
        })?;
        chunk.verify(&bytes).map_err(|detail| damaged(&self.manifest, detail))?;
        let bytes = Bytes::from(bytes);
        self.cached_chunk = Some((chunk, bytes.clone()));
        Ok(bytes)
    }
}

impl fmt::Debug for SnapshotFile {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("SnapshotFile").field("path", &self.path).finish_non_exhaustive()
    }
}
