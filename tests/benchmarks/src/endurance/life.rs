//! The last blocks of rounds of a long life are held against the first ones of a new group, in turns, since the
//! machine may be another one after half an hour: others use it, too. For the same reason the time is that of the
//! node's process, and each figure a median.

use crate::{
    figures::{line, percentile, ratio, say},
    process::cpu_time,
};
use clap::{Args, ValueEnum};
use quorate_end_to_end::long_life::{Life, LongLife};
use std::time::{Duration, Instant};

/// Rounds between two looks.
const BLOCK: u64 = 10_000;
/// Blocks that are held against as many others.
const COMPARED: u64 = 5;
/// The most that a block may cost at the end, and the folder may hold, in times of what it was at first.
const TIME_MAX: f64 = 1.2;
const FOLDER_MAX: f64 = 2.0;
/// Tables that await a compaction have some MiB however little is stored, and count from here on. In a million
/// rounds 16 bytes that each of them left behind would still show.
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

/// What one block of rounds took.
#[derive(Clone, Copy, Debug)]
struct Block {
    processor: Duration,
    clock: Duration,
}

/// What came of a group.
#[derive(Clone, Debug, Default)]
struct Lived {
    rounds: u64,
    /// The last blocks, and the first of a new group.
    last: Vec<Block>,
    first: Vec<Block>,
    /// What was stored after as many blocks at the beginning, and at the end.
    stored_bytes: [u64; 2],
}

/// False when a group has become slow or large.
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

/// Says how the last blocks compare with the first of a new group, and whether that is well.
fn judge(name: &str, lived: &Lived) -> bool {
    let Lived { rounds, last, first, stored_bytes: [early, late] } = lived;
    let median = |blocks: &[Block], of: fn(&Block) -> Duration| {
        percentile(&blocks.iter().map(of).collect::<Vec<_>>(), 50)
    };
    let times = |of: fn(&Block) -> Duration| ratio(median(last, of), median(first, of));
    let (processor, clock) = (times(|block| block.processor), times(|block| block.clock));
    // A life that is shorter than what is compared has nothing to be compared with.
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
            // One block in five may be slow.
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
