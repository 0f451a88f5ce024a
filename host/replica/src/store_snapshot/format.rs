//! Encodes and decodes the stream format of a store snapshot: a magic number, blocks of pairs, and a trailer.
//!
//! ```text
//! magic    8 bytes, the last of which is the format version
//! block    length of the pairs (u32, not 0), their CRC-32C (u32), the pairs
//! pair     length of the key (u32), key, length of the value (u32), value
//! end      0 (u32), number of pairs (u64), CRC-32C over the checksums of all blocks and that number (u32)
//! ```
//! Numbers are little-endian. Keys ascend over the whole stream.

use crate::ports::HostFault;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::{
    io::{ErrorKind, Read},
    mem,
};

const MAGIC: [u8; MAGIC_BYTES] = *b"quorkv\0\x01";
const MAGIC_BYTES: usize = 8;
/// The size of a block's header, which holds the length and the checksum of its pairs.
pub(super) const BLOCK_HEADER_BYTES: usize = 8;
const TRAILER_BYTES: usize = 16;
/// The maximum length that a block may declare. It exceeds the largest pair that any group allows, but is
/// small enough to read into memory at once.
pub(super) const BLOCK_BYTES_MAX: u32 = 64 << 20;

/// The running pair count and checksum of a stream that is being written.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Encoder {
    pairs: u64,
    checksum: u32,
}

impl Encoder {
    pub(super) fn begin() -> (Self, Bytes) {
        (Self::default(), Bytes::from_static(&MAGIC))
    }

    /// Fills in the header of a complete block, and returns the block's bytes.
    pub(super) fn block(&mut self, block: Block) -> Result<Bytes, HostFault> {
        let Block { mut bytes, pairs } = block;
        let (header, content) = bytes.split_at_mut(BLOCK_HEADER_BYTES);
        let checksum = crc32c::crc32c(content);
        let (length_field, checksum_field) = header.split_at_mut(size_of::<u32>());
        length_field.copy_from_slice(&length(content.len())?.to_le_bytes());
        checksum_field.copy_from_slice(&checksum.to_le_bytes());
        self.checksum = crc32c::crc32c_append(self.checksum, &checksum.to_le_bytes());
        self.pairs += pairs;
        Ok(bytes.freeze())
    }

    pub(super) fn end(&self) -> Bytes {
        let mut end = BytesMut::with_capacity(TRAILER_BYTES);
        end.put_u32_le(0);
        end.put_u64_le(self.pairs);
        end.put_u32_le(end_checksum(self.pairs, self.checksum));
        end.freeze()
    }
}

/// A block that is being filled with pairs.
pub(super) struct Block {
    bytes: BytesMut,
    pairs: u64,
}

impl Block {
    /// Creates an empty block with capacity for `bytes` bytes of pairs.
    pub(super) fn with_capacity(bytes: usize) -> Self {
        let mut block = BytesMut::with_capacity(BLOCK_HEADER_BYTES.saturating_add(bytes));
        block.put_bytes(0, BLOCK_HEADER_BYTES);
        Self { bytes: block, pairs: 0 }
    }

    /// Creates a block from `pairs` encoded pairs, which follow [`BLOCK_HEADER_BYTES`] of space for the
    /// header.
    pub(super) fn from_encoded(bytes: BytesMut, pairs: u64) -> Self {
        Self { bytes, pairs }
    }

    /// Adds a pair. If a length overflows `u32`, the block is too large as well, and `Encoder::block` refuses
    /// it.
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) {
        for part in [key, value] {
            self.bytes.put_u32_le(u32::try_from(part.len()).unwrap_or(u32::MAX));
            self.bytes.put_slice(part);
        }
        self.pairs += 1;
    }
}

fn end_checksum(pairs: u64, checksum: u32) -> u32 {
    crc32c::crc32c_append(checksum, &pairs.to_le_bytes())
}

fn length(bytes: usize) -> Result<u32, HostFault> {
    u32::try_from(bytes)
        .ok()
        .filter(|bytes| *bytes <= BLOCK_BYTES_MAX)
        .ok_or_else(|| HostFault::from_message(format!("a snapshot cannot hold a block of {bytes} bytes")))
}

