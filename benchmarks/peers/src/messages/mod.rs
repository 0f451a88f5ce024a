//! `cargo xtask bench messages`: measures messages between two groups against their goals.

mod parts;

use crate::{
    compare::{Pair, warm_up},
    figures::{print_line, print_progress},
    load::{Load, Operation, Protocol, group},
    report::Report,
    results::{self, CpuTicks, Results},
    systems::{self, BenchConfig, Nodes, RunningSystem, System},
};
use anyhow::{Context, Result, bail, ensure};
use clap::{Args, ValueEnum, value_parser};
use parts::{Part, Plugin};
use quorate_cluster::wait;
use std::{
    mem,
    path::{Path, PathBuf},
    time::Duration,
};

/// A sender and a receiver.
const GROUPS: u32 = 2;
/// Three times the idle time after which a group hibernates by default.
const HIBERNATION_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args)]
pub(crate) struct Arguments {
    /// Run only these parts
    #[arg(long, value_enum, value_name = "PART", value_delimiter = ',')]
    only: Vec<Part>,
    /// Number of rounds of each comparison; `overhead` runs three times as many
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=1_000))]
    rounds: u32,
    /// Measured time of each side in a round, in seconds; `typescript` takes twice as long
    #[arg(long, default_value_t = 2, value_parser = value_parser!(u32).range(1..=3_600))]
    seconds: u32,
    /// Take transfers.wasm, transfers-plain.wasm and transfers-typescript.wasm from this directory, instead of
    /// building them with the measured binary
    #[arg(long, value_name = "DIRECTORY")]
    plugins: Option<PathBuf>,
    /// In `overhead`, run the plugin that cannot send on this Quorate binary, such as one without messages
    #[arg(long, value_name = "BINARY")]
    baseline: Option<PathBuf>,
}

/// Runs all selected parts, even if some fail. Returns an error at the end if any failed or missed a goal.
pub(crate) async fn run(arguments: &Arguments) -> Result<()> {
    let (mut results, initial_ticks) =
        (Results::new(arguments.rounds, arguments.seconds)?, CpuTicks::read()?);
    if let Some(baseline) = &arguments.baseline {
        ensure!(arguments.selects(Part::Overhead), "--baseline requires the part `overhead`");
        ensure!(baseline.is_file(), "the baseline {} is not a file", baseline.display());
        results.versions.insert("baseline".to_owned(), baseline.display().to_string());
    }
    let mut report = Report::new();
    for &part in Part::value_variants().iter().filter(|part| arguments.selects(**part)) {
        let name = format!("{part:?}").to_lowercase();
        print_progress(&format!("starting {name}"));
        let outcome = measure(arguments, part, &mut results, &mut report).await;
        results.ok_or_record(name, outcome);
    }
    results.cpu_steal_percent = CpuTicks::read()?.steal_percent_since(&initial_ticks);
    print_line(&format!("\n{}\n\n{}", report.table, results::conditions(&results)));
    ensure!(results.failures.is_empty(), "could not measure {}", results.failures.join(", "));
    ensure!(report.goals_missed == 0, "goals missed: {}", report.goals_missed);
    Ok(())
}

impl Arguments {
    fn selects(&self, part: Part) -> bool {
        self.only.is_empty() || self.only.contains(&part)
    }

    /// Returns the system that runs `plugin`, or Restate without one. Builds the plugin if necessary.
    fn side(&self, plugin: Option<Plugin>) -> Result<(System, BenchConfig)> {
        let Some(Plugin { file, source, protocol }) = plugin else {
            return Ok((
                System::Restate,
                BenchConfig { protocol: Protocol::Restate, ..BenchConfig::default() },
            ));
        };
        let component = Some(match &self.plugins {
            Some(directory) => directory.join(file),
            None => systems::build_component(source, file)?,
        });
        Ok((System::Quorate, BenchConfig { groups: GROUPS, protocol, component, ..BenchConfig::default() }))
    }
}

