//! Stores this node's part of the audit log: refused requests, failed logins, and actions that have no
//! catalog entry. Each category has its own pair of rotating files, so a flood in one cannot evict the
//! records of another.

use super::DataDirectory;
use crate::{StorageError, disk::create_directory};
use prost::Message;
use quorate_proto::storage::v1 as wire;
use quorate_types::{LocalAuditRecord, TokenId};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
};

const AUDIT_DIRECTORY: &str = "refusals";
/// The size at which a file is rotated.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// A category of audit records, with its own files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AuditCategory {
    /// Refused requests of clients with a valid token.
    Authenticated,
    /// Refused requests of all other clients.
    Unauthenticated,
    /// Authorized actions, whether they succeeded or failed.
    Allowed,
}

impl AuditCategory {
    /// All categories.
    pub const ALL: [Self; 3] = [Self::Authenticated, Self::Unauthenticated, Self::Allowed];

    fn file_names(self) -> [&'static str; 2] {
        match self {
            Self::Authenticated => ["known.old", "known"],
            Self::Unauthenticated => ["unknown.old", "unknown"],
            Self::Allowed => ["allowed.old", "allowed"],
        }
    }
}

impl DataDirectory {
    fn audit_files(&self, category: AuditCategory) -> [PathBuf; 2] {
        category.file_names().map(|name| self.path.join(AUDIT_DIRECTORY).join(name))
    }

    /// Appends records to the audit log. They are not synced, so a power failure can lose the newest ones.
    ///
    /// # Errors
    /// If the records cannot be written.
    pub fn append_audit_records(
        &self,
        category: AuditCategory,
        records: &[LocalAuditRecord],
    ) -> Result<(), StorageError> {
        create_directory(&self.path.join(AUDIT_DIRECTORY))?;
        let [old, current] = self.audit_files(category);
        let mut bytes = Vec::new();
        for record in records {
            bytes.extend(to_wire(record).encode_length_delimited_to_vec());
        }
        let file = OpenOptions::new().create(true).append(true).open(&current);
        let mut file = file.map_err(StorageError::io("open", &current))?;
        let appended = append(&mut file, |file| file.write_all(&bytes));
        let length = appended.map_err(StorageError::io("write", &current))?;
        if length >= FILE_BYTES_MAX {
            fs::rename(&current, &old).map_err(StorageError::io("place", &old))?;
        }
        Ok(())
    }

    /// Reads the audit records of a category, oldest first.
    ///
    /// # Errors
    /// If the files cannot be read.
    pub fn audit_records(&self, category: AuditCategory) -> Result<Vec<LocalAuditRecord>, StorageError> {
        let mut records = Vec::new();
        for path in self.audit_files(category) {
            records.extend(read(&path)?.0);
        }
        Ok(records)
    }

    /// Truncates a record that a crash left half written, so that records appended later are readable.
    ///
    /// # Errors
    /// If the files cannot be read or written.
    pub fn repair_audit_log(&self) -> Result<(), StorageError> {
        for category in AuditCategory::ALL {
            let [_, current] = self.audit_files(category);
            let (_, length) = read(&current)?;
            if fs::metadata(&current).is_ok_and(|found| found.len() > length) {
                let file = OpenOptions::new().write(true).open(&current);
                let truncated = file.and_then(|file| file.set_len(length));
                truncated.map_err(StorageError::io("cut", &current))?;
            }
        }
        Ok(())
    }
}

/// Appends to a file with `write`, and returns the new length. A partial write, as on a full disk, is
/// truncated, because it would make all later records unreadable.
fn append(file: &mut File, write: impl FnOnce(&mut File) -> io::Result<()>) -> io::Result<u64> {
    let before = file.metadata()?.len();
    if let Err(error) = write(file) {
        // If this fails, the file is truncated at the next start.
        let _ = file.set_len(before);
        return Err(error);
    }
    Ok(file.metadata()?.len())
}

/// Returns the valid records at the start of a file, and their total length in bytes.
fn read(path: &Path) -> Result<(Vec<LocalAuditRecord>, u64), StorageError> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((Vec::new(), 0)),
        read => read.map_err(StorageError::io("read", path))?,
    };
    let (mut records, mut rest) = (Vec::new(), bytes.as_slice());
    let mut unparsed = rest.len();
    while !rest.is_empty() {
        unparsed = rest.len();
        match wire::Refusal::decode_length_delimited(&mut rest) {
            // Blocks that were not written before a crash read as zeros, which decode as an empty record.
            Ok(record) if !record.method.is_empty() => records.push(from_wire(record)),
            _ => break,
        }
        unparsed = rest.len();
    }
    let length = u64::try_from(bytes.len() - unparsed).unwrap_or(u64::MAX);
    Ok((records, length))
}

