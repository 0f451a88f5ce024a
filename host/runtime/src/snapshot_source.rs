//! Adapts storage's snapshots to the transport's traits for sending and receiving them.

use bytes::Bytes;
use quorate_replica::{StoreStream, ports::SnapshotHeader};
use quorate_storage::{
    GroupState, IncomingSnapshot, IncomingTables, SnapshotFile, SnapshotStore, StorageError, StreamSource,
};
use quorate_transport::{RESUME_AT_END, SnapshotOffer, SnapshotReceiver, SnapshotRefusal, SnapshotSource};
use std::{io, sync::Arc};

/// Sends a snapshot from a file on this node's disk.
pub(crate) struct StoredSource {
    file: SnapshotFile,
}

impl StoredSource {
    /// Opens the snapshot at this index. Blocks the calling thread.
    pub(crate) fn open(snapshots: &SnapshotStore, index: u64) -> Result<Self, StorageError> {
        Ok(Self { file: snapshots.send(index)? })
    }
}

/// Streams the state of a store machine, without writing a snapshot file first.
pub(crate) struct StateSource {
    stream: StreamSource,
}

impl StateSource {
    /// Opens the state for sending, and reads its first part. Blocks the calling thread.
    pub(crate) fn open(snapshots: &SnapshotStore, stream: StoreStream) -> Result<Self, StorageError> {
        Ok(Self { stream: snapshots.send_stream(stream)? })
    }
}

impl SnapshotSource for StateSource {
    fn total_bytes(&self) -> Option<u64> {
        self.stream.total_bytes()
    }

    fn manifest(&self) -> Bytes {
        self.stream.manifest()
    }

    fn read_at(&mut self, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        self.stream.read_at(offset, bytes_max).map_err(io::Error::other)
    }
}

impl SnapshotSource for StoredSource {
    fn total_bytes(&self) -> Option<u64> {
        Some(self.file.total_bytes())
    }

    fn manifest(&self) -> Bytes {
        self.file.manifest()
    }

    fn read_at(&mut self, offset: u64, bytes_max: usize) -> io::Result<Bytes> {
        self.file.read_at(offset, bytes_max).map_err(io::Error::other)
    }
}

/// Receives a snapshot that a peer sends from a file.
pub(crate) struct StoredReceiver {
    incoming: IncomingSnapshot,
}

impl StoredReceiver {
    /// Starts or resumes receiving a snapshot. Blocks the calling thread.
    pub(crate) fn begin(
        snapshots: &SnapshotStore,
        offer: &SnapshotOffer,
        total_bytes: u64,
    ) -> Result<Self, SnapshotRefusal> {
        let incoming = snapshots.receive(&offer.manifest, total_bytes).map_err(to_refusal)?;
        check_log_point(&incoming.info().header, offer)?;
        Ok(Self { incoming })
    }
}

fn check_log_point(header: &SnapshotHeader, offer: &SnapshotOffer) -> Result<(), SnapshotRefusal> {
    let point = &header.point;
    if (point.index, point.term) != (offer.index, offer.term) {
        let detail = format!(
            "the snapshot manifest has index {}, but index {} was announced",
            point.index, offer.index
        );
        return Err(SnapshotRefusal::Damaged(detail));
    }
    Ok(())
}

/// Receives the state of a store machine that a peer sends as a stream.
pub(crate) struct StateReceiver {
    incoming: IncomingTables,
}

impl StateReceiver {
    /// Starts or resumes receiving a snapshot. Blocks the calling thread.
    pub(crate) fn begin(
        snapshots: &SnapshotStore,
        state: &Arc<GroupState>,
        offer: &SnapshotOffer,
    ) -> Result<Self, SnapshotRefusal> {
        let incoming = snapshots.receive_stream(state, &offer.manifest).map_err(to_refusal)?;
        check_log_point(incoming.header(), offer)?;
        Ok(Self { incoming })
    }
}

impl SnapshotReceiver for StateReceiver {
    fn received_bytes(&self) -> u64 {
        self.incoming.received_bytes().unwrap_or(RESUME_AT_END)
    }

    fn write(&mut self, offset: u64, chunk: &Bytes) -> Result<(), SnapshotRefusal> {
        self.incoming.write(offset, chunk).map_err(to_refusal)
    }

    fn finish(self: Box<Self>) -> Result<(), SnapshotRefusal> {
        self.incoming.finish().map(|_| ()).map_err(to_refusal)
    }
}

impl SnapshotReceiver for StoredReceiver {
    fn received_bytes(&self) -> u64 {
        self.incoming.received_bytes()
    }

    fn write(&mut self, offset: u64, chunk: &Bytes) -> Result<(), SnapshotRefusal> {
        self.incoming.write(offset, chunk).map_err(|error| match error {
            StorageError::SnapshotDamaged { .. } => SnapshotRefusal::DamagedChunk(error.to_string()),
            error => to_refusal(error),
        })
    }

    fn finish(self: Box<Self>) -> Result<(), SnapshotRefusal> {
        self.incoming.finish().map(|_| ()).map_err(to_refusal)
    }
}

/// Discards a snapshot that the replica is already ahead of, and reports it as fully received.
pub(crate) struct DiscardingReceiver {
    total_bytes: u64,
}

impl DiscardingReceiver {
    pub(crate) fn new(offer: &SnapshotOffer) -> Self {
        Self { total_bytes: offer.total_bytes.unwrap_or(RESUME_AT_END) }
    }
}

impl SnapshotReceiver for DiscardingReceiver {
    fn received_bytes(&self) -> u64 {
        self.total_bytes
    }

    fn write(&mut self, _offset: u64, _chunk: &Bytes) -> Result<(), SnapshotRefusal> {
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<(), SnapshotRefusal> {
        Ok(())
    }
}

#[allow(clippy::needless_pass_by_value)] // Takes the error by value, so that it can be passed to `map_err`.
fn to_refusal(error: StorageError) -> SnapshotRefusal {
    let detail = error.to_string();
    match error {
        StorageError::SnapshotDamaged { .. } => SnapshotRefusal::Damaged(detail),
        StorageError::SnapshotRefused { .. } => SnapshotRefusal::Unwanted(detail),
        StorageError::ChunkOffsetMismatch { .. } => SnapshotRefusal::DamagedChunk(detail),
        _ => SnapshotRefusal::Storage(detail),
    }
}
