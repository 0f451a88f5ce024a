//! Lends snapshot writers and readers to plugin instances, which take them by value, and reclaims them
//! afterward.

use crate::ports::{HostFault, SnapshotWriter};
use std::{
    io::{self, Read, Write},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

/// Lends a snapshot writer to an instance, which takes its sink by value, so that the host can reclaim and
/// finish the writer afterward.
pub(crate) struct LentWriter(Arc<Mutex<Option<CountingWriter>>>);

struct CountingWriter {
    writer: Box<dyn SnapshotWriter>,
    bytes: u64,
}

impl LentWriter {
    pub(crate) fn new(writer: Box<dyn SnapshotWriter>) -> Self {
        Self(Arc::new(Mutex::new(Some(CountingWriter { writer, bytes: 0 }))))
    }

    /// Returns the sink to pass to the instance.
    pub(crate) fn sink(&self) -> Box<dyn Write + Send> {
        Box::new(Sink(self.0.clone()))
    }

    /// Returns the writer and the number of bytes written. Later writes to the sink fail.
    pub(crate) fn reclaim(self) -> Result<(Box<dyn SnapshotWriter>, u64), HostFault> {
        let counted = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        let counted = counted.ok_or_else(|| HostFault::from_message("a snapshot was finished twice"))?;
        Ok((counted.writer, counted.bytes))
    }
}

struct Sink(Arc<Mutex<Option<CountingWriter>>>);

impl Sink {
    fn with_writer<T>(&self, write: impl FnOnce(&mut CountingWriter) -> io::Result<T>) -> io::Result<T> {
        match self.0.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            Some(counted) => write(counted),
            None => Err(io::Error::other("the snapshot is already finished")),
        }
    }
}

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.with_writer(|counted| {
            let written = counted.writer.write(bytes)?;
            counted.bytes = counted.bytes.saturating_add(u64::try_from(written).unwrap_or(u64::MAX));
            Ok(written)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        self.with_writer(|counted| counted.writer.flush())
    }
}

/// A sink that keeps only the number of bytes written to it and to its clones.
#[derive(Clone, Default)]
pub(crate) struct ByteCounter(Arc<AtomicU64>);

impl ByteCounter {
    pub(crate) fn bytes(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

impl Write for ByteCounter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Lends the first part of a snapshot to an instance, which takes its source by value, so that the host can
/// read the rest afterward.
pub(crate) struct LentReader(SharedSource);

type SharedSource = Arc<Mutex<Option<ReaderState>>>;

/// The bytes that a [`LentReader`] has offered to an instance.
#[derive(Clone, Copy)]
pub(crate) struct LentBytes {
    pub(crate) total: u64,
    pub(crate) were_all_read: bool,
}

struct ReaderState {
    source: io::Take<Box<dyn Read + Send>>,
    bytes_max: u64,
    /// Whether the instance has signaled, with a zero-length read, that it left some of the bytes unused.
    has_unused_bytes: bool,
}

impl LentReader {
    /// Lends the first `bytes` bytes of `source`.
    pub(crate) fn new(source: Box<dyn Read + Send>, bytes: u64) -> Self {
        let state = ReaderState { source: source.take(bytes), bytes_max: bytes, has_unused_bytes: false };
        Self(Arc::new(Mutex::new(Some(state))))
    }

    /// Returns the source to pass to the instance.
    pub(crate) fn source(&self) -> Box<dyn Read + Send> {
        Box::new(Source(self.0.clone()))
    }

    /// Skips any lent bytes that were not read, and returns a reader for the data after them. Later reads by
    /// the instance fail.
    pub(crate) fn reclaim(self) -> Result<Box<dyn Read + Send>, HostFault> {
        let mut state = self.into_state()?;
        io::copy(&mut state.source, &mut io::sink())?;
        Ok(state.source.into_inner())
    }

    /// Skips any lent bytes that were not read. Later reads by the instance fail.
    pub(crate) fn finish(self) -> Result<LentBytes, HostFault> {
        let mut state = self.into_state()?;
        let unread_bytes = io::copy(&mut state.source, &mut io::sink())?;
        Ok(LentBytes {
            total: state.bytes_max - state.source.limit(),
            were_all_read: unread_bytes == 0 && !state.has_unused_bytes,
        })
    }

    fn into_state(self) -> Result<ReaderState, HostFault> {
        let state = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        state.ok_or_else(|| HostFault::from_message("a snapshot source was reclaimed twice"))
    }
}

struct Source(SharedSource);

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            Some(state) if buffer.is_empty() => {
                state.has_unused_bytes = true;
                Ok(0)
            }
            Some(state) => state.source.read(buffer),
            None => Err(io::Error::other("the snapshot source was already reclaimed")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unread_bytes_are_detected() {
        let read = |bytes: usize, signals_unused: bool| {
            let reader = LentReader::new(Box::new(&b"12345678"[..]), u64::MAX);
            let mut source = reader.source();
            source.read_exact(&mut vec![0; bytes]).expect("the source has enough bytes");
            if signals_unused {
                assert_eq!(source.read(&mut []).expect("no fault"), 0);
            }
            let lent = reader.finish().expect("the source was not reclaimed yet");
            assert_eq!(lent.total, 8);
            lent.were_all_read
        };
        assert!(read(8, false));
        assert!(!read(4, false), "the instance never read the rest");
        assert!(!read(8, true), "the instance read ahead, but signaled unused bytes");
    }
}
