//! Long-running endurance tests: `cargo xtask endurance power | life | mixed`, or all three.

mod life;
mod mixed;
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
    /// Run all features at once, with random operator actions and faults, and check every answer against a model
    Mixed(mixed::Arguments),
}

/// Fails if a group has slowed down or grown too much, or if this machine cannot simulate power cuts.
pub(crate) async fn run(arguments: &Arguments) -> ExitCode {
    let passed = match &arguments.part {
        Some(Part::Power(power)) => power::run(power).await,
        Some(Part::Life(life)) => life::run(life).await,
        Some(Part::Mixed(mixed)) => {
            mixed::run(mixed).await;
            true
        }
        None => {
            let passed = power::run(&arguments.power).await & life::run(&arguments.life).await;
            mixed::run(&mixed::Arguments::default()).await;
            passed
        }
    };
    ExitCode::from(u8::from(!passed))
}
