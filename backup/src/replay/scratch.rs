//! Creates private temporary directories on disk.

use super::{ReplayOptions, error::scratch_error};
use crate::BackupError;
use std::{
    env,
    fs::{self, File, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
};
use tempfile::TempDir;

const PREFIX: &str = "quorate-scratch-";
/// The subdirectory that holds the data. It is created only after the lock is taken, so an unlocked directory
/// that contains it was abandoned.
const DATA_SUBDIRECTORY: &str = "data";
/// The conventional location for large temporary files.
const LARGE_TEMP_DIRECTORY: &str = "/var/tmp";

/// A directory that only the current user can read, because it holds decrypted data.
///
/// It is removed on drop. If the process is killed, the next `Scratch` in the same location removes it.
#[derive(Debug)]
pub struct Scratch {
    content: PathBuf,
    _directory: TempDir,
    _lock: File,
}

impl Scratch {
    /// Creates a directory in [`ReplayOptions::scratch`]. The default is the system's temporary directory, or
    /// `/var/tmp` if the former is backed by memory or unusable.
    ///
    /// # Errors
    /// Returns `REPLAY_FAILED` if no location is usable.
    pub fn new(options: &ReplayOptions) -> Result<Self, BackupError> {
        match &options.scratch {
            Some(parent) => Self::inside(parent).map_err(scratch_error),
            None => Self::on_disk(&[&env::temp_dir(), Path::new(LARGE_TEMP_DIRECTORY)]),
        }
    }

    /// The directory, which is initially empty.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.content
    }

    fn on_disk(parents: &[&Path]) -> Result<Self, BackupError> {
        let mut problems = Vec::new();
        for parent in parents {
            if quorate_os::is_in_memory(parent) {
                problems.push(format!("{} is backed by memory", parent.display()));
                continue;
            }
            match Self::inside(parent) {
                Ok(scratch) => return Ok(scratch),
                Err(error) => problems.push(error.to_string()),
            }
        }
        Err(scratch_error(problems.join("; ")))
    }

    fn inside(parent: &Path) -> io::Result<Self> {
        let private = Permissions::from_mode(0o700);
        let directory = tempfile::Builder::new().prefix(PREFIX).permissions(private).tempdir_in(parent)?;
        let lock = File::open(directory.path())?;
        // If the file system does not support locks, other processes cannot take the lock either, and so
        // never remove the directory.
        if lock.lock().is_ok() {
            remove_abandoned(parent, lock.metadata()?.uid());
        }
        let content = directory.path().join(DATA_SUBDIRECTORY);
        fs::create_dir(&content)?;
        Ok(Self { content, _directory: directory, _lock: lock })
    }
}

fn remove_abandoned(parent: &Path, user: u32) {
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let path = entry.path();
        if entry.file_name().to_string_lossy().starts_with(PREFIX)
            && entry.metadata().is_ok_and(|metadata| metadata.is_dir() && metadata.uid() == user)
            && path.join(DATA_SUBDIRECTORY).exists()
            && let Ok(lock) = File::open(&path)
            && lock.try_lock().is_ok()
            && let Err(error) = fs::remove_dir_all(&path)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(path = %path.display(), %error, "failed to remove an abandoned scratch directory");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_abandoned_directories_are_removed() {
        let parent = TempDir::new().unwrap();
        let live = Scratch::inside(parent.path()).unwrap();
        let [abandoned, foreign] =
            ["quorate-scratch-old/data", "other/data"].map(|name| parent.path().join(name));
        for path in [&abandoned, &foreign] {
            fs::create_dir_all(path).unwrap();
        }
        drop(Scratch::inside(parent.path()).unwrap());
        assert!(live.path().exists() && foreign.exists() && !abandoned.exists());
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 2);
        assert_eq!(live.path().parent().unwrap().metadata().unwrap().mode() & 0o777, 0o700);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn memory_backed_directory_is_not_used_by_default() {
        let error = Scratch::on_disk(&[Path::new("/dev/shm")]).unwrap_err();
        assert!(error.message.contains("/dev/shm is backed by memory"), "{error}");
    }
}
