//! Measures a cluster's throughput and its leader's memory while one parameter at a time grows in steps of
//! ten. Prints tables, and draws the manual's picture.
//!
//! Each setting gets a new cluster, because a node keeps memory that it needed earlier.

mod dimension;
mod picture;

use crate::{
    figures::{format_spread, log_progress, median, print_line},
    large_state,
    load::{self, Loop, WorkloadOptions},
    process::{self, wait_until_idle},
    table::Table,
};
use clap::Args;
use dimension::{Dimension, Setting};
use quorate_end_to_end::{Node, Settings};
use rustix::fs::{statvfs, sync};
use std::{env, fs, path::Path, process::ExitCode, time::Duration};

const PICTURE_PATH: &str = "docs/growth.svg";
/// The duration of the warm-up round, which is not plotted.
const WARM_UP: Duration = Duration::from_secs(1);
/// A node's disk usage as a multiple of the state size: the state, a snapshot being written, the earlier
/// snapshots, and the log since those.
const DISK_USAGE_FACTOR: u64 = 4;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of rounds for each setting
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Duration of a round, in seconds
    #[arg(long, default_value_t = 2)]
    seconds: u64,
    /// Also grow a state to 10 GB on this many nodes; each needs up to 40 GB of disk space for several minutes
    #[arg(long, value_name = "NODES", num_args = 0..=1, default_missing_value = "3")]
    #[arg(value_parser = clap::value_parser!(u64).range(1..=3))]
    largest_state: Option<u64>,
}

/// The measurements of one setting.
struct SettingResults {
    /// Commands per second in the warm-up round, right after the state was filled.
    warm_up_per_second: f64,
    /// Commands per second, in each round.
    per_second: Vec<f64>,
    /// Commands per log entry, in each round.
    per_entry: Vec<f64>,
    /// The leader's resident memory at the end of each round.
    resident_bytes: Vec<f64>,
    /// The leader's peak resident memory since it started.
    peak_bytes: f64,
}

pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let mut dimensions = Vec::from(dimension::defaults());
    dimensions.extend(arguments.largest_state.map(dimension::largest_state));
    if let Err(error) = check_disk_space(&dimensions) {
        log_progress(&error);
        return ExitCode::FAILURE;
    }
    let mut measured = Vec::new();
    for dimension in dimensions {
        let mut figures = Vec::new();
        for setting in &dimension.settings {
            log_progress(&format!("{}: {}", dimension.title, dimension.format_value(setting)));
            figures.push(measure(setting, arguments).await);
            // Flush dirty pages, so that one cluster's writes do not slow down the next.
            sync();
        }
        print_table(&dimension, &figures);
        measured.push((dimension, figures));
    }
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    fs::write(repository.join(PICTURE_PATH), picture::draw(&measured)).expect("the picture can be written");
    print_line(&format!("plotted the medians in {PICTURE_PATH}"));
    ExitCode::SUCCESS
}

/// Returns an error with a remedy if the largest state does not fit in the temporary directory.
fn check_disk_space(dimensions: &[Dimension]) -> Result<(), String> {
    let settings = dimensions.iter().flat_map(|dimension| &dimension.settings);
    let states = settings.map(|setting| setting.nodes * setting.state_bytes);
    let needed = DISK_USAGE_FACTOR * states.max().unwrap_or_default();
    let directory = env::temp_dir();
    let disk = statvfs(&directory).map_err(|error| format!("{}: {error}", directory.display()))?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    if free >= needed {
        return Ok(());
    }
    let gigabytes = |bytes: u64| bytes as f64 / 1e9;
    Err(format!(
        "{} has {:.1} GB free, but the largest state needs {:.1} GB: free disk space, or set TMPDIR to \
         another directory",
        directory.display(),
        gigabytes(free),
        gigabytes(needed)
    ))
}

async fn measure(setting: &Setting, arguments: &Arguments) -> SettingResults {
    let workload = WorkloadOptions { clients: 1, groups: setting.groups, value_bytes: setting.value_bytes };
    let (cluster, mut subject) =
        load::start_with(&workload, Settings { nodes: setting.nodes, ..Settings::default() }).await;
    // Each caller overwrites a single key, so that the load does not grow the state.
    subject.keys = 1;
    let first = &subject.groups[0];
    large_state::fill(&subject.clients[0], first, setting.state_bytes).await;
    let load = Loop::Closed { callers: setting.callers };
    let warm_up_per_second = subject.round(load, true, WARM_UP).await.per_second;
    if setting.state_bytes > 0 {
        wait_until_idle(&cluster.nodes().iter().filter_map(Node::process).collect::<Vec<_>>()).await;
        subject.round(load, true, WARM_UP).await;
    }
    let leader = cluster.leader(first.trim_start_matches("test/")).await;
    let leader = cluster.node(leader).process().expect("the leader is running");
    let (mut per_second, mut per_entry, mut resident_bytes) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..arguments.rounds.max(1) {
        let time = Duration::from_secs(arguments.seconds.max(1));
        let round = subject.round(load, true, time).await;
        per_second.push(round.per_second);
        per_entry.push(round.per_entry);
        resident_bytes.push(process::resident_bytes(leader) as f64);
    }
    SettingResults {
        warm_up_per_second,
        per_second,
        per_entry,
        resident_bytes,
        peak_bytes: process::peak_bytes(leader) as f64,
    }
}

fn print_table(dimension: &Dimension, figures: &[SettingResults]) {
    let columns = ["", "commands/s", "first second", "per entry", "memory, MB", "peak, MB"];
    let mut table = Table::new(&dimension.title, &columns);
    for (setting, figures) in dimension.settings.iter().zip(figures) {
        let megabytes: Vec<f64> = figures.resident_bytes.iter().map(|bytes| bytes / 1e6).collect();
        table.row([
            dimension.format_value(setting),
            format_spread(&figures.per_second, 0),
            format!("{:.0}", figures.warm_up_per_second),
            format!("{:.1}", median(&figures.per_entry)),
            format_spread(&megabytes, 0),
            format!("{:.0}", figures.peak_bytes / 1e6),
        ]);
    }
    table.print();
}
