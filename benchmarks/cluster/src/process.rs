//! Reads the CPU, memory and disk statistics of processes from `/proc`, and keeps other work from
//! disturbing a measurement.

use crate::figures::log_progress;
pub(crate) use quorate_end_to_end::memory::{peak_bytes, resident_bytes};
use std::{collections::BTreeMap, ffi::OsString, fs, path::Path, time::Duration};
use tokio::{
    runtime::{Builder, Runtime},
    time::sleep,
};

/// The kernel reports CPU time in hundredths of a second.
const TICKS_PER_SECOND: u64 = 100;
/// The nodes count as idle when together they use at most this much CPU time per second.
/// `SETTLING_SECONDS_MAX` limits the wait for that.
const IDLE_CPU_TIME_MAX: Duration = Duration::from_millis(50);
const SETTLING_SECONDS_MAX: u32 = 900;
/// The watcher represents a client on another machine, so it runs at the lowest priority: its decoding must
/// not take CPU time from the nodes.
const WATCHER_NICENESS: i32 = 19;

/// Returns the CPU time that a process has used, over all cores.
pub(crate) fn cpu_time(process: u32) -> Duration {
    read_name_and_cpu_time(&format!("/proc/{process}/stat")).expect("the process is running").1
}

/// Measures a process's CPU time over periods too short for [`cpu_time`]. Omits threads that exit meanwhile.
pub(crate) struct CpuTimer {
    process: u32,
    nanoseconds_by_thread: BTreeMap<OsString, u64>,
}

impl CpuTimer {
    pub(crate) fn start(process: u32) -> Self {
        let read = |task: fs::DirEntry| {
            let statistics = fs::read_to_string(task.path().join("schedstat")).ok()?;
            Some((task.file_name(), statistics.split(' ').next()?.parse().ok()?))
        };
        let tasks = fs::read_dir(format!("/proc/{process}/task")).expect("the process is running");
        let nanoseconds_by_thread: BTreeMap<_, _> = tasks.flatten().filter_map(read).collect();
        assert!(!nanoseconds_by_thread.is_empty(), "the kernel provides no scheduler statistics");
        Self { process, nanoseconds_by_thread }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        let before = |thread: &OsString| self.nanoseconds_by_thread.get(thread).copied().unwrap_or(0);
        let now = Self::start(self.process).nanoseconds_by_thread;
        Duration::from_nanos(now.iter().map(|(thread, now)| now.saturating_sub(before(thread))).sum())
    }
}

/// Returns the machine's total CPU steal: the time for which the hypervisor withheld cores that were ready to
/// run.
pub(crate) fn stolen_time() -> Duration {
    let stat = fs::read_to_string("/proc/stat").expect("/proc/stat is readable");
    // Steal is the eighth number on the first line, which sums all cores.
    let ticks: u64 =
        stat.split_whitespace().nth(8).and_then(|ticks| ticks.parse().ok()).expect("a number of ticks");
    Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)
}

/// Returns the name and CPU time from the `stat` file of a process or thread, or `None` if it has exited.
fn read_name_and_cpu_time(stat: &str) -> Option<(String, Duration)> {
    let stat = fs::read_to_string(stat).ok()?;
    // The name may contain spaces. After it, the state is the first field, and user and system time are the
    // 12th and 13th.
    let (start, fields) = stat.rsplit_once(')')?;
    let (_, name) = start.split_once('(')?;
    let number = |field: &str| field.parse::<u64>().expect("a number of ticks");
    let ticks: u64 = fields.split_whitespace().skip(11).take(2).map(number).sum();
    Some((name.to_owned(), Duration::from_millis(ticks * 1000 / TICKS_PER_SECOND)))
}

/// The combined resource usage of the threads that share a name.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ThreadUsage {
    /// CPU time, over all cores.
    pub(crate) cpu: Duration,
    /// Context switches, voluntary and involuntary.
    pub(crate) switches: u64,
}

/// The name under which the CPU time of exited threads is reported.
const EXITED_THREADS: &str = "(ended)";

/// Returns the usage of a process's threads, by name without a numeric suffix: `apply-0` and `apply-1` are
/// both `apply`.
pub(crate) fn thread_usage(process: u32) -> BTreeMap<String, ThreadUsage> {
    let mut by_name = BTreeMap::<String, ThreadUsage>::new();
    let tasks = fs::read_dir(format!("/proc/{process}/task")).expect("the process is running");
    for task in tasks.filter_map(Result::ok) {
        let Some((name, cpu)) = read_name_and_cpu_time(&task.path().join("stat").to_string_lossy()) else {
            continue;
        };
        let name = name.trim_end_matches(|last: char| last.is_ascii_digit()).trim_end_matches('-');
        let usage = by_name.entry(name.to_owned()).or_default();
        usage.cpu += cpu;
        usage.switches += switches(&task.path()).unwrap_or(0);
    }
    let live_cpu = by_name.values().map(|usage| usage.cpu).sum();
    by_name.entry(EXITED_THREADS.to_owned()).or_default().cpu = cpu_time(process).saturating_sub(live_cpu);
    by_name
}

/// Returns a thread's voluntary and involuntary context switches.
fn switches(task: &Path) -> Option<u64> {
    let status = fs::read_to_string(task.join("status")).ok()?;
    let counts = status.lines().filter(|line| line.contains("ctxt_switches"));
    counts.map(|line| line.rsplit('\t').next()?.parse::<u64>().ok()).sum()
}

/// Returns the bytes that a process has caused to be written to storage.
pub(crate) fn written_bytes(process: u32) -> u64 {
    let io_stats = fs::read_to_string(format!("/proc/{process}/io")).expect("the process is running");
    let written =
        io_stats.lines().find_map(|line| line.strip_prefix("write_bytes: ")).expect("a write_bytes line");
    written.parse().expect("a number")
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

    #[test]
    fn threads_are_grouped_by_name_without_number() {
        let sleeping = std::sync::Barrier::new(3);
        std::thread::scope(|scope| {
            for number in 0..2 {
                let thread = std::thread::Builder::new().name(format!("sleeper-{number}"));
                thread.spawn_scoped(scope, || sleeping.wait()).expect("a thread");
            }
            while thread_usage(std::process::id()).get("sleeper").is_none_or(|usage| usage.switches < 2) {
                std::thread::yield_now();
            }
            sleeping.wait();
        });
    }
}
