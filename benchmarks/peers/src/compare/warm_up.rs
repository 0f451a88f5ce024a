//! Warms up a system with a JIT compiler until its throughput is stable.

use crate::{
    cpu_time::{self, Threads},
    figures::{median, print_progress},
    load::{LEAD_IN, Load, TimedLoad},
    systems::{BenchConfig, Generator},
};
use anyhow::{Result, bail};
use std::time::{Duration, Instant};

/// The length of one throughput sample, including its unmeasured start (`LEAD_IN`).
const WINDOW: Duration = Duration::from_secs(3);
const WINDOWS_MIN: usize = 6;
/// The minimum warm-up times for the first workload of a cluster, in case noise ends the warm-up early. A
/// sharded cluster needs longer: with many RheaKV regions, a JVM's compilers compete with hundreds of
/// threads, so their share of the CPU time stays low while throughput rises for three minutes.
const COLD_MIN: Duration = Duration::from_secs(30);
const COLD_SHARDED_MIN: Duration = Duration::from_secs(240);
const TIMEOUT: Duration = Duration::from_secs(900);
/// Throughput is still rising if the last third of the windows exceeds the third before it by more than this factor.
const RISE_MAX: f64 = 1.03;
/// The machine's noise can hide a rise, so a JVM's compilers must also use at most this share of the CPU time.
const COMPILER_SHARE_MAX: f64 = 0.03;
/// The names of a JVM's compiler threads contain this.
const COMPILER_THREAD: &str = " Compiler";

struct Window {
    per_second: f64,
    compiler_share: f64,
}

/// Returns the minimum warm-up time of a cluster that has not run a workload yet.
pub(crate) fn cold_min(config: &BenchConfig) -> Duration {
    if config.setup.ranges.is_some() { COLD_SHARDED_MIN } else { COLD_MIN }
}

/// Runs the workload for at least `min_duration`, and until its throughput is stable. Returns the elapsed
/// seconds.
pub(super) async fn run_until_stable(
    generator: &mut Generator<'_>,
    load: Load,
    min_duration: Duration,
) -> Result<u64> {
    let timed = TimedLoad { load, seconds: u32::try_from((WINDOW - LEAD_IN).as_secs())? };
    let (start, processes, mut windows) = (Instant::now(), generator.processes(), Vec::new());
    let mut before = threads(&processes)?;
    while start.elapsed() < min_duration || !is_stable(&windows) {
        if start.elapsed() > TIMEOUT {
            bail!("the throughput is not stable after {TIMEOUT:?}");
        }
        let per_second = generator.run(timed).await?.per_second as f64;
        let after = threads(&processes)?;
        windows.push(Window { per_second, compiler_share: compiler_share(&before, &after) });
        before = after;
    }
    let rates: Vec<_> = windows.iter().map(|window| window.per_second).collect();
    print_progress(&format!("warmed up in {:.0?}, at these ops/s: {rates:.0?}", start.elapsed()));
    Ok(start.elapsed().as_secs())
}

fn threads(processes: &[u32]) -> Result<Threads> {
    let per_process = processes.iter().copied().map(cpu_time::read).collect::<Result<Vec<_>>>()?;
    Ok(per_process.into_iter().flatten().collect())
}

fn compiler_share(before: &Threads, after: &Threads) -> f64 {
    let spent = cpu_time::used_between(before, after);
    let total: u64 = spent.clone().map(|(_, time)| time).sum();
    let compiling: u64 = spent.filter(|(kind, _)| kind.contains(COMPILER_THREAD)).map(|(_, time)| time).sum();
    compiling as f64 / total.max(1) as f64
}

/// Returns whether the warm-up has finished. Compares thirds of all windows instead of a fixed span, so that
/// a slow rise in throughput is still noticed late in a long warm-up.
fn is_stable(windows: &[Window]) -> bool {
    if windows.len() < WINDOWS_MIN {
        return false;
    }
    let rate = |third: &[Window]| median(third.iter().map(|window| window.per_second)).unwrap_or(0.0);
    let mut thirds = windows.rchunks(windows.len() / 3).map(rate);
    let (last, previous) = (thirds.next().unwrap_or(0.0), thirds.next().unwrap_or(0.0));
    let mut latest = windows.iter().rev().take(WINDOWS_MIN / 3);
    last > 0.0
        && last <= previous * RISE_MAX
        && latest.all(|window| window.compiler_share <= COMPILER_SHARE_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of windows after which the warm-up ends, or `None` if it never does.
    fn warm_up_length(window: impl Fn(f64) -> (f64, f64)) -> Option<usize> {
        let figures = (0..200).map(|number| window(number.into()));
        let windows =
            Vec::from_iter(figures.map(|(per_second, compiler_share)| Window { per_second, compiler_share }));
        (0..windows.len()).find(|count| is_stable(&windows[..*count]))
    }

    #[test]
    fn warm_up_ends_when_throughput_stops_rising_and_jit_compilers_are_idle() {
        assert_eq!(warm_up_length(|_| (100.0, 0.0)), Some(WINDOWS_MIN));
        assert_eq!(warm_up_length(|number| (100.0, if number < 30.0 { 0.2 } else { 0.01 })), Some(32));
        // In the end, each window gains only 1%.
        let slow_rise = warm_up_length(|number| (40.0 + number.min(60.0), 0.0));
        assert!(slow_rise.is_some_and(|windows| windows > 60), "{slow_rise:?}");
        assert_eq!(warm_up_length(|_| (0.0, 0.0)), None);
    }

    #[test]
    fn jit_compiler_cpu_share_includes_jvm_c1_and_c2_threads() {
        let threads = |time| -> Threads {
            let names = ["C1 CompilerThre", "C2 CompilerThre", "JRaft-FSMCaller", "GC Thread#0"];
            names.map(|name| (name.into(), (name.to_owned(), time))).into()
        };
        assert_eq!(compiler_share(&threads(5), &threads(7)), 0.5);
    }
}
