//! Buffered streams for writing and reading snapshots, and the slices of state that move between ranges
//! during resharding.

use crate::backend;
use std::io::{self, BufRead, Read, Write};

/// The number of bytes that one host call writes or reads.
const CHUNK_BYTES: usize = 256 * 1024;

/// The writer to which a memory machine saves its state, or to which a range (shard) writes the state that
/// moves to another range. It accepts writes of any size.
#[derive(Debug, Default)]
pub struct SnapshotWriter {
    buffer: Vec<u8>,
}

impl SnapshotWriter {
    pub(crate) fn finish(mut self) {
        self.send();
    }

    fn send(&mut self) {
        if !self.buffer.is_empty() {
            backend::snapshot_write(&self.buffer);
            self.buffer.clear();
        }
    }
}

impl Write for SnapshotWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = bytes.len().min(CHUNK_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..count]);
        if self.buffer.len() == CHUNK_BYTES {
            self.send();
        }
        Ok(count)
    }

    /// Does nothing. Data is sent in fixed-size chunks, and the last chunk is sent when `save` returns.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// The reader from which a memory machine loads its state, or from which a range (shard) reads the state that
/// it receives from another range.
#[derive(Debug, Default)]
pub struct SnapshotReader {
    buffer: Vec<u8>,
    read: usize,
}

impl SnapshotReader {
    /// Notifies the host, with a zero-length read, if the machine left buffered bytes unconsumed.
    #[cfg(target_arch = "wasm32")]
    pub(crate) fn finish(self) {
        if self.read < self.buffer.len() {
            backend::snapshot_read(0);
        }
    }
}

impl Read for SnapshotReader {
    fn read(&mut self, output: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(output)?;
        self.consume(count);
        Ok(count)
    }
}

impl BufRead for SnapshotReader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.read == self.buffer.len() {
            self.buffer = backend::snapshot_read(CHUNK_BYTES);
            self.read = 0;
        }
        Ok(&self.buffer[self.read..])
    }

    fn consume(&mut self, bytes: usize) {
        self.read = self.buffer.len().min(self.read + bytes);
    }
}
