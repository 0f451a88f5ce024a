//! Identifies and schedules single threads.

use rustix::process::{Pid, getpriority_process};
use std::fs;

/// Whether `setpriority` affects one thread. POSIX applies it to the whole process.
pub const HAS_THREAD_PRIORITIES: bool = true;

/// Returns the ID with which other threads can change the calling thread's priority.
#[must_use]
pub fn current_thread_id() -> Option<Pid> {
    let path = fs::read_link("/proc/thread-self").ok()?;
    Pid::from_raw(path.file_name()?.to_str()?.parse().ok()?)
}

/// Returns the calling thread's CPU clock, which other threads can read for as long as it is alive.
#[must_use]
#[allow(unsafe_code)]
pub fn thread_cpu_clock() -> Option<libc::clockid_t> {
    let mut clock = 0;
    // SAFETY: the thread is alive because it is the caller, and `clock` outlives the call that writes it.
    let status = unsafe { libc::pthread_getcpuclockid(libc::pthread_self(), &raw mut clock) };
    (status == 0).then_some(clock)
}

/// Sets a thread's time slice, or the default one for 0. `None` means the calling thread. Failures are ignored.
#[allow(unsafe_code)]
pub fn set_time_slice(thread: Option<Pid>, nanoseconds: u64) {
    let Ok(niceness) = getpriority_process(thread) else { return };
    let thread = Pid::as_raw(thread);
    // SAFETY: the call takes and returns plain integers.
    let policy = unsafe { libc::sched_getscheduler(thread) };
    if policy & !libc::SCHED_RESET_ON_FORK != libc::SCHED_OTHER {
        // Respect a scheduling policy that was set explicitly for this process.
        return;
    }
    let attributes = libc::sched_attr {
        size: u32::try_from(size_of::<libc::sched_attr>()).unwrap_or_default(),
        sched_policy: libc::SCHED_OTHER.unsigned_abs(),
        sched_flags: libc::SCHED_FLAG_RESET_ON_FORK.unsigned_abs().into(),
        sched_nice: niceness,
        sched_priority: 0,
        sched_runtime: nanoseconds,
        sched_deadline: 0,
        sched_period: 0,
    };
    // SAFETY: the kernel reads `size` bytes through the pointer, and `attributes` outlives the call.
    let _ = unsafe { libc::syscall(libc::SYS_sched_setattr, thread, &raw const attributes, 0) };
}
