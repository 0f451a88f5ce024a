//! Locks a data directory against use by other processes.

use crate::StorageError;
use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{Seek, Write},
    path::Path,
    process,
};

/// The name of the lock file.
pub(super) const LOCK_FILE: &str = "lock";

/// An exclusive lock on a data directory. The operating system releases it when the process exits, even after
/// a crash.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    _file: File,
}

impl DirectoryLock {
    pub(super) fn acquire(data_directory: &Path) -> Result<Self, StorageError> {
        let path = data_directory.join(LOCK_FILE);
        let mut file = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(&path)
            .map_err(StorageError::io("open", &path))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                let holder_pid = fs::read_to_string(&path).ok().and_then(|text| text.trim().parse().ok());
                return Err(StorageError::InUse { path: data_directory.to_owned(), holder_pid });
            }
            Err(TryLockError::Error(source)) => return Err(StorageError::io("lock", &path)(source)),
        }
        // The process ID is only used in the error message of another process that finds the directory
        // locked.
        file.set_len(0)
            .and_then(|()| file.rewind())
            .and_then(|()| writeln!(file, "{}", process::id()))
            .map_err(StorageError::io("write", &path))?;
        Ok(Self { _file: file })
    }
}
