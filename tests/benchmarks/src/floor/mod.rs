//! Compares Quorate with the minimum work of any replicated log: a message to the leader, one to each
//! follower, a synced write on all three, and the replies.
//!
//! Three baseline processes do only that. Their rounds alternate with those of a real cluster that has the
//! same number of callers.

mod node;

pub(crate) use node::{NodeArguments, node};

use crate::{
    figures::{self, line, milliseconds, percentile, say},
    loaded_cluster::{Callers, Loaded},
    process,
};
use clap::Args;
use node::{Leader, Nodes};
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
struct Turn {
    per_second: f64,
    median: Duration,
    /// The three processes' CPU time per command, in microseconds.
    cpu: f64,
}

pub(crate) async fn run(arguments: &Arguments) {
    let callers = arguments.callers.max(1);
    let mut cluster = Loaded::start(&binary(), Callers::Waiting(callers), arguments.value_bytes).await;
    cluster.run(WARM_UP).await;
    let nodes = Nodes::start();
    let mut leader = nodes.connect();
    let message = vec![7; callers * (arguments.value_bytes + COMMAND_FRAME_BYTES)];
    let time = Duration::from_secs(arguments.seconds);
    let (mut floor, mut quorate) = (Vec::new(), Vec::new());
    for round in 0..arguments.rounds {
        say(&format!("round {} of {}", round + 1, arguments.rounds));
        floor.push(tokio::task::block_in_place(|| alone(&nodes, &mut leader, &message, callers, time)));
        let measured = cluster.run(time).await;
        let of_nodes = measured.threads.iter().filter(|(name, _)| *name != "(client)");
        let cpu = of_nodes.map(|(_, used)| used.cpu).sum::<Duration>();
        quorate.push(Turn {
            per_second: measured.per_second(),
            median: percentile(&measured.replies, 50),
            cpu: cpu.as_secs_f64() * 1e6 / measured.replies.len().max(1) as f64,
        });
    }
    line(&format!("{callers} callers, values of {} bytes; medians of all rounds", arguments.value_bytes));
    let floor = report("baseline (messages and fsyncs only)", &floor);
    let quorate = report("Quorate", &quorate);
    line(&format!("Quorate reaches {:.2} of the baseline's throughput", quorate / floor));
}

/// Measures the baseline for `time`. Sends the commands of all callers as one message, and the next when it
/// is acknowledged.
fn alone(nodes: &Nodes, leader: &mut Leader, message: &[u8], callers: usize, time: Duration) -> Turn {
    let cpu = || nodes.processes().map(process::cpu_time).sum::<Duration>();
    let (before, begun, mut times) = (cpu(), Instant::now(), Vec::new());
    while begun.elapsed() < time {
        let sent = Instant::now();
        leader.commit(message);
        times.push(sent.elapsed());
    }
    let commands = (times.len() * callers) as f64;
    Turn {
        per_second: commands / begun.elapsed().as_secs_f64(),
        median: percentile(&times, 50),
        cpu: cpu().saturating_sub(before).as_secs_f64() * 1e6 / commands,
    }
}

/// Prints the medians over all rounds, and returns the median throughput in commands per second.
fn report(what: &str, turns: &[Turn]) -> f64 {
    let median = |figure: fn(&Turn) -> f64| figures::median(&turns.iter().map(figure).collect::<Vec<_>>());
    let per_second = median(|turn| turn.per_second);
    line(&format!(
        "  {what}: {per_second:.0} commands/s, p50 {:.2} ms, {:.1} µs of node CPU time per command",
        median(|turn| milliseconds(turn.median)),
        median(|turn| turn.cpu)
    ));
    per_second
}
