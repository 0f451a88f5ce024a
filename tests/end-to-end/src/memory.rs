//! The memory of a process, as Linux counts it.

use std::fs;

/// All that it holds, in bytes.
///
/// # Panics
/// When it has ended.
#[must_use]
pub fn resident_bytes(process: u32) -> u64 {
    status_bytes(process, "VmRSS:").expect("the process is running")
}

/// The same without the pages of files, such as those of its program.
///
/// # Panics
/// When it has ended.
#[must_use]
pub fn anonymous_bytes(process: u32) -> u64 {
    status_bytes(process, "RssAnon:").expect("the process is running")
}

/// The most that it has held.
///
/// # Panics
/// When it has ended.
#[must_use]
pub fn peak_bytes(process: u32) -> u64 {
    peak_bytes_if_running(process).expect("the process is running")
}

/// The peak resident memory in bytes, or `None` if the process has exited.
#[must_use]
pub fn peak_bytes_if_running(process: u32) -> Option<u64> {
    status_bytes(process, "VmHWM:")
}

fn status_bytes(process: u32, field: &str) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(line.trim().trim_end_matches(" kB").parse::<u64>().expect("a number") * 1024)
}
