//! Segments: the files to which all changes of logs and replicas are written first, with one synced write per
//! batch.
//!
//! A segment is a sequence of writes. Each starts at a block boundary, so that it never overwrites a block
//! with acknowledged data. A write consists of:
//!
//! | Part | Content |
//! | --- | --- |
//! | Header | A record with the length of the whole write, and the length of the next record |
//! | Changes | A record with a `SegmentWrite` |
//! | Entries | One record per entry, as in the database, so a damaged entry affects only its group |
//!
//! Once the next segment exists, a segment is sealed with an end marker. A missing or truncated file is
//! therefore detected.

#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod replay;
mod sectors;
mod writer;

pub(super) use replay::{SegmentEnd, replay};
pub(super) use writer::SegmentWriter;

use crate::{StorageError, disk::list_names, record};
use bytes::Bytes;
use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A segment is full after the write that reaches this size.
pub(super) const SEGMENT_BYTES: u64 = 8 << 20;
const EXTENSION: &str = ".segment";
/// The size of a write's header, which is a record of two lengths.
const WRITE_HEADER_BYTES: usize = record::HEADER_BYTES + 8;

/// A segment file. It is not reused while any reference to this value exists.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) number: u64,
    pub(super) path: PathBuf,
}

impl Segment {
    pub(super) fn in_directory(directory: &Path, number: u64) -> Self {
        Self { number, path: directory.join(format!("{number:08}{EXTENSION}")) }
    }

    /// Lists the segments in a directory, oldest first.
    pub(super) fn list(directory: &Path) -> Result<Vec<Self>, StorageError> {
        let number = |name: &String| name.strip_suffix(EXTENSION)?.parse::<u64>().ok();
        let mut numbers: Vec<_> = list_names(directory)?.iter().filter_map(number).collect();
        numbers.sort_unstable();
        Ok(numbers.into_iter().map(|number| Self::in_directory(directory, number)).collect())
    }

    pub(super) fn remove(&self) -> Result<(), StorageError> {
        fs::remove_file(&self.path).map_err(StorageError::io("remove", &self.path))
    }

    pub(super) fn damaged(&self, message: String) -> StorageError {
        StorageError::DamagedDatabase { path: self.path.clone(), message }
    }

    /// Returns the key that is mixed into the checksums of the first two records of the write at `offset`, so
    /// that they cannot be mistaken for another write's.
    fn key(&self, offset: u64) -> [u8; 16] {
        (u128::from(self.number) << 64 | u128::from(offset)).to_be_bytes()
    }
}

/// The location of an entry's record in a segment.
#[derive(Clone, Debug)]
pub(super) struct EntryLocation {
    pub(super) segment: Arc<Segment>,
    /// The offset in the segment's content, not counting the header (stamp) at the start of each sector.
    pub(super) offset: u32,
    pub(super) bytes: u32,
}

/// Reads entry records from segments, with one open file at a time.
#[derive(Default)]
pub(super) struct RecordReader {
    open_file: Option<(u64, File)>,
}

impl RecordReader {
    /// Reads the raw record, without validating it.
    pub(super) fn read(&mut self, location: &EntryLocation) -> Result<Bytes, StorageError> {
        self.read_sectors(location).map_err(StorageError::io("read", &location.segment.path))
    }

    fn read_sectors(
        &mut self,
        EntryLocation { segment, offset, bytes }: &EntryLocation,
    ) -> io::Result<Bytes> {
        let file = match &mut self.open_file {
            Some((number, file)) if *number == segment.number => file,
            open => &mut open.insert((segment.number, File::open(&segment.path)?)).1,
        };
        let content = *offset as usize..*offset as usize + *bytes as usize;
        let span = sectors::span(&content);
        let mut read = vec![0; span.len()];
        file.read_exact_at(&mut read, span.start as u64)?;
        Ok(sectors::strip_stamps(read, span.start).into())
    }
}
