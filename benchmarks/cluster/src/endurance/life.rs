//! A soak test that checks that a long-running group neither slows down nor grows on disk.
//!
//! Each round creates and removes one message, lock or session, and rounds are timed in blocks. The group's
//! last blocks alternate with the first blocks of a new group, and are compared with them, because the speed
//! of a shared machine can change over half an hour. For the same reason, the measure is the node's CPU time,
//! and each figure is a median.

use crate::{
    figures::{log_progress, percentile, print_line, ratio},
    process::cpu_time,
};
use clap::{Args, ValueEnum};
use quorate_end_to_end::churn::{ChurnKind, ChurnWorkload};
use std::time::{Duration, Instant};

/// The number of rounds in one measured block.
const BLOCK_ROUNDS: u64 = 10_000;
/// The number of blocks of rounds that are compared: the last ones of the long-running group with the first
/// ones of a new group.
const COMPARED_BLOCKS: u64 = 5;
/// The largest allowed ratios of final to initial values, for the CPU time per block and for the size of the
/// data directory.
const CPU_RATIO_MAX: f64 = 1.2;
const SIZE_RATIO_MAX: f64 = 2.0;
/// Measured disk usage below this is rounded up to it, because tables that await compaction take a few MiB
/// however little is stored. A leak of 16 bytes per round still shows after a million rounds.
const SIZE_FLOOR_BYTES: u64 = 8 << 20;

#[derive(Args)]
#[group(id = "life")]
pub(super) struct Arguments {
    /// Number of messages, locks and sessions to create and remove
    #[arg(long, default_value_t = 1_000_000)]
    rounds: u64,
    /// Run only this workload instead of all in sequence
    #[arg(long)]
    only: Option<Workload>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Workload {
    /// Messages that are enqueued, delivered and acknowledged
    Queue,
    /// Locks that are released, and locks that expire
    Lock,
    /// Sessions that are closed, and sessions that are left to expire
    Sessions,
}

/// The time that one block of rounds took.
#[derive(Clone, Copy, Debug)]
struct Block {
    cpu: Duration,
    elapsed: Duration,
}

/// The measurements of one workload.
#[derive(Clone, Debug, Default)]
struct Measurements {
    rounds: u64,
    /// The timings of the long-running group's last blocks of rounds. `first` has those of a new group's
    /// first blocks.
    last: Vec<Block>,
    first: Vec<Block>,
    /// The disk usage after the first `COMPARED_BLOCKS` blocks, and at the end.
    stored_bytes: [u64; 2],
}

/// Returns `false` if a group has slowed down or grown too much.
pub(super) async fn run(arguments: &Arguments) -> bool {
    let workloads = arguments
        .only
        .map_or(vec![Workload::Queue, Workload::Lock, Workload::Sessions], |workload| vec![workload]);
    let mut passed = true;
    for workload in workloads {
        let (name, kind) = match workload {
            Workload::Queue => ("queue", ChurnKind::Queue),
            Workload::Lock => ("lock", ChurnKind::Lock),
            Workload::Sessions => ("sessions", ChurnKind::Sessions),
        };
        passed &= check_limits(name, &soak(name, kind, arguments.rounds.div_ceil(BLOCK_ROUNDS)).await);
    }
    passed
}

async fn soak(name: &str, kind: ChurnKind, blocks: u64) -> Measurements {
    let mut group = ChurnWorkload::start(kind, "").await;
    let mut measurements = Measurements { rounds: blocks * BLOCK_ROUNDS, ..Measurements::default() };
    let compared = COMPARED_BLOCKS.min(blocks);
    for number in 1..=blocks - compared {
        run_block(&mut group, name).await;
        if number == COMPARED_BLOCKS {
            group.restart().await;
            measurements.stored_bytes[0] = group.stored_bytes();
        }
    }
    let mut new = ChurnWorkload::start(kind, "").await;
    for _ in 0..compared {
        measurements.last.push(run_block(&mut group, name).await);
        measurements.first.push(run_block(&mut new, "a new group").await);
    }
    group.restart().await;
    measurements.stored_bytes[1] = group.stored_bytes();
    measurements
}

async fn run_block(group: &mut ChurnWorkload, name: &str) -> Block {
    let (start, before) = (Instant::now(), cpu_time(group.pid()));
    group.run_rounds(BLOCK_ROUNDS).await;
    let block = Block { cpu: cpu_time(group.pid()) - before, elapsed: start.elapsed() };
    log_progress(&format!(
        "{name}, {} rounds: {:.1} s elapsed, {:.1} s of node CPU time; {:.1} MiB on disk",
        group.rounds(),
        block.elapsed.as_secs_f64(),
        block.cpu.as_secs_f64(),
        mebibytes(group.directory_bytes())
    ));
    block
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Prints how the long-running group's speed and disk usage have changed, and returns whether both are within
/// the limits.
fn check_limits(name: &str, measurements: &Measurements) -> bool {
    let Measurements { rounds, last, first, stored_bytes: [initial_bytes, final_bytes] } = measurements;
    let median = |blocks: &[Block], metric: fn(&Block) -> Duration| {
        percentile(&blocks.iter().map(metric).collect::<Vec<_>>(), 50)
    };
    let relative = |metric: fn(&Block) -> Duration| ratio(median(last, metric), median(first, metric));
    let (cpu, elapsed) = (relative(|block| block.cpu), relative(|block| block.elapsed));
    // A run that is too short has no early size to compare with.
    let [before, after] = [initial_bytes, final_bytes].map(|bytes| SIZE_FLOOR_BYTES.max(*bytes) as f64);
    let size_ratio = if *initial_bytes == 0 { 1.0 } else { after / before };
    print_line(&format!("{name}, {rounds} rounds:"));
    print_line(&format!(
        "  last blocks of {BLOCK_ROUNDS} rounds, relative to a new group's first: CPU time {cpu:.2} \
         (limit: {CPU_RATIO_MAX}), elapsed time {elapsed:.2}"
    ));
    print_line(&format!(
        "  disk usage after a restart: {:.1} MiB, compared with {:.1} MiB after {} rounds; adjusted ratio \
         {size_ratio:.2} (limit: {SIZE_RATIO_MAX})",
        mebibytes(*final_bytes),
        mebibytes(*initial_bytes),
        COMPARED_BLOCKS * BLOCK_ROUNDS
    ));
    cpu <= CPU_RATIO_MAX && size_ratio <= SIZE_RATIO_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measurements([first, last]: [u64; 2], stored_bytes: [u64; 2]) -> Measurements {
        let block = |seconds| Block { cpu: Duration::from_secs(seconds), elapsed: Duration::from_secs(1) };
        Measurements {
            rounds: 100 * BLOCK_ROUNDS,
            first: vec![block(first); 5],
            // One outlier in five blocks must not affect the median.
            last: [vec![block(last); 4], vec![block(1000)]].concat(),
            stored_bytes: stored_bytes.map(|mebibytes| mebibytes << 20),
        }
    }

    #[test]
    fn soak_check_passes_only_if_cpu_time_and_disk_growth_are_within_limits() {
        assert!(check_limits("a", &measurements([10, 12], [10, 20])));
        assert!(check_limits("small", &measurements([10, 10], [1, 16])));
        assert!(!check_limits("grown", &measurements([10, 10], [1, 17])));
        assert!(!check_limits("slow", &measurements([10, 13], [10, 10])));
        assert!(!check_limits("large", &measurements([10, 10], [10, 21])));
        assert!(check_limits("short", &measurements([10, 10], [0, 100])));
    }
}
