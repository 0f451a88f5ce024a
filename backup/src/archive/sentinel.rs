//! Lets immediate pruning stop running backups by deleting, which is all that a full archive permits.
//!
//! A backup writes a sentinel before it chooses any chunk, and looks for it after it has written its manifest. Pruning
//! deletes sentinels before it lists the manifests. So either pruning sees the manifest and keeps its chunks, or the
//! backup misses its sentinel and fails.
//!
//! A sentinel is an empty chunk, so every release collects an abandoned one as garbage.

use super::{Archive, envelope::OVERHEAD_BYTES, key::random_bytes};
use crate::{
    Result,
    plan::{ChunkName, History, HistoryId, HistoryPart},
};
use bytes::BytesMut;

/// The stored size of a sentinel. Every other chunk is larger.
pub(super) const SENTINEL_BYTES: u64 = OVERHEAD_BYTES;

impl Archive {
    pub(super) async fn write_sentinel(&self, history: &HistoryId, taken_ms: u64) -> Result<HistoryPart> {
        let sentinel = HistoryPart::Chunk(ChunkName { taken_ms, id: u64::from_le_bytes(random_bytes()?) });
        self.put(&history.object(sentinel), BytesMut::new()).await?;
        Ok(sentinel)
    }

    /// Deletes the sentinels of the backups that `history` does not list. A listed backup
    /// must not withdraw its base, because older ones may have expired in its favor.
    pub(super) async fn stop_unfinished_backups(&self, history: &History) -> Result<()> {
        let mut chunks = self.list_parts(&history.id, "chunks").await?;
        chunks.retain(|part, size| {
            *size == SENTINEL_BYTES
                && matches!(part, HistoryPart::Chunk(chunk) if !history.has_backup(chunk.taken_ms))
        });
        self.delete(chunks.into_keys().map(|part| history.id.object(part)).collect()).await.map(drop)
    }
}
