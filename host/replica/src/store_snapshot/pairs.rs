//! Converts between a snapshot stream and plain key-value pairs without block framing.
//!
//! One inserted key moves every later block boundary, so the stream itself would defeat incremental backups.

use super::{
    StoreStream,
    format::{BLOCK_BYTES_MAX, BLOCK_HEADER_BYTES, Block, Encoder},
};
use crate::{
    host_keys::{HOST_KEY_PREFIX, is_host_key},
    ports::{GroupLimits, HostFault, SnapshotHeader},
    tables::{ImportedRows, Tables},
};
use bytes::{BufMut, Bytes, BytesMut};
use std::{mem, ops::Range};

/// The size at which a block is closed.
const BLOCK_BYTES_TARGET: usize = 1 << 20;
/// An upper bound for the keys of the host's rows, which contain a routing key and an idempotency key.
const HOST_KEY_BYTES_MAX: u64 = 16 << 10;
/// An upper bound for their values, which contain an outcome or a page of events.
const HOST_VALUE_BYTES_MAX: u64 = 17 << 20;

/// Reads a store's state as plain pairs.
#[derive(Debug)]
pub struct PairReader(StoreStream);

impl PairReader {
    /// Wraps a stream that has not been read yet.
    #[must_use]
    pub fn new(stream: StoreStream) -> Self {
        Self(stream)
    }

    /// Returns the header that describes the state.
    #[must_use]
    pub fn header(&self) -> &SnapshotHeader {
        self.0.header()
    }

    /// Returns the next chunk of complete pairs, or `None` at the end. A chunk is about 1 MiB, unless a
    /// single pair is larger.
    ///
    /// # Errors
    /// Fails if the store cannot be read.
    pub fn next_chunk(&mut self) -> Result<Option<Bytes>, HostFault> {
        while self.0.advance()? {
            if self.0.is_at_block() {
                return Ok(Some(self.0.chunk().slice(BLOCK_HEADER_BYTES..)));
            }
        }
        Ok(None)
    }
}

/// Validates untrusted plain pairs, which may arrive in chunks of any size, and turns them into a snapshot
/// stream.
#[derive(Debug)]
pub struct PairFramer {
    encoder: Encoder,
    /// The stream's magic number, until it is returned with the first block.
    magic: Option<Bytes>,
    /// Space for a block header, the block's validated pairs, and any incomplete pair.
    buffer: BytesMut,
    /// The end of the validated pairs in `buffer`.
    validated_end: usize,
    pairs: u64,
    last_key: Option<Vec<u8>>,
    key_bytes_max: u64,
    value_bytes_max: u64,
    /// Checks the pairs with the host's prefix, if that is reserved.
    host_rows: Option<ImportedRows>,
}

impl Default for PairFramer {
    /// Creates a framer that accepts every pair that a snapshot can hold.
    fn default() -> Self {
        let (encoder, magic) = Encoder::begin();
        Self {
            encoder,
            magic: Some(magic),
            buffer: BytesMut::zeroed(BLOCK_HEADER_BYTES),
            validated_end: BLOCK_HEADER_BYTES,
            pairs: 0,
            last_key: None,
            key_bytes_max: BLOCK_BYTES_MAX.into(),
            value_bytes_max: BLOCK_BYTES_MAX.into(),
            host_rows: None,
        }
    }
}

impl PairFramer {
    /// Creates a framer that accepts only keys and values within a group's limits.
    #[must_use]
    pub fn with_limits(limits: &GroupLimits) -> Self {
        Self {
            key_bytes_max: limits.key_bytes_max,
            value_bytes_max: limits.value_bytes_max,
            ..Self::default()
        }
    }

    /// Also requires the pairs to hold exactly the events and idempotency keys that `tables` has on disk. `limits`
    /// are those of the new group, and `salt` is a random number that the state's sender does not know.
    #[must_use]
    pub fn with_tables(self, tables: &Tables, limits: &GroupLimits, salt: u64) -> Self {
        let is_reserved = tables.is_on_disk() || limits.needs_disk();
        Self { host_rows: is_reserved.then(|| ImportedRows::new(tables, salt)), ..self }
    }

    /// Adds input bytes, and returns the chunks of the stream for any blocks that are now complete.
    ///
    /// # Errors
    /// Fails if the keys do not ascend, if a key or a value is too large, or if a row of the host is invalid.
    pub fn push(&mut self, bytes: &[u8]) -> Result<Vec<Bytes>, HostFault> {
        let mut chunks = Vec::new();
        for bytes in bytes.chunks(BLOCK_BYTES_TARGET) {
            self.buffer.extend_from_slice(bytes);
            self.validate()?;
            if self.validated_end >= BLOCK_BYTES_TARGET {
                self.close_block(&mut chunks)?;
            }
        }
        Ok(chunks)
    }

    /// Returns the rest of the stream.
    ///
    /// # Errors
    /// If the last pair is incomplete, or rows of the host are missing.
    pub fn finish(mut self) -> Result<Vec<Bytes>, HostFault> {
        if self.validated_end < self.buffer.len() {
            return Err(HostFault::from_message("the state ends within a key or a value"));
        }
        self.host_rows.as_ref().map_or(Ok(()), ImportedRows::finish)?;
        let mut chunks = Vec::new();
        self.close_block(&mut chunks)?;
        chunks.push(self.encoder.end());
        Ok(chunks)
    }

