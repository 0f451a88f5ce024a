//! Cuts off what a power failure left of a database's last write, where RocksDB would refuse to open.
//!
//! A file can have its full length though some of its pages were never written: they are zeros then. RocksDB
//! takes a last record for unfinished only if the file ends inside it. The rest it takes for damage, or,
//! where the zeros begin at a record, does not even notice. Zeros behind the last record say nothing about it: format 2
//! appended them to the file of the raft log on purpose.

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

/// The file that names the manifest.
const CURRENT: &str = "CURRENT";
/// A name that sorts before every write-ahead file of RocksDB, which deletes this one as obsolete.
const FIRST_LOG: &str = "000001.log";

/// Cuts an unfinished last write off the write-ahead files of a database all of whose writes are synced, each
/// before the next begins: so at most the very last one can be unfinished, and nobody was promised anything
/// of it.
///
/// # Errors
/// When something else than the last write is not whole. RocksDB would leave some of that out without a word.
pub(crate) fn cut_from_log(database: &Path) -> Result<(), StorageError> {
    // The number of the first change in the files behind the one that is looked at.
    let mut behind = None;
    for path in log_files(database)?.into_iter().rev() {
        let log = LogFile::read(&path).map_err(StorageError::io("read", &path))?;
        if let Some(broken) = log.broken {
            let is_harmless = match behind {
                _ if broken.is_followed => false,
                // They are zeros ahead; or an earlier start left the record out, and went on in a new file.
                Some(first) if log.next.is_none_or(|next| next == first) => true,
                // Records were lost, or the files between were removed before this one. RocksDB knows which.
                Some(_) if broken.bytes == 0 => mark(&path, broken.offset).map(|()| true)?,
                Some(_) => false,
                None => cut(&path, &broken)?,
            };
            if !is_harmless {
                return Err(damaged(database, &path, broken.offset));
            }
        }
        behind = log.first.or(behind);
    }
    Ok(())
}

/// Has RocksDB end where writes begin to be missing from the write-ahead files of a database whose writes are
/// synced now and then, and can all be had again.
///
/// By itself it ends at a damaged record, but passes over zeros where one should begin, and goes on with the
/// next block: writes would be missing amid others. So the first of these zeros becomes a damaged record. In
/// a file that RocksDB needs no more that changes nothing.
pub(crate) fn mark_missing(database: &Path) -> Result<(), StorageError> {
    for path in log_files(database)? {
        let log = LogFile::read(&path).map_err(StorageError::io("read", &path))?;
        if let Some(broken) = log.broken {
            mark(&path, broken.offset)?;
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

/// Turns zeros where a record should begin into a damaged record.
fn mark(path: &Path, offset: u64) -> Result<(), StorageError> {
    let mark = || {
        let file = File::options().read(true).write(true).open(path)?;
        let mut header = [0; HEADER_BYTES];
        // What is too short for a header ends the file for RocksDB, too.
        if file.read_at(&mut header, offset)? == HEADER_BYTES && header == [0; HEADER_BYTES] {
            // No checksum is zero.
            file.write_all_at(&[0, 0, 0, 0, 0, 0, FULL], offset)?;
            sync(&file)?;
        }
        Ok(())
    };
    mark().map_err(StorageError::io("mark the missing data in", path))
}

/// Cuts an unfinished last change off the manifest of a database. Nothing was built on it: files are removed
/// only once the manifest that does without them is synced.
///
/// # Errors
/// When something else than the last change is not whole.
pub(crate) fn cut_from_manifest(database: &Path) -> Result<(), StorageError> {
    let current = database.join(CURRENT);
    let name = fs::read_to_string(&current).map_err(StorageError::io("read", &current))?;
    let path = database.join(name.trim_end());
    let manifest = match LogFile::read(&path) {
        // The database says what that means.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        manifest => manifest.map_err(StorageError::io("read", &path))?,
    };
    match manifest.broken {
        Some(broken) if broken.is_followed || !cut(&path, &broken)? => {
            Err(damaged(database, &path, broken.offset))
        }
        _ => Ok(()),
    }
}

/// Cuts a record off the end of a file if it was never written as a whole. False when it was, and is damaged.
fn cut(path: &Path, broken: &BrokenRecord) -> Result<bool, StorageError> {
    let BrokenRecord { offset, bytes, .. } = *broken;
    let cut = || {
        let mut file = File::options().read(true).write(true).open(path)?;
        if !broken.is_cut_short && !lacks_sector(&mut file, broken)? {
            return Ok(false);
        }
        if bytes > 0 {
            tracing::warn!(path = %path.display(), offset, bytes, "truncated an incomplete write");
        }
        file.set_len(offset)?;
        sync(&file)?;
        Ok(true)
    };
    cut().map_err(StorageError::io("truncate an incomplete write in", path))
}

/// Whether a sector of the record was never written. One that was written, has a sector of zeros in it and is damaged
/// elsewhere passes for one that was not.
fn lacks_sector(file: &mut File, broken: &BrokenRecord) -> io::Result<bool> {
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

fn damaged(database: &Path, file: &Path, offset: u64) -> StorageError {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let message = format!("{name}, byte {offset}: the data differs from what was written");
    StorageError::DamagedDatabase { path: database.to_owned(), message }
}
