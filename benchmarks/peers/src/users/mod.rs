//! `cargo xtask bench users`: measures JWTs and live queries against their goals.

mod application;
mod parts;
mod readers;
mod sample;

use crate::{
    figures::{print_line, print_progress},
    report::Report,
    results::{self, CpuTicks, Results},
    systems::{self, BenchConfig, Nodes, System, parse_setting},
};
use anyhow::{Context, Error, Result, bail, ensure};
use application::{Application, Credential};
use clap::{Args, ValueEnum, value_parser};
use parts::Part;
use readers::Readers;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use sample::Sample;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

const PLUGIN_FILE: &str = "user-counters.wasm";
const PLUGIN_SOURCE: &str = "../../tests/support/plugins/user-counters";
/// Also covers the previous round, whose closed streams keep their slots until a keep-alive fails.
const WATCHERS_SETTING: &str = "limits.watchers_max=20000";

#[derive(Args)]
pub(crate) struct Arguments {
    /// Run only these parts
    #[arg(long, value_enum, value_name = "PART", value_delimiter = ',')]
    only: Vec<Part>,
    /// Number of rounds of each comparison; `jwt` runs twice as many
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=1_000))]
    rounds: u32,
    /// Measured time of each side and load in a round, in seconds
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..=60))]
    seconds: u32,
    /// Take user-counters.wasm from this directory, instead of building it with the measured binary
    #[arg(long, value_name = "DIRECTORY")]
    plugins: Option<PathBuf>,
}

/// Runs all selected parts, even if some fail. Returns an error at the end if any failed or missed a goal.
pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    // Each live query has its own connection. The nodes inherit the limit.
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
        .context("cannot raise the limit on open files")?;
    let component = match &arguments.plugins {
        Some(directory) => directory.join(PLUGIN_FILE),
        None => systems::build_component(PLUGIN_SOURCE, PLUGIN_FILE)?,
    };
    let mut results = Results::new(arguments.rounds, arguments.seconds)?;
    results.versions.insert(System::Quorate.title().to_owned(), System::Quorate.build()?);
    let (mut report, initial_ticks) = (Report::new(), CpuTicks::read()?);
    for &part in Part::value_variants() {
        if arguments.only.is_empty() || arguments.only.contains(&part) {
            print_progress(&format!("starting {}", part.title()));
            let outcome = measure(arguments, part, &component, &mut report).await;
            results.ok_or_record(part.title().to_owned(), outcome);
        }
    }
    results.cpu_steal_percent = CpuTicks::read()?.steal_percent_since(&initial_ticks);
    print_line(&format!("\n{}\n\n{}", report.table, results::conditions(&results)));
    ensure!(results.failures.is_empty(), "could not measure {}", results.failures.join(", "));
    ensure!(report.goals_missed == 0, "goals missed: {}", report.goals_missed);
    Ok(())
}

async fn measure(arguments: &Arguments, part: Part, component: &Path, report: &mut Report) -> Result<()> {
    let settings = vec![parse_setting(WATCHERS_SETTING).map_err(Error::msg)?];
    let config =
        BenchConfig { groups: 1, settings, component: Some(component.into()), ..BenchConfig::default() };
    let system = System::Quorate.start(&config).await?;
    let Nodes::Quorate(quorate) = &system.nodes else { bail!("only Quorate has users") };
    let leader = quorate.leader().await?;
    let node = quorate.cluster.nodes().iter().find(|node| node.process() == Some(leader));
    let address = node.context("the leader has exited")?.address();
    let application = Application::create(&quorate.client, address, part.users()).await?;
    let (nodes, duration) = (system.nodes.processes(), Duration::from_secs(arguments.seconds.into()));

    let count = arguments.rounds as usize * part.rounds_factor();
    // Indexed by load, round and side. Side 1 is the baseline.
    let mut samples = vec![vec![[Sample::default(); 2]; count]; part.loads().len()];
    for round in 0..count {
        for side in [round % 2, 1 - round % 2] {
            let is_baseline = side == 1;
            let credential =
                if is_baseline && part == Part::Jwt { Credential::Token } else { Credential::Jwt };
            let rows = if is_baseline { Vec::new() } else { part.followed_rows() };
            let mut readers = Readers::open(&application, &rows).await?;
            for (&load, rounds) in part.loads().iter().zip(&mut samples) {
                let sample =
                    sample::take(&application, credential, load, &mut readers, &nodes, duration).await?;
                let name = if is_baseline { "baseline" } else { "measured" };
                print_progress(&format!("{load}, round {} of {count}, {name}: {sample}", round + 1));
                rounds[round][side] = sample;
            }
            ensure!(quorate.leader().await? == leader, "the leader has changed, so commands were forwarded");
            // Fails if a node has exited, which would have made the cluster faster.
            system.nodes.memory_bytes()?;
        }
    }
    for (&load, rounds) in part.loads().iter().zip(&samples) {
        part.report(load, rounds, report);
    }
    Ok(())
}
