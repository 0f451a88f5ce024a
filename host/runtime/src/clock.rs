//! The clocks of this machine.

use libc::{CLOCK_MONOTONIC, clockid_t};
use quorate_consensus::Now;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The clock that goes on while the machine is suspended. `Instant` stands still then: a leader that goes on
/// would take its lease for a fresh one, though others have long elected another.
#[cfg(target_os = "linux")]
const CLOCK: clockid_t = libc::CLOCK_BOOTTIME;
/// The clock of this name goes on by itself elsewhere.
#[cfg(not(target_os = "linux"))]
const CLOCK: clockid_t = CLOCK_MONOTONIC;

/// The time since the machine was started, and that of the calendar.
pub(super) fn now() -> Now {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Now { monotonic: monotonic(), wall_ms: u64::try_from(since.as_millis()).unwrap_or(u64::MAX) }
}

/// The time since the machine was started.
pub(super) fn monotonic() -> Duration {
    read(CLOCK)
}

/// For how long the machine has been suspended since it was started. Sleeps leave that out.
pub(super) fn suspended() -> Duration {
    let awake = read(CLOCK_MONOTONIC);
    monotonic().saturating_sub(awake)
}

/// The processor time that the thread that calls has had.
pub(super) fn of_thread() -> Duration {
    read(libc::CLOCK_THREAD_CPUTIME_ID)
}

/// The processor time of one thread, which others can read while it lives.
#[derive(Clone, Copy)]
pub(super) struct ThreadClock(clockid_t);

impl ThreadClock {
    /// That of the thread that calls, where the system has one.
    #[cfg(target_os = "linux")]
    #[allow(unsafe_code)]
    pub(super) fn own() -> Option<Self> {
        let mut clock = 0;
        // SAFETY: the thread lives, since it is the one that calls, and `clock` outlives the call that writes it.
        let status = unsafe { libc::pthread_getcpuclockid(libc::pthread_self(), &raw mut clock) };
        (status == 0).then_some(Self(clock))
    }

    #[cfg(not(target_os = "linux"))]
    pub(super) fn own() -> Option<Self> {
        None
    }

    pub(super) fn read(self) -> Duration {
        read(self.0)
    }
}

#[allow(unsafe_code)]
fn read(clock: clockid_t) -> Duration {
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the system writes one time to where the pointer points, and `time` outlives the call.
    let status = unsafe { libc::clock_gettime(clock, &raw mut time) };
    assert_eq!(status, 0, "this system lacks a clock that a node needs");
    Duration::new(u64::try_from(time.tv_sec).unwrap_or(0), u32::try_from(time.tv_nsec).unwrap_or(0))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn time_is_counted_since_the_machine_was_started_and_includes_suspensions() {
        // Rounded to hundredths of a second by the system.
        const ROUNDED: Duration = Duration::from_millis(10);
        let before = monotonic();
        let uptime = std::fs::read_to_string("/proc/uptime").expect("the system tells its uptime");
        let seconds = uptime.split(' ').next().and_then(|seconds| seconds.parse().ok()).expect("a number");
        let uptime = Duration::from_secs_f64(seconds);
        let after = monotonic();
        assert!(before <= uptime + ROUNDED && uptime <= after + ROUNDED, "{before:?} {uptime:?} {after:?}");
    }
}
