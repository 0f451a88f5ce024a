//! The fallback for systems other than Linux. Each comment says what is lost.

#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    clippy::must_use_candidate,
    clippy::unnecessary_wraps,
    reason = "the module `linux` defines the interface"
)]

use rustix::process::Pid;
use std::{
    convert::Infallible,
    fs::File,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    time::Duration,
};

/// On macOS, this clock includes the time of suspensions.
pub const BOOT_CLOCK: libc::clockid_t = libc::CLOCK_MONOTONIC;
pub const BROWSER_PROGRAM: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };
/// On macOS, `fsync` leaves the data in the drive's cache. Rust's standard library uses `F_FULLFSYNC`, but the build of
/// RocksDB does not.
pub const FSYNC_IS_DURABLE: bool = false;
/// Background work and busy tenants run at the normal priority.
pub const HAS_THREAD_PRIORITIES: bool = false;

/// Cannot be opened, so plugin instances are not rewound.
#[derive(Debug)]
pub struct PageMap(Infallible);

impl PageMap {
    pub fn open(_may_scan: bool) -> io::Result<Self> {
        Err(ErrorKind::Unsupported.into())
    }

    pub fn page_bytes(&self) -> usize {
        match self.0 {}
    }

    pub fn private_pages(&self, _memory: &[u8]) -> io::Result<Vec<usize>> {
        match self.0 {}
    }
}

pub fn revert_to_backing(_pages: &mut [u8]) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// The log is written through the page cache.
pub fn enable_direct_io(_file: &File) -> io::Result<()> {
    Err(ErrorKind::Unsupported.into())
}

/// After a failed sync, a read may return data that is not on the disk.
pub fn evict_from_page_cache(_file: &File) -> io::Result<()> {
    Ok(())
}

/// A replay may put its scratch files in memory.
pub fn is_in_memory(_path: &Path) -> bool {
    false
}

/// The physical memory, regardless of other limits.
#[allow(unsafe_code)]
pub fn memory_bytes() -> Option<u64> {
    // SAFETY: the call takes and returns plain integers.
    let pages = unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) };
    u64::try_from(pages).ok()?.checked_mul(rustix::param::page_size() as u64)
}

pub fn memory_maps_max() -> Option<u64> {
    None
}

pub fn configure_malloc() {}

/// This metric is absent, like the next two.
pub fn cpu_time() -> Option<Duration> {
    None
}

pub fn resident_bytes() -> Option<u64> {
    None
}

pub fn open_files() -> Option<u64> {
    None
}

/// `nohup` does not keep SIGHUP from reaching the process.
pub fn is_signal_ignored(_signal: i32) -> bool {
    false
}

/// A process that restarts itself runs whichever binary is at its path.
pub fn running_executable() -> Option<PathBuf> {
    None
}

pub fn restore_process_name(_name: &str) {}

pub fn current_thread_id() -> Option<Pid> {
    None
}

pub fn thread_cpu_clock() -> Option<libc::clockid_t> {
    None
}

pub fn set_time_slice(_thread: Option<Pid>, _nanoseconds: u64) {}
