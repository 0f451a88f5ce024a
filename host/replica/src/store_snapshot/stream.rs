//! Encodes a store view as a seekable snapshot stream, on demand.

use super::format::{Block, Encoder};
use crate::{
    overlay::successor,
    ports::{HostFault, KeyRange, ScanRange, SnapshotHeader, StoreView},
};
use bytes::Bytes;
use std::{fmt, sync::Arc};

/// The maximum number of pairs in one scan of the view.
const PAGE_PAIRS_MAX: usize = 4_096;
/// The maximum size of one scan of the view, unless a single pair is larger.
const PAGE_BYTES_MAX: u64 = 1 << 20;
/// The minimum distance between seek points. Each seek point holds a key in memory.
const SEEK_POINT_INTERVAL_BYTES: u64 = 16 << 20;

/// A store machine's state as a byte stream that is encoded on demand, and can be read from any offset. For a
/// given log index, the bytes are the same on every replica.
pub struct StoreStream {
    header: SnapshotHeader,
    view: Arc<dyn StoreView>,
    /// The start of the chunk after the current one.
    next: SeekPoint,
    /// Earlier positions at which encoding can restart, in offset order.
    seek_points: Vec<SeekPoint>,
    chunk: Bytes,
}

/// A position between two chunks, with the state that is needed to resume encoding there.
#[derive(Clone, Debug)]
struct SeekPoint {
    offset: u64,
    encoder: Encoder,
    next_chunk: NextChunk,
}

#[derive(Clone, Debug)]
enum NextChunk {
    Magic,
    PairsFrom(Bytes),
    Finished,
}

impl StoreStream {
    /// Creates a stream of the state in `view`.
    #[must_use]
    pub fn new(header: SnapshotHeader, view: Arc<dyn StoreView>) -> Self {
        let next = SeekPoint { offset: 0, encoder: Encoder::default(), next_chunk: NextChunk::Magic };
        Self { header, view, seek_points: vec![next.clone()], next, chunk: Bytes::new() }
    }

    /// Returns the header that describes the state.
    #[must_use]
    pub fn header(&self) -> &SnapshotHeader {
        &self.header
    }

    /// Returns up to `bytes_max` bytes from `offset`. The result is empty at or beyond the end of the stream.
    ///
    /// # Errors
    /// Fails if the state cannot be read.
    pub fn read_at(&mut self, offset: u64, bytes_max: usize) -> Result<Bytes, HostFault> {
        if offset < self.chunk_offset() {
            let from =
                self.seek_points.partition_point(|seek_point| seek_point.offset <= offset).saturating_sub(1);
            let Some(seek_point) = self.seek_points.get(from) else { return Ok(Bytes::new()) };
            self.next = seek_point.clone();
            self.chunk = Bytes::new();
        }
        while offset >= self.next.offset {
            if !self.advance()? {
                return Ok(Bytes::new());
            }
        }
        let Ok(from) = usize::try_from(offset - self.chunk_offset()) else { return Ok(Bytes::new()) };
        Ok(self.chunk.slice(from..self.chunk.len().min(from.saturating_add(bytes_max))))
    }

    fn chunk_offset(&self) -> u64 {
        self.next.offset.saturating_sub(u64::try_from(self.chunk.len()).unwrap_or(0))
    }

    /// Encodes the next chunk. Returns `false` at the end of the stream.
    pub(super) fn advance(&mut self) -> Result<bool, HostFault> {
        let SeekPoint { offset, mut encoder, next_chunk } = self.next.clone();
        if self
            .seek_points
            .last()
            .is_none_or(|last| offset >= last.offset.saturating_add(SEEK_POINT_INTERVAL_BYTES))
        {
            self.seek_points.push(self.next.clone());
        }
        let (chunk, next_chunk) = match next_chunk {
            NextChunk::Magic => {
                let (new_encoder, magic) = Encoder::begin();
                encoder = new_encoder;
                (magic, NextChunk::PairsFrom(Bytes::new()))
            }
            NextChunk::PairsFrom(start) => {
                let range = ScanRange {
                    keys: KeyRange { start, end: None },
                    limit: PAGE_PAIRS_MAX,
                    bytes_max: PAGE_BYTES_MAX,
                    reverse: false,
                };
                let (mut block, mut last) = (Block::with_capacity(self.chunk.len()), None::<Vec<u8>>);
                self.view.visit_uncached(&range, &mut |key, value| {
                    block.add(key, value);
                    let last = last.get_or_insert_default();
                    last.clear();
                    last.extend_from_slice(key);
                })?;
                match last {
                    Some(last) => (encoder.block(block)?, NextChunk::PairsFrom(successor(&last.into()))),
                    None => (encoder.end(), NextChunk::Finished),
                }
            }
            NextChunk::Finished => return Ok(false),
        };
        let offset = offset.saturating_add(u64::try_from(chunk.len()).unwrap_or(u64::MAX));
        self.next = SeekPoint { offset, encoder, next_chunk };
        self.chunk = chunk;
        Ok(true)
    }

    /// Whether the current chunk is a block of pairs, rather than the magic number or the trailer.
    pub(super) fn is_at_block(&self) -> bool {
        matches!(&self.next.next_chunk, NextChunk::PairsFrom(key) if !key.is_empty())
    }

    /// Returns the chunk that was encoded last.
    pub(super) fn chunk(&self) -> &Bytes {
        &self.chunk
    }
}

impl fmt::Debug for StoreStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("StoreStream").field("next", &self.next).finish_non_exhaustive()
    }
}
