//! Receives a file-based snapshot from a peer, with checksum validation and resumption.

use super::{
    group_directory::{GroupDirectory, read_manifest},
    manifest::{DataForm, Manifest},
    snapshot_dir::{DATA_FILE, MANIFEST_FILE, PROGRESS_FILE},
    snapshot_index::Origin,
};
use crate::{
    StorageError,
    disk::{create_directory, remove_directory, write_file_atomically},
    incremental_sync::IncrementalSyncFile,
    record::{seal, unseal},
};
use bytes::Bytes;
use quorate_replica::ports::SnapshotInfo;
use std::{
    fmt,
    fs::{self, OpenOptions},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    sync::Arc,
};

/// The key that is mixed into the checksum of the record of a transfer's progress.
const PROGRESS_KEY: &[u8] = b"quorate received bytes";
/// The number of bytes between saves of a transfer's progress. At most this much is resent after a crash.
const PROGRESS_INTERVAL_BYTES: u64 = 64 << 20;

/// A snapshot that is being received from a peer.
///
/// If this is dropped before it is finished, the received data is retained.
/// [`SnapshotStore::receive`](crate::SnapshotStore::receive) with the same manifest then resumes the
/// transfer, even after a restart.
pub struct IncomingSnapshot {
    store: Arc<GroupDirectory>,
    manifest: Manifest,
    /// `None` if an identical snapshot is already stored.
    transfer: Option<Transfer>,
}

/// The part of a snapshot that has been received. Every complete chunk has been verified.
struct Transfer {
    directory: PathBuf,
    file: IncrementalSyncFile,
    received: u64,
    /// The received bytes of the current, incomplete chunk.
    chunk: Vec<u8>,
    /// The number of durable bytes, as saved in the progress record. A later transfer resumes there, because
    /// data beyond it may exist only in the page cache.
    durable_bytes: u64,
}

impl IncomingSnapshot {
    pub(super) fn begin(
        store: Arc<GroupDirectory>,
        manifest: &Bytes,
        total_bytes: u64,
    ) -> Result<Self, StorageError> {
        let group = store.group;
        let refused = |reason: String| StorageError::SnapshotRefused { group, reason };
        let manifest = Manifest::read(group, manifest.clone()).map_err(refused)?;
        if manifest.form != DataForm::File {
            return Err(refused("expected a file-based snapshot".into()));
        }
        if manifest.info.bytes != total_bytes {
            let reason = format!(
                "{total_bytes} bytes were announced, but its manifest declares {}",
                manifest.info.bytes
            );
            return Err(refused(reason));
        }
        if store.find(manifest.index()).is_ok_and(|finished| finished.manifest.encoded == manifest.encoded) {
            return Ok(Self { store, manifest, transfer: None });
        }
        store.begin_receiving()?;
        // From here on, every failure or drop must release the exclusive right to receive a snapshot, so that
        // another transfer can start.
        let mut incoming = Self { store, manifest, transfer: None };
        let opened = incoming.open();
        match opened {
            Ok(transfer) => incoming.transfer = Some(transfer),
            Err(error) => {
                incoming.store.lock().is_receiving = false;
                return Err(error);
            }
        }
        Ok(incoming)
    }

    /// The metadata of the snapshot being received.
    #[must_use]
    pub fn info(&self) -> &SnapshotInfo {
        &self.manifest.info
    }

    /// The number of bytes received so far, which is the offset of the next write.
    #[must_use]
    pub fn received_bytes(&self) -> u64 {
        self.transfer.as_ref().map_or(self.manifest.info.bytes, |transfer| transfer.received)
    }

    /// Appends `bytes` at `offset`, which must equal [`received_bytes`](Self::received_bytes).
    ///
    /// # Errors
    /// If the offset is wrong, the data exceeds the snapshot's size, or it cannot be written. Also if a chunk
    /// fails its checksum, in which case the transfer rewinds to the start of that chunk.
    pub fn write(&mut self, offset: u64, mut bytes: &[u8]) -> Result<(), StorageError> {
        let expected = self.received_bytes();
        if offset != expected {
            return Err(StorageError::ChunkOffsetMismatch { expected, found: offset });
        }
        let Some(transfer) = &mut self.transfer else { return Ok(()) };
        while !bytes.is_empty() {
            let Some(chunk) = self.manifest.chunk_at(transfer.received) else {
                return Err(damaged_in_transit(
                    &self.manifest,
                    format!("received more than the expected {} bytes", self.manifest.info.bytes),
                ));
            };
            let (part, rest) = bytes.split_at(bytes.len().min(chunk.bytes - transfer.chunk.len()));
            transfer
                .file
                .write_all(part)
                .map_err(StorageError::io("write", &transfer.directory.join(DATA_FILE)))?;
            transfer.chunk.extend_from_slice(part);
            transfer.received += u64::try_from(part.len()).unwrap_or(0);
            bytes = rest;
            if transfer.chunk.len() == chunk.bytes {
                if let Err(detail) = chunk.verify(&transfer.chunk) {
                    transfer.rewind(chunk.start)?;
                    return Err(damaged_in_transit(&self.manifest, detail));
                }
                transfer.chunk.clear();
                if transfer.received - transfer.durable_bytes >= PROGRESS_INTERVAL_BYTES {
                    transfer.save_progress()?;
                }
            }
        }
        Ok(())
    }

