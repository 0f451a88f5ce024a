//! The sector format of segments. Every sector starts with a stamp: the segment's number, and whether a write
//! starts there.
//!
//! Segment files are reused, because overwriting allocated blocks takes half as long as appending. Stale data
//! of an earlier segment therefore follows the last write. A disk writes each sector atomically, so the
//! stamps distinguish sectors lost in a power failure from corrupt ones, whatever data users have stored.

use std::ops::Range;

/// Writes are aligned to this size, which any disk can write without a read-modify-write cycle.
pub(super) const BLOCK_BYTES: usize = 4 << 10;
pub(super) const SECTOR_BYTES: usize = 512;
const STAMP_BYTES: usize = 8;
const CONTENT_BYTES: usize = SECTOR_BYTES - STAMP_BYTES;
/// A larger buffer is freed rather than reused for the next write.
const REUSED_BUFFER_BYTES_MAX: usize = 1 << 20;

/// Builds the stamp that starts each sector and identifies its segment: a 32-bit word and its complement, so
/// that corruption does not turn it into another segment's stamp.
fn stamp(segment: u64, begins_write: bool) -> [u8; STAMP_BYTES] {
    let word = (segment << 1 | u64::from(begins_write)) & u64::from(u32::MAX);
    (!word << 32 | word).to_le_bytes()
}

/// Whether a sector was never written for this segment: the file ends within it, or its stamp is zero or
/// another segment's.
pub(super) fn is_unwritten(sector: &[u8], segment: u64) -> bool {
    let Some(found) = sector.first_chunk().filter(|_| sector.len() >= SECTOR_BYTES) else { return true };
    let word = u64::from_le_bytes(*found);
    let is_valid = *found == stamp(word >> 1, word & 1 == 1);
    word == 0 || (is_valid && *found != stamp(segment, word & 1 == 1))
}

/// Whether this sector is the first of a write to `segment`.
pub(super) fn begins_write(sector: &[u8], segment: u64) -> bool {
    sector.starts_with(&stamp(segment, true))
}

/// Converts a file offset to the number of content bytes in the sectors before it.
pub(super) fn content_before(offset: usize) -> usize {
    offset / SECTOR_BYTES * CONTENT_BYTES
}

/// Returns the total size of the sectors needed for `content` bytes.
pub(super) fn sector_bytes_for(content: usize) -> usize {
    content.div_ceil(CONTENT_BYTES) * SECTOR_BYTES
}

/// Converts a range of content offsets to the range of file offsets that covers it.
pub(super) fn span(content: &Range<usize>) -> Range<usize> {
    let offset =
        |content: usize| content / CONTENT_BYTES * SECTOR_BYTES + STAMP_BYTES + content % CONTENT_BYTES;
    let start = offset(content.start);
    start..if content.is_empty() { start } else { offset(content.end - 1) + 1 }
}

/// Removes the header (stamp) of each sector from the bytes of a [`span`] that starts at file offset
/// `offset`.
pub(super) fn strip_stamps(mut bytes: Vec<u8>, offset: usize) -> Vec<u8> {
    let mut length = bytes.len().min(SECTOR_BYTES - offset % SECTOR_BYTES);
    for start in (length + STAMP_BYTES..bytes.len()).step_by(SECTOR_BYTES) {
        let end = bytes.len().min(start + CONTENT_BYTES);
        bytes.copy_within(start..end, length);
        length += end - start;
    }
    bytes.truncate(length);
    bytes
}

/// A buffer that builds the sectors of one write, aligned for direct I/O.
#[derive(Default)]
pub(super) struct SectorBuffer {
    memory: Vec<u8>,
    /// The offset of the first aligned block in `memory`.
    start: usize,
    /// The size of the write, including its zero padding.
    bytes: usize,
    segment: u64,
}

impl SectorBuffer {
    /// Starts a write of `bytes` bytes, which must be a multiple of the block size.
    pub(super) fn begin(&mut self, segment: u64, bytes: usize) {
        self.memory.clear();
        // Reserve everything now, because a reallocation would break the alignment.
        self.memory.reserve(BLOCK_BYTES + bytes);
        let address = self.memory.as_ptr().addr();
        (self.start, self.bytes, self.segment) =
            (address.next_multiple_of(BLOCK_BYTES) - address, bytes, segment);
        self.memory.resize(self.start, 0);
    }

    pub(super) fn put(&mut self, mut content: &[u8]) {
        while !content.is_empty() {
            let filled = self.memory.len() - self.start;
            let free = if filled.is_multiple_of(SECTOR_BYTES) {
                self.memory.extend_from_slice(&stamp(self.segment, filled == 0));
                CONTENT_BYTES
            } else {
                SECTOR_BYTES - filled % SECTOR_BYTES
            };
            let chunk;
            (chunk, content) = content.split_at(free.min(content.len()));
            self.memory.extend_from_slice(chunk);
        }
    }

    /// Pads the buffer with zeros, and passes it to `write`.
    pub(super) fn finish<T>(&mut self, write: impl FnOnce(&[u8]) -> T) -> T {
        assert!(
            self.memory.len() <= self.start + self.bytes,
            "a write has more content than its declared size"
        );
        self.memory.resize(self.start + self.bytes, 0);
        let written = write(&self.memory[self.start..]);
        if self.memory.capacity() > REUSED_BUFFER_BYTES_MAX {
            self.memory = Vec::new();
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::TestRng;

    #[test]
    fn any_content_range_round_trips() {
        let (mut rng, mut sectors) = (TestRng(3), SectorBuffer::default());
        let content = rng.bytes(3 * CONTENT_BYTES);
        sectors.begin(9, BLOCK_BYTES);
        content.chunks(100).for_each(|chunk| sectors.put(chunk));
        let file = sectors.finish(|blocks| {
            assert_eq!(blocks.as_ptr().addr() % BLOCK_BYTES, 0);
            blocks.to_vec()
        });
        let edges =
            (0..=3).flat_map(|sector| (sector * CONTENT_BYTES).saturating_sub(2)..sector * CONTENT_BYTES + 3);
        let edges: Vec<_> = edges.filter(|edge| *edge <= content.len()).collect();
        for part in edges.iter().flat_map(|start| edges.iter().map(|end| *start..*end.max(start))) {
            let span = span(&part);
            assert_eq!(strip_stamps(file[span.clone()].to_vec(), span.start), content[part]);
        }
    }

    #[test]
    fn sector_with_corrupt_header_is_not_mistaken_for_unwritten() {
        let sector = |stamp: [u8; STAMP_BYTES]| [&stamp[..], &[0; CONTENT_BYTES]].concat();
        assert!(is_unwritten(&sector(stamp(8, true)), 9) && is_unwritten(&sector([0; STAMP_BYTES]), 9));
        let intact = sector(stamp(9, false));
        assert!(!is_unwritten(&intact, 9) && is_unwritten(&intact[..SECTOR_BYTES - 1], 9));
        for bit in 0..8 * STAMP_BYTES {
            let mut damaged = intact.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(!is_unwritten(&damaged, 9) && !begins_write(&damaged, 9), "bit {bit}");
        }
    }
}
