//! Runs the same load on two variants of a cluster or client in alternating rounds, so that noise on the
//! machine affects both.

use super::round::{Loop, Round, Subject};
use crate::figures::{format_spread, log_progress, milliseconds, print_line};
use std::time::Duration;

/// The duration of the warm-up rounds, which are not measured.
const WARM_UP: Duration = Duration::from_secs(1);

/// One of the two variants that are compared.
pub(crate) struct Side<'a> {
    pub(crate) name: &'static str,
    pub(crate) subject: &'a Subject,
    /// Whether the client batches the commands.
    pub(crate) batched: bool,
}

/// Runs `rounds` rounds of duration `time` on each side, alternately. Returns the results of both sides.
pub(crate) async fn run_alternating(
    sides: &[Side<'_>; 2],
    kind: Loop,
    rounds: usize,
    time: Duration,
) -> [Vec<Round>; 2] {
    log_progress(&format!("{kind}, {rounds} rounds per variant"));
    for side in sides {
        side.subject.round(kind, side.batched, WARM_UP).await;
    }
    let mut results = [Vec::new(), Vec::new()];
    for number in 0..rounds {
        // Alternate which side goes first.
        for turn in 0..2 {
            let index = (number + turn) % 2;
            let side = &sides[index];
            results[index].push(side.subject.round(kind, side.batched, time).await);
        }
    }
    results
}

/// Returns, for each round, the second side's `metric` divided by the first side's.
pub(crate) fn ratios(rounds: &[Vec<Round>; 2], metric: fn(&Round) -> f64) -> Vec<f64> {
    let [first, second] = rounds;
    second.iter().zip(first).map(|(round, baseline)| metric(round) / metric(baseline)).collect()
}

/// Prints the results of both sides.
pub(crate) fn print_rounds(sides: &[Side<'_>; 2], rounds: &[Vec<Round>; 2]) {
    for (side, rounds) in sides.iter().zip(rounds) {
        print_side(side.name, rounds);
    }
}

fn print_side(label: &str, rounds: &[Round]) {
    let figure = |metric: fn(&Round) -> f64, digits| {
        format_spread(&rounds.iter().map(metric).collect::<Vec<_>>(), digits)
    };
    print_line(&format!(
        "  {label}: {} commands/s; p50 {} ms, p99 {} ms; CPU time per command: client {} µs, nodes {} µs; \
         commands per entry: {}",
        figure(|round| round.per_second, 0),
        figure(|round| milliseconds(round.p50), 1),
        figure(|round| milliseconds(round.p99), 1),
        figure(|round| round.client_us, 0),
        figure(|round| round.nodes_us, 0),
        figure(|round| round.per_entry, 1)
    ));
}
