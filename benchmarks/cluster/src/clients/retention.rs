//! Compares the nodes' CPU time per command on two clusters: one without retention, and one that retains
//! events and is already removing old ones.

use super::{
    Arguments, CALLERS,
    drivers::{self, Load},
    order, ratios, retained,
};
use crate::{
    figures::{format_spread, log_progress, median},
    process::cpu_time,
    table::{Goal, Table, microseconds},
};
use quorate_client::GroupLimits;
use quorate_client_conformance::{Client, Driver};
use quorate_end_to_end::{Cluster, Node};
use serde_json::json;
use std::{sync::Arc, time::Duration};

const GOAL: Goal = Goal::RatioAtMost(1.15);
/// How often per second the load switches between the two clusters. It switches often, because a machine's
/// speed varies by more than the measured effect from one second to the next.
const TURNS_PER_SECOND: u16 = 4;
const GROUP: &str = "test/events";
const KEYS: usize = 1_000;
const VALUE_BYTES: usize = 256;

struct Side {
    cluster: Cluster,
    client: Client,
    /// The number of commands so far, each of which emitted one event.
    commands: u64,
}

impl Side {
    async fn start(driver: &Arc<Driver>, plugin: &str, event_retention_ms: Option<u64>) -> Self {
        let cluster = Cluster::start().await;
        cluster.upload(plugin).await;
        cluster
            .create_with("events", plugin, GroupLimits { event_retention_ms, ..GroupLimits::default() })
            .await;
        let client = Client::connect(driver, &cluster.addresses(), GROUP, json!({})).await;
        Self { cluster, client, commands: 0 }
    }

    fn cpu_time(&self) -> Duration {
        self.cluster.nodes().iter().filter_map(Node::process).map(cpu_time).sum()
    }
}

pub(super) async fn run(arguments: &Arguments) {
    let driver = drivers::start("RUST").await.expect("`cargo xtask bench clients` provides the Rust driver");
    let seconds = arguments.retention_seconds;
    let mut table = Table::new(
        &format!(
            "CPU time of three nodes per command in µs, with events retained for {seconds} s; median (min to max)"
        ),
        &["plugin", "callers", "retained events", "without retention", "with retention", "ratio", "goal"],
    );
    let puts = (0..KEYS).map(|key| format!("put key-{key} {}", "v".repeat(VALUE_BYTES))).collect();
    for (plugin, commands) in [("counter", vec!["add 1".to_owned()]), ("kv", puts)] {
        let mut sides = [
            Side::start(&driver, plugin, None).await,
            Side::start(&driver, plugin, Some(u64::from(seconds) * 1_000)).await,
        ];
        for callers in [1, CALLERS] {
            log_progress(&format!("retention: plugin {plugin}, callers: {callers}"));
            // A command without a session is the cheapest, so the relative cost of retention is at its
            // largest.
            let load = Load::new(&commands, callers, false);
            let events = warm_up(&mut sides, &load, seconds).await;
            let (mut without, mut with) = (Vec::new(), Vec::new());
            for _ in 0..arguments.rounds {
                let used = round(&mut sides, &load, arguments.seconds).await;
                without.push(used[0]);
                with.push(used[1]);
            }
            let relative = ratios(&with, &without);
            let cells = [
                plugin.to_owned(),
                callers.to_string(),
                events.to_string(),
                format_spread(&without, 1),
                format_spread(&with, 1),
            ];
            table.row_with_goal(cells, median(&relative), format_spread(&relative, 2), GOAL);
        }
    }
    table.print();
}

/// Runs the load until its own first events have expired, and returns the number of retained events.
async fn warm_up(sides: &mut [Side; 2], load: &Load, retention_seconds: u16) -> u64 {
    let before = sides[1].commands;
    // Events also age while the load runs on the other cluster, so half the retention time on each cluster is
    // enough.
    round(sides, load, retention_seconds / 2 + 1).await;
    let (events, emitted) = (retained(&sides[1].cluster, GROUP).await.events, sides[1].commands - before);
    assert!((1..emitted).contains(&events), "no steady state: {events} of {emitted} events are retained");
    events
}

/// Runs the load on both clusters alternately, and returns each cluster's CPU time per command, in
/// microseconds. This includes a cluster's background work while the load runs on the other.
async fn round(sides: &mut [Side; 2], load: &Load, seconds: u16) -> [f64; 2] {
    let before = sides.each_ref().map(|side| (side.cpu_time(), side.commands));
    let duration = Duration::from_secs(1) / u32::from(TURNS_PER_SECOND);
    for index in (0..seconds * TURNS_PER_SECOND).flat_map(|turn| order(turn, 2)) {
        let side = &mut sides[index];
        side.commands += load.run(&side.client, duration).await.replies;
    }
    [0, 1].map(|index| {
        let (side, (cpu_time, commands)) = (&sides[index], before[index]);
        microseconds(side.cpu_time().saturating_sub(cpu_time)) / (side.commands - commands) as f64
    })
}
