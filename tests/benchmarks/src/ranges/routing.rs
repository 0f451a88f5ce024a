//! The CPU time of routed and unrouted commands, in turns so short that all variants meet the same machine speed.

use super::{Arguments, Nodes, fixed, key, put};
use crate::{
    figures::{line, median, say},
    goals::Goals,
    process::CpuTimer,
    table::microseconds,
};
use quorate_client::{GroupHandle, Partitioning};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

const TURNS_PER_SECOND: u32 = 10;
const WARM_UP_ROUNDS: u32 = 5;
const RANGES: u64 = 24;
const KEYS_PER_RANGE: u64 = 1_000;
/// All commands go to the middle range, so that their batching equals that of an unsharded group.
const FIRST_KEY: u64 = RANGES / 2 * KEYS_PER_RANGE;

struct Variant {
    name: &'static str,
    group: GroupHandle,
    is_routed: bool,
    turns: Vec<Turn>,
}

/// CPU time per command, in microseconds.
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
    say("routing: starting three nodes");
    let nodes = Nodes::start(arguments, 3, false).await;
    let mut variants = Vec::new();
    for (name, sharding) in [
        ("unrouted", None),
        ("control", None),
        ("ordered", fixed(Partitioning::Ordered, (1..RANGES).map(|range| range * KEYS_PER_RANGE))),
        ("hashed", fixed(Partitioning::Hashed, [])),
    ] {
        let (is_routed, group) = (sharding.is_some(), nodes.create(name, sharding).await);
        let map = group.range_map().await.expect("the range map");
        nodes.client.transfer_group(map.range_of(&key(FIRST_KEY)), Some(1)).await.expect("node 1 leads");
        variants.push(Variant { name, group, is_routed, turns: Vec::new() });
    }
    say(&format!("routing: measuring for {} s", arguments.seconds as usize * variants.len()));
    for round in 0..WARM_UP_ROUNDS + arguments.seconds * TURNS_PER_SECOND {
        // A Williams design: each variant follows every other equally often within the rounds.
        for offset in [0, 1, 3, 2] {
            let index = (round as usize + offset) % variants.len();
            let turn = turn(&nodes, &variants[index], arguments.callers).await;
            variants[index].turns.extend((round >= WARM_UP_ROUNDS).then_some(turn));
        }
    }
    line(&format!("Routing, with {} callers: CPU time per command", arguments.callers));
    for Variant { name, is_routed, turns, .. } in &variants {
        let middle = |part: fn(&Turn) -> f64| median(&turns.iter().map(part).collect::<Vec<_>>());
        let (nodes, client) = (middle(|turn| turn.nodes), middle(|turn| turn.client));
        let ratios = turns.iter().zip(&variants[0].turns).map(|(turn, base)| turn.total() / base.total());
        let percent = (median(&ratios.collect::<Vec<_>>()) - 1.0) * 100.0;
        let what = format!("{name}: nodes {nodes:.2} µs, client {client:.2} µs; overhead in %");
        if *is_routed {
            goals.at_most(&what, percent, 5.0, 1);
        } else {
            line(&format!("  {what}: {percent:.1}"));
        }
    }
}

async fn turn(nodes: &Nodes, variant: &Variant, callers: u64) -> Turn {
    let timers: Vec<_> = nodes.processes().into_iter().map(CpuTimer::start).collect();
    let client = CpuTimer::start(std::process::id());
    let (end, mut running) = (Instant::now() + Duration::from_secs(1) / TURNS_PER_SECOND, JoinSet::new());
    for caller in 0..callers {
        let (group, is_routed) = (variant.group.clone(), variant.is_routed);
        running.spawn(async move {
            let mut count = 0;
            while count == 0 || Instant::now() < end {
                put(&group, FIRST_KEY + (count * callers + caller) % KEYS_PER_RANGE, is_routed).await;
                count += 1;
            }
            count
        });
    }
    let commands = running.join_all().await.iter().sum::<u64>() as f64;
    let client = microseconds(client.elapsed()) / commands;
    Turn { nodes: microseconds(timers.iter().map(CpuTimer::elapsed).sum()) / commands, client }
}
