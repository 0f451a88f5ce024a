//! Stores a node's samples and timeline events in the file `history`, which releases before 0.4.0 ignore.
//!
//! Each record is a marker, a type, a 16-bit length and a checksummed message. Appends are not synced. The reader
//! skips to the next valid record, so a torn write or other damage loses only the records that it touches.

use crate::{
    StorageError,
    disk::{TEMPORARY_EXTENSION, write_file_atomically},
    record::{seal, unseal},
};
use prost::Message;
use quorate_proto::v1::{HistorySample, TimelineEvent, TimelineKind};
use std::{
    fs::{self, File, OpenOptions},
    io::{ErrorKind, Read, Write},
    path::{Path, PathBuf},
};

const FILE_NAME: &str = "history";
/// More than a node keeps in memory, so that replacing the file shrinks it.
const FILE_BYTES_MAX: u64 = 12 << 20;
/// Never occurs in UTF-8, so a plugin's text cannot imitate a record.
const MARKER: u8 = 0xFF;
const SAMPLE: u8 = 1;
const EVENT: u8 = 2;
/// An event of a kind that release 0.4.0 does not know. It skips these records, instead of listing them as unknown.
const EVENT_SINCE_0_5: u8 = 3;

/// The history file of a data directory. Only the process that has locked the directory may write it.
#[derive(Clone, Debug)]
pub struct HistoryFile(PathBuf);

impl HistoryFile {
    #[must_use]
    pub fn new(data_directory: &Path) -> Self {
        Self(data_directory.join(FILE_NAME))
    }

    /// Encodes records for [`Self::append`] or [`Self::replace`]. Omits any of over 64 KiB.
    pub fn encode<'a>(
        samples: impl IntoIterator<Item = &'a HistorySample>,
        events: impl IntoIterator<Item = &'a TimelineEvent>,
    ) -> Vec<u8> {
        let samples = samples.into_iter().map(|sample| (SAMPLE, sample.encode_to_vec()));
        let events = events.into_iter().map(|event| {
            let is_known = event.kind <= i32::from(TimelineKind::ReshardingFailed);
            (if is_known { EVENT } else { EVENT_SINCE_0_5 }, event.encode_to_vec())
        });
        let mut bytes = Vec::new();
        for (kind, message) in samples.chain(events) {
            let record = seal(&[kind], &[&message]);
            if let Ok(length) = u16::try_from(record.len()) {
                bytes.extend([MARKER, kind]);
                bytes.extend(length.to_le_bytes());
                bytes.extend(record);
            }
        }
        bytes
    }

    /// Visits the intact records in the order of writing. A missing file has none.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn read(
        &self,
        mut sample: impl FnMut(HistorySample),
        mut event: impl FnMut(TimelineEvent),
    ) -> Result<(), StorageError> {
        let mut bytes = Vec::new();
        match File::open(&self.0).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)) {
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            read => _ = read.map_err(StorageError::io("read", &self.0))?,
        }
        let mut rest = bytes.as_slice();
        while !rest.is_empty() {
            match take_record(&mut rest) {
                Some((SAMPLE, message)) => HistorySample::decode(message).into_iter().for_each(&mut sample),
                Some((_, message)) => TimelineEvent::decode(message).into_iter().for_each(&mut event),
                None => rest = &rest[1..],
            }
        }
        Ok(())
    }

    /// Appends encoded records. Returns `false` and writes nothing if the file is full, and must be replaced.
    ///
    /// # Errors
    /// If the file cannot be written. Some of the records may have been appended.
    pub fn append(&self, records: &[u8]) -> Result<bool, StorageError> {
        let appended = OpenOptions::new().create(true).append(true).open(&self.0).and_then(|mut file| {
            let fits = file.metadata()?.len() + records.len() as u64 <= FILE_BYTES_MAX;
            if fits {
                file.write_all(records)?;
            }
            Ok(fits)
        });
        appended.map_err(StorageError::io("write", &self.0))
    }

    /// Replaces all records atomically.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn replace(&self, records: &[u8]) -> Result<(), StorageError> {
        // A partial copy must not keep a disk full.
        write_file_atomically(&self.0, records)
            .inspect_err(|_| _ = fs::remove_file(self.0.with_extension(TEMPORARY_EXTENSION)))
    }
}

/// If `bytes` start with a valid record, advances past it, and returns its type and message.
fn take_record<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (&[MARKER, kind @ (SAMPLE | EVENT | EVENT_SINCE_0_5), low, high], rest) =
        bytes.split_first_chunk::<4>()?
    else {
        return None;
    };
    let (record, rest) = rest.split_at_checked(u16::from_le_bytes([low, high]).into())?;
    let message = unseal(&[kind], record).ok()?;
    *bytes = rest;
    Some((kind, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(time_ms: u64) -> Vec<u8> {
        HistoryFile::encode([], [&TimelineEvent { time_ms, ..Default::default() }])
    }

    fn times(file: &HistoryFile) -> Vec<u64> {
        let mut times = Vec::new();
        file.read(drop, |event| times.push(event.time_ms)).unwrap();
        times
    }

    #[test]
    fn torn_or_damaged_record_loses_no_other() {
        let directory = tempfile::tempdir().unwrap();
        let file = HistoryFile::new(directory.path());
        assert!(times(&file).is_empty());
        for position in 0..record(2).len() {
            let mut flipped = record(2);
            flipped[position] ^= 3;
            for damaged in [record(2)[..position].to_vec(), flipped, vec![0; position]] {
                fs::write(&file.0, [record(1), damaged].concat()).unwrap();
                assert!(file.append(&record(3)).unwrap());
                assert_eq!(times(&file), [1, 3]);
            }
        }
    }

    #[test]
    fn only_new_kinds_of_events_use_the_new_record_type() {
        for (kind, record_type) in [(TimelineKind::ReshardingFailed, 2), (TimelineKind::NodePaused, 3)] {
            let event = TimelineEvent { kind: kind.into(), ..Default::default() };
            let bytes = HistoryFile::encode([], [&event]);
            assert_eq!(take_record(&mut &bytes[..]), Some((record_type, &event.encode_to_vec()[..])));
        }
    }

    #[test]
    fn full_file_refuses_records_until_it_is_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let file = HistoryFile::new(directory.path());
        File::create(&file.0).unwrap().set_len(FILE_BYTES_MAX).unwrap();
        assert!(!file.append(&record(1)).unwrap());
        file.replace(&record(2)).unwrap();
        assert!(file.append(&record(3)).unwrap());
        assert_eq!(times(&file), [2, 3]);
    }
}
