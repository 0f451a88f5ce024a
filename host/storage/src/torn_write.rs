//! Repairs the torn write that a power failure can leave in a WAL or manifest, with which RocksDB would
//! refuse to open.
//!
//! A file can have its full length although some pages were never written, and read as zeros. RocksDB treats
//! the last record as incomplete only if the file ends inside it. It treats other torn records as corruption,
//! and does not notice zeros that start at a record boundary. Zeros after the last record are not evidence of
//! a torn write: version 2 of the data directory's format deliberately appended them to the Raft log's file.

use crate::{
    StorageError,
    disk::sync,
    log_file::{BrokenRecord, FULL, HEADER_BYTES, LogFile, SECTOR_BYTES, log_files},
};
use std::{
    fs::{self, File},
    io::{self, BufReader, Read, Seek, SeekFrom},
    os::unix::fs::FileExt,
    path::Path,
};

/// The file that contains the name of the current manifest.
const CURRENT: &str = "CURRENT";
/// The name of a placeholder write-ahead file. It sorts before every real one, so RocksDB deletes the
/// placeholder as obsolete.
const FIRST_LOG: &str = "000001.log";

/// Truncates a torn last write in the WAL of a database that syncs each write before the next one starts. In
/// such a database only the very last write can be torn, and that write was never acknowledged.
///
/// # Errors
/// Fails if any record other than the last is damaged. RocksDB would silently skip some such damage.
pub(crate) fn truncate_torn_wal(database: &Path) -> Result<(), StorageError> {
    // The first sequence number in the files that are newer than the current one.
    let mut later_sequence = None;
    for path in log_files(database)?.into_iter().rev() {
        let log = LogFile::read(&path).map_err(StorageError::io("read", &path))?;
        if let Some(broken) = log.broken {
            let is_harmless = match later_sequence {
                _ if broken.has_intact_successor => false,
                // No sequence number is missing, so the broken record is either preallocated zeros, or was
                // skipped after an earlier restart, which continued in a new file.
                Some(first) if log.next_sequence.is_none_or(|next| next == first) => true,
                // Either records were lost, or the WAL files between this one and the next existing one were
                // already deleted. RocksDB can tell which.
                Some(_) if broken.bytes == 0 => mark_hole(&path, broken.offset).map(|()| true)?,
                Some(_) => false,
                None => truncate_if_torn(&path, &broken)?,
            };
            if !is_harmless {
                return Err(damage_error(database, &path, broken.offset));
            }
        }
        later_sequence = log.first_sequence.or(later_sequence);
    }
    Ok(())
}

/// Makes RocksDB stop recovery at the first hole in the WAL. Used for a database that is synced only
/// occasionally, and whose lost writes can be replayed.
///
/// RocksDB stops at a damaged record, but skips zeros at a record boundary and continues with the next block,
/// which would leave a gap among the recovered writes. The first of these zeros are therefore turned into a
/// damaged record. This has no effect in a file that RocksDB no longer needs.
pub(crate) fn mark_wal_holes(database: &Path) -> Result<(), StorageError> {
    for path in log_files(database)? {
        let log = LogFile::read(&path).map_err(StorageError::io("read", &path))?;
        if let Some(broken) = log.broken {
            mark_hole(&path, broken.offset)?;
        }
    }
    Ok(())
}

/// Creates an empty write-ahead file if a power failure has left none, which RocksDB would report as corruption.
pub(crate) fn ensure_log_file(database: &Path) -> Result<(), StorageError> {
    if log_files(database)?.is_empty() {
        let path = database.join(FIRST_LOG);
        File::create(&path).map_err(StorageError::io("create", &path))?;
    }
    Ok(())
}

/// If there are zeros at `offset`, where a record should start, turns them into a damaged record.
fn mark_hole(path: &Path, offset: u64) -> Result<(), StorageError> {
    let attempt = || {
        let file = File::options().read(true).write(true).open(path)?;
        let mut header = [0; HEADER_BYTES];
        // RocksDB also treats a partial header as the end of the file.
        if file.read_at(&mut header, offset)? == HEADER_BYTES && header == [0; HEADER_BYTES] {
            // The zero checksum makes this record invalid.
            file.write_all_at(&[0, 0, 0, 0, 0, 0, FULL], offset)?;
            sync(&file)?;
        }
        Ok(())
    };
    attempt().map_err(StorageError::io("mark the missing data in", path))
}

/// Truncates a torn last record in a database's manifest. Nothing depends on that record: RocksDB deletes
/// files only after it has synced the manifest that omits them.
///
/// # Errors
/// Fails if any record other than the last is damaged.
pub(crate) fn truncate_torn_manifest(database: &Path) -> Result<(), StorageError> {
    let current = database.join(CURRENT);
    let name = fs::read_to_string(&current).map_err(StorageError::io("read", &current))?;
    let path = database.join(name.trim_end());
    let manifest = match LogFile::read(&path) {
        // RocksDB reports a missing manifest when it opens the database.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        manifest => manifest.map_err(StorageError::io("read", &path))?,
    };
    match manifest.broken {
        Some(broken) if broken.has_intact_successor || !truncate_if_torn(&path, &broken)? => {
            Err(damage_error(database, &path, broken.offset))
        }
        _ => Ok(()),
    }
}

/// Truncates the file at a record that was never completely written. Returns `false` if the record was
/// written completely, and is therefore corrupt.
fn truncate_if_torn(path: &Path, broken: &BrokenRecord) -> Result<bool, StorageError> {
    let BrokenRecord { offset, bytes, .. } = *broken;
    let attempt = || {
        let mut file = File::options().read(true).write(true).open(path)?;
        if !broken.is_truncated && !has_unwritten_sector(&mut file, broken)? {
            return Ok(false);
        }
        if bytes > 0 {
            tracing::warn!(path = %path.display(), offset, bytes, "truncated an incomplete write");
        }
        file.set_len(offset)?;
        sync(&file)?;
        Ok(true)
    };
    attempt().map_err(StorageError::io("truncate an incomplete write in", path))
}

/// Returns whether a sector of the record is all zeros, and so was presumably never written. A complete
/// record that contains a zero sector and is corrupt elsewhere is mistaken for a torn one.
fn has_unwritten_sector(file: &mut File, broken: &BrokenRecord) -> io::Result<bool> {
    let offset = broken.offset;
    if broken.bytes == 0 {
        return Ok(true);
    }
    file.seek(SeekFrom::Start(offset))?;
    let mut file = BufReader::new(file).take(broken.bytes);
    let mut sector = Vec::new();
    let mut bytes = SECTOR_BYTES - offset % SECTOR_BYTES;
    loop {
        sector.clear();
        (&mut file).take(bytes).read_to_end(&mut sector)?;
        if sector.iter().all(|byte| *byte == 0) {
            return Ok(!sector.is_empty());
        }
        bytes = SECTOR_BYTES;
    }
}

fn damage_error(database: &Path, file: &Path, offset: u64) -> StorageError {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let message = format!("{name}, byte {offset}: the data differs from what was written");
    StorageError::DamagedDatabase { path: database.to_owned(), message }
}
