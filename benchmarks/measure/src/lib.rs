//! Statistics and readings of `/proc` that both benchmark programs use.

pub mod cpu_time;

use anyhow::{Context, Result};
use std::{fs, time::Duration};

/// The index of CPU steal among the numbers on the first line of `/proc/stat`. The later numbers are included
/// in earlier ones.
const STEAL_INDEX: usize = 7;
/// The kernel counts CPU time in hundredths of a second.
pub const TICK_MS: u64 = 10;

/// The cumulative time of all CPUs since boot, in clock ticks.
pub struct CpuTicks {
    total: u64,
    steal: u64,
}

impl CpuTicks {
    pub fn read() -> Result<Self> {
        let stat = fs::read_to_string("/proc/stat").context("cannot read /proc/stat")?;
        let ticks = stat.split_whitespace().skip(1).take(STEAL_INDEX + 1).map(str::parse);
        let ticks: Vec<u64> = ticks.collect::<Result<_, _>>().context("cannot parse /proc/stat")?;
        Ok(Self {
            total: ticks.iter().sum(),
            steal: *ticks.get(STEAL_INDEX).context("/proc/stat has no CPU steal")?,
        })
    }

    /// Returns the time for which the hypervisor has withheld cores that were ready to run.
    pub fn stolen(&self) -> Duration {
        Duration::from_millis(self.steal * TICK_MS)
    }

    /// Returns the percentage of CPU time that the hypervisor has withheld since `before`.
    pub fn steal_percent_since(&self, before: &Self) -> f64 {
        100.0 * self.steal.saturating_sub(before.steal) as f64
            / self.total.saturating_sub(before.total).max(1) as f64
    }
}

/// Returns a counter of a process's I/O, such as `write_bytes`.
pub fn io_counter(process: u32, name: &str) -> Result<u64> {
    let path = format!("/proc/{process}/io");
    let io = fs::read_to_string(&path).with_context(|| format!("cannot read {path}"))?;
    counter(&io, name)
}

fn counter(io: &str, name: &str) -> Result<u64> {
    let value = io.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")?.parse().ok());
    value.with_context(|| format!("this kernel does not report {name} in /proc/PID/io"))
}

/// Returns `None` if there are no figures.
pub fn median(figures: impl IntoIterator<Item = f64>) -> Option<f64> {
    let mut sorted = Vec::from_iter(figures);
    sorted.sort_by(f64::total_cmp);
    Some(f64::midpoint(sorted[sorted.len().checked_sub(1)? / 2], sorted[sorted.len() / 2]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_found_by_their_full_name() {
        let io = "wchar: 1\ncancelled_write_bytes: 2\nwrite_bytes: 3\n";
        assert_eq!(counter(io, "write_bytes").ok(), Some(3));
        assert!(counter(io, "write").is_err());
    }
}
