//! Decides how long the driver leaves a range alone after its splits or merges failed or were stopped.

use quorate_catalog::{FinishedResharding, ReshardingGoal};
use quorate_types::{GroupId, ReshardingFailure};

/// The backoff after a failure or a stop.
const BACKOFF_MS: u64 = 600_000;
/// The backoff doubles with each consecutive failure, this many times at most, because every failed split
/// leaves an empty range behind.
const DOUBLINGS_MAX: usize = 7;
/// The backoff after a split that was probably needless. It lets the range report its new size.
const NEEDLESS_SPLIT_BACKOFF_MS: u64 = 10_000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Split,
    Merge,
}

/// Returns when a range's backoff ends, in milliseconds since the Unix epoch, or 0 if there is none.
///
/// A failure delays only its own direction, because its cause may call for the opposite: a split fails in an
/// emptied range, and a merge in a full one. An operator's stop delays both.
pub(super) fn backoff_until_ms(history: &[FinishedResharding], range: GroupId, direction: Direction) -> u64 {
    let (mut setbacks, mut until_ms) = (0, 0);
    for finished in history.iter().filter(|finished| finished.resharding.involves(range)) {
        let is_stopped = finished.resharding.is_stopping;
        if !is_stopped && finished.failure.is_none() {
            (setbacks, until_ms) = (0, 0);
        } else if is_stopped || direction_of(finished) == direction {
            // If the range was not emptied, but has one large key, the split fails again right after the backoff.
            let is_repeated = setbacks > 0 && finished.ended_ms.saturating_sub(until_ms) <= BACKOFF_MS;
            let backoff_ms = if found_too_few_keys(finished) && !is_stopped && !is_repeated {
                setbacks = 0;
                NEEDLESS_SPLIT_BACKOFF_MS
            } else {
                BACKOFF_MS << setbacks.min(DOUBLINGS_MAX)
            };
            (setbacks, until_ms) = (setbacks + 1, finished.ended_ms.saturating_add(backoff_ms));
        }
    }
    until_ms
}

fn direction_of(finished: &FinishedResharding) -> Direction {
    match finished.resharding.goal {
        ReshardingGoal::At(_) | ReshardingGoal::Bytes(_) => Direction::Split,
        ReshardingGoal::Merge => Direction::Merge,
    }
}

/// The catalog stores only the text of this failure.
fn found_too_few_keys(finished: &FinishedResharding) -> bool {
    finished
        .failure
        .as_ref()
        .is_some_and(|failure| failure.cause == ReshardingFailure::Indivisible.to_string())
}
