//! Measures the CPU overhead per command of TLS, authorization and fair queuing.
//!
//! A cluster with TLS alternates with one without, and a cluster that requires tokens alternates with an open
//! one. Nodes always use fair queuing, so a fair queue is compared with a plain queue inside this process.

mod queues;
mod tokens;

use crate::{
    figures::{format_spread, log_progress, print_line},
    load::{self, Loop, Round, Side, Subject, WorkloadOptions},
};
use clap::{Args, value_parser};
use std::time::Duration;

/// The goal for the overhead of TLS on the nodes' CPU time per command, in percent.
const TLS_PERCENT_MAX: u32 = 10;
/// The goal for the overhead of authorization, in percent.
const AUTHORIZATION_PERCENT_MAX: u32 = 2;
/// The goal for the overhead of fair queuing, in percent.
const QUEUES_PERCENT_MAX: u32 = 2;
/// Each second of load on a cluster is split into this many parts, which alternate with those of the other
/// cluster. From one second to the next, a machine's speed varies by more than the measured effect.
const TURNS_PER_SECOND: u16 = 5;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Number of concurrent callers, each waiting for a reply before its next command
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u16).range(1..=10_000))]
    callers: u16,
    /// Send each command as a separate call, with its own authorization check
    #[arg(long)]
    alone: bool,
    #[command(flatten)]
    shape: WorkloadOptions,
    /// Number of rounds
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..=1_000))]
    rounds: u16,
    /// Duration of the load on each cluster per round, in seconds
    #[arg(long, default_value_t = 5, value_parser = value_parser!(u16).range(1..=600))]
    seconds: u16,
}

pub(crate) async fn run(arguments: &Arguments) {
    measure_tls(arguments).await;
    let node_us = measure_authorization(arguments).await;
    measure_fair_queuing(&node_us);
}

async fn measure_tls(arguments: &Arguments) {
    log_progress("starting three nodes without TLS, and three with it");
    let (_plain_cluster, plain) = load::start(&arguments.shape, false).await;
    let (_encrypted_cluster, encrypted) = load::start(&arguments.shape, true).await;
    let sides = [
        arguments.side("without TLS", &plain),
        arguments.side("over TLS, from clients and between nodes", &encrypted),
    ];
    let rounds = arguments.run_rounds(&sides).await;
    report("TLS adds", &rounds, TLS_PERCENT_MAX);
}

/// Measures the overhead of authorization. Returns, for each round, the open cluster's mean CPU time per
/// command per node, in microseconds.
async fn measure_authorization(arguments: &Arguments) -> Vec<f64> {
    log_progress("starting three nodes without authentication, and three with it");
    let (_open_cluster, open) = load::start(&arguments.shape, false).await;
    let (secured_cluster, secured) = load::start(&arguments.shape, false).await;
    tokens::require_tokens(&secured_cluster, &secured.clients).await;
    let sides = [arguments.side("without tokens", &open), arguments.side("with tokens", &secured)];
    let rounds = arguments.run_rounds(&sides).await;
    report("authorization adds", &rounds, AUTHORIZATION_PERCENT_MAX);
    let nodes = open.nodes.len() as f64;
    rounds[0].iter().map(|round| round.nodes_us / nodes).collect()
}

impl Arguments {
    fn side<'a>(&self, name: &'static str, subject: &'a Subject) -> Side<'a> {
        Side { name, subject, batched: !self.alone }
    }

    async fn run_rounds(&self, sides: &[Side<'_>; 2]) -> [Vec<Round>; 2] {
        let kind = Loop::Closed { callers: self.callers.into() };
        let time = Duration::from_secs(1) / u32::from(TURNS_PER_SECOND);
        let turns_per_round = usize::from(self.seconds * TURNS_PER_SECOND);
        let turns =
            load::run_alternating(sides, kind, usize::from(self.rounds) * turns_per_round, time).await;
        let rounds = turns.map(|turns| turns.chunks(turns_per_round).map(Round::from_parts).collect());
        let batching = if self.alone { "unbatched" } else { "batched" };
        print_line(&format!("{kind}, {}, {batching}; median (min to max):", self.shape));
        load::print_rounds(sides, &rounds);
        rounds
    }
}

/// Prints the percentage by which the second cluster's CPU time per command exceeds the first cluster's.
fn report(label: &str, rounds: &[Vec<Round>; 2], percent_max: u32) {
    let added = |metric: fn(&Round) -> f64| {
        let percent = load::ratios(rounds, metric).into_iter().map(|ratio| (ratio - 1.0) * 100.0);
        format_spread(&percent.collect::<Vec<_>>(), 1)
    };
    print_line(&format!(
        "  {label} {} percent to the nodes' CPU time per command (goal: at most {percent_max}), and {} to \
         the client's",
        added(|round| round.nodes_us),
        added(|round| round.client_us)
    ));
}

/// Prints the overhead of fair queuing relative to `node_us`, one node's CPU time per command in each round.
/// This is an upper bound: it counts one queue item per command, although the commands of an entry share one.
fn measure_fair_queuing(node_us: &[f64]) {
    log_progress("comparing a fair queue with a plain one");
    let added_us: Vec<f64> = node_us.iter().map(|_| queues::overhead_us()).collect();
    let percent = added_us.iter().zip(node_us).map(|(turn_us, node_us)| turn_us / node_us * 100.0);
    print_line(&format!(
        "fair queue compared with a plain queue, with {} waiting tenants; median (min to max):",
        queues::TENANTS
    ));
    print_line(&format!(
        "  {} µs more per item: if every command were queued separately on every node, fair queuing would \
         add {} percent to the nodes' CPU time per command (goal: at most {QUEUES_PERCENT_MAX})",
        format_spread(&added_us, 3),
        format_spread(&percent.collect::<Vec<_>>(), 1)
    ));
}
