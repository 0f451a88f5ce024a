//! Benchmarks the speed and memory use of backups and restores, their effect on commands, and the lag of log
//! archiving.
//!
//! One node holds one store machine. The archive is an encrypted directory on the same disk.

mod lag;
mod setup;

use crate::{
    figures::{log_progress, percentile, ratio},
    snapshot::{load::Load, write_source_file},
    table::{Goal, Table},
};
use clap::{Args, ValueEnum, value_parser};
use setup::{GROUP, RateLimit, Setup, Usage};
use std::{
    fs::{self, File},
    process::{Command, ExitCode},
    time::{Duration, Instant},
};

const MEBIBYTE: u64 = 1024 * 1024;
const COPIES: usize = 3;
/// How long commands are measured without a backup, both before and after it.
const BASELINE: Duration = Duration::from_secs(8);

const TIME_TO_COPY_MAX: f64 = 5.0;
const INCREMENT_TO_FULL_MAX: f64 = 0.03;
const P99_TO_BASELINE_MAX: f64 = 2.0;
const MEMORY_BYTES_MAX: u64 = 256 * MEBIBYTE;
const LAG_MAX: Duration = Duration::from_secs(15);

#[derive(Args)]
pub(crate) struct Arguments {
    /// The size of the state, in MiB. Fixed costs make small states miss the goals
    #[arg(long, default_value_t = 2048, value_parser = value_parser!(u64).range(1..=1 << 20))]
    mebibytes: u64,
    /// The size of each value, in bytes
    #[arg(long, default_value_t = 4096, value_parser = value_parser!(u32).range(1024..=262_144))]
    value_bytes: u32,
    /// Run only these parts, separated by commas. The first backup is always measured
    #[arg(long, value_delimiter = ',')]
    only: Vec<Part>,
}

#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum Part {
    /// An unthrottled backup, compared with cp and sync
    Create,
    /// A restore, compared with cp and sync
    Restore,
    /// A second backup after 1% of clustered changes
    Incremental,
    /// The age of the oldest unarchived command during `backup run --continuous`
    Lag,
    /// A point-in-time restore, which replays the log in the client; includes `lag`, which archives that log
    Replay,
    /// The p99 latency of commands during a backup at the default rate limit
    Latency,
}

/// Fails if a goal is missed.
pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let is_selected = |part| arguments.only.is_empty() || arguments.only.contains(&part);
    let Arguments { mebibytes, value_bytes, .. } = *arguments;
    log_progress(&format!("writing a state of {mebibytes} MiB"));
    let mut setup = Setup::start(mebibytes * MEBIBYTE, value_bytes as usize).await;
    setup.restart(RateLimit::Off).await;
    let title = format!("Backup of {mebibytes} MiB in values of {value_bytes} bytes");
    let table = Table::new(&title, &["", "measured", "compared with", "ratio", "goal"]);
    let mut report = Report { table, copy: copy_time(&setup) };

    let create = format!("create archive {GROUP}");
    report.usage("backup", &setup.measure(&create).await, Goal::RatioAtMost(TIME_TO_COPY_MAX));
    if is_selected(Part::Restore) {
        report.usage("restore", &setup.restore("").await, Goal::RatioAtMost(TIME_TO_COPY_MAX));
    }
    if is_selected(Part::Incremental) {
        let full = setup.archive_bytes();
        setup.change_one_percent().await;
        setup.measure(&create).await;
        let uploaded = setup.archive_bytes() - full;
        report.bytes("upload after 1% of changes", uploaded, ("first backup", full), INCREMENT_TO_FULL_MAX);
    }
    if is_selected(Part::Lag) || is_selected(Part::Replay) {
        setup.restart(RateLimit::Default).await;
        let lag = lag::measure(&setup).await;
        report.time("oldest unarchived command", lag.worst, ("limit", LAG_MAX), Goal::RatioAtMost(1.0));
        report.memory("log archiving: client memory", lag.client_bytes);
        if is_selected(Part::Replay) {
            let usage = setup.restore(&format!("--index {}", lag.archived_index)).await;
            report.usage("restore with replay", &usage, Goal::None);
        }
    }
    if is_selected(Part::Latency) {
        setup.restart(RateLimit::Default).await;
        latency(&setup, &mut report).await;
    }
    if report.table.print() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Returns the median time to `cp` and sync a file that contains the state's values.
fn copy_time(setup: &Setup) -> Duration {
    log_progress("copying the same bytes");
    let [from, to] = ["original", "copy"].map(|name| setup.cluster.directory().join(name));
    write_source_file(&from, setup.state_bytes);
    let times = [(); COPIES].map(|()| {
        let started = Instant::now();
        let copied = Command::new("cp").arg("--reflink=never").args([&from, &to]).status();
        assert!(copied.is_ok_and(|status| status.success()), "cp failed");
        File::open(&to).and_then(|file| file.sync_all()).expect("the copy can be synced");
        let time = started.elapsed();
        fs::remove_file(&to).expect("the copy exists");
        time
    });
    fs::remove_file(from).expect("the original exists");
    log_progress(&format!("the copies took {times:.2?}"));
    percentile(&times, 50)
}

async fn latency(setup: &Setup, report: &mut Report) {
    let start_load = || Load::start(&setup.client, setup.cluster.directory(), &[]);
    let undisturbed = async || {
        let load = start_load();
        tokio::time::sleep(BASELINE).await;
        load.finish().await.commands
    };
    let mut baseline = undisturbed().await;
    let load = start_load();
    setup.measure(&format!("create archive {GROUP} --full")).await;
    let during = load.finish().await.p99();
    baseline.extend(undisturbed().await);
    let baseline = ("without a backup", percentile(&baseline, 99));
    report.time("p99 of commands during a backup", during, baseline, Goal::RatioAtMost(P99_TO_BASELINE_MAX));
}

struct Report {
    table: Table,
    copy: Duration,
}

impl Report {
    fn usage(&mut self, operation: &str, usage: &Usage, goal: Goal) {
        self.time(&format!("{operation}: time"), usage.time, ("cp and sync", self.copy), goal);
        self.memory(&format!("{operation}: additional node memory"), usage.node_bytes);
        self.memory(&format!("{operation}: client memory"), usage.client_bytes);
    }

    fn memory(&mut self, figure: &str, bytes: u64) {
        self.bytes(figure, bytes, ("limit", MEMORY_BYTES_MAX), 1.0);
    }

    fn bytes(&mut self, figure: &str, bytes: u64, (name, reference): (&str, u64), ratio_max: f64) {
        let text = |bytes| format!("{:.1} MiB", bytes as f64 / MEBIBYTE as f64);
        let cells = [figure.to_owned(), text(bytes), format!("{name}: {}", text(reference))];
        self.row(cells, bytes as f64 / reference as f64, Goal::RatioAtMost(ratio_max));
    }

    fn time(&mut self, figure: &str, time: Duration, (name, reference): (&str, Duration), goal: Goal) {
        let cells = [figure.to_owned(), format!("{time:.2?}"), format!("{name}: {reference:.2?}")];
        self.row(cells, ratio(time, reference), goal);
    }

    fn row(&mut self, cells: [String; 3], ratio: f64, goal: Goal) {
        log_progress(&cells.join(", "));
        self.table.row_with_goal(cells, ratio, format!("{ratio:.3}"), goal);
    }
}
