//! Reads the memory usage of a process from Linux's `/proc`.

use std::fs;

/// Returns the resident memory of a process, in bytes.
///
/// # Panics
/// If the process has exited.
#[must_use]
pub fn resident_bytes(pid: u32) -> u64 {
    status_bytes(pid, "VmRSS:").expect("the process is running")
}

/// Returns the resident memory in bytes without file-backed pages, such as those of the executable.
///
/// # Panics
/// If the process has exited.
#[must_use]
pub fn anonymous_bytes(pid: u32) -> u64 {
    status_bytes(pid, "RssAnon:").expect("the process is running")
}

/// Returns the peak resident memory of a process, in bytes.
///
/// # Panics
/// If the process has exited.
#[must_use]
pub fn peak_bytes(pid: u32) -> u64 {
    peak_bytes_if_running(pid).expect("the process is running")
}

/// The peak resident memory in bytes, or `None` if the process has exited.
#[must_use]
pub fn peak_bytes_if_running(pid: u32) -> Option<u64> {
    status_bytes(pid, "VmHWM:")
}

fn status_bytes(pid: u32, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024)
}
