//! Stores this node's part of the audit log: refused requests, failed logins, and actions that have no
//! catalog entry. Each category has its own pair of rotating files, so a flood in one cannot evict the
//! records of another.

use super::DataFolder;
use crate::{StorageError, disk::create_directory};
use prost::Message;
use quorate_proto::storage::v1 as wire;
use quorate_types::{Refusal, TokenId};
use std::{
    fs::{self, File, OpenOptions},
    io::{self, Write},
    path::{Path, PathBuf},
};

const FOLDER: &str = "refusals";
/// The size at which a file is rotated.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// A category of audit records, with its own files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusalsOf {
    /// Refused requests of clients with a valid token.
    Known,
    /// Refused requests of all other clients.
    Unknown,
    /// Authorized actions, whether they succeeded or failed.
    Allowed,
}

impl RefusalsOf {
    /// All categories.
    pub const ALL: [Self; 3] = [Self::Known, Self::Unknown, Self::Allowed];

    fn names(self) -> [&'static str; 2] {
        match self {
            Self::Known => ["known.old", "known"],
            Self::Unknown => ["unknown.old", "unknown"],
            Self::Allowed => ["allowed.old", "allowed"],
        }
    }
}

impl DataFolder {
    fn refusal_files(&self, of: RefusalsOf) -> [PathBuf; 2] {
        of.names().map(|name| self.path.join(FOLDER).join(name))
    }

    /// Appends records to the audit log. They are not synced, so a power failure can lose the newest ones.
    ///
    /// # Errors
    /// If the records cannot be written.
    pub fn append_refusals(&self, of: RefusalsOf, refusals: &[Refusal]) -> Result<(), StorageError> {
        create_directory(&self.path.join(FOLDER))?;
        let [old, current] = self.refusal_files(of);
        let mut bytes = Vec::new();
        for refusal in refusals {
            bytes.extend(to_wire(refusal).encode_length_delimited_to_vec());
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
    pub fn refusals(&self, of: RefusalsOf) -> Result<Vec<Refusal>, StorageError> {
        let mut refusals = Vec::new();
        for path in self.refusal_files(of) {
            refusals.extend(read(&path)?.0);
        }
        Ok(refusals)
    }

    /// Truncates a record that a crash left half written, so that records appended later are readable.
    ///
    /// # Errors
    /// If the files cannot be read or written.
    pub fn mend_refusals(&self) -> Result<(), StorageError> {
        for of in RefusalsOf::ALL {
            let [_, current] = self.refusal_files(of);
            let (_, length) = read(&current)?;
            if fs::metadata(&current).is_ok_and(|found| found.len() > length) {
                let file = OpenOptions::new().write(true).open(&current);
                let cut = file.and_then(|file| file.set_len(length));
                cut.map_err(StorageError::io("cut", &current))?;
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
fn read(path: &Path) -> Result<(Vec<Refusal>, u64), StorageError> {
    let bytes = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok((Vec::new(), 0)),
        read => read.map_err(StorageError::io("read", path))?,
    };
    let (mut refusals, mut rest) = (Vec::new(), bytes.as_slice());
    let mut whole = rest.len();
    while !rest.is_empty() {
        whole = rest.len();
        match wire::Refusal::decode_length_delimited(&mut rest) {
            // Blocks that were not written before a crash read as zeros, which decode as an empty record.
            Ok(refusal) if !refusal.method.is_empty() => refusals.push(from_wire(refusal)),
            _ => break,
        }
        whole = rest.len();
    }
    let length = u64::try_from(bytes.len() - whole).unwrap_or(u64::MAX);
    Ok((refusals, length))
}

fn to_wire(refusal: &Refusal) -> wire::Refusal {
    let Refusal { actor, token, from, tenant, method, on, reason, time_ms, count } = refusal.clone();
    let token = token.map_or(0, |token| token.0);
    wire::Refusal { actor, token, from, tenant, method, on, reason, time_ms, count }
}

fn from_wire(refusal: wire::Refusal) -> Refusal {
    let wire::Refusal { actor, token, from, tenant, method, on, reason, time_ms, count } = refusal;
    let token = (token > 0).then_some(TokenId(token));
    Refusal { actor, token, from, tenant, method, on, reason, time_ms, count }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::Disk;

    fn refusal(number: u64) -> Refusal {
        Refusal {
            token: Some(TokenId(number)),
            method: "M".to_owned(),
            on: "x".repeat(1_000),
            time_ms: number,
            count: 1,
            ..Refusal::default()
        }
    }

    fn times(folder: &DataFolder, of: RefusalsOf) -> Vec<u64> {
        folder.refusals(of).unwrap().iter().map(|refusal| refusal.time_ms).collect()
    }

    #[test]
    fn a_flood_pushes_out_the_oldest_of_its_own_kind_alone() {
        let disk = Disk::new();
        let folder = disk.open();
        folder.append_refusals(RefusalsOf::Known, &[refusal(1)]).unwrap();
        assert_eq!(folder.refusals(RefusalsOf::Known).unwrap(), [refusal(1)]);
        let flood: Vec<Refusal> = (1..=1_000).map(refusal).collect();
        for _ in 0..12 {
            folder.append_refusals(RefusalsOf::Unknown, &flood).unwrap();
        }
        let kept = times(&folder, RefusalsOf::Unknown);
        assert!((4_000..=10_000).contains(&kept.len()) && kept.last() == Some(&1_000), "{}", kept.len());
        assert_eq!(times(&folder, RefusalsOf::Known), [1]);
        folder.append_refusals(RefusalsOf::Allowed, &[refusal(2)]).unwrap();
        assert_eq!(
            (times(&folder, RefusalsOf::Known), times(&folder, RefusalsOf::Allowed)),
            (vec![1], vec![2])
        );
    }

    #[test]
    fn what_a_crash_has_left_half_written_is_cut_off() {
        let disk = Disk::new();
        let folder = disk.open();
        folder.append_refusals(RefusalsOf::Known, &[refusal(1), refusal(2)]).unwrap();
        let [_, current] = folder.refusal_files(RefusalsOf::Known);
        let whole = fs::read(&current).unwrap();
        for damaged in [whole[..whole.len() - 1].to_vec(), [&whole[..whole.len() / 2], &[0; 99]].concat()] {
            fs::write(&current, damaged).unwrap();
            folder.mend_refusals().unwrap();
            folder.append_refusals(RefusalsOf::Known, &[refusal(3)]).unwrap();
            assert_eq!(times(&folder, RefusalsOf::Known), [1, 3]);
        }
    }

    #[test]
    fn what_a_full_disk_takes_only_a_part_of_is_cut_off() {
        let disk = Disk::new();
        let folder = disk.open();
        folder.append_refusals(RefusalsOf::Known, &[refusal(1)]).unwrap();
        let [_, current] = folder.refusal_files(RefusalsOf::Known);
        let half = &fs::read(&current).unwrap()[..500];
        let mut file = OpenOptions::new().append(true).open(&current).unwrap();
        let full = append(&mut file, |file| {
            file.write_all(half)?;
            Err(io::ErrorKind::StorageFull.into())
        });
        assert_eq!(full.unwrap_err().kind(), io::ErrorKind::StorageFull);
        folder.append_refusals(RefusalsOf::Known, &[refusal(2)]).unwrap();
        assert_eq!(times(&folder, RefusalsOf::Known), [1, 2]);
    }
}
