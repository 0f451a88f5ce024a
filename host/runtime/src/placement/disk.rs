//! Measures the disk that holds the data directory.

use crate::clock;
use rustix::fs::statvfs;
use std::{collections::BTreeSet, fs, os::unix::fs::MetadataExt, path::Path, time::Duration};

/// The delay after a directory scan is this multiple of its CPU time, which limits scans to 0.002 cores.
const SCAN_DELAY_FACTOR: u32 = 500;
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The capacity and the used space of the disk. Both are 0 if unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskUsage {
    pub(crate) capacity_bytes: u64,
    pub(crate) used_bytes: u64,
}

/// Caches the size of the data directory between scans.
#[derive(Clone, Copy, Default)]
pub(super) struct DiskGauge {
    directory_bytes: u64,
    next_scan_at: Duration,
}

impl DiskGauge {
    /// Without a `limit`, measures the file system as `df` does. With one, only the directory counts as used.
    /// The capacity never includes space that the node cannot get. Blocks on the file system.
    pub(super) fn measure(&mut self, directory: &Path, limit: Option<u64>) -> DiskUsage {
        let Ok(disk) = statvfs(directory) else { return DiskUsage::default() };
        let used = match limit {
            Some(_) => self.scan_if_due(directory),
            None => disk.f_blocks.saturating_sub(disk.f_bfree).saturating_mul(disk.f_frsize),
        };
        let available = disk.f_bavail.saturating_mul(disk.f_frsize);
        let capacity_bytes = used.saturating_add(available).min(limit.unwrap_or(u64::MAX));
        DiskUsage { capacity_bytes, used_bytes: used }
    }

    fn scan_if_due(&mut self, directory: &Path) -> u64 {
        if clock::monotonic() >= self.next_scan_at {
            let started = clock::thread_cpu_time();
            self.directory_bytes = allocated_bytes(directory);
            self.next_scan_at =
                clock::monotonic() + clock::thread_cpu_time().saturating_sub(started) * SCAN_DELAY_FACTOR;
        }
        self.directory_bytes
    }
}

/// The size of a directory as `du` reports it. Files that vanish during the scan are skipped.
fn allocated_bytes(root: &Path) -> u64 {
    let (mut bytes, mut linked, mut directories) = (0, BTreeSet::new(), vec![root.to_owned()]);
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().map_while(Result::ok) {
            let Ok(metadata) = entry.metadata() else { continue };
            if metadata.is_dir() {
                directories.push(entry.path());
            } else if metadata.nlink() > 1 && !linked.insert((metadata.dev(), metadata.ino())) {
                continue;
            }
            bytes += metadata.blocks() * BLOCK_BYTES;
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn with_size_limit_disk_usage_counts_only_data_directory_and_hard_links_once() {
        let directory = tempfile::tempdir().expect("a directory");
        let (root, nested) = (directory.path(), directory.path().join("nested"));
        let mut incompressible = vec![0; 1 << 20];
        getrandom::fill(&mut incompressible).expect("random bytes");
        fs::create_dir(&nested).expect("created");
        fs::write(nested.join("file"), incompressible).expect("written");
        fs::hard_link(nested.join("file"), nested.join("link")).expect("linked");
        std::os::unix::fs::symlink(root, nested.join("cycle")).expect("linked");

        let measure = |limit| DiskGauge::default().measure(root, limit);
        let limited = measure(Some(4 * MIB));
        assert_eq!((limited.capacity_bytes, limited.used_bytes / MIB), (4 * MIB, 1));
        assert!(measure(Some(1 << 62)).capacity_bytes < 1 << 62, "a limit adds no space");
        assert_eq!(DiskGauge::default().measure(&root.join("missing"), None), DiskUsage::default());
    }
}
