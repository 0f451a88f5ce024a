//! Every sector of a segment begins with a stamp: the segment's number, and whether a write begins there.
//!
//! Files are used again, since to write over blocks that a file has takes half as long as to add some. So behind the last
//! write stands what an earlier segment left. A disk writes a sector whole or not at all: the stamps tell what a power
//! failure has left out of a write from what was written and is damaged, whatever bytes users have stored.

use std::ops::Range;

/// Writes begin and end at multiples of this, which any disk writes without reading it first.
pub(super) const BLOCK_BYTES: usize = 4 << 10;
pub(super) const SECTOR_BYTES: usize = 512;
const STAMP_BYTES: usize = 8;
const CONTENT_BYTES: usize = SECTOR_BYTES - STAMP_BYTES;
/// More memory is not kept for the next write.
const KEPT_BYTES_MAX: usize = 1 << 20;

/// A word, and the same with every bit turned: damage makes no stamp of another segment of it.
fn stamp(segment: u64, begins_write: bool) -> [u8; STAMP_BYTES] {
    let word = (segment << 1 | u64::from(begins_write)) & u64::from(u32::MAX);
    (!word << 32 | word).to_le_bytes()
}

/// Whether a sector is missing from a segment: the file ends before it does, or it has zeros or what another one left.
pub(super) fn is_unwritten(sector: &[u8], segment: u64) -> bool {
    let Some(found) = sector.first_chunk().filter(|_| sector.len() >= SECTOR_BYTES) else { return true };
    let word = u64::from_le_bytes(*found);
    let is_whole = *found == stamp(word >> 1, word & 1 == 1);
    word == 0 || (is_whole && *found != stamp(segment, word & 1 == 1))
}

/// Whether a write of this segment begins with these bytes.
pub(super) fn begins_write(sector: &[u8], segment: u64) -> bool {
    sector.starts_with(&stamp(segment, true))
}

/// How much content the sectors before this byte of a file have.
pub(super) fn content_before(offset: usize) -> usize {
    offset / SECTOR_BYTES * CONTENT_BYTES
}

/// The bytes of the sectors that hold so much content.
pub(super) fn bytes_with(content: usize) -> usize {
    content.div_ceil(CONTENT_BYTES) * SECTOR_BYTES
}

/// The bytes of a file from the first of this content to the last.
pub(super) fn span(content: &Range<usize>) -> Range<usize> {
    let offset =
        |content: usize| content / CONTENT_BYTES * SECTOR_BYTES + STAMP_BYTES + content % CONTENT_BYTES;
    let start = offset(content.start);
    start..if content.is_empty() { start } else { offset(content.end - 1) + 1 }
}

/// The content of a [`span`] that begins at this byte of its file.
pub(super) fn without_stamps(mut bytes: Vec<u8>, offset: usize) -> Vec<u8> {
    let mut kept = bytes.len().min(SECTOR_BYTES - offset % SECTOR_BYTES);
    for start in (kept + STAMP_BYTES..bytes.len()).step_by(SECTOR_BYTES) {
        let end = bytes.len().min(start + CONTENT_BYTES);
        bytes.copy_within(start..end, kept);
        kept += end - start;
    }
    bytes.truncate(kept);
    bytes
}

/// The sectors of one write, in memory that the disk can take them from.
#[derive(Default)]
pub(super) struct Sectors {
    memory: Vec<u8>,
    /// Where the first block begins in the memory.
    start: usize,
    /// How many bytes the write has, with the zeros at its end.
    bytes: usize,
    segment: u64,
}

impl Sectors {
    /// Begins a write of so many bytes, which are whole blocks.
    pub(super) fn begin(&mut self, segment: u64, bytes: usize) {
        self.memory.clear();
        // All at once: memory that moves would begin elsewhere in its block.
        self.memory.reserve(BLOCK_BYTES + bytes);
        let address = self.memory.as_ptr().addr();
        (self.start, self.bytes, self.segment) =
            (address.next_multiple_of(BLOCK_BYTES) - address, bytes, segment);
        self.memory.resize(self.start, 0);
    }

    pub(super) fn put(&mut self, mut content: &[u8]) {
        while !content.is_empty() {
            let filled = self.memory.len() - self.start;
            let room = if filled.is_multiple_of(SECTOR_BYTES) {
                self.memory.extend_from_slice(&stamp(self.segment, filled == 0));
                CONTENT_BYTES
            } else {
                SECTOR_BYTES - filled % SECTOR_BYTES
            };
            let piece;
            (piece, content) = content.split_at(room.min(content.len()));
            self.memory.extend_from_slice(piece);
        }
    }

    /// Hands over the write, filled up with zeros.
    pub(super) fn finish<T>(&mut self, write: impl FnOnce(&[u8]) -> T) -> T {
        assert!(self.memory.len() <= self.start + self.bytes, "a write has more content than was counted");
        self.memory.resize(self.start + self.bytes, 0);
        let written = write(&self.memory[self.start..]);
        if self.memory.capacity() > KEPT_BYTES_MAX {
            self.memory = Vec::new();
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Numbers;

    #[test]
    fn any_part_of_the_content_is_found_again_between_the_stamps() {
        let (mut numbers, mut sectors) = (Numbers(3), Sectors::default());
        let content = numbers.bytes(3 * CONTENT_BYTES);
        sectors.begin(9, BLOCK_BYTES);
        content.chunks(100).for_each(|piece| sectors.put(piece));
        let file = sectors.finish(|blocks| {
            assert_eq!(blocks.as_ptr().addr() % BLOCK_BYTES, 0);
            blocks.to_vec()
        });
        let edges =
            (0..=3).flat_map(|sector| (sector * CONTENT_BYTES).saturating_sub(2)..sector * CONTENT_BYTES + 3);
        let edges: Vec<_> = edges.filter(|edge| *edge <= content.len()).collect();
        for part in edges.iter().flat_map(|start| edges.iter().map(|end| *start..*end.max(start))) {
            let span = span(&part);
            assert_eq!(without_stamps(file[span.clone()].to_vec(), span.start), content[part]);
        }
    }

    #[test]
    fn a_damaged_stamp_passes_neither_for_that_of_another_segment_nor_for_none() {
        let sector = |stamp: [u8; STAMP_BYTES]| [&stamp[..], &[0; CONTENT_BYTES]].concat();
        assert!(is_unwritten(&sector(stamp(8, true)), 9) && is_unwritten(&sector([0; STAMP_BYTES]), 9));
        let whole = sector(stamp(9, false));
        assert!(!is_unwritten(&whole, 9) && is_unwritten(&whole[..SECTOR_BYTES - 1], 9));
        for bit in 0..8 * STAMP_BYTES {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(!is_unwritten(&damaged, 9) && !begins_write(&damaged, 9), "bit {bit}");
        }
    }
}
