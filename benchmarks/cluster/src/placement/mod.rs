//! Benchmarks the placement driver at scale. `README.md` describes the method.

mod creation;
mod failures;
mod fleet;
mod join;
mod load;
mod planning;

use crate::{figures::print_line, goals::Goals};
use clap::{Args, ValueEnum, value_parser};
use std::{path::PathBuf, process::ExitCode};

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Create many groups on three nodes, and measure the idle nodes
    Creation,
    /// Replace one of six nodes under load
    Repair,
    /// Kill one of three zones under load
    Zone,
    /// Add a seventh node under load
    Join,
    /// Time the planner on the simulator's model
    Planning,
}

#[derive(Args)]
pub(crate) struct Arguments {
    /// Parts to run, separated by commas
    #[arg(long, value_enum, value_delimiter = ',', default_value = "creation,repair,zone,join,planning")]
    parts: Vec<Part>,
    /// An earlier `quorate` binary, with which the creation part is repeated for comparison
    #[arg(long)]
    baseline: Option<PathBuf>,
    /// Number of groups in the creation part
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u32).range(1..100_000))]
    idle_groups: u32,
    /// Number of groups under load
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u32).range(1..100_000))]
    groups: u32,
    /// Commands per second, for all groups together
    #[arg(long, default_value_t = 500, value_parser = value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// How long to measure idle nodes, and the latency before a failure, in seconds
    #[arg(long, default_value_t = 20, value_parser = value_parser!(u64).range(1..=3_600))]
    seconds: u64,
    /// How long to wait for hibernation, repair or balance, in seconds
    #[arg(long, default_value_t = 180, value_parser = value_parser!(u64).range(1..=86_400))]
    timeout: u64,
    /// Number of nodes in the model
    #[arg(long, default_value_t = 1_000, value_parser = value_parser!(u64).range(60..=1_000))]
    model_nodes: u64,
    /// Number of groups in the model
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(1_000..=100_000))]
    model_groups: u64,
}

/// Runs the selected parts. Fails if a goal is missed.
pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let is_selected = |part| arguments.parts.contains(&part);
    if arguments.baseline.as_ref().is_some_and(|binary| !binary.is_file() || !is_selected(Part::Creation)) {
        print_line("--baseline must name a file, and requires the creation part");
        return ExitCode::FAILURE;
    }
    let mut goals = Goals::default();
    if is_selected(Part::Planning) {
        planning::run(arguments, &mut goals);
    }
    if is_selected(Part::Repair) || is_selected(Part::Zone) {
        let mut fleet = fleet::Fleet::start(arguments, &failures::ZONES).await;
        if is_selected(Part::Repair) {
            failures::replace_node(&mut fleet, arguments, &mut goals).await;
        }
        if is_selected(Part::Zone) {
            failures::kill_zone(&mut fleet, &mut goals).await;
        }
    }
    if is_selected(Part::Join) {
        join::run(arguments, &mut goals).await;
    }
    if is_selected(Part::Creation) {
        creation::run(arguments, &mut goals).await;
    }
    goals.finish()
}
