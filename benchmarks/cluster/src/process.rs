//! Reads the CPU, memory and disk statistics of processes from `/proc`, and keeps other work from
//! disturbing a measurement.

use crate::figures::log_progress;
pub(crate) use quorate_end_to_end::memory::{peak_bytes, resident_bytes};
use quorate_measure::{
    CpuTicks, TICK_MS,
    cpu_time::{self as threads, Threads},
    io_counter,
};
use std::{fs, time::Duration};
use tokio::{
    runtime::{Builder, Runtime},
    time::sleep,
};

/// The nodes count as idle when together they use at most this much CPU time per second.
/// `SETTLING_SECONDS_MAX` limits the wait for that.
const IDLE_CPU_TIME_MAX: Duration = Duration::from_millis(50);
const SETTLING_SECONDS_MAX: u32 = 900;
/// The watcher represents a client on another machine, so it runs at the lowest priority: its decoding must
/// not take CPU time from the nodes.
const WATCHER_NICENESS: i32 = 19;

/// Returns the CPU time that a process has used, over all cores.
pub(crate) fn cpu_time(process: u32) -> Duration {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).expect("the process is running");
    // The name may contain spaces. After it, the state is the first field, and user and system time are the
    // 12th and 13th.
    let (_, fields) = stat.rsplit_once(')').expect("a name in parentheses");
    let number = |field: &str| field.parse::<u64>().expect("a number of ticks");
    let ticks: u64 = fields.split_whitespace().skip(11).take(2).map(number).sum();
    Duration::from_millis(ticks * TICK_MS)
}

/// Measures a process's CPU time over periods too short for [`cpu_time`]. Omits threads that exit meanwhile.
pub(crate) struct CpuTimer {
    process: u32,
    before: Threads,
}

impl CpuTimer {
    pub(crate) fn start(process: u32) -> Self {
        let before = threads::read(process).expect("the process is running");
        assert!(!before.is_empty(), "the kernel provides no scheduler statistics");
        Self { process, before }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        let after = Self::start(self.process).before;
        Duration::from_nanos(
            threads::used_between(&self.before, &after).map(|(_, nanoseconds)| nanoseconds).sum(),
        )
    }
}

/// Returns the machine's total CPU steal: the time for which the hypervisor withheld cores that were ready to
/// run.
pub(crate) fn stolen_time() -> Duration {
    CpuTicks::read().expect("/proc/stat is readable").stolen()
}

/// Returns the bytes that a process has caused to be written to storage.
pub(crate) fn written_bytes(process: u32) -> u64 {
    io_counter(process, "write_bytes").expect("the process is running")
}

/// Waits until these processes have finished the compactions and snapshots that a load caused.
pub(crate) async fn wait_until_idle(nodes: &[u32]) {
    let used = || nodes.iter().map(|node| cpu_time(*node)).sum::<Duration>();
    for _ in 0..SETTLING_SECONDS_MAX {
        let before = used();
        sleep(Duration::from_secs(1)).await;
        if used().saturating_sub(before) <= IDLE_CPU_TIME_MAX {
            return;
        }
    }
    log_progress("the nodes are still busy; measuring anyway");
}

/// Returns a runtime with one thread of the lowest priority.
pub(crate) fn watcher_runtime() -> Runtime {
    // On Linux, niceness belongs to the calling thread.
    let lower = || {
        rustix::process::setpriority_process(None, WATCHER_NICENESS)
            .expect("a thread may lower its priority");
    };
    Builder::new_multi_thread()
        .worker_threads(1)
        .on_thread_start(lower)
        .enable_all()
        .build()
        .expect("a thread starts")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_process_reports_memory_and_cpu_time() {
        assert!(resident_bytes(std::process::id()) > 0 && peak_bytes(std::process::id()) > 0);
        assert!(cpu_time(std::process::id()) < Duration::from_secs(3600));
    }
}
