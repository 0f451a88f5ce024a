//! Measures the CPU time and the context switches per command, for each thread.
//!
//! Unlike throughput, both figures barely depend on other load on the machine. Other `quorate` binaries can
//! be compared with the current build, in alternating rounds.

use crate::{
    figures::{log_progress, milliseconds, percentile, print_line},
    loaded_cluster::{Callers, LoadedCluster, Measurement},
};
use clap::Args;
use quorate_end_to_end::binary;
use std::{path::PathBuf, time::Duration};

/// How long each cluster runs before measurement starts.
const WARM_UP: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of concurrent callers, each waiting for a reply before its next command
    #[arg(long, default_value_t = 256)]
    callers: usize,
    /// Use a single caller with this many commands in flight instead
    #[arg(long, conflicts_with = "callers")]
    pipeline: Option<usize>,
    /// The size of a value, in bytes
    #[arg(long, default_value_t = 256)]
    value_bytes: usize,
    /// Number of rounds for each binary
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Duration of a round, in seconds
    #[arg(long, default_value_t = 2)]
    seconds: u64,
    /// Another `quorate` binary to compare with the current build; can be repeated
    #[arg(long, value_name = "PATH")]
    against: Vec<PathBuf>,
}

pub(crate) async fn run(arguments: &Arguments) {
    let callers = arguments.pipeline.map_or(Callers::ClosedLoop(arguments.callers), Callers::Pipeline);
    let mut clusters = Vec::new();
    for binary in std::iter::once(binary()).chain(arguments.against.iter().cloned()) {
        log_progress(&format!("starting three nodes of {}", binary.display()));
        let mut loaded = LoadedCluster::start(&binary, callers, arguments.value_bytes).await;
        loaded.run(WARM_UP).await;
        clusters.push((binary, loaded, Measurement::default()));
    }
    for round in 0..arguments.rounds {
        log_progress(&format!("round {} of {}", round + 1, arguments.rounds));
        // Rotate the order, so that each binary runs first equally often.
        let first = round as usize % clusters.len();
        clusters.rotate_left(first);
        for (_, loaded, measured) in &mut clusters {
            measured.merge(loaded.run(Duration::from_secs(arguments.seconds)).await);
        }
        clusters.rotate_right(first);
    }
    for (binary, _, measured) in &clusters {
        print_line(&format!(
            "\n{}, {callers:?}, values of {} bytes",
            binary.display(),
            arguments.value_bytes
        ));
        report(measured);
    }
}

fn report(measured: &Measurement) {
    let commands = measured.latencies.len().max(1) as f64;
    let [median, p99] = [50, 99].map(|percent| milliseconds(percentile(&measured.latencies, percent)));
    print_line(&format!(
        "  {:.0} commands/s, p50 {median:.2} ms, p99 {p99:.2} ms; {:.1} commands per entry",
        measured.per_second(),
        commands / measured.entries.max(1) as f64
    ));
    print_line("  per command: CPU time in µs, and context switches");
    let (mut cpu, mut switches) = (0.0, 0.0);
    for (name, used) in &measured.threads {
        let (time, count) = (used.cpu.as_secs_f64() * 1e6 / commands, used.switches as f64 / commands);
        (cpu, switches) = (cpu + time, switches + count);
        if time >= 0.05 {
            print_line(&format!("  {name:>16} {time:>8.1} {count:>8.2}"));
        }
    }
    print_line(&format!("  {:>16} {cpu:>8.1} {switches:>8.2}", "all"));
}