/// A position between two blocks of a stream, with the decoder state that is needed to resume there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamPosition {
    /// The number of stream bytes before this position.
    pub offset: u64,
    /// The number of pairs before this position.
    pub pairs: u64,
    /// The running checksum over the checksums of the blocks before this position.
    pub checksum: u32,
    pub last_key: Option<Bytes>,
}

impl StreamPosition {
    /// Verifies the content of the next block against `checksum`, advances past the block, and returns its
    /// pairs.
    fn decode_block(&mut self, block: Bytes, checksum: u32) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        if crc32c::crc32c(&block) != checksum {
            return Err(damaged("block checksum mismatch"));
        }
        self.checksum = crc32c::crc32c_append(self.checksum, &checksum.to_le_bytes());
        self.offset =
            self.offset.saturating_add(u64::try_from(BLOCK_HEADER_BYTES + block.len()).unwrap_or(0));
        self.split_pairs(block)
    }

    fn split_pairs(&mut self, mut block: Bytes) -> Result<Vec<(Bytes, Bytes)>, HostFault> {
        let mut pairs: Vec<(Bytes, Bytes)> = Vec::new();
        while block.has_remaining() {
            let key = part(&mut block)?;
            let value = part(&mut block)?;
            let last = pairs.last().map(|(last, _)| last).or(self.last_key.as_ref());
            if last.is_some_and(|last| *last >= key) {
                return Err(damaged("keys are not in ascending order"));
            }
            pairs.push((key, value));
        }
        self.pairs += u64::try_from(pairs.len()).unwrap_or(0);
        // Copy the key, because a slice of the block would keep the whole block in memory.
        self.last_key = pairs.last().map(|(last, _)| Bytes::copy_from_slice(last));
        Ok(pairs)
    }

    fn check_end(&self, pairs: u64, checksum: u32) -> Result<(), HostFault> {
        if pairs != self.pairs || checksum != end_checksum(self.pairs, self.checksum) {
            return Err(damaged("blocks are missing or duplicated"));
        }
        Ok(())
    }
}

pub(super) fn check_magic(magic: [u8; MAGIC_BYTES]) -> Result<(), HostFault> {
    if magic[..7] != MAGIC[..7] {
        return Err(damaged("invalid header"));
    }
    if magic != MAGIC {
        return Err(HostFault::from_message(format!(
            "the store snapshot has format {}, but this version of Quorate reads format {}: run the version that \
            wrote it",
            magic[7], MAGIC[7]
        )));
    }
    Ok(())
}

/// Decodes a stream incrementally, from chunks of any size.
#[derive(Debug, Default)]
pub struct StreamDecoder {
    position: StreamPosition,
    /// The unread part of the latest chunk, if no earlier bytes were left over. This avoids a copy.
    chunk: Bytes,
    /// The unread bytes, once a block spans several chunks.
    buffer: BytesMut,
    has_ended: bool,
}

impl StreamDecoder {
    /// Creates a decoder that resumes at the [position](Self::position) of an earlier decoder. The default
    /// position is the start of the stream.
    #[must_use]
    pub fn new(position: StreamPosition) -> Self {
        Self { position, ..Self::default() }
    }

    /// Returns the position of the first block that has not been returned yet.
    #[must_use]
    pub fn position(&self) -> &StreamPosition {
        &self.position
    }

    /// Returns the number of stream bytes received so far.
    #[must_use]
    pub fn received(&self) -> u64 {
        self.position.offset.saturating_add(u64::try_from(self.unread().len()).unwrap_or(0))
    }

    /// Whether the trailer has been read, and the whole stream has passed its checks.
    #[must_use]
    pub fn has_ended(&self) -> bool {
        self.has_ended
    }

    /// Adds the next chunk. The caller should first decode all complete blocks of the previous chunk.
    pub fn push(&mut self, chunk: Bytes) {
        if self.unread().is_empty() {
            self.chunk = chunk;
        } else {
            let leftover = mem::take(&mut self.chunk);
            self.buffer.extend_from_slice(&leftover);
            self.buffer.extend_from_slice(&chunk);
        }
    }

