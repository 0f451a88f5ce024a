//! Describes the machine of a run.

use anyhow::{Context, Result};
use std::{fs, thread::available_parallelism};

/// The index of CPU steal among the numbers on the first line of `/proc/stat`. The later numbers are included
/// in earlier ones.
const STEAL_INDEX: usize = 7;

pub(super) fn describe() -> Result<String> {
    let cpus = fs::read_to_string("/proc/cpuinfo").context("cannot read /proc/cpuinfo")?;
    let model =
        cpus.lines().find_map(|line| Some(line.strip_prefix("model name")?.split_once(':')?.1.trim()));
    let release =
        fs::read_to_string("/proc/sys/kernel/osrelease").context("cannot read the kernel's version")?;
    let linux = release.trim().split('.').take(2).collect::<Vec<_>>().join(".");
    Ok(format!("{} cores ({}), Linux {linux}", available_parallelism()?, model.unwrap_or("unknown model")))
}

/// The cumulative time of all CPUs since boot, in clock ticks.
pub(crate) struct CpuTicks {
    total: u64,
    steal: u64,
}

impl CpuTicks {
    pub(crate) fn read() -> Result<Self> {
        let stat = fs::read_to_string("/proc/stat").context("cannot read /proc/stat")?;
        let ticks = stat.split_whitespace().skip(1).take(STEAL_INDEX + 1).map(str::parse);
        let ticks: Vec<u64> = ticks.collect::<Result<_, _>>().context("cannot parse /proc/stat")?;
        Ok(Self {
            total: ticks.iter().sum(),
            steal: *ticks.get(STEAL_INDEX).context("/proc/stat has no CPU steal")?,
        })
    }

    /// Returns the percentage of CPU time that the hypervisor has withheld since `before`.
    pub(crate) fn steal_percent_since(&self, before: &Self) -> f64 {
        100.0 * self.steal.saturating_sub(before.steal) as f64
            / self.total.saturating_sub(before.total).max(1) as f64
    }
}
