//! Detects the processors, memory and disk that this process may use.

use rustix::fs::statvfs;
use std::{path::Path, thread::available_parallelism};

/// The capacity that keys set to `"auto"` are derived from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Machine {
    /// Cores, within the CPU affinity and the cgroup's quota.
    pub(super) cores: u64,
    /// Physical memory, within the cgroup's limit.
    pub(super) memory_bytes: Option<u64>,
    /// The size of the file system that holds the compiled code.
    pub(super) disk_bytes: Option<u64>,
}

impl Machine {
    /// Measures this machine. `directory` need not exist yet.
    pub(super) fn detect(directory: &Path) -> Self {
        // The standard library follows the CPU quotas of nested cgroups, v1 and v2.
        let cores = available_parallelism().map_or(1, |cores| cores.get() as u64);
        let disk = directory.ancestors().chain([Path::new(".")]).find_map(|path| statvfs(path).ok());
        let disk_bytes = disk.map(|disk| disk.f_blocks.saturating_mul(disk.f_frsize));
        Self { cores, memory_bytes: quorate_os::memory_bytes(), disk_bytes }
    }
}
