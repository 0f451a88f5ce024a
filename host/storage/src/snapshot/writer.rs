//! Writes a new local snapshot in checksummed chunks, and installs it once it is complete.

use super::{
    group_directory::GroupDirectory,
    manifest::{Manifest, SNAPSHOT_CHUNK_BYTES},
    snapshot_dir::{DATA_FILE, MANIFEST_FILE, SnapshotDir},
    snapshot_index::Origin,
};
use crate::{
    StorageError,
    disk::{remove_directory, write_file_atomically},
    incremental_sync::IncrementalSyncFile,
};
use quorate_replica::ports::{HostFault, SnapshotHeader, SnapshotInfo, SnapshotWriter};
use std::{
    fs::{self, File},
    io::{self, Cursor, Read, Write},
    path::PathBuf,
    sync::Arc,
};

/// Writes a snapshot into a temporary directory, which is removed on drop.
pub(super) struct Writer {
    store: Arc<GroupDirectory>,
    header: SnapshotHeader,
    directory: PathBuf,
    file: IncrementalSyncFile,
    /// The current, partially filled chunk.
    chunk: Vec<u8>,
    chunk_crc32c: Vec<u32>,
    bytes: u64,
}

impl Writer {
    pub(super) fn begin(store: Arc<GroupDirectory>, header: &SnapshotHeader) -> Result<Self, StorageError> {
        let directory = {
            let mut snapshots = store.lock();
            store.ensure_directory(&mut snapshots)?;
            SnapshotDir::Writing { number: snapshots.next_number() }.path(&store.path)
        };
        // The parent is not synced: the directory must survive a power failure only once it is complete and
        // renamed.
        fs::create_dir(&directory).map_err(StorageError::io("create the directory", &directory))?;
        let data = directory.join(DATA_FILE);
        let file = File::create(&data).map_err(StorageError::io("create", &data))?;
        Ok(Self {
            store,
            header: header.clone(),
            directory,
            file: IncrementalSyncFile::new(file),
            chunk: Vec::with_capacity(CHUNK_BYTES),
            chunk_crc32c: Vec::new(),
            bytes: 0,
        })
    }

    fn write_chunk(&mut self) -> io::Result<()> {
        self.file.write_all(&self.chunk)?;
        self.chunk_crc32c.push(crc32c::crc32c(&self.chunk));
        self.bytes += u64::try_from(self.chunk.len()).map_err(io::Error::other)?;
        self.chunk.clear();
        Ok(())
    }

    fn complete(mut self) -> Result<SnapshotInfo, StorageError> {
        let data = self.directory.join(DATA_FILE);
        // The session data is written last, because the log index that the snapshot covers is not known until
        // now.
        let sessions = self.header.point.tables.encode();
        self.header.point.tables = self.header.point.tables.without_rows();
        self.write_all(&sessions).map_err(StorageError::io("write", &data))?;
        let sessions_bytes = u64::try_from(sessions.len()).unwrap_or(u64::MAX);
        if !self.chunk.is_empty() {
            self.write_chunk().map_err(StorageError::io("write", &data))?;
        }
        self.file.sync_all().map_err(StorageError::io("sync", &data))?;
        let checksums = std::mem::take(&mut self.chunk_crc32c);
        let (group, header) = (self.store.group, self.header.clone());
        let manifest = Manifest::new(group, header, self.bytes, sessions_bytes, checksums);
        write_file_atomically(&self.directory.join(MANIFEST_FILE), &manifest.encoded)?;
        // After a successful install, `drop` finds no directory. After a failed one, it removes the files.
        self.store.install(&self.directory, manifest, Origin::Own)
    }
}

/// [`SNAPSHOT_CHUNK_BYTES`] as a `usize`.
const CHUNK_BYTES: usize = SNAPSHOT_CHUNK_BYTES as usize;

impl Write for Writer {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.chunk.len() == CHUNK_BYTES {
            self.write_chunk()?;
        }
        let accepted = bytes.len().min(CHUNK_BYTES - self.chunk.len());
        self.chunk.extend_from_slice(&bytes[..accepted]);
        Ok(accepted)
    }

    fn flush(&mut self) -> io::Result<()> {
        // A partial chunk stays buffered until `finish` writes it.
        Ok(())
    }
}

impl SnapshotWriter for Writer {
    fn read_back(&mut self) -> Result<Box<dyn Read + Send>, HostFault> {
        let data = self.directory.join(DATA_FILE);
        let file = File::open(&data).map_err(StorageError::io("open", &data))?;
        let written = file.take(self.bytes);
        Ok(Box::new(written.chain(Cursor::new(self.chunk.clone()))))
    }

    fn set_header(&mut self, header: &SnapshotHeader) {
        self.header = header.clone();
    }

    fn finish(self: Box<Self>) -> Result<SnapshotInfo, HostFault> {
        Ok(self.complete()?)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if let Err(error) = remove_directory(&self.directory) {
            tracing::warn!(%error, "failed to remove an incomplete snapshot; it will be removed at the next start");
        }
    }
}
