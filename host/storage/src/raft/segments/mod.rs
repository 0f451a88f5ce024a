//! Segments: the files to which all changes of logs and replicas are written first, one synced write a batch.
//!
//! A segment is a row of writes, each of which begins at a block of its own, so that none touches what was promised
//! before. A write holds, one behind the other:
//!
//! | | |
//! | --- | --- |
//! | its head | a record with the bytes of the whole write, and those of the next record |
//! | what it changes | a record with a `SegmentWrite` |
//! | its entries | a record each, as in the database: damage to one hurts only its group |
//!
//! The last write of a segment says that it is, once the next segment exists. So a file that is missing, or has lost its
//! end, is noticed.

#[cfg(any(test, fuzzing))]
pub mod fuzz;
mod replay;
mod sectors;
mod writer;

pub(super) use replay::{Replayed, replay};
pub(super) use writer::SegmentWriter;

use crate::{StorageError, disk::names, record};
use bytes::Bytes;
use std::{
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};

/// A segment ends with the write that brings it to this size.
pub(super) const SEGMENT_BYTES: u64 = 8 << 20;
const EXTENSION: &str = ".segment";
/// The head of a write: a record of two lengths.
const HEAD_BYTES: usize = record::HEADER_BYTES + 8;

/// One of the files. It is not written anew as long as anybody holds this.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) number: u64,
    pub(super) path: PathBuf,
}

impl Segment {
    pub(super) fn in_folder(folder: &Path, number: u64) -> Self {
        Self { number, path: folder.join(format!("{number:08}{EXTENSION}")) }
    }

    /// All that a folder has, the oldest first.
    pub(super) fn all_in(folder: &Path) -> Result<Vec<Self>, StorageError> {
        let number = |name: &String| name.strip_suffix(EXTENSION)?.parse::<u64>().ok();
        let mut numbers: Vec<_> = names(folder)?.iter().filter_map(number).collect();
        numbers.sort_unstable();
        Ok(numbers.into_iter().map(|number| Self::in_folder(folder, number)).collect())
    }

    pub(super) fn remove(&self) -> Result<(), StorageError> {
        fs::remove_file(&self.path).map_err(StorageError::io("remove", &self.path))
    }

    pub(super) fn damaged(&self, message: String) -> StorageError {
        StorageError::DamagedDatabase { path: self.path.clone(), message }
    }

    /// The key of the records with which the write at this byte begins: they pass for those of no other write.
    fn key(&self, offset: u64) -> [u8; 16] {
        (u128::from(self.number) << 64 | u128::from(offset)).to_be_bytes()
    }
}

/// Where the record of an entry stands.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) segment: Arc<Segment>,
    /// Counted in the content of the segment's sectors.
    pub(super) offset: u32,
    pub(super) bytes: u32,
}

/// Reads the records of entries. It holds one file open at a time.
#[derive(Default)]
pub(super) struct RecordReader {
    open: Option<(u64, File)>,
}

impl RecordReader {
    /// The record as it stands there, unchecked.
    pub(super) fn read(&mut self, place: &Place) -> Result<Bytes, StorageError> {
        self.read_sectors(place).map_err(StorageError::io("read", &place.segment.path))
    }

    fn read_sectors(&mut self, Place { segment, offset, bytes }: &Place) -> io::Result<Bytes> {
        let file = match &mut self.open {
            Some((number, file)) if *number == segment.number => file,
            open => &mut open.insert((segment.number, File::open(&segment.path)?)).1,
        };
        let content = *offset as usize..*offset as usize + *bytes as usize;
        let span = sectors::span(&content);
        let mut read = vec![0; span.len()];
        file.read_exact_at(&mut read, span.start as u64)?;
        Ok(sectors::without_stamps(read, span.start).into())
    }
}
