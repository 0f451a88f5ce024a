//! Files and folders that survive a power failure.

use crate::StorageError;
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    os::unix::fs::FileExt,
    path::Path,
};

/// Makes a file with what was written to it last, or the names in a folder.
///
/// When that fails nobody may try it again: the system takes the pages that it could not write for written,
/// and the next attempt would succeed. What they held has to be written anew, or thrown away.
pub(crate) fn sync(file: &File) -> io::Result<()> {
    #[cfg(test)]
    crate::testing::sync_may_fail(file)?;
    file.sync_all()
}

/// As [`sync`], but for the times of the file.
pub(crate) fn sync_data(file: &File) -> io::Result<()> {
    #[cfg(test)]
    crate::testing::sync_may_fail(file)?;
    file.sync_data()
}

/// Opens or creates a file whose writes bypass the system's cache, where its file system can do that.
pub(crate) fn open_direct(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).create(true).truncate(false).open(path)?;
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::fs::fcntl_setfl(&file, rustix::fs::OFlags::DIRECT) {
        tracing::debug!(path = %path.display(), %error, "direct I/O is unavailable; writing the file through the \
            page cache");
    }
    Ok(file)
}

/// Writes to such a file. From the first write on that is not whole blocks of its disk, in the file and in memory, all go
/// through the cache.
pub(crate) fn write_direct(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    match file.write_all_at(bytes, offset) {
        Err(error) if error.kind() == ErrorKind::InvalidInput => {
            rustix::fs::fcntl_setfl(file, rustix::fs::OFlags::empty())?;
            file.write_all_at(bytes, offset)
        }
        written => written,
    }
}

/// Reads a file without the pages that the system only takes for written, as it does after a [`sync`] that failed.
pub(crate) fn read_from_disk(path: &Path) -> io::Result<Vec<u8>> {
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(File::open(path)?, 0, None, rustix::fs::Advice::DontNeed)?;
    fs::read(path)
}

/// Writes a file so that after a crash it holds either all of this or what it held before.
pub(crate) fn write_file_atomically(path: &Path, bytes: &[u8]) -> Result<(), StorageError> {
    let temporary = path.with_extension(TEMPORARY_EXTENSION);
    let mut file = File::create(&temporary).map_err(StorageError::io("create", &temporary))?;
    file.write_all(bytes).map_err(StorageError::io("write", &temporary))?;
    sync(&file).map_err(StorageError::io("sync", &temporary))?;
    drop(file);
    fs::rename(&temporary, path).map_err(StorageError::io("place", path))?;
    path.parent().map_or(Ok(()), sync_folder)
}

/// The extension of a file while it is being written.
pub(crate) const TEMPORARY_EXTENSION: &str = "tmp";

/// Makes the names in a folder durable.
pub(crate) fn sync_folder(path: &Path) -> Result<(), StorageError> {
    File::open(path).and_then(|folder| sync(&folder)).map_err(StorageError::io("sync the directory", path))
}

/// Creates a folder and those above it, durably. One that is there is no error.
pub(crate) fn create_folder(path: &Path) -> Result<(), StorageError> {
    let mut folders = Vec::new();
    for folder in path.ancestors().filter(|folder| !folder.as_os_str().is_empty()) {
        folders.push(folder);
        if folder.is_dir() {
            break;
        }
    }
    // From above: a process that ended here before has left at most one whose name is not durable yet.
    folders.into_iter().rev().try_for_each(create_one)
}

fn create_one(folder: &Path) -> Result<(), StorageError> {
    let is_here = folder.is_dir();
    if !is_here {
        // Unlike `create_dir`, this succeeds if another node has just created it.
        fs::create_dir_all(folder).map_err(StorageError::io("create the directory", folder))?;
    }
    let Some(parent) = folder.parent() else { return Ok(()) };
    // An empty parent is the current folder.
    match sync_folder(if parent.as_os_str().is_empty() { Path::new(".") } else { parent }) {
        // Somebody else has created it: this node may not read the folder above, or that is of another kind.
        Err(StorageError::Io { source, .. })
            if is_here && matches!(source.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

/// Removes a folder and all that is in it. One that is not there is no error.
pub(crate) fn remove_folder(path: &Path) -> Result<(), StorageError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.map_err(StorageError::io("remove the directory", path)),
    }
}

/// The names in a folder, in order.
pub(crate) fn names(path: &Path) -> Result<Vec<String>, StorageError> {
    let mut names = Vec::new();
    for entry in fs::read_dir(path).map_err(StorageError::io("list the directory", path))? {
        let entry = entry.map_err(StorageError::io("list the directory", path))?;
        names.push(entry.file_name().to_string_lossy().into_owned());
    }
    names.sort();
    Ok(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_with_larger_blocks_than_a_write_has_takes_it_all_the_same() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("file");
        write_direct(&open_direct(&path).unwrap(), b"odd", 1).unwrap();
        assert_eq!(read_from_disk(&path).unwrap(), b"\0odd");
    }
}
