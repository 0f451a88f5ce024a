//! A text profile of all nodes and the load generator. It records no call stacks, so it barely slows them.

use super::run_perf;
use crate::{cpu_time::thread_kind, figures::print_line, load::TimedLoad, systems::Generator};
use anyhow::{Result, ensure};
use std::{cmp::Reverse, collections::BTreeMap, fs, path::Path};
use tempfile::NamedTempFile;
use tokio::process::Command;

/// Samples per second and core.
const FREQUENCY: &str = "--freq=999";
const SYMBOL_ROWS: usize = 60;
const SUMMARY_ROWS: usize = 15;

#[derive(Debug, PartialEq, Eq)]
struct Sample<'a> {
    thread: &'a str,
    process: u32,
    symbol: &'a str,
    object: &'a str,
}

impl<'a> Sample<'a> {
    /// Parses `THREAD PID/TID ADDRESS SYMBOL (OBJECT)`. Names may contain spaces.
    fn parse(text: &'a str) -> Option<Self> {
        let (before, after) = text.split_once('/')?;
        let (thread, process) = before.rsplit_once(' ')?;
        let (_tid, after) = after.split_once(' ')?;
        let (_address, after) = after.trim_start().split_once(' ')?;
        let (symbol, path) = after.trim_end().strip_suffix(')')?.rsplit_once(" (")?;
        let file = path.rsplit('/').next()?;
        let object = if file.starts_with("perf-") { "[WebAssembly]" } else { file };
        Some(Self { thread: thread_kind(thread.trim()), process: process.parse().ok()?, symbol, object })
    }

    fn location(&self) -> String {
        format!("{:.150} ({})", self.symbol, self.object)
    }
}

pub(super) async fn run(
    generator: &mut Generator<'_>,
    leader: u32,
    timed: TimedLoad,
    file: &Path,
) -> Result<()> {
    let processes = generator.processes();
    let ids: Vec<String> = processes.iter().map(u32::to_string).collect();
    let mut perf = Command::new("perf");
    perf.args(["record", FREQUENCY, "--no-buildid", "--pid", &ids.join(","), "--output"]).arg(file);
    perf.args(["--", "sleep", &timed.seconds.to_string()]);
    let (figures, ()) = tokio::try_join!(generator.run(timed), run_perf(&mut perf))?;

    let (mut perf, script) = (Command::new("perf"), NamedTempFile::new()?);
    perf.args(["script", "--fields=comm,pid,tid,ip,sym,dso", "--input"]).arg(file);
    run_perf(perf.stdout(script.reopen()?)).await?;
    let script = fs::read_to_string(script)?;
    let samples: Vec<Sample> = script.lines().filter_map(Sample::parse).collect();
    ensure!(!samples.is_empty(), "perf recorded no samples");

    let is_generator = |sample: &&Sample| Some(&sample.process) == processes.last();
    let role = |sample: &Sample| match sample.process {
        _ if is_generator(&sample) => "load generator".to_owned(),
        process if process == leader => format!("leader of the first group (PID {process})"),
        process => format!("other node (PID {process})"),
    };
    let (nodes, total) = (|| samples.iter().filter(|sample| !is_generator(sample)), samples.len());
    print_line(&format!("{}: {} ops/s, {} failed.", timed.load.title(), figures.per_second, figures.failed));
    print_line(&format!("Shares are relative to all {total} samples."));
    print("Processes", samples.iter().map(role), total, SUMMARY_ROWS);
    print("Node threads", nodes().map(|sample| sample.thread.to_owned()), total, SUMMARY_ROWS);
    print("Node objects", nodes().map(|sample| sample.object.to_owned()), total, SUMMARY_ROWS);
    print("Node symbols", nodes().map(Sample::location), total, SYMBOL_ROWS);
    print(
        "Generator symbols",
        samples.iter().filter(is_generator).map(Sample::location),
        total,
        SUMMARY_ROWS,
    );
    Ok(())
}

fn print(title: &str, names: impl Iterator<Item = String>, total: usize, rows: usize) {
    let mut counts = BTreeMap::<String, u32>::new();
    names.for_each(|name| *counts.entry(name).or_default() += 1);
    let mut counts = Vec::from_iter(counts);
    counts.sort_by_key(|(_, count)| Reverse(*count));
    print_line(&format!("\n{title}"));
    for (name, count) in counts.into_iter().take(rows) {
        print_line(&format!("{:6.2}%  {name}", 100.0 * f64::from(count) / total as f64));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_and_symbol_names_in_profile_sample_may_contain_spaces_and_parentheses() {
        let sample = Sample::parse("  a pool-2   41/43     55d0 <fn (u8) as B>::c (/usr/bin/quorate)");
        let symbol = "<fn (u8) as B>::c";
        assert_eq!(sample, Some(Sample { thread: "a pool", process: 41, symbol, object: "quorate" }));
        assert_eq!(Sample::parse("Warning: lost 1/2 chunks"), None);
    }
}
