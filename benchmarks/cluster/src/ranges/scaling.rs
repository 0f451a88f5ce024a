//! Measures the busiest node's CPU time per command, with the same ranges on 3, 6 and 9 nodes.

use super::{Arguments, DEADLINE, Nodes, fixed_sharding, put};
use crate::{
    figures::{log_progress, print_line},
    goals::Goals,
    process::CpuTimer,
    table::microseconds,
};
use quorate_client::{GroupHandle, Partitioning};
use std::time::{Duration, Instant};
use tokio::{
    task::JoinSet,
    time::{interval, sleep},
};

const SIZES: [u64; 3] = [3, 6, 9];
/// A multiple of every cluster size, so that replicas and leaders can be spread evenly.
const RANGES: u64 = 18;
const KEYS_PER_RANGE: u64 = 1_000;
const TURNS_PER_SECOND: u32 = 4;
const WARM_UP_ROUNDS: u32 = 2;
const BALANCE_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

struct MeasuredCluster {
    nodes: Nodes,
    group: GroupHandle,
    /// The CPU time that each node has used during the measurement.
    cpu: Vec<Duration>,
    sent: u64,
}

pub(super) async fn run(arguments: &Arguments, goals: &mut Goals) {
    let mut samples = Vec::new();
    for size in SIZES {
        log_progress(&format!("scaling: starting {size} nodes"));
        let nodes = Nodes::start(arguments, size, true).await;
        let borders = (1..RANGES).map(|range| range * KEYS_PER_RANGE);
        let group = nodes.create("scaled", fixed_sharding(Partitioning::Ordered, borders)).await;
        samples.push(MeasuredCluster {
            cpu: vec![Duration::ZERO; nodes.processes().len()],
            nodes,
            group,
            sent: 0,
        });
    }
    let start = Instant::now();
    for (sample, size) in samples.iter().zip(SIZES) {
        while sample
            .replica_and_leader_counts()
            .await
            .iter()
            .any(|(_, leaders)| *leaders as u64 != RANGES / size)
            && start.elapsed() < BALANCE_TIMEOUT
        {
            sleep(POLL_INTERVAL).await;
        }
        let pause = DEADLINE * (arguments.seconds + 1);
        sample.nodes.client.pause_placement(pause).await.expect("the driver pauses");
    }
    measure(&mut samples, "the same total load", [arguments.rate; 3], arguments, goals).await;
    let rates = [1, 2, 3].map(|thirds| arguments.rate * thirds / 3);
    measure(&mut samples, "the same load per node", rates, arguments, goals).await;
}

/// Measures and reports all clusters. `rates` are the commands per second of each cluster.
async fn measure(
    samples: &mut [MeasuredCluster],
    load: &str,
    rates: [u32; 3],
    arguments: &Arguments,
    goals: &mut Goals,
) {
    log_progress(&format!("scaling: measuring for {} s", arguments.seconds as usize * SIZES.len()));
    let rounds = arguments.seconds * TURNS_PER_SECOND;
    for round in 0..WARM_UP_ROUNDS + rounds {
        for (sample, rate) in samples.iter_mut().zip(rates) {
            if round == WARM_UP_ROUNDS {
                sample.cpu.fill(Duration::ZERO);
                sample.sent = 0;
            }
            sample.turn(rate).await;
        }
    }
    print_line(&format!("Scaling, with {RANGES} ranges and {load}: {rates:?} commands/s"));
    let busiest = |sample: &MeasuredCluster| {
        microseconds(sample.cpu.iter().copied().max().unwrap_or_default()) / sample.sent as f64
    };
    for (sample, size) in samples.iter().zip(SIZES) {
        print_line(&format!(
            "  {size} nodes with (replicas, leaders) {:?}",
            sample.replica_and_leader_counts().await
        ));
        let proportional = busiest(&samples[0]) * SIZES[0] as f64 / size as f64;
        let mean = microseconds(sample.cpu.iter().sum()) / sample.sent as f64 / size as f64;
        let label = format!(
            "  µs per command: mean {mean:.1}, busiest {:.1}; relative to proportional",
            busiest(sample)
        );
        goals.require_at_most(&label, busiest(sample) / proportional, 1.2, 2);
    }
}

impl MeasuredCluster {
    /// Returns the number of replicas and leaders on each node.
    async fn replica_and_leader_counts(&self) -> Vec<(usize, usize)> {
        let ranges = self.nodes.client.list_ranges(self.group.name(), true).await.expect("the ranges").ranges;
        let share = |node| {
            let replicas = ranges.iter().filter(|range| range.nodes.contains(&node));
            (replicas.count(), ranges.iter().filter(|range| range.leader_node == node).count())
        };
        (1..=self.cpu.len() as u64).map(share).collect()
    }

    async fn turn(&mut self, rate: u32) {
        let timers: Vec<_> = self.nodes.processes().into_iter().map(CpuTimer::start).collect();
        let (mut ticks, mut running) = (interval(Duration::from_secs(1) / rate), JoinSet::new());
        for _ in 0..rate / TURNS_PER_SECOND {
            ticks.tick().await;
            let key = self.sent % RANGES * KEYS_PER_RANGE + self.sent / RANGES % KEYS_PER_RANGE;
            let group = self.group.clone();
            running.spawn(async move { put(&group, key, true).await });
            self.sent += 1;
        }
        running.join_all().await;
        self.cpu.iter_mut().zip(timers).for_each(|(cpu, timer)| *cpu += timer.elapsed());
    }
}
