//! Two sides that bear the same load in turns, so that whatever else the machine does meets both.

use super::round::{Loop, Round, Subject};
use crate::figures::{line, milliseconds, say, spread};
use std::time::Duration;

/// The time of the rounds that nobody counts.
const WARM_UP: Duration = Duration::from_secs(1);

/// One of the two that take turns.
pub(crate) struct Side<'a> {
    pub(crate) name: &'static str,
    pub(crate) subject: &'a Subject,
    /// Whether the commands travel together.
    pub(crate) together: bool,
}

/// Has each side bear this load so often, for so long each time. Returns the rounds of both.
pub(crate) async fn take_turns(
    sides: &[Side<'_>; 2],
    kind: Loop,
    rounds: usize,
    time: Duration,
) -> [Vec<Round>; 2] {
    say(&format!("{kind}, {rounds} rounds per variant"));
    for side in sides {
        side.subject.round(kind, side.together, WARM_UP).await;
    }
    let mut taken = [Vec::new(), Vec::new()];
    for number in 0..rounds {
        // Each is first as often as the other.
        for turn in 0..2 {
            let which = (number + turn) % 2;
            let side = &sides[which];
            taken[which].push(side.subject.round(kind, side.together, time).await);
        }
    }
    taken
}

/// A figure of the second side over that of the first, in each of the rounds.
pub(crate) fn ratios(rounds: &[Vec<Round>; 2], of: fn(&Round) -> f64) -> Vec<f64> {
    let [first, second] = rounds;
    second.iter().zip(first).map(|(one, other)| of(one) / of(other)).collect()
}

/// Prints the figures of both sides.
pub(crate) fn print_rounds(sides: &[Side<'_>; 2], rounds: &[Vec<Round>; 2]) {
    for (side, rounds) in sides.iter().zip(rounds) {
        print(side.name, rounds);
    }
}

fn print(what: &str, rounds: &[Round]) {
    let figure = |of: fn(&Round) -> f64, digits| spread(&rounds.iter().map(of).collect::<Vec<_>>(), digits);
    line(&format!(
        "  {what}: {} commands/s; p50 {} ms, p99 {} ms; CPU time per command: client {} µs, nodes {} µs; \
         commands per entry: {}",
        figure(|round| round.per_second, 0),
        figure(|round| milliseconds(round.p50), 1),
        figure(|round| milliseconds(round.p99), 1),
        figure(|round| round.client_us, 0),
        figure(|round| round.nodes_us, 0),
        figure(|round| round.per_entry, 1)
    ));
}
