//! Lends snapshot writers and readers to plugin instances, which take them by value, and reclaims them
//! afterward.

use crate::ports::{HostFault, SnapshotWriter};
use std::{
    io::{self, Read, Write},
    sync::{Arc, Mutex, PoisonError},
};

/// Lends a snapshot writer to an instance, which takes its sink by value, so that the host can reclaim and
/// finish the writer afterward.
pub(crate) struct LentWriter(Arc<Mutex<Option<Counted>>>);

struct Counted {
    writer: Box<dyn SnapshotWriter>,
    bytes: u64,
}

impl LentWriter {
    pub(crate) fn new(writer: Box<dyn SnapshotWriter>) -> Self {
        Self(Arc::new(Mutex::new(Some(Counted { writer, bytes: 0 }))))
    }

    /// Returns the sink to pass to the instance.
    pub(crate) fn sink(&self) -> Box<dyn Write + Send> {
        Box::new(Sink(self.0.clone()))
    }

    /// Returns the writer and the number of bytes written. Later writes to the sink fail.
    pub(crate) fn take_back(self) -> Result<(Box<dyn SnapshotWriter>, u64), HostFault> {
        let counted = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        let counted = counted.ok_or_else(|| HostFault::from_message("a snapshot was finished twice"))?;
        Ok((counted.writer, counted.bytes))
    }
}

struct Sink(Arc<Mutex<Option<Counted>>>);

impl Sink {
    fn with<T>(&self, write: impl FnOnce(&mut Counted) -> io::Result<T>) -> io::Result<T> {
        match self.0.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            Some(counted) => write(counted),
            None => Err(io::Error::other("the snapshot is already finished")),
        }
    }
}

impl Write for Sink {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.with(|counted| {
            let written = counted.writer.write(bytes)?;
            counted.bytes = counted.bytes.saturating_add(u64::try_from(written).unwrap_or(u64::MAX));
            Ok(written)
        })
    }

    fn flush(&mut self) -> io::Result<()> {
        self.with(|counted| counted.writer.flush())
    }
}

/// Lends the first part of a snapshot to an instance, which takes its source by value, so that the host can
/// read the rest afterward.
pub(crate) struct LentReader(SharedSource);

type SharedSource = Arc<Mutex<Option<Lent>>>;

struct Lent {
    source: io::Take<Box<dyn Read + Send>>,
    /// Whether the instance has signaled, with a zero-length read, that it left some of the bytes unused.
    left: bool,
}

impl LentReader {
    /// Lends the first `bytes` bytes of `source`.
    pub(crate) fn new(source: Box<dyn Read + Send>, bytes: u64) -> Self {
        Self(Arc::new(Mutex::new(Some(Lent { source: source.take(bytes), left: false }))))
    }

    /// Returns the source to pass to the instance.
    pub(crate) fn source(&self) -> Box<dyn Read + Send> {
        Box::new(Source(self.0.clone()))
    }

    /// Skips any lent bytes that were not read, and returns a reader for the data after them. Later reads by
    /// the instance fail.
    pub(crate) fn take_back(self) -> Result<Box<dyn Read + Send>, HostFault> {
        let mut lent = self.take()?;
        io::copy(&mut lent.source, &mut io::sink())?;
        Ok(lent.source.into_inner())
    }

    /// Returns whether the instance has consumed all lent bytes. Later reads by the instance fail.
    pub(crate) fn was_read(self) -> Result<bool, HostFault> {
        let mut lent = self.take()?;
        Ok(!lent.left && io::copy(&mut lent.source.by_ref().take(1), &mut io::sink())? == 0)
    }

    fn take(self) -> Result<Lent, HostFault> {
        let lent = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        lent.ok_or_else(|| HostFault::from_message("a snapshot source was reclaimed twice"))
    }
}

struct Source(SharedSource);

impl Read for Source {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        match self.0.lock().unwrap_or_else(PoisonError::into_inner).as_mut() {
            Some(lent) if buffer.is_empty() => {
                lent.left = true;
                Ok(0)
            }
            Some(lent) => lent.source.read(buffer),
            None => Err(io::Error::other("the snapshot source was already reclaimed")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_instance_leaves_is_noticed() {
        let read = |bytes: usize, says: bool| {
            let lent = LentReader::new(Box::new(&b"12345678"[..]), u64::MAX);
            let mut source = lent.source();
            source.read_exact(&mut vec![0; bytes]).expect("the source has enough bytes");
            if says {
                assert_eq!(source.read(&mut []).expect("no fault"), 0);
            }
            lent.was_read().expect("the source was not reclaimed yet")
        };
        assert!(read(8, false));
        assert!(!read(4, false), "the instance never read the rest");
        assert!(!read(8, true), "the instance read ahead, but signaled unused bytes");
    }
}
