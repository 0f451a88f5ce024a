//! Controls the page cache, and recognizes file systems.

use rustix::fs::{Advice, OFlags, fadvise, fcntl_setfl, statfs};
use std::{fs::File, io, path::Path};

/// Whether data survives a power failure after a plain `fsync`, on which RocksDB relies.
pub const FSYNC_IS_DURABLE: bool = true;

/// Makes a file's reads and writes bypass the page cache.
///
/// # Errors
/// If its file system does not support that.
pub fn enable_direct_io(file: &File) -> io::Result<()> {
    Ok(fcntl_setfl(file, OFlags::DIRECT)?)
}

/// Drops a file's clean pages from the page cache, so that the next read comes from the disk.
///
/// # Errors
/// If the file is not a regular one.
pub fn evict_from_page_cache(file: &File) -> io::Result<()> {
    Ok(fadvise(file, 0, None, Advice::DontNeed)?)
}

/// Returns whether the file system of `path` keeps its files in memory.
#[must_use]
pub fn is_in_memory(path: &Path) -> bool {
    const TMPFS_MAGIC: i128 = 0x0102_1994;
    const RAMFS_MAGIC: i128 = 0x8584_58f6;
    statfs(path).is_ok_and(|system| matches!(i128::from(system.f_type), TMPFS_MAGIC | RAMFS_MAGIC))
}
