//! Benchmarks failover: the time from killing a node to the next acknowledged command.

use crate::figures::{log_progress, percentile, print_line, ratio};
use clap::Args;
use quorate_end_to_end::kills::{self, ELECTION_TIMEOUT, Kill};
use std::time::Duration;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of times to kill a node
    #[arg(long, default_value_t = 100)]
    rounds: u64,
    /// Random seed that selects the nodes
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

pub(crate) async fn run(arguments: &Arguments) {
    let mut round = 0;
    let kills = kills::rounds(arguments.rounds, arguments.seed, |kill| {
        round += 1;
        let role = if kill.was_leader { "leader" } else { "follower" };
        let timeouts = ratio(kill.downtime, ELECTION_TIMEOUT);
        log_progress(&format!(
            "{round} of {}: node {}, {role}: {timeouts:.2} election timeouts",
            arguments.rounds, kill.node
        ));
    })
    .await;
    print_line(&format!(
        "{} kills; {} commands acknowledged, none lost; {} with unknown outcome; replicas identical; all \
         nodes recovered",
        kills.kills.len(),
        kills.acknowledged,
        kills.unknown
    ));
    print_line("time from a kill to the next acknowledged command, in election timeouts:");
    report("leader killed", &kills.kills, true);
    report("follower killed", &kills.kills, false);
}

fn report(name: &str, kills: &[Kill], was_leader: bool) {
    let pauses: Vec<Duration> =
        kills.iter().filter(|kill| kill.was_leader == was_leader).map(|kill| kill.downtime).collect();
    let [median, worst] = [50, 100].map(|percent| ratio(percentile(&pauses, percent), ELECTION_TIMEOUT));
    print_line(&format!("  {name}: {} times, median {median:.2}, worst {worst:.2}", pauses.len()));
}
