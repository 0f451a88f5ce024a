//! Compares the CPU time of routed and unrouted commands. The variants alternate in time slices (turns) so
//! short that changes in machine speed affect all equally.

use super::{Arguments, Nodes, fixed_sharding, key, put};
use crate::{
    figures::{log_progress, median, print_line},
    goals::Goals,
    process::CpuTimer,
    table::microseconds,
};
use quorate_client::{GroupHandle, Partitioning, ShardingOptions};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::task::JoinSet;

const TURNS_PER_SECOND: u32 = 10;
const WARM_UP_ROUNDS: u32 = 5;
const RANGES: u32 = 24;
const KEYS_PER_RANGE: u64 = 1_000;

struct Variant {
    name: &'static str,
    group: GroupHandle,
    is_routed: bool,
    /// The numbers of the keys to write. They are all in the middle range, so that commands are batched as in
    /// an unsharded group.
    keys: Arc<[u64]>,
    turns: Vec<Turn>,
}

/// The CPU time per command in one time slice, in microseconds.
struct Turn {
    nodes: f64,
    client: f64,
}

impl Turn {
    fn total(&self) -> f64 {
        self.nodes + self.client
    }
}

pub(super) async fn run(arguments: &Arguments, goals: &mut Goals) {
    log_progress("routing: starting three nodes");
    let nodes = Nodes::start(arguments, 3, false).await;
    let mut variants = Vec::new();
    for (name, sharding) in [
        ("unrouted", None),
        ("control", None),
        (
            "ordered",
            fixed_sharding(Partitioning::Ordered, (1..RANGES).map(|range| u64::from(range) * KEYS_PER_RANGE)),
        ),
        (
            "hashed",
            fixed_sharding(Partitioning::Hashed, [])
                .map(|options| ShardingOptions { ranges: RANGES, ..options }),
        ),
    ] {
        let (is_routed, group) = (sharding.is_some(), nodes.create(name, sharding).await);
        let map = group.range_map().await.expect("the range map");
        let (middle, _) = map.ranges().nth(map.ranges().count() / 2).expect("at least one range");
        nodes.client.transfer_group(middle, Some(1)).await.expect("node 1 leads");
        let keys = (0..u64::MAX).filter(|number| map.range_of(&key(*number)) == middle);
        let keys = (0..KEYS_PER_RANGE).zip(keys).map(|(_, number)| number).collect();
        variants.push(Variant { name, group, is_routed, keys, turns: Vec::new() });
    }
    log_progress(&format!("routing: measuring for {} s", arguments.seconds as usize * variants.len()));
    for round in 0..WARM_UP_ROUNDS + arguments.seconds * TURNS_PER_SECOND {
        // A Williams design: each variant follows every other equally often within the rounds.
        for offset in [0, 1, 3, 2] {
            let index = (round as usize + offset) % variants.len();
            let turn = turn(&nodes, &variants[index], arguments.callers).await;
            variants[index].turns.extend((round >= WARM_UP_ROUNDS).then_some(turn));
        }
    }
    print_line(&format!("Routing, with {} callers: CPU time per command", arguments.callers));
    for Variant { name, is_routed, turns, .. } in &variants {
        let middle = |part: fn(&Turn) -> f64| median(&turns.iter().map(part).collect::<Vec<_>>());
        let (nodes, client) = (middle(|turn| turn.nodes), middle(|turn| turn.client));
        let ratios = turns.iter().zip(&variants[0].turns).map(|(turn, base)| turn.total() / base.total());
        let percent = (median(&ratios.collect::<Vec<_>>()) - 1.0) * 100.0;
        let label = format!("{name}: nodes {nodes:.2} µs, client {client:.2} µs; overhead in %");
        if *is_routed {
            goals.require_at_most(&label, percent, 5.0, 1);
        } else {
            print_line(&format!("  {label}: {percent:.1}"));
        }
    }
}

async fn turn(nodes: &Nodes, variant: &Variant, callers: u64) -> Turn {
    let timers: Vec<_> = nodes.processes().into_iter().map(CpuTimer::start).collect();
    let client = CpuTimer::start(std::process::id());
    let (end, mut running) = (Instant::now() + Duration::from_secs(1) / TURNS_PER_SECOND, JoinSet::new());
    for caller in 0..callers {
        let (group, is_routed, keys) = (variant.group.clone(), variant.is_routed, variant.keys.clone());
        running.spawn(async move {
            let mut count = 0;
            while count == 0 || Instant::now() < end {
                put(&group, keys[((count * callers + caller) % KEYS_PER_RANGE) as usize], is_routed).await;
                count += 1;
            }
            count
        });
    }
    let commands = running.join_all().await.iter().sum::<u64>() as f64;
    let client = microseconds(client.elapsed()) / commands;
    Turn { nodes: microseconds(timers.iter().map(CpuTimer::elapsed).sum()) / commands, client }
}
