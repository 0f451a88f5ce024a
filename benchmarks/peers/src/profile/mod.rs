//! Profiles Quorate under load with `perf`, and draws a flame graph of the leader.

mod flat;

use crate::{
    figures::print_progress,
    load::{Load, TimedLoad},
    scenario::Plan,
    systems::{BenchConfig, Nodes, System},
};
use anyhow::{Context, Result, bail};
use clap::{Args, value_parser};
use inferno::{
    collapse::{
        Collapse,
        perf::{Folder, Options as FolderOptions},
    },
    flamegraph::{self, Options},
};
use std::{
    fs::{self, File},
    io::{BufReader, BufWriter, ErrorKind},
    path::{Path, PathBuf},
    process::Stdio,
};
use tokio::process::Command;

/// Samples per second and core.
const FREQUENCY: &str = "--freq=199";
/// Uses DWARF unwinding with perf's maximum stack dump size, because the binaries have no frame pointers.
const CALL_GRAPH: &str = "--call-graph=dwarf,65528";
const WARM_UP_SECONDS: u32 = 2;
/// The highest `kernel.perf_event_paranoid` that lets users profile their own processes.
const PARANOID_MAX: i32 = 2;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Workload to run: see `cargo xtask bench peers --help`
    #[arg(long, default_value = "put:callers:256")]
    load: Load,
    /// Profile the workload and cluster setup of this scenario, which must be one that compares Quorate with
    /// another system
    #[arg(long, conflicts_with_all = ["load", "value_bytes", "connections", "groups"])]
    scenario: Option<String>,
    /// Print CPU shares of all nodes and the load generator by process, thread, object and symbol, instead of
    /// drawing a flame graph
    #[arg(long, conflicts_with = "output")]
    flat: bool,
    /// Keep perf's samples in this file
    #[arg(long, value_name = "FILE")]
    samples: Option<PathBuf>,
    /// Duration of the profile, in seconds
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// Output file for the flame graph
    #[arg(long, value_name = "FILE", default_value = "quorate.svg")]
    output: PathBuf,
    #[command(flatten)]
    shape: BenchConfig,
}

pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    check_perf().await?;
    let (load, config) = match &arguments.scenario {
        Some(name) => {
            let plan = Plan::named(name, &arguments.shape)?;
            (plan.load, plan.measured_config())
        }
        None => (arguments.load, arguments.shape.clone()),
    };
    let started = System::Quorate.start(&config).await?;
    let Nodes::Quorate(quorate) = &started.nodes else { bail!("the started nodes are not Quorate nodes") };
    let directory = tempfile::tempdir().context("cannot create a temporary directory")?;
    let samples = arguments.samples.clone().unwrap_or_else(|| directory.path().join("samples"));
    let timed = TimedLoad { load, seconds: arguments.seconds };
    let mut generator = started.generator(&config)?;
    generator.run(TimedLoad { load, seconds: WARM_UP_SECONDS }).await?;
    let leader = quorate.leader().await?;
    if arguments.flat {
        return flat::run(&mut generator, leader, timed, &samples).await;
    }
    print_progress(&format!("profiling the leader for {} s: {}", arguments.seconds, load.title()));
    let (figures, ()) = tokio::try_join!(generator.run(timed), record(leader, arguments.seconds, &samples))?;
    drop(generator);
    drop(started);
    draw_flame_graph(&samples, directory.path(), load, &arguments.output).await?;
    print_progress(&format!(
        "{} ops/s; wrote the flame graph to {}",
        figures.per_second,
        arguments.output.display()
    ));
    Ok(())
}

/// Checks that `perf` is installed and permitted, before any node is started.
async fn check_perf() -> Result<()> {
    match Command::new("perf").arg("--version").output().await {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            bail!(
                "perf is missing: install the package linux-perf (Debian) or linux-tools-generic \
                 (Ubuntu)"
            )
        }
        output => output.context("cannot start perf")?,
    };
    let level = fs::read_to_string("/proc/sys/kernel/perf_event_paranoid").unwrap_or_default();
    let is_root = rustix::process::geteuid().is_root();
    match level.trim().parse::<i32>() {
        Ok(level) if level > PARANOID_MAX && !is_root => bail!(
            "only root can profile processes on this system; run: sudo sysctl \
             kernel.perf_event_paranoid={PARANOID_MAX}"
        ),
        _ => Ok(()),
    }
}

async fn record(process: u32, seconds: u32, samples: &Path) -> Result<()> {
    let mut perf = Command::new("perf");
    perf.args(["record", CALL_GRAPH, FREQUENCY]).arg(format!("--pid={process}"));
    perf.arg("--output").arg(samples).args(["--", "sleep", &seconds.to_string()]);
    run_perf(&mut perf).await
}

/// Runs `perf` to completion. Its standard error is reported only if it fails.
async fn run_perf(perf: &mut Command) -> Result<()> {
    let child = perf.stderr(Stdio::piped()).spawn().context("cannot start perf")?;
    let output = child.wait_with_output().await?;
    if !output.status.success() {
        bail!("perf failed with {}: {}", output.status, String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(())
}

/// Draws the flame graph, with the threads at the bottom and their call stacks above them.
async fn draw_flame_graph(samples: &Path, directory: &Path, load: Load, output: &Path) -> Result<()> {
    print_progress("drawing");
    let (stacks, folded) = (directory.join("stacks"), directory.join("folded"));
    let mut perf = Command::new("perf");
    perf.args(["script", "--no-inline", "--input"]).arg(samples).stdout(File::create(&stacks)?);
    run_perf(&mut perf).await?;
    let mut threads = Folder::from(FolderOptions::default());
    threads.collapse(BufReader::new(File::open(&stacks)?), BufWriter::new(File::create(&folded)?))?;
    let mut options = Options::default();
    options.title = format!("Quorate leader: {}", load.title());
    let svg = File::create(output).with_context(|| format!("cannot write {}", output.display()))?;
    flamegraph::from_reader(&mut options, BufReader::new(File::open(&folded)?), BufWriter::new(svg))?;
    Ok(())
}
