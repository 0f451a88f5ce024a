//! Reads the state of this process from `/proc`.

use rustix::param::{clock_ticks_per_second, page_size};
use std::{fs, path::PathBuf, time::Duration};

const PROCESS_NAME: &str = "/proc/self/comm";
/// The positions of the user and kernel CPU times in `/proc/self/stat`, counted from the field after the
/// process name.
const USER_TIME_FIELD: usize = 11;
const KERNEL_TIME_FIELD: usize = 12;

/// Returns the CPU time of this process, or `None` if `/proc` does not provide it.
#[must_use]
pub fn cpu_time() -> Option<Duration> {
    let stat = fs::read_to_string("/proc/self/stat").ok()?;
    // The process name may contain any character, and ends at the last parenthesis.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = |index: usize| fields.get(index)?.parse::<u64>().ok();
    let total = ticks(USER_TIME_FIELD)? + ticks(KERNEL_TIME_FIELD)?;
    Duration::from_secs(total).checked_div(u32::try_from(clock_ticks_per_second()).ok()?)
}

/// Returns the resident memory of this process, or `None` if `/proc` does not provide it.
#[must_use]
pub fn resident_bytes() -> Option<u64> {
    let pages = fs::read_to_string("/proc/self/statm").ok()?;
    let resident: u64 = pages.split(' ').nth(1)?.parse().ok()?;
    Some(resident * u64::try_from(page_size()).ok()?)
}

/// Returns the number of open file descriptors, or `None` if `/proc` does not provide it.
#[must_use]
pub fn open_files() -> Option<u64> {
    // Subtract the descriptor that reads the directory itself.
    u64::try_from(fs::read_dir("/proc/self/fd").ok()?.count()).ok()?.checked_sub(1)
}

/// Returns whether this process ignores a signal, for example because its parent arranged that.
#[must_use]
pub fn is_signal_ignored(signal: i32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(0);
    ignored >> (signal - 1) & 1 == 1
}

/// Returns a path that starts the running executable, even after its file was replaced or deleted.
#[must_use]
pub fn running_executable() -> Option<PathBuf> {
    Some("/proc/self/exe".into())
}

/// Resets the name of a process that was started through [`running_executable`]. That names it `exe`, which would hide
/// it from `pgrep`.
pub fn restore_process_name(name: &str) {
    if fs::read(PROCESS_NAME).is_ok_and(|current| current == b"exe\n") {
        // Ignore a failure: the process works under either name.
        let _ = fs::write(PROCESS_NAME, name);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_ignored_signals() {
        // The standard library ignores SIGPIPE at program start.
        assert!(is_signal_ignored(libc::SIGPIPE));
        assert!(!is_signal_ignored(libc::SIGTERM));
    }
}
