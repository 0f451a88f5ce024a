//! Compares Quorate with the minimum work of any replicated log: a message to the leader, one to each
//! follower, a synced write on all three, and the replies.
//!
//! Three baseline processes do only that. Their rounds alternate with those of a real cluster that has the
//! same number of callers.

mod node;

pub(crate) use node::{NodeArguments, run_node};

use crate::{
    figures::{self, log_progress, milliseconds, percentile, print_line},
    loaded_cluster::{Callers, LoadedCluster},
    process,
};
use clap::Args;
use node::{BaselineNodes, LeaderConnection};
use quorate_end_to_end::binary;
use std::time::{Duration, Instant};

/// The size of a command apart from its value: the verb, the key, and the log's framing.
const COMMAND_FRAME_BYTES: usize = 40;
const WARM_UP: Duration = Duration::from_secs(1);

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of concurrent callers, each waiting for its reply; the baseline sends their commands as one batch
    #[arg(long, default_value_t = 1)]
    callers: usize,
    /// The size of a value, in bytes
    #[arg(long, default_value_t = 256)]
    value_bytes: usize,
    /// Number of rounds for each system
    #[arg(long, default_value_t = 5)]
    rounds: u32,
    /// Duration of a round, in seconds
    #[arg(long, default_value_t = 2)]
    seconds: u64,
}

/// The results of one round of one system.
struct RoundResult {
    per_second: f64,
    median_latency: Duration,
    /// The three processes' CPU time per command, in microseconds.
    cpu_us: f64,
}

pub(crate) async fn run(arguments: &Arguments) {
    let callers = arguments.callers.max(1);
    let mut cluster =
        LoadedCluster::start(&binary(), Callers::ClosedLoop(callers), arguments.value_bytes).await;
    cluster.run(WARM_UP).await;
    let nodes = BaselineNodes::start();
    let mut leader = nodes.connect();
    let message = vec![7; callers * (arguments.value_bytes + COMMAND_FRAME_BYTES)];
    let time = Duration::from_secs(arguments.seconds);
    let (mut floor, mut quorate) = (Vec::new(), Vec::new());
    for round in 0..arguments.rounds {
        log_progress(&format!("round {} of {}", round + 1, arguments.rounds));
        floor.push(tokio::task::block_in_place(|| {
            measure_baseline(&nodes, &mut leader, &message, callers, time)
        }));
        let measured = cluster.run(time).await;
        let node_threads = measured.threads.iter().filter(|(name, _)| *name != "(client)");
        let cpu = node_threads.map(|(_, used)| used.cpu).sum::<Duration>();
        quorate.push(RoundResult {
            per_second: measured.per_second(),
            median_latency: percentile(&measured.latencies, 50),
            cpu_us: cpu.as_secs_f64() * 1e6 / measured.latencies.len().max(1) as f64,
        });
    }
    print_line(&format!(
        "{callers} callers, values of {} bytes; medians of all rounds",
        arguments.value_bytes
    ));
    let floor = report("baseline (messages and fsyncs only)", &floor);
    let quorate = report("Quorate", &quorate);
    print_line(&format!("Quorate reaches {:.2} of the baseline's throughput", quorate / floor));
}

/// Measures the baseline for `time`. Sends the commands of all callers as one message, and the next when it
/// is acknowledged.
fn measure_baseline(
    nodes: &BaselineNodes,
    leader: &mut LeaderConnection,
    message: &[u8],
    callers: usize,
    time: Duration,
) -> RoundResult {
    let cpu = || nodes.processes().map(process::cpu_time).sum::<Duration>();
    let (before, start, mut latencies) = (cpu(), Instant::now(), Vec::new());
    while start.elapsed() < time {
        let sent = Instant::now();
        leader.commit(message);
        latencies.push(sent.elapsed());
    }
    let commands = (latencies.len() * callers) as f64;
    RoundResult {
        per_second: commands / start.elapsed().as_secs_f64(),
        median_latency: percentile(&latencies, 50),
        cpu_us: cpu().saturating_sub(before).as_secs_f64() * 1e6 / commands,
    }
}

/// Prints the medians over all rounds, and returns the median throughput in commands per second.
fn report(label: &str, rounds: &[RoundResult]) -> f64 {
    let median =
        |figure: fn(&RoundResult) -> f64| figures::median(&rounds.iter().map(figure).collect::<Vec<_>>());
    let per_second = median(|round| round.per_second);
    print_line(&format!(
        "  {label}: {per_second:.0} commands/s, p50 {:.2} ms, {:.1} µs of node CPU time per command",
        median(|round| milliseconds(round.median_latency)),
        median(|round| round.cpu_us)
    ));
    per_second
}
