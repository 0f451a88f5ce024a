//! `cargo xtask bench peers` and `cargo xtask profile`: Quorate and other replicated logs, each as three
//! processes on this machine, under the same load.

mod compare;
mod figures;
mod load;
mod profile;
mod systems;

use clap::{Parser, Subcommand};

#[derive(Parser)]
#[command(name = "peers", disable_help_subcommand = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Holds Quorate against other replicated logs, in alternating rounds of the same loads
    #[command(override_usage = "cargo xtask bench peers [OPTIONS] [SYSTEM]...")]
    Compare(compare::Arguments),
    /// Draws a flame graph of a node of Quorate under load
    #[command(override_usage = "cargo xtask profile [OPTIONS]")]
    Profile(profile::Arguments),
    /// Loads a system
    #[command(hide = true)]
    Load(load::Arguments),
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let command = Arguments::parse().command;
    tokio::select! {
        ended = run(&command) => ended,
        // Nodes end with what started them, and their folders go.
        Ok(()) = tokio::signal::ctrl_c() => anyhow::bail!("interrupted"),
    }
}

async fn run(command: &Command) -> anyhow::Result<()> {
    match command {
        Command::Compare(arguments) => compare::run(arguments).await,
        Command::Profile(arguments) => profile::run(arguments).await,
        Command::Load(arguments) => load::run(arguments).await,
    }
}
