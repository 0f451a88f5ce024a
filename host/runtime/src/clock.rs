//! Reads the system's monotonic, wall and CPU clocks.

use libc::{CLOCK_MONOTONIC, clockid_t};
use quorate_consensus::Now;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Returns the monotonic time since boot, and the wall clock time.
pub(super) fn now() -> Now {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Now { monotonic: monotonic(), wall_ms: u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX) }
}

/// Returns the time since boot, including suspensions.
pub(super) fn monotonic() -> Duration {
    read(quorate_os::BOOT_CLOCK)
}

/// Returns how long the machine has been suspended since boot. Timers do not count this time.
pub(super) fn suspended() -> Duration {
    let awake = read(CLOCK_MONOTONIC);
    monotonic().saturating_sub(awake)
}

/// Returns the CPU time that the calling thread has used.
pub(super) fn thread_cpu_time() -> Duration {
    read(libc::CLOCK_THREAD_CPUTIME_ID)
}

/// The CPU clock of one thread. Other threads can read it for as long as that thread is alive.
#[derive(Clone, Copy)]
pub(super) struct ThreadClock(clockid_t);

impl ThreadClock {
    /// Returns the calling thread's CPU clock, or `None` if the system has none.
    pub(super) fn current() -> Option<Self> {
        quorate_os::thread_cpu_clock().map(Self)
    }

    pub(super) fn read(self) -> Duration {
        read(self.0)
    }
}

#[allow(unsafe_code)]
fn read(clock: clockid_t) -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes one `timespec` through the pointer, and `time` outlives the call.
    let status = unsafe { libc::clock_gettime(clock, &raw mut time) };
    assert_eq!(status, 0, "this system lacks a clock that a node needs");
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn monotonic_clock_matches_system_uptime() {
        // The kernel rounds the uptime to hundredths of a second.
        const UPTIME_RESOLUTION: Duration = Duration::from_millis(10);
        let before = monotonic();
        let uptime = std::fs::read_to_string("/proc/uptime").expect("/proc/uptime is readable");
        let seconds = uptime.split(' ').next().and_then(|seconds| seconds.parse().ok()).expect("a number");
        let uptime = Duration::from_secs_f64(seconds);
        let after = monotonic();
        assert!(
            before <= uptime + UPTIME_RESOLUTION && uptime <= after + UPTIME_RESOLUTION,
            "{before:?} {uptime:?} {after:?}"
        );
    }
}
