//! What only shows after a long time: `cargo xtask endurance power | life`, or both.

mod life;
mod power;

use clap::{Args, Subcommand};
use std::process::ExitCode;

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true)]
#[group(id = "endurance")]
pub(crate) struct Arguments {
    #[command(subcommand)]
    part: Option<Part>,
    #[command(flatten)]
    power: power::Arguments,
    #[command(flatten)]
    life: life::Arguments,
}

#[derive(Subcommand)]
enum Part {
    /// Simulate power loss on one node and on all three under load, and check that no acknowledged command is lost
    Power(power::Arguments),
    /// Run a soak test: check that the cost of commands stays constant and that no resources leak
    Life(life::Arguments),
}

/// Fails when a group has become slow or large, or the power cannot be cut here.
pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let is_well = match &arguments.part {
        Some(Part::Power(power)) => power::run(power).await,
        Some(Part::Life(life)) => life::run(life).await,
        None => power::run(&arguments.power).await & life::run(&arguments.life).await,
    };
    ExitCode::from(u8::from(!is_well))
}