    fn validate(&mut self) -> Result<(), HostFault> {
        while let Some((key_bytes_max, value_bytes_max)) = self.limits_of_next_pair()
            && let Some(key) = self.part_at(self.validated_end, "key", key_bytes_max)?
            && let Some(value) = self.part_at(key.end, "value", value_bytes_max)?
        {
            let key = &self.buffer[key];
            if self.last_key.as_deref().is_some_and(|last| last >= key) {
                return Err(HostFault::from_message("the keys of the state are not in ascending order"));
            }
            if let Some(rows) = self.host_rows.as_mut().filter(|_| is_host_key(key)) {
                rows.add(key, &self.buffer[value.clone()])?;
            }
            key.clone_into(self.last_key.get_or_insert_default());
            self.validated_end = value.end;
            self.pairs += 1;
        }
        Ok(())
    }

    /// Returns the limits for the next pair's key and value, or `None` until it is known whether the pair is the
    /// plugin's.
    fn limits_of_next_pair(&self) -> Option<(u64, u64)> {
        let (length, rest) = self.buffer[self.validated_end..].split_first_chunk()?;
        let may_be_host_key =
            self.host_rows.is_some() && u32::from_le_bytes(*length) as usize >= HOST_KEY_PREFIX.len();
        Some(if may_be_host_key && is_host_key(rest.get(..HOST_KEY_PREFIX.len())?) {
            (HOST_KEY_BYTES_MAX, HOST_VALUE_BYTES_MAX)
        } else {
            (self.key_bytes_max, self.value_bytes_max)
        })
    }

    /// Returns the byte range of the key or value whose length prefix is at `offset`, or `None` if it has not
    /// arrived completely.
    fn part_at(&self, offset: usize, part: &str, bytes_max: u64) -> Result<Option<Range<usize>>, HostFault> {
        let Some((length, rest)) = self.buffer[offset..].split_first_chunk() else { return Ok(None) };
        let (start, bytes) = (offset + length.len(), u32::from_le_bytes(*length));
        if u64::from(bytes) > bytes_max {
            return Err(HostFault::from_message(format!(
                "a {part} has {bytes} bytes, but {part}_bytes_max is {bytes_max}"
            )));
        }
        Ok((bytes as usize <= rest.len()).then(|| start..start + bytes as usize))
    }

    fn close_block(&mut self, chunks: &mut Vec<Bytes>) -> Result<(), HostFault> {
        chunks.extend(self.magic.take());
        if self.pairs == 0 {
            return Ok(());
        }
        let mut next = BytesMut::with_capacity(2 * BLOCK_BYTES_TARGET);
        next.put_bytes(0, BLOCK_HEADER_BYTES);
        next.extend_from_slice(&self.buffer[self.validated_end..]);
        let mut block = mem::replace(&mut self.buffer, next);
        block.truncate(mem::replace(&mut self.validated_end, BLOCK_HEADER_BYTES));
        chunks.push(self.encoder.block(Block::from_encoded(block, mem::take(&mut self.pairs)))?);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::StreamDecoder;

    fn plain(parts: &[&[u8]]) -> Vec<u8> {
        let length = |part: &[u8]| u32::try_from(part.len()).expect("small").to_le_bytes();
        parts.iter().flat_map(|part| [&length(part)[..], part].concat()).collect()
    }

    fn framed(mut framer: PairFramer, plain: &[u8], chunk_bytes: usize) -> Result<Vec<Bytes>, HostFault> {
        let mut chunks = Vec::new();
        for chunk in plain.chunks(chunk_bytes) {
            chunks.extend(framer.push(chunk)?);
        }
        chunks.extend(framer.finish()?);
        let (mut decoder, mut parts) = (StreamDecoder::default(), Vec::new());
        decoder.push(chunks.concat().into());
        while let Some(block) = decoder.next_block().expect("a valid stream") {
            parts.extend(block.into_iter().flat_map(|(key, value)| [key, value]));
        }
        assert!(decoder.has_ended());
        Ok(parts)
    }

    #[test]
    fn pairs_are_framed_for_any_chunk_size() {
        let large = vec![7; BLOCK_BYTES_TARGET + 1];
        let parts: [&[u8]; 8] = [b"", b"first", b"a", &large, b"b", b"", b"c", &large];
        for chunk_bytes in [3, 4_099, usize::MAX] {
            assert!(framed(PairFramer::default(), &plain(&parts), chunk_bytes).expect("valid") == parts);
        }
        assert!(framed(PairFramer::default(), &[], 1).expect("valid").is_empty());
    }

    #[test]
    fn invalid_pairs_are_refused_with_the_cause() {
        let limits = GroupLimits { key_bytes_max: 2, value_bytes_max: 3, ..GroupLimits::default() };
        for (bytes, cause) in [
            (plain(&[b"a", b"1", b"a", b"2"]), "ascending"),
            (plain(&[b"abc", b"1"]), "key_bytes_max is 2"),
            (plain(&[b"a", b"1234"]), "value_bytes_max is 3"),
            (vec![0xff; 4], "key_bytes_max"),
            (plain(&[b"a"]), "ends within"),
        ] {
            let error = framed(PairFramer::with_limits(&limits), &bytes, 1).expect_err(cause).to_string();
            assert!(error.contains(cause), "{error}");
        }
    }
}
