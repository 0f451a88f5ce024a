//! File and directory operations that are durable across a power failure.

use crate::StorageError;
use std::{
    fs::{self, File},
    io::{self, ErrorKind, Write},
    os::unix::fs::FileExt,
    path::Path,
};

/// Makes a file's contents, or a directory's entries, durable (`fsync`).
///
/// Never retry after a failure: the kernel marks the pages that it failed to write as clean, so the retry
/// would falsely succeed. The data must be rewritten or discarded.
pub(crate) fn sync(file: &File) -> io::Result<()> {
    #[cfg(test)]
    crate::testing::check_injected_sync_failure(file)?;
    file.sync_all()
}

/// Like [`sync`], but skips the file's timestamps (`fdatasync`).
pub(crate) fn sync_data(file: &File) -> io::Result<()> {
    #[cfg(test)]
    crate::testing::check_injected_sync_failure(file)?;
    file.sync_data()
}

/// Opens or creates a file for direct I/O, if its file system supports that.
pub(crate) fn open_direct(path: &Path) -> io::Result<File> {
    let file = File::options().write(true).create(true).truncate(false).open(path)?;
    if let Err(error) = quorate_os::enable_direct_io(&file) {
        tracing::debug!(path = %path.display(), %error, "direct I/O is unavailable; writing the file through the \
            page cache");
    }
    Ok(file)
}

/// Writes to a file from `open_direct`. If the offset, length or buffer is not aligned to the disk's block
/// size, this and all later writes fall back to the page cache.
pub(crate) fn write_direct(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    match file.write_all_at(bytes, offset) {
        Err(error) if error.kind() == ErrorKind::InvalidInput => {
            rustix::fs::fcntl_setfl(file, rustix::fs::OFlags::empty())?;
            file.write_all_at(bytes, offset)
        }
        written => written,
    }
}

/// Reads a file after evicting it from the page cache, which can hold data that never reached the disk after
/// a failed [`sync`].
pub(crate) fn read_from_disk(path: &Path) -> io::Result<Vec<u8>> {
    quorate_os::evict_from_page_cache(&File::open(path)?)?;
    fs::read(path)
}

/// Writes a file atomically: after a crash, it has either its new or its previous contents.
pub(crate) fn write_file_atomically(path: &Path, bytes: &[u8]) -> Result<(), StorageError> {
    let temporary = path.with_extension(TEMPORARY_EXTENSION);
    let mut file = File::create(&temporary).map_err(StorageError::io("create", &temporary))?;
    file.write_all(bytes).map_err(StorageError::io("write", &temporary))?;
    sync(&file).map_err(StorageError::io("sync", &temporary))?;
    drop(file);
    fs::rename(&temporary, path).map_err(StorageError::io("place", path))?;
    path.parent().map_or(Ok(()), sync_directory)
}

/// The extension of a file while it is being written.
pub(crate) const TEMPORARY_EXTENSION: &str = "tmp";

/// Makes a directory's entries durable.
pub(crate) fn sync_directory(path: &Path) -> Result<(), StorageError> {
    File::open(path)
        .and_then(|directory| sync(&directory))
        .map_err(StorageError::io("sync the directory", path))
}

/// Durably creates a directory and its parents. Succeeds if it already exists.
pub(crate) fn create_directory(path: &Path) -> Result<(), StorageError> {
    let mut directories = Vec::new();
    for directory in path.ancestors().filter(|directory| !directory.as_os_str().is_empty()) {
        directories.push(directory);
        if directory.is_dir() {
            break;
        }
    }
    // Top down, so that a crash leaves at most one directory whose entry is not durable: the deepest one.
    directories.into_iter().rev().try_for_each(create_and_sync)
}

fn create_and_sync(directory: &Path) -> Result<(), StorageError> {
    let existed = directory.is_dir();
    if !existed {
        // Unlike `create_dir`, this succeeds if another node has just created it.
        fs::create_dir_all(directory).map_err(StorageError::io("create the directory", directory))?;
    }
    let Some(parent) = directory.parent() else { return Ok(()) };
    // An empty parent is the current directory.
    match sync_directory(if parent.as_os_str().is_empty() { Path::new(".") } else { parent }) {
        // Ignore these errors for a directory that already existed: this node may lack permission to read its
        // parent, or the parent's file system may not support syncing.
        Err(StorageError::Io { source, .. })
            if existed && matches!(source.kind(), ErrorKind::PermissionDenied | ErrorKind::InvalidInput) =>
        {
            Ok(())
        }
        synced => synced,
    }
}

/// Removes a directory and its contents. Succeeds if it does not exist.
pub(crate) fn remove_directory(path: &Path) -> Result<(), StorageError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        result => result.map_err(StorageError::io("remove the directory", path)),
    }
}

/// Returns the sorted names of a directory's entries.
pub(crate) fn list_names(path: &Path) -> Result<Vec<String>, StorageError> {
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
    fn unaligned_direct_write_falls_back_to_page_cache() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        write_direct(&open_direct(&path).unwrap(), b"odd", 1).unwrap();
        assert_eq!(read_from_disk(&path).unwrap(), b"\0odd");
    }
}
