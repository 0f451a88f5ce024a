//! Defines the interfaces between snapshot transfers and storage, and the errors of a transfer.

use crate::CallError;
use bytes::Bytes;
use quorate_proto::peer::v1::RaftMessage;
use quorate_types::{GroupId, ReplicaId};
use std::{fmt, io};

/// A snapshot on the sending node, read as one byte stream regardless of how many files it has.
pub trait SnapshotSource: Send + 'static {
    /// Returns the size, or `None` if it is known only at the end. The result never changes.
    fn total_bytes(&self) -> Option<u64>;

    /// Returns the manifest, which the receiver's storage needs before the first byte. It is opaque to the
    /// transport, and no larger than a chunk.
    fn manifest(&self) -> Bytes;

    /// Reads up to `bytes_max` bytes at `offset`, and at least one unless `offset` is the end. May block.
    /// Reads are sequential, except that a resumed transfer continues at the receiver's offset.
    ///
    /// # Errors
    /// If the snapshot cannot be read, which fails the transfer.
    fn read_at(&mut self, offset: u64, bytes_max: usize) -> io::Result<Bytes>;
}

/// A snapshot to be sent.
pub struct SnapshotTransfer {
    pub group: GroupId,
    /// The replica that will install the snapshot.
    pub to: ReplicaId,
    pub index: u64,
    /// The term of the entry at `index`.
    pub term: u64,
    pub source: Box<dyn SnapshotSource>,
    /// Delivered to the receiver's Raft once the snapshot is stored there.
    pub message: RaftMessage,
}

impl fmt::Debug for SnapshotTransfer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("SnapshotTransfer")
            .field("group", &self.group)
            .field("to", &self.to)
            .field("index", &self.index)
            .field("term", &self.term)
            .finish_non_exhaustive()
    }
}

/// Describes a snapshot that a peer wants to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotOffer {
    pub group: GroupId,
    /// The local replica that will install the snapshot.
    pub replica: ReplicaId,
    pub index: u64,
    /// The term of the entry at `index`.
    pub term: u64,
    /// The size, or `None` if the sender announces it only at the end.
    pub total_bytes: Option<u64>,
    /// The manifest from the sender's storage.
    pub manifest: Bytes,
}

/// The resume offset that means that the receiver needs no more bytes of a snapshot of unknown size.
pub const RESUME_AT_END: u64 = u64::MAX;

/// Writes an incoming snapshot to storage. Calls are sequential, and may block.
pub trait SnapshotReceiver: Send + 'static {
    /// Returns the offset at which to resume: the number of bytes stored by an earlier, interrupted transfer,
    /// or [`RESUME_AT_END`].
    fn received_bytes(&self) -> u64;

    /// Writes the next chunk. `offset` is always the end of the data received so far.
    ///
    /// # Errors
    /// If the chunk cannot be written, which fails the transfer.
    fn write(&mut self, offset: u64, chunk: &Bytes) -> Result<(), SnapshotRefusal>;

    /// Verifies the complete snapshot and makes it durable.
    ///
    /// # Errors
    /// [`SnapshotRefusal::Damaged`] if the snapshot does not match its manifest. The implementation must then
    /// discard the data, so that the next transfer starts from the beginning.
    fn finish(self: Box<Self>) -> Result<(), SnapshotRefusal>;
}

/// The reason that a node refuses a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotRefusal {
    /// The node is receiving too many snapshots concurrently.
    #[error("the node has reached its limit of concurrent snapshot transfers")]
    Busy,
    /// The receiver does not need the snapshot.
    #[error("the node does not need the snapshot: {0}")]
    Unwanted(String),
    /// A chunk has a wrong checksum or an unexpected offset.
    #[error("a snapshot chunk was damaged in transit: {0}")]
    DamagedChunk(String),
    /// The complete snapshot does not match its manifest.
    #[error("the snapshot does not match its manifest: {0}")]
    Damaged(String),
    /// A newer transfer for the same replica replaced this one.
    #[error("superseded by a newer transfer for the same replica")]
    Superseded,
    /// The receiver's storage failed.
    #[error("the node could not store the snapshot: {0}")]
    Storage(String),
    /// The sender's stream violated the protocol.
    #[error("protocol error in the snapshot transfer: {0}")]
    Protocol(String),
}

/// The reason that sending a snapshot failed. Every failure must be reported to Raft.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotSendError {
    /// The receiver refused the snapshot.
    #[error("{0}")]
    Refused(#[from] SnapshotRefusal),
    /// The local snapshot could not be read.
    #[error("the snapshot could not be read: {0}")]
    Source(#[source] io::Error),
    /// The peer is unreachable, or the transfer was interrupted too often without progress.
    #[error("{0}")]
    Call(#[from] CallError),
}