async fn measure(
    arguments: &Arguments,
    part: Part,
    results: &mut Results,
    report: &mut Report,
) -> Result<()> {
    let [ours, theirs] = part.plugins().map(|plugin| arguments.side(plugin));
    let [(quorate, ours), (other, mut theirs)] = [ours?, theirs?];
    if part == Part::Overhead {
        theirs.binary = arguments.baseline.as_ref().map(|binary| Path::new(".").join(binary));
    }
    for system in [quorate, other] {
        results.versions.insert(system.title().to_owned(), system.build()?);
    }
    let clusters = [quorate.start(&ours).await?, other.start(&theirs).await?];
    let (load, mut warm_up_min) = (Load::new(Operation::Put, part.arrival()), warm_up::cold_min(&theirs));
    for (seed, &(title, workloads, goal)) in (0..).zip(part.rows()) {
        let generator = |side: usize, config: &BenchConfig| {
            clusters[side].generator(&BenchConfig { seed, workload: Some(workloads[side]), ..config.clone() })
        };
        let generators = [generator(0, &ours)?, generator(1, &theirs)?];
        let mut pair =
            Pair { load, config: &ours, systems: [quorate, other], clusters: &clusters, generators };
        pair.warm_up(mem::take(&mut warm_up_min)).await?;
        let rounds = run_rounds(arguments, part, title, &mut pair).await?;
        for (generator, cluster) in pair.generators.into_iter().zip(&clusters) {
            generator.finish().await.context("cannot verify the totals")?;
            // Fails if a node has exited, which would have made its cluster faster.
            cluster.nodes.memory_bytes()?;
        }
        if part == Part::Hibernation {
            let outcome = wait_for_hibernation(&clusters).await;
            let is_met = outcome.inspect_err(|error| print_progress(&format!("{error:#}"))).is_ok();
            report.add_check(title, "all hibernate", is_met);
        } else {
            report.add_ratio(title, &rounds, goal);
        }
    }
    Ok(())
}

/// Returns both sides' figure in each round: the median latency in milliseconds, or the operations per second.
async fn run_rounds(
    arguments: &Arguments,
    part: Part,
    title: &str,
    pair: &mut Pair<'_>,
) -> Result<Vec<[f64; 2]>> {
    let (count, mut rounds) = (arguments.rounds * part.rounds_factor(), Vec::new());
    let seconds = arguments.seconds * part.seconds_factor();
    for number in 1..=count {
        let figures = match part {
            // The warm-up is all the load that this part needs.
            Part::Hibernation => break,
            Part::Overhead => pair.run_alternating(seconds).await?,
            // No time slices: a courier that is suspended during a poll takes it for a slow one, and pauses.
            Part::Latency | Part::Throughput | Part::Typescript => {
                pair.run_each_alone(number, seconds).await?
            }
        };
        let round = figures.map(|side| {
            if part == Part::Latency { side.p50_us as f64 / 1e3 } else { side.per_second as f64 }
        });
        let is_valid = figures.iter().all(|side| side.failed == 0 && side.per_second > 0);
        ensure!(is_valid, "operations failed, or none completed: {figures:?}");
        let [ours, theirs] = round;
        print_progress(&format!(
            "{title}, round {number} of {count}: {ours} / {theirs} = {:.3}",
            ours / theirs
        ));
        rounds.push(round);
    }
    Ok(rounds)
}

/// Waits until every replica hibernates, and checks that no message is left.
async fn wait_for_hibernation(clusters: &[RunningSystem]) -> Result<()> {
    for cluster in clusters {
        let Nodes::Quorate(quorate) = &cluster.nodes else { bail!("only Quorate hibernates") };
        wait::until("all replicas hibernate", HIBERNATION_TIMEOUT, async || {
            for address in quorate.cluster.addresses() {
                let status = quorate.client.node_status_at(&address).await.map_err(|error| error.message)?;
                for name in (0..GROUPS as usize).map(group) {
                    if !status.replicas.iter().any(|replica| replica.group_name == name && replica.asleep) {
                        return Err(format!("{name} is awake at {address}"));
                    }
                }
            }
            Ok(())
        })
        .await?;
        let outbox = quorate.client.outbox(&group(0)).await?;
        ensure!(
            outbox.backlogs.is_empty() && outbox.missing.is_empty(),
            "the outbox is not empty: {outbox:?}"
        );
    }
    Ok(())
}
