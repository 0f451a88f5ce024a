//! Sets the scheduling priority (nice value) and the time slice of the node's threads.

use rayon::ThreadPoolBuilder;
use rustix::process::{Pid, getpriority_process, setpriority_process};
use std::{cell::Cell, thread::available_parallelism};

/// A short time slice, in nanoseconds. The minimum that Linux accepts is 0.1 ms.
const SHORT_SLICE_NS: u64 = 500_000;
/// Selects the system's default time slice, typically a few milliseconds.
const DEFAULT_SLICE_NS: u64 = 0;
/// Longer than any other thread's slice, so that even the kernel's disk I/O threads preempt this thread
/// as soon as they wake. With only a low priority, a thread can keep its core until the next tick, up to
/// 4 ms.
const LONG_SLICE_NS: u64 = 20_000_000;

/// A thread's CPU share under contention. An idle core is always available, whatever the priority.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// About 1/70 of a core that is shared with one normal thread.
    Lowest,
    /// About a quarter of a core that is shared with one normal thread.
    Lower,
    Normal,
}

impl Priority {
    fn niceness(self) -> i32 {
        match self {
            Self::Normal => 0,
            Self::Lower => 5,
            Self::Lowest => 19,
        }
    }
}

thread_local! {
    static USES_SHORT_SLICES: Cell<bool> = const { Cell::new(false) };
}

/// Whether the calling thread has called [`use_short_slices`].
pub(crate) fn uses_short_slices() -> bool {
    USES_SHORT_SLICES.get()
}

/// Lowers a thread's priority, and sets the matching time slice. On Linux, `None` means the calling thread.
/// Failures are ignored.
pub(crate) fn lower_priority(thread: Option<Pid>, priority: Priority) {
    if let Ok(niceness) = getpriority_process(thread) {
        let _ = setpriority_process(thread, niceness.saturating_add(priority.niceness()));
    }
    quorate_os::set_time_slice(
        thread,
        if priority == Priority::Lowest { LONG_SLICE_NS } else { DEFAULT_SLICE_NS },
    );
}

/// Lowers the calling thread's priority. Does nothing on systems without per-thread priorities.
pub(crate) fn lower_own_priority(priority: Priority) {
    if quorate_os::HAS_THREAD_PRIORITIES {
        lower_priority(None, priority);
    }
}

/// The number of cores that lowest-priority work may use: all but one. Such work shares allocator and
/// database locks with other threads, which stall if a lock holder is starved of CPU (priority inversion).
pub(crate) fn lowest_priority_cores() -> usize {
    available_parallelism().map_or(1, usize::from).saturating_sub(1).max(1)
}

/// Configures a thread pool for compiling plugins, with one thread per core.
pub(crate) fn compiler_pool(priority: Priority) -> ThreadPoolBuilder {
    ThreadPoolBuilder::new()
        .thread_name(|_| "compile".to_owned())
        .start_handler(move |_| lower_own_priority(priority))
}

/// Gives the calling thread a short time slice. When it wakes, it then immediately preempts a thread that has
/// the default slice. Threads that it spawns get the default slice.
///
/// A command passes between threads about a dozen times across the cluster. With all cores busy, each handoff
/// would otherwise wait for another thread's slice to end. This has no effect before Linux 6.12, or on other
/// systems.
pub(crate) fn use_short_slices() {
    USES_SHORT_SLICES.set(true);
    use_short_slices_until_lowered();
}

/// Like `use_short_slices`, for a thread that may be [deprioritized](lower_priority) at any time.
/// `uses_short_slices` stays false, so the thread never runs another thread's work inline, which could leave
/// other threads waiting for locks that a low-priority thread holds.
pub(crate) fn use_short_slices_until_lowered() {
    quorate_os::set_time_slice(None, SHORT_SLICE_NS);
}

/// Configures a tokio runtime with one worker thread per two cores (at least two, if there are two cores),
/// each with a short time slice. Consensus, the log and plugins have their own threads, and surplus idle
/// workers would be woken needlessly whenever a task wakes. Threads of the blocking pool keep the default
/// slice.
pub fn configure_tokio_workers(runtime: &mut tokio::runtime::Builder) {
    let cores = available_parallelism().map_or(1, usize::from);
    // Only worker threads park. Start order cannot identify them, because a blocking thread may start first.
    runtime.worker_threads(cores.div_ceil(2).max(2).min(cores)).on_thread_park(|| {
        if !uses_short_slices() {
            use_short_slices();
        }
    });
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::{fs, thread};

    /// The calling thread's time slice in nanoseconds, or `None` if the kernel does not report it.
    fn current_slice_ns() -> Option<u64> {
        let stats = fs::read_to_string("/proc/thread-self/sched").ok()?;
        let line = stats.lines().find(|line| line.starts_with("se.slice "))?;
        line.rsplit(' ').next()?.parse().ok()
    }

    /// Whether the kernel supports per-thread time slices (Linux 6.12 or later).
    fn supports_custom_slices() -> bool {
        let release =
            fs::read_to_string("/proc/sys/kernel/osrelease").expect("the kernel version is readable");
        let mut numbers = release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
        (numbers.next(), numbers.next()) >= (Some(6), Some(12))
    }

    #[test]
    fn only_tokio_workers_use_short_scheduler_time_slices() {
        for _ in 0..50 {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            configure_tokio_workers(&mut builder);
            let runtime = builder.build().expect("threads");
            let blocking = [(); 4].map(|()| runtime.spawn_blocking(uses_short_slices));
            assert!(blocking.into_iter().all(|task| !runtime.block_on(task).expect("no panic")));
            let has_short_slice =
                |_| runtime.block_on(runtime.spawn(async { uses_short_slices() })).expect("no panic");
            assert!((0..1_000_000).any(has_short_slice));
        }
    }

    #[test]
    fn short_time_slice_is_not_inherited_and_is_reset_when_priority_is_lowered() {
        let Some(default_slice) = current_slice_ns().filter(|_| supports_custom_slices()) else {
            return quorate_skip::report_skipped("short time slices", "they need Linux 6.12 or later");
        };
        let (short, spawned, lowered, lowest) = thread::spawn(|| {
            use_short_slices();
            let (short, spawned) =
                (current_slice_ns(), thread::spawn(current_slice_ns).join().expect("no panic"));
            lower_priority(None, Priority::Lower);
            let lowered = current_slice_ns();
            lower_priority(None, Priority::Lowest);
            (short, spawned, lowered, current_slice_ns())
        })
        .join()
        .expect("no panic");
        assert_eq!(
            [short, spawned, lowered],
            [Some(SHORT_SLICE_NS), Some(default_slice), Some(default_slice)]
        );
        assert!(lowest > Some(default_slice), "the lowest priority must have the longest slice: {lowest:?}");
    }
}
