//! A soak test that checks that a long-running group neither slows down nor grows on disk.
//!
//! Rounds run in blocks. The group's last blocks alternate with the first blocks of a new group, and are
//! compared with them, because the speed of a shared machine can change over half an hour. For the same
//! reason, the measure is the node's CPU time, and each figure is a median.

use crate::{
    figures::{line, percentile, ratio, say},
    process::cpu_time,
};
use clap::{Args, ValueEnum};
use quorate_end_to_end::long_life::{Life, LongLife};
use std::time::{Duration, Instant};

/// The number of rounds in one measured block.
const BLOCK: u64 = 10_000;
/// The number of the old group's last blocks that are compared with the new group's first blocks.
const COMPARED: u64 = 5;
/// The largest allowed ratios of final to initial values, for the CPU time per block and for the size of the
/// data directory.
const TIME_MAX: f64 = 1.2;
const FOLDER_MAX: f64 = 2.0;
/// Sizes below this are rounded up to it, because tables that await compaction take a few MiB however little
/// is stored. A leak of 16 bytes per round still shows after a million rounds.
const TABLES_BYTES: u64 = 8 << 20;

#[derive(Args)]
#[group(id = "life")]
pub(super) struct Arguments {
    /// Number of messages, locks and sessions to create and remove
    #[arg(long, default_value_t = 1_000_000)]
    rounds: u64,
    /// Run only this workload instead of all in sequence
    #[arg(long)]
    only: Option<Kind>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Kind {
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
    processor: Duration,
    clock: Duration,
}

/// The measurements of one workload.
#[derive(Clone, Debug, Default)]
struct Lived {
    rounds: u64,
    /// The last blocks of the old group. `first` has the first blocks of a new group.
    last: Vec<Block>,
    first: Vec<Block>,
    /// The disk usage after the first `COMPARED_BLOCKS` blocks, and at the end.
    stored_bytes: [u64; 2],
}

/// Returns `false` if a group has slowed down or grown too much.
pub(super) async fn run(arguments: &Arguments) -> bool {
    let kinds = arguments.only.map_or(vec![Kind::Queue, Kind::Lock, Kind::Sessions], |kind| vec![kind]);
    let mut is_well = true;
    for kind in kinds {
        let (name, life) = match kind {
            Kind::Queue => ("queue", Life::Queue),
            Kind::Lock => ("lock", Life::Lock),
            Kind::Sessions => ("sessions", Life::Sessions),
        };
        is_well &= judge(name, &live(name, life, arguments.rounds.div_ceil(BLOCK)).await);
    }
    is_well
}

async fn live(name: &str, life: Life, blocks: u64) -> Lived {
    let mut group = LongLife::start(life, "").await;
    let mut lived = Lived { rounds: blocks * BLOCK, ..Lived::default() };
    let compared = COMPARED.min(blocks);
    for number in 1..=blocks - compared {
        work_off(&mut group, name).await;
        if number == COMPARED {
            group.restart().await;
            lived.stored_bytes[0] = group.stored_bytes();
        }
    }
    let mut new = LongLife::start(life, "").await;
    for _ in 0..compared {
        lived.last.push(work_off(&mut group, name).await);
        lived.first.push(work_off(&mut new, "a new group").await);
    }
    group.restart().await;
    lived.stored_bytes[1] = group.stored_bytes();
    lived
}

async fn work_off(group: &mut LongLife, name: &str) -> Block {
    let (begun, before) = (Instant::now(), cpu_time(group.process()));
    group.work_off(BLOCK).await;
    let block = Block { processor: cpu_time(group.process()) - before, clock: begun.elapsed() };
    say(&format!(
        "{name}, {} rounds: {:.1} s elapsed, {:.1} s of node CPU time; {:.1} MiB on disk",
        group.rounds(),
        block.clock.as_secs_f64(),
        block.processor.as_secs_f64(),
        mebibytes(group.folder_bytes())
    ));
    block
}

fn mebibytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}

/// Prints how the old group compares with a new one, and returns whether it is within the limits.
fn judge(name: &str, lived: &Lived) -> bool {
    let Lived { rounds, last, first, stored_bytes: [early, late] } = lived;
    let median = |blocks: &[Block], of: fn(&Block) -> Duration| {
        percentile(&blocks.iter().map(of).collect::<Vec<_>>(), 50)
    };
    let times = |of: fn(&Block) -> Duration| ratio(median(last, of), median(first, of));
    let (processor, clock) = (times(|block| block.processor), times(|block| block.clock));
    // A run that is too short has no early size to compare with.
    let [before, after] = [early, late].map(|bytes| TABLES_BYTES.max(*bytes) as f64);
    let folder = if *early == 0 { 1.0 } else { after / before };
    line(&format!("{name}, {rounds} rounds:"));
    line(&format!(
        "  last blocks of {BLOCK} rounds, relative to a new group's first: CPU time {processor:.2} \
         (limit: {TIME_MAX}), elapsed time {clock:.2}"
    ));
    line(&format!(
        "  disk usage after a restart: {:.1} MiB, compared with {:.1} MiB after {} rounds; adjusted ratio \
         {folder:.2} (limit: {FOLDER_MAX})",
        mebibytes(*late),
        mebibytes(*early),
        COMPARED * BLOCK
    ));
    processor <= TIME_MAX && folder <= FOLDER_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lived([first, last]: [u64; 2], stored_bytes: [u64; 2]) -> Lived {
        let block =
            |seconds| Block { processor: Duration::from_secs(seconds), clock: Duration::from_secs(1) };
        Lived {
            rounds: 100 * BLOCK,
            first: vec![block(first); 5],
            // One outlier in five blocks must not affect the median.
            last: [vec![block(last); 4], vec![block(1000)]].concat(),
            stored_bytes: stored_bytes.map(|mebibytes| mebibytes << 20),
        }
    }

    #[test]
    fn a_group_is_well_if_it_ends_as_it_began() {
        assert!(judge("a", &lived([10, 12], [10, 20])));
        assert!(judge("small", &lived([10, 10], [1, 16])));
        assert!(!judge("grown", &lived([10, 10], [1, 17])));
        assert!(!judge("slow", &lived([10, 13], [10, 10])));
        assert!(!judge("large", &lived([10, 10], [10, 21])));
        assert!(judge("short", &lived([10, 10], [0, 100])));
    }
}
