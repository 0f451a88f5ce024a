//! Simulates many power cuts under load, and checks that no acknowledged command is lost.

use crate::figures::{log_progress, print_line};
use clap::Args;
use quorate_end_to_end::power_cuts;
use std::time::Instant;

/// The number of power cuts between two progress lines.
const CUTS_PER_LINE: u64 = 50;

#[derive(Args)]
#[group(id = "power")]
pub(super) struct Arguments {
    /// Number of power cuts: half on one node, and half on all three at once
    #[arg(long, default_value_t = 1_000)]
    cuts: u64,
    /// Random seed that determines the targets and times of cuts, and which writes are lost
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Returns `false` if this machine cannot simulate power cuts.
pub(super) async fn run(arguments: &Arguments) -> bool {
    for (nodes, cuts) in [(1, arguments.cuts.div_ceil(2)), (3, arguments.cuts / 2)] {
        let start = Instant::now();
        let on_cut = |cut: u64| {
            if cut.is_multiple_of(CUTS_PER_LINE) {
                log_progress(&format!("{nodes} nodes: {cut} power cuts in {} s", start.elapsed().as_secs()));
            }
        };
        let stats = match power_cuts::rounds(nodes, cuts, arguments.seed, on_cut).await {
            Ok(stats) => stats,
            Err(error) => {
                log_progress(&format!(
                    "failed to mount the file system that simulates power cuts: {error}\ntry `unshare \
                     --map-root-user --mount cargo xtask endurance power`"
                ));
                return false;
            }
        };
        print_line(&format!(
            "{nodes} nodes, {cuts} power cuts in {} s: lost {} unsynced pages, {} unsynced directory \
             entries, and none of {} acknowledged commands; {} cuts followed a log compaction without a snapshot; \
             {} more cuts reordered the write-ahead files during a flush",
            start.elapsed().as_secs(),
            stats.lost.pages,
            stats.lost.directory_changes,
            stats.acknowledged,
            stats.after_state_sync,
            stats.during_flush
        ));
    }
    true
}
