//! Sends a store machine's state to a peer without writing a snapshot first.

use super::{
    group_directory::GroupDirectory,
    manifest::{Manifest, SNAPSHOT_CHUNK_BYTES},
};
use crate::StorageError;
use bytes::Bytes;
use quorate_replica::{StoreStream, ports::HostFault};
use std::fmt;

/// A state machine's key-value store, which is read from a point-in-time view while it is sent to a peer.
///
/// A state that fits into one chunk is sent, and stored by the receiver, as a file-based snapshot. RocksDB
/// table files would have no benefit at that size.
pub struct StreamSource {
    manifest: Bytes,
    /// The encoded data that the host keeps for the group, such as client sessions. It is sent before the
    /// streamed state.
    sessions: Bytes,
    content: Content,
}

enum Content {
    Small(Bytes),
    Stream(Box<StoreStream>),
}

impl StreamSource {
    pub(super) fn open(store: &GroupDirectory, mut stream: StoreStream) -> Result<Self, StorageError> {
        let header = stream.header().clone();
        let failed = |fault: HostFault| StorageError::SnapshotUnreadable {
            group: store.group,
            index: header.point.index,
            reason: fault.to_string(),
        };
        let sessions = header.point.tables.encode();
        let sessions_bytes = sessions.len() as u64;
        let mut small = Vec::new();
        let bytes_max = usize::try_from(SNAPSHOT_CHUNK_BYTES).unwrap_or(usize::MAX);
        loop {
            let chunk = stream.read_at(small.len() as u64, bytes_max).map_err(failed)?;
            if chunk.is_empty() {
                break;
            }
            if small.len() + chunk.len() > bytes_max {
                let manifest = Manifest::for_stream(store.group, header, sessions_bytes).encoded;
                return Ok(Self { manifest, sessions, content: Content::Stream(Box::new(stream)) });
            }
            small.extend_from_slice(&chunk);
        }
        // The session data comes last, as in a snapshot file.
        small.extend_from_slice(&sessions);
        let checksums = small.chunks(bytes_max.max(1)).map(crc32c::crc32c).collect();
        let bytes = small.len() as u64;
        let manifest = Manifest::new(store.group, header, bytes, sessions_bytes, checksums).encoded;
        Ok(Self { manifest, sessions: Bytes::new(), content: Content::Small(small.into()) })
    }

    /// The manifest, which the receiver needs before the first byte.
    #[must_use]
    pub fn manifest(&self) -> Bytes {
        self.manifest.clone()
    }

    /// The size of the data, or `None` for a stream, whose size is only known at its end.
    #[must_use]
    pub fn total_bytes(&self) -> Option<u64> {
        match &self.content {
            Content::Small(content) => Some(content.len() as u64),
            Content::Stream(_) => None,
        }
    }

    /// Reads up to `bytes_max` bytes at `offset`. Returns no bytes at the end.
    ///
    /// # Errors
    /// If the state cannot be read.
    pub fn read_at(&mut self, offset: u64, bytes_max: usize) -> Result<Bytes, HostFault> {
        match &mut self.content {
            Content::Stream(stream) => match offset.checked_sub(self.sessions.len() as u64) {
                Some(offset) => stream.read_at(offset, bytes_max),
                None => Ok(slice_at(&self.sessions, offset, bytes_max)),
            },
            Content::Small(content) => Ok(slice_at(content, offset, bytes_max)),
        }
    }
}

fn slice_at(content: &Bytes, offset: u64, bytes_max: usize) -> Bytes {
    let from = usize::try_from(offset).unwrap_or(usize::MAX).min(content.len());
    content.slice(from..content.len().min(from.saturating_add(bytes_max)))
}

impl fmt::Debug for StreamSource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("StreamSource")
            .field("total_bytes", &self.total_bytes())
            .finish_non_exhaustive()
    }
}