fn to_wire(record: &LocalAuditRecord) -> wire::Refusal {
    let LocalAuditRecord { actor, token, client_ip, tenant, method, target, reason, time_ms, count } =
        record.clone();
    let token = token.map_or(0, |token| token.0);
    wire::Refusal { actor, token, from: client_ip, tenant, method, on: target, reason, time_ms, count }
}

fn from_wire(record: wire::Refusal) -> LocalAuditRecord {
    let wire::Refusal { actor, token, from: client_ip, tenant, method, on: target, reason, time_ms, count } =
        record;
    let token = (token > 0).then_some(TokenId(token));
    LocalAuditRecord { actor, token, client_ip, tenant, method, target, reason, time_ms, count }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Disk;

    fn record(number: u64) -> LocalAuditRecord {
        LocalAuditRecord {
            token: Some(TokenId(number)),
            method: "M".to_owned(),
            target: "x".repeat(1_000),
            time_ms: number,
            count: 1,
            ..LocalAuditRecord::default()
        }
    }

    fn times(directory: &DataDirectory, category: AuditCategory) -> Vec<u64> {
        directory.audit_records(category).unwrap().iter().map(|record| record.time_ms).collect()
    }

    #[test]
    fn flood_of_audit_records_evicts_only_records_of_the_same_category() {
        let disk = Disk::new();
        let directory = disk.open();
        directory.append_audit_records(AuditCategory::Authenticated, &[record(1)]).unwrap();
        assert_eq!(directory.audit_records(AuditCategory::Authenticated).unwrap(), [record(1)]);
        let flood: Vec<LocalAuditRecord> = (1..=1_000).map(record).collect();
        for _ in 0..12 {
            directory.append_audit_records(AuditCategory::Unauthenticated, &flood).unwrap();
        }
        let retained = times(&directory, AuditCategory::Unauthenticated);
        assert!(
            (4_000..=10_000).contains(&retained.len()) && retained.last() == Some(&1_000),
            "{}",
            retained.len()
        );
        assert_eq!(times(&directory, AuditCategory::Authenticated), [1]);
        directory.append_audit_records(AuditCategory::Allowed, &[record(2)]).unwrap();
        assert_eq!(
            (times(&directory, AuditCategory::Authenticated), times(&directory, AuditCategory::Allowed)),
            (vec![1], vec![2])
        );
    }

    #[test]
    fn repair_truncates_half_written_record() {
        let disk = Disk::new();
        let directory = disk.open();
        directory.append_audit_records(AuditCategory::Authenticated, &[record(1), record(2)]).unwrap();
        let [_, current] = directory.audit_files(AuditCategory::Authenticated);
        let intact = fs::read(&current).unwrap();
        for damaged in [intact[..intact.len() - 1].to_vec(), [&intact[..intact.len() / 2], &[0; 99]].concat()]
        {
            fs::write(&current, damaged).unwrap();
            directory.repair_audit_log().unwrap();
            directory.append_audit_records(AuditCategory::Authenticated, &[record(3)]).unwrap();
            assert_eq!(times(&directory, AuditCategory::Authenticated), [1, 3]);
        }
    }

    #[test]
    fn partial_write_on_full_disk_is_truncated() {
        let disk = Disk::new();
        let directory = disk.open();
        directory.append_audit_records(AuditCategory::Authenticated, &[record(1)]).unwrap();
        let [_, current] = directory.audit_files(AuditCategory::Authenticated);
        let half = &fs::read(&current).unwrap()[..500];
        let mut file = OpenOptions::new().append(true).open(&current).unwrap();
        let full = append(&mut file, |file| {
            file.write_all(half)?;
            Err(io::ErrorKind::StorageFull.into())
        });
        assert_eq!(full.unwrap_err().kind(), io::ErrorKind::StorageFull);
        directory.append_audit_records(AuditCategory::Authenticated, &[record(2)]).unwrap();
        assert_eq!(times(&directory, AuditCategory::Authenticated), [1, 2]);
    }
}