    /// Returns the pairs of the next block, or `None` if more data is needed or the stream has ended.
    ///
    /// # Errors
    /// Fails if the stream is damaged.
    pub fn next_block(&mut self) -> Result<Option<Vec<(Bytes, Bytes)>>, HostFault> {
        if self.has_ended {
            return if self.unread().is_empty() {
                Ok(None)
            } else {
                Err(damaged("unexpected trailing data"))
            };
        }
        if self.position.offset == 0 {
            let Some(magic) = self.unread().first_chunk::<MAGIC_BYTES>() else { return Ok(None) };
            check_magic(*magic)?;
            self.consume(MAGIC_BYTES);
            self.position.offset = u64::try_from(MAGIC_BYTES).unwrap_or(0);
        }
        let mut header = self.unread();
        let Ok(bytes) = header.try_get_u32_le() else { return Ok(None) };
        if bytes == 0 {
            let (Ok(pairs), Ok(checksum)) = (header.try_get_u64_le(), header.try_get_u32_le()) else {
                return Ok(None);
            };
            self.position.check_end(pairs, checksum)?;
            self.consume(TRAILER_BYTES);
            self.position.offset =
                self.position.offset.saturating_add(u64::try_from(TRAILER_BYTES).unwrap_or(0));
            self.has_ended = true;
            return self.next_block();
        }
        if bytes > BLOCK_BYTES_MAX {
            return Err(damaged("a block exceeds the maximum size"));
        }
        let Ok(checksum) = header.try_get_u32_le() else { return Ok(None) };
        let bytes = usize::try_from(bytes).map_err(|error| HostFault::new("reading a block", error))?;
        if header.len() < bytes {
            return Ok(None);
        }
        let mut block = self.consume(BLOCK_HEADER_BYTES + bytes);
        block.advance(BLOCK_HEADER_BYTES);
        self.position.decode_block(block, checksum).map(Some)
    }

    fn unread(&self) -> &[u8] {
        if self.buffer.is_empty() { &self.chunk } else { &self.buffer }
    }

    fn consume(&mut self, bytes: usize) -> Bytes {
        if self.buffer.is_empty() { self.chunk.split_to(bytes) } else { self.buffer.split_to(bytes).freeze() }
    }
}

pub(super) struct BlockReader<'a> {
    source: &'a mut dyn Read,
    position: StreamPosition,
}

impl<'a> BlockReader<'a> {
    pub(super) fn begin(source: &'a mut dyn Read) -> Result<Self, HostFault> {
        let mut reader = Self { source, position: StreamPosition::default() };
        check_magic(reader.read_array()?)?;
        Ok(reader)
    }

    /// Returns the pairs of the next block, or `None` after the last block.
    pub(super) fn next_block(&mut self) -> Result<Option<Vec<(Bytes, Bytes)>>, HostFault> {
        let length = u32::from_le_bytes(self.read_array()?);
        if length == 0 {
            return self.check_end().map(|()| None);
        }
        if length > BLOCK_BYTES_MAX {
            return Err(damaged("a block exceeds the maximum size"));
        }
        let checksum = u32::from_le_bytes(self.read_array()?);
        let mut block =
            vec![0; usize::try_from(length).map_err(|error| HostFault::new("reading a block", error))?];
        self.read(&mut block)?;
        self.position.decode_block(block.into(), checksum).map(Some)
    }

    fn check_end(&mut self) -> Result<(), HostFault> {
        let pairs = u64::from_le_bytes(self.read_array()?);
        let checksum = u32::from_le_bytes(self.read_array()?);
        self.position.check_end(pairs, checksum)?;
        // Read to the end, so that a source that checksums its whole content can report a mismatch.
        let mut rest = [0; 1];
        match self.source.read(&mut rest)? {
            0 => Ok(()),
            _ => Err(damaged("unexpected trailing data")),
        }
    }

    fn read_array<const N: usize>(&mut self) -> Result<[u8; N], HostFault> {
        let mut bytes = [0; N];
        self.read(&mut bytes)?;
        Ok(bytes)
    }

    fn read(&mut self, bytes: &mut [u8]) -> Result<(), HostFault> {
        self.source.read_exact(bytes).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => damaged("unexpected end of data"),
            _ => error.into(),
        })
    }
}

fn part(block: &mut Bytes) -> Result<Bytes, HostFault> {
    let truncated = || damaged("a pair is longer than its block");
    let length = block.try_get_u32_le().map_err(|_| truncated())?;
    let length = usize::try_from(length).map_err(|_| truncated())?;
    if length > block.remaining() {
        return Err(truncated());
    }
    Ok(block.split_to(length))
}

fn damaged(cause: &str) -> HostFault {
    HostFault::from_message(format!("the store snapshot is damaged: {cause}"))
}