    /// Makes the fully received snapshot durable, and then installs it.
    ///
    /// # Errors
    /// If bytes are missing (the received data is then retained), or the snapshot cannot be synced or
    /// installed.
    pub fn finish(mut self) -> Result<SnapshotInfo, StorageError> {
        let Some(transfer) = &mut self.transfer else {
            return self
                .store
                .record_redelivery(self.manifest.index(), &self.manifest.info.header)
                .ok_or_else(|| StorageError::SnapshotRefused {
                    group: self.manifest.group,
                    reason: "the local copy was removed during the transfer; send it again".into(),
                });
        };
        let (received, total) = (transfer.received, self.manifest.info.bytes);
        if received != total {
            return Err(damaged_in_transit(
                &self.manifest,
                format!("received only {received} of {total} bytes"),
            ));
        }
        transfer.file.sync_all().map_err(StorageError::io("sync", &transfer.directory.join(DATA_FILE)))?;
        // There is no more progress to save on drop.
        transfer.durable_bytes = received;
        self.store.install(&transfer.directory, self.manifest.clone(), Origin::Received { deliveries: 1 })
    }

    /// Resumes an earlier transfer of the same snapshot, or starts a new one. Removes the leftovers of all
    /// other transfers.
    fn open(&self) -> Result<Transfer, StorageError> {
        let store = &self.store;
        let directory = store.incoming_directory(&self.manifest)?;
        let is_same_snapshot = read_manifest(&directory, store.group)
            .is_ok_and(|manifest| manifest.encoded == self.manifest.encoded);
        if !is_same_snapshot {
            remove_directory(&directory)?;
            create_directory(&directory)?;
            write_file_atomically(&directory.join(MANIFEST_FILE), &self.manifest.encoded)?;
        }
        Transfer::open(directory, &self.manifest)
    }
}

impl Transfer {
    fn open(directory: PathBuf, manifest: &Manifest) -> Result<Self, StorageError> {
        let data = directory.join(DATA_FILE);
        let file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(&data)
            .map_err(StorageError::io("open", &data))?;
        let file = IncrementalSyncFile::new(file);
        let durable_bytes = read_progress(&directory);
        let mut transfer = Self { directory, file, received: 0, chunk: Vec::new(), durable_bytes };
        let complete_bytes = transfer.check_chunks(manifest).map_err(StorageError::io("read", &data))?;
        transfer.rewind(complete_bytes)?;
        transfer.durable_bytes = complete_bytes;
        Ok(transfer)
    }

    /// Syncs the complete chunks, and saves their total size in the progress record.
    fn save_progress(&mut self) -> Result<(), StorageError> {
        let complete_bytes = self.received - u64::try_from(self.chunk.len()).unwrap_or(0);
        if complete_bytes > self.durable_bytes {
            self.file.sync_all().map_err(StorageError::io("sync", &self.directory.join(DATA_FILE)))?;
            write_file_atomically(
                &self.directory.join(PROGRESS_FILE),
                &seal(PROGRESS_KEY, &[&complete_bytes.to_be_bytes()]),
            )?;
            self.durable_bytes = complete_bytes;
        }
        Ok(())
    }

    /// Verifies the durable part of the file, and returns the offset of the first incomplete or corrupt
    /// chunk.
    fn check_chunks(&mut self, manifest: &Manifest) -> io::Result<u64> {
        let mut offset = 0;
        while let Some(chunk) = manifest.chunk_at(offset).filter(|_| offset < self.durable_bytes) {
            self.chunk.resize(chunk.bytes, 0);
            match self.file.file().read_exact(&mut self.chunk) {
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => break,
                read => read?,
            }
            if chunk.verify(&self.chunk).is_err() {
                break;
            }
            offset += u64::try_from(chunk.bytes).map_err(io::Error::other)?;
        }
        Ok(offset)
    }

    /// Discards everything from `offset`, which is a chunk boundary, onward.
    fn rewind(&mut self, offset: u64) -> Result<(), StorageError> {
        let file = self.file.file();
        let rewound = file.set_len(offset).and_then(|()| file.seek(SeekFrom::Start(offset)));
        rewound.map_err(StorageError::io("cut", &self.directory.join(DATA_FILE)))?;
        self.received = offset;
        self.chunk.clear();
        Ok(())
    }
}

/// Reads the progress that an earlier transfer saved. Returns 0 if the record is missing or invalid.
fn read_progress(directory: &Path) -> u64 {
    let record = fs::read(directory.join(PROGRESS_FILE)).unwrap_or_default();
    unseal(PROGRESS_KEY, &record).ok().and_then(|bytes| bytes.try_into().ok()).map_or(0, u64::from_be_bytes)
}

fn damaged_in_transit(manifest: &Manifest, detail: impl Into<String>) -> StorageError {
    StorageError::SnapshotDamaged { group: manifest.group, index: manifest.index(), detail: detail.into() }
}

impl Drop for IncomingSnapshot {
    fn drop(&mut self) {
        if let Some(transfer) = &mut self.transfer {
            if !transfer.file.has_failed()
                && let Err(error) = transfer.save_progress()
            {
                tracing::warn!(%error, "failed to keep a partially received snapshot");
            }
            self.store.lock().is_receiving = false;
        }
    }
}

impl fmt::Debug for IncomingSnapshot {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let received = self.received_bytes();
        formatter.debug_struct("IncomingSnapshot").field("received", &received).finish_non_exhaustive()
    }
}
