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
const MARKS_BYTES_APART: u64 = 16 << 20;

/// A store machine's state as a byte stream that is encoded on demand, and can be read from any offset. For a
/// given log index, the bytes are the same on every replica.
pub struct StoreStream {
    header: SnapshotHeader,
    view: Arc<dyn StoreView>,
    /// The start of the chunk after the current one.
    next: Mark,
    /// Earlier positions at which encoding can restart, in offset order.
    marks: Vec<Mark>,
    piece: Bytes,
}

/// A position between two chunks, with the state that is needed to resume encoding there.
#[derive(Clone, Debug)]
struct Mark {
    offset: u64,
    encoder: Encoder,
    follows: Follows,
}

#[derive(Clone, Debug)]
enum Follows {
    Beginning,
    PairsFrom(Bytes),
    Nothing,
}

impl StoreStream {
    /// Creates a stream of the state in `view`.
    #[must_use]
    pub fn new(header: SnapshotHeader, view: Arc<dyn StoreView>) -> Self {
        let next = Mark { offset: 0, encoder: Encoder::default(), follows: Follows::Beginning };
        Self { header, view, marks: vec![next.clone()], next, piece: Bytes::new() }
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
        if offset < self.piece_begins() {
            let from = self.marks.partition_point(|mark| mark.offset <= offset).saturating_sub(1);
            let Some(mark) = self.marks.get(from) else { return Ok(Bytes::new()) };
            self.next = mark.clone();
            self.piece = Bytes::new();
        }
        while offset >= self.next.offset {
            if !self.advance()? {
                return Ok(Bytes::new());
            }
        }
        let Ok(from) = usize::try_from(offset - self.piece_begins()) else { return Ok(Bytes::new()) };
        Ok(self.piece.slice(from..self.piece.len().min(from.saturating_add(bytes_max))))
    }

    fn piece_begins(&self) -> u64 {
        self.next.offset.saturating_sub(u64::try_from(self.piece.len()).unwrap_or(0))
    }

    /// Encodes the next chunk. Returns `false` at the end of the stream.
    pub(super) fn advance(&mut self) -> Result<bool, HostFault> {
        let Mark { offset, mut encoder, follows } = self.next.clone();
        if self.marks.last().is_none_or(|last| offset >= last.offset.saturating_add(MARKS_BYTES_APART)) {
            self.marks.push(self.next.clone());
        }
        let (piece, follows) = match follows {
            Follows::Beginning => {
                let (begun, magic) = Encoder::begin();
                encoder = begun;
                (magic, Follows::PairsFrom(Bytes::new()))
            }
            Follows::PairsFrom(start) => {
                let range = ScanRange {
                    keys: KeyRange { start, end: None },
                    limit: PAGE_PAIRS_MAX,
                    bytes_max: PAGE_BYTES_MAX,
                    reverse: false,
                };
                let (mut block, mut last) = (Block::with_capacity(self.piece.len()), None::<Vec<u8>>);
                self.view.visit_uncached(&range, &mut |key, value| {
                    block.add(key, value);
                    let last = last.get_or_insert_default();
                    last.clear();
                    last.extend_from_slice(key);
                })?;
                match last {
                    Some(last) => (encoder.block(block)?, Follows::PairsFrom(successor(&last.into()))),
                    None => (encoder.end(), Follows::Nothing),
                }
            }
            Follows::Nothing => return Ok(false),
        };
        let offset = offset.saturating_add(u64::try_from(piece.len()).unwrap_or(u64::MAX));
        self.next = Mark { offset, encoder, follows };
        self.piece = piece;
        Ok(true)
    }

    /// Whether the current chunk is a block of pairs, rather than the magic number or the trailer.
    pub(super) fn is_at_block(&self) -> bool {
        matches!(&self.next.follows, Follows::PairsFrom(key) if !key.is_empty())
    }

    /// Returns the chunk that was encoded last.
    pub(super) fn piece(&self) -> &Bytes {
        &self.piece
    }
}

impl fmt::Debug for StoreStream {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("StoreStream").field("next", &self.next).finish_non_exhaustive()
    }
}
