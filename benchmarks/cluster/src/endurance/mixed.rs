//! Runs the mixed workload, which checks all features against a model under random faults, for a range of
//! seeds.

use crate::figures::print_line;
use clap::Args;
use quorate_end_to_end::mixed::{self, Coverage};
use std::time::Duration;

#[derive(Args)]
#[group(id = "mixed")]
pub(super) struct Arguments {
    /// The first random seed, which determines the operator's actions and the faults
    #[arg(long, default_value_t = Self::default().seed)]
    seed: u64,
    /// Number of consecutive seeds, each of which gets a new cluster
    #[arg(long, default_value_t = Self::default().seeds)]
    seeds: u64,
    /// Duration of each seed, in seconds. A seed runs longer if it has not performed every kind of action yet
    #[arg(long, default_value_t = Self::default().seconds)]
    seconds: u64,
}

impl Default for Arguments {
    fn default() -> Self {
        Self { seed: 1, seeds: 20, seconds: 180 }
    }
}

/// Panics at the first failure.
pub(super) async fn run(arguments: &Arguments) {
    for seed in (arguments.seed..).take(usize::try_from(arguments.seeds).unwrap_or(usize::MAX)) {
        let totals = mixed::run(seed, Duration::from_secs(arguments.seconds), Coverage::Everything).await;
        let actions: Vec<_> = totals.actions.iter().map(|(kind, count)| format!("{count} {kind}")).collect();
        print_line(&format!(
            "seed {seed}: {} commands, {} transfers, {} payouts, {} live updates and {} events match the model; {}",
            totals.commands,
            totals.transfers,
            totals.payouts,
            totals.live_updates,
            totals.events,
            actions.join(", ")
        ));
    }
}
