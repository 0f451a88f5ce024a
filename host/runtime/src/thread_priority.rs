//! What a node asks of the system that gives its threads the cores.

use rayon::ThreadPoolBuilder;
use rustix::process::{Pid, getpriority_process, setpriority_process};
use std::{cell::Cell, thread::available_parallelism};

/// What a thread gets of a core that others want as well. A core that is free it always has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Priority {
    /// A seventieth, beside one other.
    Lowest,
    /// A quarter, beside one other.
    Lower,
    Usual,
}

impl Priority {
    fn niceness(self) -> i32 {
        match self {
            Self::Usual => 0,
            Self::Lower => 5,
            Self::Lowest => 19,
        }
    }
}

thread_local! {
    static TAKES_SHORT_TURNS: Cell<bool> = const { Cell::new(false) };
}

/// Whether the thread that calls was told to [take short turns](take_short_turns).
pub(crate) fn takes_short_turns() -> bool {
    TAKES_SHORT_TURNS.get()
}

/// Has a thread give way to others; on Linux none stands for the one that calls. What cannot be lowered stays as it
/// is.
pub(crate) fn lower_priority(thread: Option<Pid>, to: Priority) {
    if let Ok(niceness) = getpriority_process(thread) {
        let _ = setpriority_process(thread, niceness.saturating_add(to.niceness()));
    }
    turns::set(thread, if to == Priority::Lowest { turns::LONG_NS } else { turns::USUAL_NS });
}

/// Lowers the priority of the thread that calls, where threads have one of their own.
pub(crate) fn lower_own_priority(to: Priority) {
    if cfg!(target_os = "linux") {
        lower_priority(None, to);
    }
}

/// How many cores work of the lowest priority may keep busy: all but one. It shares the locks of the allocator and the
/// database with all other work, which waits for whoever holds one and has no core.
pub(crate) fn cores_of_lowest_priority() -> usize {
    available_parallelism().map_or(1, usize::from).saturating_sub(1).max(1)
}

/// Threads on which plugins are compiled, one for each core.
pub(crate) fn compilers(priority: Priority) -> ThreadPoolBuilder {
    ThreadPoolBuilder::new()
        .thread_name(|_| "compile".to_owned())
        .start_handler(move |_| lower_own_priority(priority))
}

/// Has the thread that calls take short turns on its core. It gets one as soon as it wakes, also from a thread that
/// takes the usual ones and is in the middle of its own. The threads that it starts take the usual ones.
///
/// A command goes from thread to thread, a dozen times on all nodes. Where others keep all cores busy, each of those
/// would wait for the end of somebody's turn. Linux knows of it from 6.12 on; elsewhere all stays as it is.
pub(crate) fn take_short_turns() {
    TAKES_SHORT_TURNS.set(true);
    take_short_turns_at_first();
}

/// The same for a thread that may have to [give way](lower_priority) at any moment. It does not count as one that takes
/// short turns: others would wait for what it holds.
pub(crate) fn take_short_turns_at_first() {
    turns::set(None, turns::SHORT_NS);
}

/// Has half as many threads as there are cores, but two if it can, drive the tasks of a runtime, and take short turns.
/// Consensus, the log and plugins have threads of their own, and each task that wakes has idle drivers woken for
/// nothing. Threads on which tasks may block take the usual turns.
pub fn drive_in_short_turns(runtime: &mut tokio::runtime::Builder) {
    let cores = available_parallelism().map_or(1, usize::from);
    // Drivers alone park. Which threads start first says nothing: one that may block can overtake them.
    runtime.worker_threads(cores.div_ceil(2).max(2).min(cores)).on_thread_park(|| {
        if !takes_short_turns() {
            take_short_turns();
        }
    });
}

#[cfg(target_os = "linux")]
mod turns {
    use rustix::process::{Pid, getpriority_process};

    /// A turn is over after so long if another thread waits; the least that Linux takes is a tenth of a
    /// millisecond.
    pub(super) const SHORT_NS: u64 = 500_000;
    /// As the system is set up: some milliseconds.
    pub(super) const USUAL_NS: u64 = 0;
    /// Longer than those of any other thread, so that also those of the system which write to the disk get the core as
    /// soon as they wake. A low priority alone lets a thread keep the core to the next tick, up to 4 ms.
    pub(super) const LONG_NS: u64 = 20_000_000;

    /// Sets how long the turns of a thread are. What cannot be set stays as it is.
    #[allow(unsafe_code)]
    pub(super) fn set(thread: Option<Pid>, nanoseconds: u64) {
        let Ok(niceness) = getpriority_process(thread) else { return };
        let thread = Pid::as_raw(thread);
        // SAFETY: it takes a number and gives one.
        let policy = unsafe { libc::sched_getscheduler(thread) };
        if policy & !libc::SCHED_RESET_ON_FORK != libc::SCHED_OTHER {
            // Somebody has decided how the threads of this process get their cores.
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
        // SAFETY: the system reads as many bytes as `size` says from where the pointer points, and `attributes`
        // outlives the call.
        let _ = unsafe { libc::syscall(libc::SYS_sched_setattr, thread, &raw const attributes, 0) };
    }
}

#[cfg(not(target_os = "linux"))]
mod turns {
    use rustix::process::Pid;

    pub(super) const SHORT_NS: u64 = 0;
    pub(super) const USUAL_NS: u64 = 0;
    pub(super) const LONG_NS: u64 = 0;

    pub(super) fn set(_: Option<Pid>, _: u64) {}
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use std::{fs, thread};

    /// The length of the turns of the thread that calls, in nanoseconds. None: the system does not say it.
    fn turn() -> Option<u64> {
        let told = fs::read_to_string("/proc/thread-self/sched").ok()?;
        let line = told.lines().find(|line| line.starts_with("se.slice "))?;
        line.rsplit(' ').next()?.parse().ok()
    }

    /// Whether the system lets threads choose.
    fn may_choose() -> bool {
        let release = fs::read_to_string("/proc/sys/kernel/osrelease").expect("the system says its version");
        let mut numbers = release.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
        (numbers.next(), numbers.next()) >= (Some(6), Some(12))
    }

    #[test]
    fn drivers_take_short_turns_and_threads_that_may_block_do_not_however_early_they_start() {
        for _ in 0..50 {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            drive_in_short_turns(&mut builder);
            let runtime = builder.build().expect("threads");
            let blocking = [(); 4].map(|()| runtime.spawn_blocking(takes_short_turns));
            assert!(blocking.into_iter().all(|takes| !runtime.block_on(takes).expect("no panic")));
            let is_taken =
                |_| runtime.block_on(runtime.spawn(async { takes_short_turns() })).expect("no panic");
            assert!((0..1_000_000).any(is_taken));
        }
    }

    #[test]
    fn a_thread_takes_short_turns_until_it_gives_way_and_those_that_it_starts_do_not() {
        let Some(usual) = turn().filter(|_| may_choose()) else {
            return quorate_skip::say_skipped("short time slices", "they need Linux 6.12 or later");
        };
        let (short, started, lowered, lowest) = thread::spawn(|| {
            take_short_turns();
            let (short, started) = (turn(), thread::spawn(turn).join().expect("it does not panic"));
            lower_priority(None, Priority::Lower);
            let lowered = turn();
            lower_priority(None, Priority::Lowest);
            (short, started, lowered, turn())
        })
        .join()
        .expect("it does not panic");
        assert_eq!([short, started, lowered], [Some(turns::SHORT_NS), Some(usual), Some(usual)]);
        assert!(lowest > Some(usual), "whoever wakes takes the core from it: {lowest:?}");
    }
}
